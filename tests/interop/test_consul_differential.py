"""The same requests, and the same program with Consul's Go client, against Consul and against the server."""

import json

import pytest
from consul_support import Agent, Backend, agents
from servers import TIMEOUT, TOOLS, run, until

#: They describe Consul's own nodes, log and probes, or features that the server lacks.
NOT_COMPARED = {"Node", "Output", "Definition", "CreateIndex", "ModifyIndex", "Proxy", "Connect", "TaggedAddresses"}
NOT_COMPARED |= {"NodeMeta", "ServiceKind", "ServiceProxy", "ServiceConnect", "ServiceTaggedAddresses", "ContentHash"}


@pytest.fixture(scope="module")
def both(module_servers):
    servers, address = module_servers, module_servers.address()
    ports = {"http": address, "server": servers.address(), "serf_lan": servers.address()}
    ports = {name: int(one.split(":")[1]) for name, one in ports.items()} | {"dns": -1, "grpc": -1, "serf_wan": -1}
    config = servers.directory / "consul.json"
    config.write_text(json.dumps({"disable_update_check": True, "connect": {"enabled": False}, "ports": ports}))
    flags = ["-dev", "-bind=127.0.0.1", "-log-level=warn", f"-config-file={config}"]
    theirs = Agent(address, servers.spawn("consul", TOOLS / "consul/bin/consul", "agent", *flags))
    theirs.until("consul", {"consul": "passing"})
    return agents(servers, 1)[0], theirs


def comparable(value):
    if isinstance(value, list):
        return sorted((comparable(one) for one in value), key=lambda one: json.dumps(one, sort_keys=True))
    if not isinstance(value, dict):
        return value
    left_out = NOT_COMPARED | ({"ID"} if "ServiceAddress" in value else set())
    # Consul writes an empty value in several ways.
    return {name: comparable(one) for name, one in value.items() if name not in left_out and one}


def test_responses_are_consuls(both, servers):
    backend = Backend(servers)
    base = {"Name": "web", "Address": "127.0.0.1", "Port": 80, "Tags": ["b", "a"], "Meta": {"k": "v"}}
    checks = {
        "ttl": {"TTL": "10m"},
        "named": {"TTL": "10m", "CheckID": "pulse", "Name": "Heartbeat", "Status": "passing"},
        "http": {"HTTP": backend.url, "Interval": "1s"},
        "tcp": {"TCP": f"127.0.0.1:{backend.port}", "Interval": "1s"},
        "closed": {"TCP": servers.address(), "Interval": "1s"},
    }
    steps = [("service/register", base | {"ID": name, "Check": check}) for name, check in checks.items()]
    steps += [
        ("check/warn/service:ttl", None),
        ("service/register", base | {"ID": "ttl", "Check": checks["ttl"], "Tags": ["c"], "Weights": {"Passing": 5}}),
        ("check/update/pulse", {"Status": "critical"}),
        ("check/pass/pulse", None),
        ("service/maintenance/named?enable=true&reason=why", None),
        ("service/register", base | {"ID": "named", "Check": checks["named"]}),
        ("service/maintenance/named?enable=false", None),
        *((f"service/deregister/{name}", None) for name in checks),
    ]
    queries = [f"health/service/web{query}" for query in ("", "?passing", "?tag=a&tag=b", "?tag=C")]
    queries += ["health/checks/web", "health/state/critical", "catalog/service/web", "catalog/datacenters"]
    queries += ["agent/services", "agent/checks", "health/service/unknown"]
    for path, body in steps:
        for agent in both:
            agent.put(path, body)
        for query in queries:
            seen = []

            def is_same(query=query, seen=seen):
                seen[:] = [comparable(agent.get(query)) for agent in both]
                return seen[0] == seen[1]

            try:
                until("both agree", is_same, 15)
            finally:
                assert seen[0] == seen[1], f"{query} after {path}"


def test_the_go_client_sees_the_same(both):
    ours, theirs = (run(TOOLS / "consul-go/client", env={"CONSUL_HTTP_ADDR": one.address}).stdout for one in both)
    assert ours == theirs
    assert ours.split()[:7] == ["critical", "passing", "warning", "critical", "passing", "maintenance", "passing"]


def test_only_an_instance_that_stays_critical_is_deregistered(both):
    for agent in both:
        for name, status, after in [("healthy", "passing", "1m"), ("kept", None, None), ("reaped", None, "1m")]:
            check = {"TTL": "10m", "Status": status, "DeregisterCriticalServiceAfter": after}
            agent.register({"Name": "mortal", "ID": name, "Check": check})
        # Consul starts to count at the first failure that is reported.
        agent.put("check/fail/service:reaped")
        agent.until("mortal", {"healthy": "passing", "kept": "critical", "reaped": "critical"})
    for agent in both:
        until("it is gone", lambda agent=agent: "reaped" not in agent.statuses("mortal"), 3 * TIMEOUT)
    assert [agent.statuses("mortal") for agent in both] == 2 * [{"healthy": "passing", "kept": "critical"}]
