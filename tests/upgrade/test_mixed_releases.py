"""Members, edge nodes, mirrors and commands of either release work with a cluster that the other one has created."""

import json

import pytest
import quorate
from edge_support import FLAGS, Edge
from releases import NEW, OLD, settled, start
from servers import TIMEOUT, run, until

ADDRESS = "192.0.2.1:80"
pytestmark = pytest.mark.parametrize(("first", "other"), [(OLD, NEW), (NEW, OLD)], ids=["released", "new"])


def command(binary, server, *arguments, **options):
    return run(binary, *arguments, "--endpoints", server.client, **options).stdout


def listed(client):
    return [one.address for one in client.discover("shop").instances]


def test_a_member_joins_and_leads(servers, first, other):
    founder = settled(start(servers.member("serve", "--max-cluster-version", 8), first))
    command(other, founder, "config", "publish", "-", "--name", "a.env", stdin="A=1\n")
    late = settled(start(servers.member("serve", "--join", founder.peer), other))
    late.until("it leads", lambda: not late.quorate("member", "lead", late.name, check=False).returncode)
    assert command(first, late, "config", "get", "a.env") == "A=1\n"
    command(first, late, "config", "publish", "-", "--name", "a.env", stdin="A=2\n")
    until("both have it", lambda: command(other, founder, "config", "get", "a.env") == "A=2\n")


def test_an_edge_node_relays_keys_and_instances(servers, first, other):
    member = settled(start(servers.member("serve", *FLAGS), first))
    edge = start(Edge(servers, member), other).wait()
    with (
        quorate.Client(edge.client, request_timeout=TIMEOUT) as at_edge,
        quorate.Client(member.client, request_timeout=TIMEOUT) as at_member,
    ):
        at_edge.put("key", "value")
        assert at_member.get("key").value == b"value"
        for provider, consumer in (at_edge, at_member), (at_member, at_edge):
            registration = provider.register("shop", ADDRESS)
            until("it is listed", lambda consumer=consumer: listed(consumer) == [ADDRESS])
            registration.deregister()
            until("it has gone", lambda consumer=consumer: not listed(consumer))


@pytest.mark.parametrize("mirror", [OLD, NEW], ids=["released-mirror", "new-mirror"])
def test_a_standby_gets_keys_and_the_catalog(servers, first, other, mirror):
    primary, standby = (settled(start(servers.member("serve"), binary)) for binary in (first, other))
    primary.quorate("put", "key", "value")
    primary.quorate("persistent", "add", "shop", ADDRESS)
    primary.quorate("policy", "apply", "-", stdin="{service: shop, call: {timeout: 2s}}")
    primary.quorate("config", "publish", "-", "--name", "a.env", stdin="A=1\n")
    run(mirror, "mirror", "--from", primary.client, "--to", standby.client, "--once")
    primary.kill()
    standby.quorate("standby", "promote")
    assert standby.etcdctl("get", "key").stdout == "key\nvalue\n"
    assert [one["address"] for one in json.loads(standby.quorate("persistent", "--output", "json").stdout)] == [ADDRESS]
    assert "timeout: 2s" in standby.quorate("policy", "get", "shop").stdout
    assert standby.quorate("config", "get", "a.env").stdout == "A=1\n"
