"""Consul's nodes with three members and edge nodes, through a loss of the quorum and a restart."""

from concurrent.futures import ThreadPoolExecutor

from consul_support import Agent, Host, agents
from edge_support import edge
from servers import until

NODE = {"Node": "db-1", "Address": "127.0.0.21"}


def edge_agent(servers, member, *flags):
    node = edge(servers, member.server.client, "--listen-consul", "127.0.0.1:0", *flags)
    return Agent(node.ready()["consul"][0], node)


def test_every_server_has_the_same_nodes(servers):
    members = agents(servers, 3, "--consul-node-meta", "role:server")
    near = edge_agent(servers, members[0])
    near.register({"Name": "Web", "Port": 1})
    near.write("catalog/register", {"Node": near.server.name, "Address": "127.0.0.1", "NodeMeta": {"rack": "a"}})
    near.write("catalog/register", NODE | {"Service": {"Service": "db"}, "Check": {"Name": "c", "Status": "warning"}})
    assert near.server.http("/v1/services/Sdk/instances/127.0.0.1:1", '{"ttl": "10m"}', method="PUT")[0] == 200
    for one in [*members, near]:
        until("all have metadata", lambda one=one: len(one.get("health/service/consul?node-meta=role:server")) == 3)
        assert len(one.get("status/peers")) == 3
        assert len(one.get("agent/members")) == 4
        one.until("web?filter=Node.Meta.rack==a", {"Web": "passing"})
        one.until("db", {"db": "warning"})
        one.until("sdk", {"127.0.0.1:1": "passing"})
    assert near.get("agent/self")["Meta"] == {"rack": "a"}

    near.put("check/register", {"Name": "port", "TCP": servers.address(), "Interval": "1s", "Status": "passing"})
    until("the node's probe counts", lambda: members[1].native("Web") == {"127.0.0.1:1": "down"})
    near.put("check/deregister/port")
    near.until("web", {"Web": "passing"})
    near.put("maintenance?enable=true")
    near.until("web", {"Web": "critical"})

    reader = edge_agent(servers, members[0], "--read-only")
    reader.write("txn", [{"Node": {"Verb": "get", "Node": NODE}}])
    assert "read-only" in reader.http("txn", [{"Node": {"Verb": "delete", "Node": NODE}}], "PUT")[1]

    for one in members[1:]:
        one.server.kill()
    until("one server is left", lambda: len(members[0].get("health/service/consul?passing")) == 1)
    until("there is no leader", lambda: not members[0].get("status/leader"))
    members[0].write("catalog/deregister", NODE, 500)
    for one in (members[0], near):
        one.until("db", {"db": "warning"})
    members[0].server.kill()
    for one in members:
        one.server.start()
    for one in members:
        one.server.wait()
        one.until("db", {"db": "warning"})
        until("maintenance goes on", lambda one=one: one.native("Web") == {"127.0.0.1:1": "draining"})


def test_concurrent_transactions_keep_a_key_and_a_node_in_step(servers):
    members = agents(servers, 3)

    def change(member, count, index):
        node = {"Verb": "cas", "Node": NODE | {"Meta": {"count": str(count)}, "ModifyIndex": index}}
        return member.http("txn", [{"KV": {"Verb": "set", "Key": "k", "Flags": count}}, {"Node": node}], "PUT")[0]

    def count_up(member):
        done = 0
        while done < 10:
            read = [{"Node": {"Verb": "get", "Node": NODE}}, {"KV": {"Verb": "get", "Key": "k"}}]
            node, key = member.write("txn", read)["Results"]
            assert int(node["Node"]["Meta"]["count"]) == key["KV"]["Flags"]
            status = change(member, key["KV"]["Flags"] + 1, node["Node"]["ModifyIndex"])
            assert status in (200, 409)
            done += status == 200

    assert change(members[0], 0, 0) == 200
    with ThreadPoolExecutor(6) as pool:
        list(pool.map(count_up, 2 * members))
    assert members[0].get("kv/k")[0]["Flags"] == 60


def test_the_maintenance_mode_of_a_host_without_registrations_ends(servers):
    [agent] = agents(servers, 1)
    kept, gone = Host(agent, "127.0.0.11"), Host(agent, "127.0.0.12")
    kept.register({"Name": "web"})
    for host in (kept, gone):
        host.put("maintenance?enable=true")
    index = None
    while gone.get("agent/checks"):
        index = agent.client.health.node(gone.ip, index=index, wait="30s")[0]
    assert list(kept.get("agent/checks")) == ["_node_maintenance"]
