"""Consul's nodes: their effect on other protocols, and their transactions. tests/interop compares them with Consul's."""

import pytest
from consul_support import Host, agents
from servers import until


@pytest.fixture(scope="module")
def agent(module_servers):
    return agents(module_servers, 1, "--max-persistent-instances", "20")[0]


def test_an_external_instance_follows_its_node(agent):
    node = {"Node": "db-1", "Address": "127.0.0.21", "NodeMeta": {"Rack": "a"}}
    agent.write("catalog/register", node | {"Service": {"Service": "db", "Port": 1}})
    assert agent.native("db") == {"127.0.0.21:1": "up"}
    for query, count in [("node-meta=Rack:a", 1), ("node-meta=Rack:b", 0), ("filter=Node.Meta.Rack!=a", 0)]:
        assert len(agent.get(f"health/service/db?{query}")) == count
    assert "_consul-node" not in agent.get("catalog/services")
    assert Host(agent, "127.0.0.21").get("agent/services") == {}
    agent.write("catalog/register", node | {"Address": "127.0.0.22", "Check": {"Name": "ping"}})
    assert agent.native("db") == {"127.0.0.22:1": "down"}
    agent.write("catalog/deregister", {"Node": "DB-1", "CheckID": "ping"})
    assert agent.native("db") == {"127.0.0.22:1": "up"}
    agent.write("catalog/deregister", node)
    assert (agent.native("db"), agent.get("catalog/node/db-1")) == ({}, None)


def test_a_hosts_maintenance_and_checks_apply_to_that_host(agent):
    a, b = Host(agent, "127.0.0.11"), Host(agent, "127.0.0.12")

    def has(status):
        return agent.native("web") == {"127.0.0.11:0": status, "127.0.0.12:0": "up"}

    a.put("maintenance?enable=true")
    for host in (a, b):
        host.register({"Name": "web", "Check": {"TTL": "10m", "Status": "passing"}})
    b.put("maintenance?enable=false")
    assert has("draining")
    assert len(agent.get("health/service/web?passing")) == 1
    a.put("check/register", {"Name": "disk", "TTL": "10m"})
    a.put("maintenance?enable=false")
    assert has("down")
    b.put("check/pass/disk", expect=404)
    a.put("check/pass/disk")
    until("it is up", lambda: has("up"))
    a.put("check/deregister/disk")
    assert "_consul-node" not in agent.server.quorate("persistent", "list").stdout


@pytest.mark.parametrize(
    ("failing", "status"),
    [
        ([{"KV": {"Verb": "get", "Key": "absent"}}], 409),
        ([{"Check": {"Verb": "set", "Check": {"Node": "n", "Name": "c", "ServiceID": "absent"}}}], 409),
        ([{"Service": {"Verb": "set", "Node": "n", "Service": {"Service": "s", "Kind": "mesh-gateway"}}}], 400),
        ([{"Service": {"Verb": "set", "Node": "n", "Service": {"Service": f"s{n}"}}} for n in range(40)], 429),
    ],
)
def test_a_transaction_that_fails_changes_neither_keys_nor_nodes(agent, failing, status):
    node = {"Node": {"Verb": "set", "Node": {"Node": "n", "Address": "127.0.0.23"}}}
    response = agent.write("txn", [node, {"KV": {"Verb": "set", "Key": "k"}}, *failing], status)
    assert status != 409 or [error["OpIndex"] for error in response["Errors"]] == [2]
    assert (agent.get("catalog/node/n"), agent.http("kv/k")[0]) == (None, 404)


def test_a_session_ends_with_its_check(agent):
    host, body = Host(agent, "127.0.0.13"), {"Checks": ["serfHealth", "service:worker"]}
    host.register({"Name": "worker", "Check": {"TTL": "10m"}})
    assert "critical" in host.write("session/create", body, 400)
    host.put("check/pass/service:worker")
    assert host.write(f"kv/leader?acquire={host.write('session/create', body)['ID']}", None)
    host.put("check/fail/service:worker")
    until("the lock is free", lambda: "Session" not in agent.get("kv/leader")[0])
