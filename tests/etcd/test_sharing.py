"""A user who fills a limit of the key-value store leaves room for the others, and for root."""

import pytest
from gateway import b64, call, enable_auth, post, receive, websocket
from servers import until

LIMIT = 40


@pytest.fixture
def users(servers):
    """A server, and the token of each user."""
    server = servers.start("serve", "--max-leases", LIMIT, "--max-watches", LIMIT, "--bcrypt-cost", 4)
    call(server, "auth/role/add", {"name": "team"})
    call(server, "auth/role/grant", {"name": "team", "perm": {"permType": "READWRITE", "key": b64("k")}})
    for name in ["noisy", "quiet"]:
        call(server, "auth/user/add", {"name": name, "password": "secret"})
        call(server, "auth/user/grant", {"user": name, "role": "team"})
    tokens = {"root": enable_auth(server)}
    for name in ["noisy", "quiet"]:
        tokens[name] = call(server, "auth/authenticate", {"name": name, "password": "secret"})["token"]
    return server, {name: {"Authorization": token} for name, token in tokens.items()}


def test_leases_are_shared_by_user_across_a_restart(users):
    server, headers = users

    def fill(user):
        granted = []
        while (response := post(server, "lease/grant", {"TTL": 600}, headers[user]))[0] == 200:
            granted.append(response[1][0]["ID"])
        assert "--max-leases" in response[1][0]["message"]
        return granted

    noisy = fill("noisy")
    server.stop()
    server.start().wait()
    assert fill("noisy") == []
    assert [len(noisy), len(fill("quiet")), len(fill("root"))] == [LIMIT, 5, 10]
    for lease in noisy:
        call(server, "lease/revoke", {"ID": lease}, headers["noisy"])
    assert len(fill("noisy")) == LIMIT - 15


def test_watches_are_shared_by_user_and_count_until_they_end(servers, users):
    server, headers = users

    def fill(stream):
        for count in range(2 * LIMIT):
            stream.send(f'{{"create_request": {{"key": "{b64("k")}"}}}}')
            if reason := receive(stream)["result"].get("cancel_reason"):
                assert "--max-watches" in reason and reason.endswith("etcdserver: too many requests")
                return count
        return None

    noisy, quiet, root = (
        servers.enter_context(websocket(server, "watch", additional_headers=headers[user]))
        for user in ["noisy", "quiet", "root"]
    )
    assert [fill(noisy), fill(quiet), fill(root)] == [LIMIT, 5, 10]
    root.send('{"cancel_request": {"watch_id": 0}}')
    assert receive(root)["result"]["canceled"] and fill(root) == 1
    noisy.close()
    until("the stream's watches no longer count", lambda: fill(quiet))
