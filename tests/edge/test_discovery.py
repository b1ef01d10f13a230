"""Sessions and discovery through edge nodes, while edge nodes and members fail."""

import json

import dns.message
import dns.query
import quorate
from edge_support import FLAGS, Edge, addresses, edge, expect, upstream
from servers import QUORATE, TIMEOUT, fetch, run, until


def seen(client, service):
    return {one.address for one in client.discover(service).instances}


def test_no_view_shrinks_when_an_edge_node_and_an_upstream_are_killed(servers):
    members = servers.cluster("serve", 3, *FLAGS)

    def committed():
        return members[0].http("/metrics")[1].split("\netcd_server_proposals_committed_total ")[1].split()[0]

    def joins_without_a_write():
        before = committed()
        edge(servers, members[0]).stop()
        return committed() == before

    first, second, third = (edge(servers, members[0]) for _ in range(3))
    # A new cluster still writes by itself, such as its version.
    until("an edge node joins without a write", joins_without_a_write)
    assert len(json.loads(members[0].quorate("member", "list", "--output", "json").stdout)) == 3

    with quorate.Client([first.client, second.client]) as provider, quorate.Client(third.client) as consumer:
        held = [provider.register("web", f"10.0.0.{number}:80", ttl=3) for number in (1, 2)]
        everything = {"10.0.0.1:80", "10.0.0.2:80"}
        until("the consumer sees them", lambda: seen(consumer, "web") == everything)
        expect(members[2], "web", *everything)

        def grows(number):
            held.append(provider.register("web", f"10.0.0.{number}:80", ttl=3))

            def arrived():
                now = seen(consumer, "web")
                assert now >= everything
                return now > everything

            until("the new instance arrives", arrived)
            everything.add(f"10.0.0.{number}:80")

        first.kill()
        first.start().wait()
        second.kill()
        grows(3)
        upstream(third, members).kill()
        grows(4)
        held.pop().deregister()
        until("the removal arrives", lambda: len(seen(consumer, "web")) == 3)


def test_policies_overrides_and_persistent_instances_reach_every_front_end(servers, tmp_path):
    member = servers.start("serve", *FLAGS)
    node = edge(servers, member, "--listen-dns", "127.0.0.1:0", "--listen-consul", "127.0.0.1:0")
    host, port = node.ready()["dns"][0].split(":")

    def resolved():
        response = dns.query.udp(dns.message.make_query("db.service.quorate", "A"), host, TIMEOUT, int(port))
        return {record.to_text() for records in response.answer for record in records}

    def healthy():
        status, text = fetch(f"http://{node.ready()['consul'][0]}/v1/health/service/db?passing")
        return status == 200 and {entry["Service"]["Address"] for entry in json.loads(text)}

    for address in ("10.0.0.1:5432", "10.0.0.2:5432"):
        node.quorate("persistent", "add", "db", address)
    until("both are listed", lambda: resolved() == healthy() == {"10.0.0.1", "10.0.0.2"})
    assert node.http("/v1/services/db/instances/10.0.0.1:5432", method="DELETE")[0] != 200
    member.quorate("override", "out", "--host", "10.0.0.2")
    until("the override applies", lambda: resolved() == healthy() == {"10.0.0.1"})

    (tmp_path / "policy.json").write_text('{"service": "db", "call": {"timeout": "3s"}}')
    member.quorate("policy", "apply", tmp_path / "policy.json")
    with quorate.Client(node.client) as client:
        client.discover("db")
        until("the policy arrives", lambda: client.policy("db") and client.policy("db").revision > 0)

    member.kill()
    node.until("it is cut off", lambda: "cannot connect to any member" in node.output())
    assert resolved() == healthy() == {"10.0.0.1"}
    assert addresses(node, "db") == {"10.0.0.1:5432"}
    assert node.http("/version")[0] == 503
    failure = node.quorate("put", "key", "value", "--request-timeout", "1500ms", check=False).stderr
    assert "cannot reach a member" in failure
    cut_off = f"edge node {node.name} at {node.url} has been cut off from the members for"
    listed, explained = node.quorate("instances", "db"), node.quorate("why", "10.0.0.1:5432", check=False)
    assert "10.0.0.1:5432" in listed.stdout and f"may be stale or incomplete: {cut_off}" in listed.stderr
    for failed in (explained, node.quorate("instances", "unknown", check=False), node.quorate("status", check=False)):
        assert (failed.returncode, cut_off in failed.stderr) == (7, True)


def test_commands_and_logs_tell_an_edge_node_from_its_upstream(servers):
    member = servers.start("serve", *FLAGS, "--consul-datacenter", "east")
    node, other = (
        edge(servers, member, "--listen-consul", "127.0.0.1:0", "--consul-datacenter", name)
        for name in ("west", "east")
    )
    node.http("/v1/services/web/instances/h:1", '{"ttl_ms": 600000}', method="PUT")
    assert node.quorate("instances", "web").stderr == ""
    assert f"with heartbeats, at edge node {node.name}; up" in other.quorate("why", "h:1").stdout
    assert node.quorate("status").stdout.splitlines()[1].split()[0] == member.client
    node.until("it warns", lambda: '--consul-datacenter is "west" here, but "east" at the member' in node.output())
    assert "--consul-datacenter" not in other.output()


def test_it_waits_for_a_member_and_stops_cleanly(servers):
    member = servers.member("serve", *FLAGS)
    node = Edge(servers, member).start()
    node.until("it has tried", lambda: "cannot connect to any member" in node.output())
    member.start()
    assert node.wait().http("/readyz")[0] == 200
    assert node.stop() == 0
    assert not node.ready_file.exists()


def test_mistakes_are_explained(servers):
    member = servers.start("serve")
    for flags, code, text in [
        ([], 2, "needs --join"),
        (["--join", member.client, "--data-dir", "d"], 2, "only a member has --data-dir"),
        (["--join", member.client, "--read-only", "--take-clients"], 2, "remove --take-clients or --read-only"),
        (["--join", member.peer], 1, "connect to its client port"),
    ]:
        done = run(QUORATE, "edge", "--listen-client", "127.0.0.1:0", *flags, check=False)
        assert (done.returncode, text in done.stderr) == (code, True), done.stderr


def test_members_send_their_clients_to_an_edge_node_that_takes_them(servers):
    member = servers.start("serve", *FLAGS)
    agent, node = edge(servers, member), edge(servers, member, "--take-clients")

    def sessions():
        listed = json.loads(member.quorate("status", "--output", "json", check=False).stdout)[0]["cluster"]["edges"]
        return {one["name"]: one["sessions"] for one in listed}

    with quorate.Client(member.client) as client:
        client.register("web", "10.0.0.1:80")
        until("it has moved", lambda: sessions() == {agent.name: 0, node.name: 1})
        node.kill()
        client.register("web", "10.0.0.2:80")
        expect(agent, "web", "10.0.0.1:80", "10.0.0.2:80")
