"""An edge node in a cluster with authentication: its own user, and those of its clients."""

import json
import signal
import time

import dns.message
import dns.query
import grpc
import pytest
import quorate
from edge_protocol import Stream, field, fields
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

    # A flood of one user's requests to a data node waits at the upstream, and another user's request passes it.
    def attach(member, user):
        channel = servers.enter_context(grpc.insecure_channel(member.client))
        return Stream(servers, channel, user.encode(), token=token(member, user))

    def overtaken():
        target, flood, other = attach(members[1], "root").member, attach(members[0], "edge"), attach(members[0], "root")
        # The data node's clock shows the last request that it has handled.
        start, pulse = time.time_ns() // 1_000 + 20_000_000, field(7, b"")
        members[1].pause()
        for number in range(300):
            flood.send_registry(target, field(6, start + number) + pulse)
        flood.registry(pulse)
        other.send_registry(target, pulse)
        other.registry(pulse)
        members[1].process.send_signal(signal.SIGCONT)
        # A stalled machine may let the request time out.
        answer = other.response().get(2)
        return answer and [start + 299 - int.from_bytes(fields(answer)[8], "little")]

    assert until("the data node responds", overtaken)[0] > 200


def test_an_edge_node_serves_only_while_its_user_has_the_role(servers, tmp_path):
    member = servers.start("serve", *FLAGS)
    anonymous = edge(servers, member)
    expect(anonymous, "web")
    login = enable_auth(member, tmp_path, reader="discover web", admin="register,operate web")
    until("it stops serving", lambda: addresses(anonymous, "web") is None and anonymous.http("/readyz")[0] == 503)
    assert "the members reject its credentials" in anonymous.http("/v1/services/web")[1]
    until("it names the fix", lambda: "give --join-user" in anonymous.http("/readyz")[1])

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
    assert "lacks the role quorate-edge; grant it" in node.http("/readyz")[1]
    as_root(member, "user grant-role edge quorate-edge")
    expect(node, "web", token=reader)

    # An edge node that is paused removes nothing, as a dishonest one would not.
    with quorate.Client(node.client, user="admin", password=PASSWORD) as admin:
        _held = admin.register("web", "10.0.0.1:80", ttl=600)
        path, headers = "/v1/services/web/instances/10.0.0.2:80", {"Authorization": token(member, "admin")}
        assert node.http(path, '{"ttl_ms": 600000}', method="PUT", headers=headers)[0] == 200
        expect(member, "web", "10.0.0.1:80", "10.0.0.2:80", token=reader)
        node.pause()
        as_root(member, "user delete admin")
        expect(member, "web", token=reader)
        node.process.send_signal(signal.SIGCONT)
        expect(node, "web", token=reader)
