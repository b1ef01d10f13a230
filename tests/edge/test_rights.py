"""An edge node in a cluster with authentication: its own user, and those of its clients."""

import json

import dns.message
import dns.query
import pytest
import quorate
from edge_support import FLAGS, PASSWORD, Edge, addresses, as_root, edge, enable_auth, expect, token, upstream
from servers import TIMEOUT, fetch, until


def test_clients_have_their_own_rights_at_every_upstream_until_they_are_revoked(servers, tmp_path):
    members = servers.cluster("serve", 3, *FLAGS)
    login = enable_auth(members[0], tmp_path, shop="register,discover web", reader="discover web")
    node = edge(servers, members[0], *login, "--listen-consul", "127.0.0.1:0")
    reader = token(node, "reader")
    assert node.http("/v1/services/web")[0] == 401
    assert node.http("/v1/services/web", headers={"Authorization": reader[:-2]})[0] == 401
    assert node.http("/v1/services/db", headers={"Authorization": reader})[0] == 403

    with quorate.Client(node.client, user="shop", password=PASSWORD) as shop:
        held = [shop.register("web", "10.0.0.1:80")]
        with pytest.raises(quorate.PermissionDeniedError):
            shop.register("db", "10.0.0.1:5432")
        with pytest.raises(quorate.PermissionDeniedError):
            shop.put("key", "value")
        expect(node, "web", "10.0.0.1:80", token=reader)
        consul = f"http://{node.ready()['consul'][0]}/v1/health/service/web?token=reader:"
        assert len(json.loads(fetch(consul + PASSWORD)[1])) == 1
        assert fetch(consul + "wrong")[0] == 403

        # The next upstream knows the user only from its ticket.
        members.remove(lost := upstream(node, members))
        lost.kill()
        held.append(shop.register("web", "10.0.0.2:80"))
        expect(members[0], "web", "10.0.0.1:80", "10.0.0.2:80", token=reader)

        as_root(members[0], "user delete shop")
        for server in (node, *members):
            expect(server, "web", token=reader)
    as_root(members[0], "user delete reader")
    until("the token is rejected", lambda: addresses(node, "web", reader) is None)
    assert fetch(consul + PASSWORD)[0] == 403


def test_an_edge_node_serves_only_while_its_user_has_the_role(servers, tmp_path):
    member = servers.start("serve", *FLAGS)
    anonymous = edge(servers, member)
    expect(anonymous, "web")
    login = enable_auth(member, tmp_path, reader="discover web")
    until("it stops serving", lambda: addresses(anonymous, "web") is None and anonymous.http("/readyz")[0] == 503)

    (tmp_path / "wrong").write_text("wrong")
    for flags, text in [
        ((), "give --join-user"),
        (("--join-user", "reader", *login[2:]), "lacks the role quorate-edge"),
        ((*login[:3], tmp_path / "wrong"), "rejects the login"),
    ]:
        node = Edge(servers, member, *flags).start()
        assert (node.process.wait(TIMEOUT), text in node.output()) == (1, True)

    node, reader = edge(servers, member, *login, "--listen-dns", "127.0.0.1:0"), token(member, "reader")
    expect(node, "web", token=reader)
    host, port = node.ready()["dns"][0].split(":")
    refusal = dns.query.udp(dns.message.make_query("web.service.quorate", "A", use_edns=0), host, TIMEOUT, int(port))
    assert "this edge node's user lacks the discover right" in refusal.to_text()
    node.until("it logs the next step", lambda: "role grant-service quorate-edge discover" in node.output())
    as_root(member, "user revoke-role edge quorate-edge")
    until("it stops serving", lambda: addresses(node, "web", reader) is None)
    as_root(member, "user grant-role edge quorate-edge")
    expect(node, "web", token=reader)
