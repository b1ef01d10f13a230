"""Consul's nodes: their effect on other protocols, and their transactions. tests/interop has more."""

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


def test_cas_compares_each_objects_own_index(agent):
    agent.write("catalog/register", {"Node": "cas", "Address": "127.0.0.24"})

    def run(kind, verb, index, status=200, **fields):
        fields |= {"Service": "s"} if kind == "Service" else {"Node": "cas", "CheckID": "c", "ServiceID": "s"}
        operation = {kind: {"Verb": verb, "Node": "cas", kind: fields | {"ModifyIndex": index}}}
        results = agent.write("txn", [operation], status)["Results"]
        return results and results[0][kind]["ModifyIndex"]

    service, check = run("Service", "cas", 0), run("Check", "cas", 0)
    for kind, index, change in [("Check", check, {"Status": "passing"}), ("Service", service, {"Port": 1})]:
        run(kind, "cas", 0, 409)
        assert run(kind, "cas", index) == index
        later = run(kind, "cas", index, **change)
        run(kind, "delete-cas", index, 409)
        run(kind, "delete-cas", later)
    assert agent.statuses("s") == {}


def test_deleting_a_node_spares_the_live_registrations_of_its_host(agent):
    host = Host(agent, "127.0.0.14")
    for status in ("passing", "critical"):
        host.register({"Name": "spared", "ID": status, "Check": {"TTL": "10m", "Status": status}})
    agent.write("catalog/deregister", {"Node": host.ip})
    assert agent.statuses("spared") == {"passing": "passing"}


def test_py_consul_changes_a_nodes_metadata_and_a_url_is_an_address(agent):
    service = {"Service": "url", "Address": "https://localhost/a/", "Port": 443}
    for rack in "ab":
        agent.client.catalog.register("py", "127.0.0.25", service=service, node_meta={"rack": rack})
        agent.write("catalog/register", {"Node": "py", "Address": "127.0.0.25", "NodeMeta": {"row": rack}})
        assert agent.get(f"catalog/services?node-meta=row:{rack}") == {"url": []}
    assert agent.get("catalog/service/url")[0]["ServiceAddress"] == service["Address"]
    assert agent.native("url") == {"localhost:443": "up"}
