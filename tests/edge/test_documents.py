"""Configuration documents at an edge node that reaches no member."""

import json

import quorate
from edge_support import FLAGS, PASSWORD, as_root, edge, enable_auth, token
from servers import TIMEOUT, until


def test_a_cut_off_edge_node_serves_each_user_the_current_version_of_what_it_has_read(servers, tmp_path):
    def read(user, name="app.yaml"):
        status, text = node.http(f"/v1/configs/{name}/content?values=true", headers={"Authorization": tokens[user]})
        return json.loads(text) if status == 200 else status

    def publish(content):
        as_root(member, "config publish - --name app.yaml --secret p=" + str(key), stdin=content + "\np: ${secret:p}")

    (key := tmp_path / "key").write_text("ab" * 32)
    member = servers.start("serve", *FLAGS, "--secrets-key-file", key)
    node = edge(servers, member, *enable_auth(member, tmp_path, shop="read-config,secrets *", other="read-config *"))
    tokens = {user: token(node, user) for user in ("shop", "other")}
    publish("n: 1")
    with quorate.Client(node.client, user="shop", password=PASSWORD, request_timeout=TIMEOUT) as client:
        live = client.config("app.yaml?profiles=prod", document=True, json=True)
        assert (read("shop")["stale"], read("other")) == (False, 403)
        publish("n: 2")
        until("the version arrives", lambda: live["n"] == 2)
        member.stop()
        assert until("it is cut off", lambda: (found := read("shop")) != 503 and found)["version"] == 2
        assert (read("shop")["stale"], read("shop")["values"]["p"]) == (True, "ab" * 32)
        assert (read("other"), read("shop", "never.yaml")) == (503, 503)
        late = client.config("app.yaml?profiles=prod", document=True, json=True)
        assert (late["p"], late.freshness.state) == ("ab" * 32, "stale")

        member.start().wait()
        publish("n: 3")
        until("both listen at a member again", lambda: (live["n"], late["n"], late.freshness.state) == (3, 3, "live"))
