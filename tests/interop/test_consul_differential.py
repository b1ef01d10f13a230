"""The same requests, and the same program with Consul's Go client, against Consul and against the server."""

import json
import os
import random
import re
from urllib.parse import quote

import pytest
from consul_support import Agent, Backend, agents
from servers import TIMEOUT, TOOLS, run, until

#: They describe Consul's own nodes, log and probes, or features that the server lacks.
NOT_COMPARED = {"Node", "Definition", "CreateIndex", "ModifyIndex", "Proxy", "Connect"}
NOT_COMPARED |= {"NodeMeta", "ServiceKind", "ServiceProxy", "ServiceConnect", "ContentHash"}
#: Consul derives these tagged addresses from `Address`. Only its later releases return a check's times.
NOT_COMPARED |= {"lan_ipv4", "wan_ipv4", "Interval", "Timeout"}


def start_consul(servers, **settings):
    address = servers.address()
    ports = {"http": address, "server": servers.address(), "serf_lan": servers.address()}
    ports = {name: int(one.split(":")[1]) for name, one in ports.items()} | {"dns": -1, "grpc": -1, "serf_wan": -1}
    config = servers.directory / "consul.json"
    settings |= {"disable_update_check": True, "connect": {"enabled": False}, "check_update_interval": "0s"}
    config.write_text(json.dumps(settings | {"ports": ports}))
    flags = ["-dev", "-bind=127.0.0.1", "-log-level=warn", f"-config-file={config}"]
    return Agent(address, servers.spawn("consul", TOOLS / "consul/bin/consul", "agent", *flags))


@pytest.fixture(scope="module")
def both(module_servers):
    theirs = start_consul(module_servers)
    theirs.until("consul", {"consul": "passing"})
    return agents(module_servers, 1)[0], theirs


def comparable(value):
    if isinstance(value, list):
        return sorted((comparable(one) for one in value), key=lambda one: json.dumps(one, sort_keys=True))
    if not isinstance(value, dict):
        return value
    left_out = NOT_COMPARED | ({"ID", "TaggedAddresses"} if "ServiceAddress" in value else set())
    left_out |= set() if value.get("Type") == "ttl" else {"Output"}
    # Consul writes an empty value in several ways.
    fields = {name: comparable(one) for name, one in value.items() if name not in left_out}
    return {name: one for name, one in fields.items() if one}


def response(agent, query, **headers):
    status, text = agent.http(query, **headers)
    if query.startswith("agent/health/"):
        # Consul 1.7 leaves a check's type empty on these routes.
        text = re.sub(r'"Type": ?"\w*"', '"Type": ""', text)
    return status, comparable(json.loads(text)) if text.startswith(("[", "{")) and status != 404 else None


def compare(both, steps, queries):
    """Makes each change at both servers, which must then come to agree on every query."""
    for path, body in steps:
        for agent in both:
            agent.put(path, body)
        for query in queries:
            seen = []

            def is_same(query=query, seen=seen):
                seen[:] = [response(agent, query) for agent in both]
                return seen[0] == seen[1]

            try:
                until("both agree", is_same, 15)
            finally:
                assert seen[0] == seen[1], f"{query} after {path}: {seen}"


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
    compare(both, steps, queries)


def test_several_checks_and_their_own_routes_are_consuls(both, servers):
    backend = Backend(servers)
    backend.redirects = {"/busy": (429, None), "/moved": (302, "/"), "/cached": (304, None), "/ill": (500, None)}
    checks = [{"HTTP": backend.url + path, "Interval": "1s"} for path in backend.redirects]
    checks[-1] |= {"Status": "passing", "FailuresBeforeCritical": 100}
    beat = {"CheckID": "beat", "TTL": "10m", "Notes": "sent by the program"}
    base = {"Name": "many", "Address": "127.0.0.1", "Port": 80, "EnableTagOverride": True}
    base["TaggedAddresses"] = {"grpc": {"Address": "grpc://127.0.0.1:81", "Port": 81}}
    steps = [
        ("service/register", base | {"Check": beat, "Checks": checks}),
        ("check/pass/beat?note=well", None),
        ("check/deregister/service:many:4", None),
        ("check/deregister/service:many:2", None),
        ("check/register", {"Name": "disk", "ServiceID": "many", "TTL": "10m", "Status": "warning"}),
        ("check/update/disk", {"Status": "passing", "Output": "half full"}),
        (
            "service/register?replace-existing-checks=true",
            base | {"Checks": [beat, {"TTL": "1s", "Status": "passing"}]},
        ),
        ("check/deregister/service:many:2", None),
        ("check/register", {"ID": "late", "Name": "Late", "ServiceID": "many", "TTL": "10m"}),
        ("service/register", base | {"Check": beat}),
        ("service/maintenance/many?enable=true&reason=why", None),
        ("service/deregister/many", None),
    ]
    queries = ["health/service/many", "health/service/many?passing", "catalog/service/many", "agent/checks"]
    compare(both, steps, [*queries, "agent/health/service/id/many", "agent/health/service/name/many"])


def test_node_checks_and_maintenance_are_consuls(both):
    steps = [
        ("service/register", {"Name": "On Node", "Address": "127.0.0.1", "Check": {"TTL": "9h", "Status": "passing"}}),
        ("check/register", {"Name": "disk", "TTL": "10m", "Notes": "of the host"}),
        ("check/warn/disk", None),
        ("check/pass/disk", None),
        ("maintenance?enable=true&reason=why", None),
        ("check/deregister/disk", None),
        ("maintenance?enable=false", None),
        ("service/deregister/On%20Node", None),
    ]
    queries = ["health/service/on%20node", "health/service/On%20Node?passing", "health/state/critical", "agent/checks"]
    compare(both, steps, [*queries, "agent/health/service/id/On%20Node?format=text"])


NODES = ["ext-1", "ext-2"]
FILTERS = {
    "health/service/db": [
        "Node.Meta.Rack == a",
        "Checks.Status == warning or Service.Port != 1",
        "x in Service.Tags and not Service.Meta is empty",
        "Service.Weights.Passing == 1000",
    ],
    "catalog/service/DB": ["ServiceTags is empty", 'NodeMeta["Rack"] != a', 'ServiceAddress == ""'],
    "catalog/nodes": ['Node matches "^ext"', "Rack in Meta"],
    "catalog/node/ext-1": ["Tags contains y"],
    "health/state/any": ['ServiceID == "" and CheckID != serfHealth'],
    "health/checks/db": ["Status != passing"],
}


def random_catalog_write(pick):
    name, service_id = pick(NODES), pick(["a", "b"])
    node, meta = {"Node": name, "Address": pick(["127.0.0.31", "127.0.0.32"])}, pick([{}, {"Rack": "a"}, {"Rack": "b"}])
    # Consul copies a service's name and tags into its checks only when those are written, so they follow from the ID.
    service = {"ID": service_id, "Service": "db", "Tags": {"a": ["x", "y"], "b": []}[service_id], "Port": pick([1, 2])}
    service |= {"Address": pick(["", "127.0.0.33"]), "Meta": pick([{}, {"Key": "v"}])}
    service["Weights"] = {"Passing": pick([1, 1000]), "Warning": 1}
    check = {"Node": name, "CheckID": pick("cde"), "Name": "Check", "ServiceID": pick(["", service_id])}
    check["Status"] = pick(["passing", "passing", "warning", "critical"])
    # Consul 1.7 hides the errors of `cas` on a service or a check.
    verbs = ["set", "set", "get", "delete", "delete-cas"]
    operations = [
        {"Node": {"Verb": pick([*verbs, "cas"]), "Node": node | {"Meta": meta}}},
        {"Service": {"Verb": pick(verbs), "Node": name, "Service": service}},
        {"Check": {"Verb": pick(verbs), "Check": check}},
        {"KV": {"Verb": pick(["set", "get", "delete"]), "Key": "beside"}},
    ]
    chosen = [pick(operations) for _ in range(pick([1, 2, 3]))]
    if operations[1] in chosen and operations[1]["Service"]["Verb"] == "set":
        # Consul 1.7 reports success for a service that it has not stored for want of a node.
        operations[0]["Node"]["Verb"] = "set"
        chosen.insert(0, operations[0])
    parts = {"NodeMeta": meta, "Service": pick([None, service, service]), "Check": pick([None, check])}
    return pick(
        [
            ("catalog/register", node | parts),
            ("catalog/register", node | parts | {"SkipNodeUpdate": True}),
            ("catalog/deregister", node | pick([{}, {"ServiceID": service_id}, {"CheckID": check["CheckID"]}])),
            ("txn", chosen),
        ]
    )


def with_nodes(agent, query):
    """As `response`, but with the nodes, which are the client's own here."""
    text = json.dumps(agent.get(query)).replace('"Node":', '"OwnNode":').replace('"NodeMeta":', '"OwnMeta":')
    return comparable(json.loads(text))


def test_random_catalog_writes_and_filters_are_consuls(both):
    seed = int(os.environ.get("SEED", "0"))
    pick = random.Random(seed).choice
    queries = [f"{path}?filter={quote(one)}" for path, filters in FILTERS.items() for one in filters]
    queries += [f"{path}/{node}" for path in ("catalog/node", "health/node") for node in NODES]
    queries += ["health/service/db", "health/service/db?passing", "catalog/services?node-meta=Rack:a"]
    for step in range(150):
        path, body = random_catalog_write(pick)
        what = f"seed {seed}, step {step}: {path} {body}"
        # Consul reports bad input as 500.
        ours, theirs = (agent.http(path, body, "PUT") for agent in both)
        assert ours[0] == {500: 400}.get(theirs[0], theirs[0]), (what, ours, theirs)
        for query in queries:
            assert with_nodes(both[0], query) == with_nodes(both[1], query), (query, what)
        assert both[0].http("kv/beside")[0] == both[1].http("kv/beside")[0], what
    for agent in both:
        for node in NODES:
            agent.write("catalog/deregister", {"Node": node})


def test_a_probe_sends_consuls_request(both, servers):
    sent = []
    for agent in both:
        backend = Backend(servers)
        check = {"HTTP": f"http://me:secret@127.0.0.1:{backend.port}/up?a=b", "Interval": "1s", "Method": "POST"}
        check |= {"Body": "{}", "Header": {"X-Key": ["a", "b"], "Host": ["shop"], "User-Agent": ["mine"]}}
        agent.register({"Name": "asked", "Check": check})
        method, path, headers, body = until("it is probed", lambda backend=backend: backend.requests)[0]
        sent.append([method, path, body, *map(headers.get_all, [*check["Header"], "Authorization"])])
        agent.put("service/deregister/asked")
    assert sent[0] == sent[1]


def test_requests_without_a_token_get_consuls_responses(servers):
    token = {"X_Consul_Token": "root:secret"}
    acl = {"enabled": True, "default_policy": "deny", "tokens": dict.fromkeys(["master", "agent"], "root:secret")}
    theirs, [ours] = start_consul(servers, primary_datacenter="dc1", acl=acl), agents(servers, 1, "--bcrypt-cost", "4")
    for command in ("user add root", "user grant-role root root", "auth enable"):
        ours.server.quorate(*command.split(), stdin="secret\n")
    theirs.until("consul", {"consul": "passing"}, **token)
    for agent in (ours, theirs):
        agent.register({"Name": "web", "Check": {"TTL": "10m"}}, **token)
        agent.until("web", {"web": "critical"}, **token)
    queries = ["catalog/services", "catalog/service/web", "catalog/nodes", "catalog/datacenters", "health/service/web"]
    queries += ["health/checks/web", "health/state/any", "agent/services", "agent/checks", "agent/self"]
    for query in queries:
        assert response(ours, query) == response(theirs, query), query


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
