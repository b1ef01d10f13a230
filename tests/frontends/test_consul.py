"""Consul's API on one server, through py-consul and plain requests."""

import json
import random
from concurrent.futures import ThreadPoolExecutor

import consul
import pytest
from consul_support import Backend, agents
from servers import until


@pytest.fixture(scope="module")
def agent(module_servers):
    return agents(module_servers, 1)[0]


def native(agent, service, address, **fields):
    body = json.dumps({"ttl_ms": 600_000} | fields)
    assert agent.server.http(f"/v1/services/{service}/instances/{address}", body, method="PUT")[0] == 200


def native_view(agent, service):
    return json.loads(agent.server.http(f"/v1/services/{service}")[1])["instances"]


def test_py_consul_registers_and_both_apis_discover(agent):
    client = agent.client
    tags, meta = ["z", "Host(`a`,`b`)", "a"], {"zone": "eu-1", "Team": ""}
    client.agent.service.register("web", "web:1/a", port=80, tags=tags, meta=meta, weights={"Passing": 3, "Warning": 1})
    [entry] = client.health.service("web", passing=True, tag="Z")[1]
    found = [entry["Service"][field] for field in ("ID", "Address", "Port", "Tags", "Meta", "Weights")]
    assert found == ["web:1/a", "", 80, tags, meta, {"Passing": 3, "Warning": 1}]
    assert client.health.service("web", tag="other")[1] == []
    assert client.catalog.services()[1]["web"] == sorted(tags)
    assert client.catalog.service("web")[1][0]["ServiceID"] == "web:1/a"
    assert "web:1/a" in client.agent.services()
    [instance] = native_view(agent, "web")
    assert [instance[field] for field in ("address", "zone", "weight")] == ["127.0.0.1:80", "eu-1", 300]

    client.agent.service.deregister("web:1/a")
    assert client.health.service("web")[1] == native_view(agent, "web") == []
    assert "web" not in client.catalog.services()[1]
    agent.put("service/deregister/web:1/a", expect=404)


def test_instances_of_other_apis_have_tags_health_and_exact_weights(agent):
    native(agent, "mixed", "127.0.0.1:1", weight=90, version="2", metadata={"consul.tags": "a, b"})
    native(agent, "mixed", "127.0.0.1:2", weight=10, status="draining")
    native(agent, "mixed", "127.0.0.1:3", weight=0)
    agent.register({"Name": "mixed", "Port": 4})
    services = [entry["Service"] for entry in agent.get("health/service/mixed")]
    assert [one["Weights"]["Passing"] for one in services] == [90, 10, 1, 100]
    assert (services[0]["Tags"], services[0]["Meta"]) == (["a", "b"], {"version": "2"})
    assert [entry["Service"]["Port"] for entry in agent.get("health/service/mixed?passing")] == [1, 4]
    assert len(agent.get("health/service/mixed?passing=false")) == 4


def test_a_ttl_check_starts_critical_and_stays_listed_when_it_lapses(agent):
    check = agent.client.agent.check
    agent.client.agent.service.register("ttl", port=1, check=consul.Check.ttl("10m"))
    assert agent.statuses("ttl") == {"ttl": "critical"}
    for report, status in [(check.ttl_warn, "warning"), (check.ttl_fail, "critical"), (check.ttl_pass, "passing")]:
        report("service:ttl")
        assert agent.statuses("ttl") == {"ttl": status}
    agent.client.agent.service.register("ttl", port=2, check=consul.Check.ttl("10m"))
    assert agent.statuses("ttl") == {"ttl": "passing"}

    agent.client.agent.service.register("ttl", port=2, check=consul.Check.ttl("1s"))
    until("the lease is over", lambda: native_view(agent, "ttl") == [])
    assert agent.statuses("ttl") == {"ttl": "critical"}
    assert "ttl" in agent.get("catalog/services")
    until("a heartbeat revives it", lambda: check.ttl_pass("service:ttl") and agent.statuses("ttl")["ttl"] == "passing")
    agent.put("check/pass/service:nobody", expect=404)


def test_a_probe_goes_to_the_checks_own_port_and_pauses_for_maintenance(agent, servers):
    backend = Backend(servers)
    agent.register({"Name": "probed", "Port": 1, "Check": {"HTTP": f"{backend.url}/up?x=1", "Interval": "100ms"}})
    agent.until("probed", {"probed": "passing"})
    assert backend.paths[0] == "/up?x=1"
    agent.put("check/pass/service:probed", expect=400)
    agent.put("service/maintenance/probed?enable=true&reason=upgrade")
    assert agent.statuses("probed") == {"probed": "critical"}
    assert [one["status"] for one in native_view(agent, "probed")] == ["draining"]
    agent.put("service/maintenance/probed?enable=false")
    agent.until("probed", {"probed": "passing"})
    backend.status = 500
    agent.until("probed", {"probed": "critical"})
    agent.put("service/deregister/probed")


def test_an_id_moves_to_another_service_and_stays_in_its_namespace(agent):
    agent.register({"Name": "old", "ID": "moving"})
    agent.register({"Name": "new", "ID": "moving"})
    agent.put("service/register?ns=other", {"Name": "old", "ID": "moving"})
    assert (agent.statuses("old"), agent.statuses("new")) == ({}, {"moving": "passing"})
    assert agent.get("catalog/services", X_Consul_Namespace="other") == {"old": []}


def test_overrides_apply_also_to_an_instance_that_is_not_live(agent):
    agent.register({"Name": "hidden", "ID": "live", "Port": 1})
    agent.register({"Name": "hidden", "ID": "lapsed", "Port": 2, "Check": {"TTL": "1s"}})
    until("the lease is over", lambda: len(native_view(agent, "hidden")) == 1)
    agent.server.quorate("override", "weight", "700", "--service", "hidden", "--instance", "live")
    until("it weighs 7", lambda: agent.get("catalog/service/hidden")[1]["ServiceWeights"]["Passing"] == 7)
    agent.server.quorate("override", "out", "--service", "hidden", "--host", "127.0.0.1")
    agent.until("hidden", {})
    assert "hidden" not in agent.get("catalog/services")


@pytest.mark.parametrize("kind", ["service", "services", "state"])
def test_a_blocking_query_waits_for_a_change_of_its_own_result(agent, kind):
    client, name = agent.client, f"blocked-{kind}"
    query = {
        "service": lambda **options: client.health.service(name, **options),
        "services": client.catalog.services,
        "state": lambda **options: client.health.state("any", **options),
    }[kind]
    # In a namespace of their own, so that no other test's TTL lapses meanwhile.
    client.http.session.headers["X-Consul-Namespace"] = name
    try:
        index, before = query()
        assert query(index=index, wait="50ms") == (index, before)
        with ThreadPoolExecutor() as pool:
            blocked = pool.submit(query, index=index, wait="10m")
            agent.register({"Name": name, "Namespace": "elsewhere"})
            with pytest.raises(TimeoutError):
                blocked.result(0.5)
            agent.register({"Name": name, "Namespace": name})
            later, after = blocked.result(60)
        assert int(later) > int(index) > 0
        assert name in json.dumps(after)
    finally:
        del client.http.session.headers["X-Consul-Namespace"]


def test_go_style_input_is_accepted(agent):
    check = {"ttl": 600 * 10**9, "Header": {}, "Script": None, "status": "passing", "TLSSkipVerify": False}
    body = {"NAME": "lenient", "id": "", "address": "::1", "Tags": None, "Connect": {}, "Check": {}, "checks": [check]}
    agent.put("service/register?token=&replace-existing-checks=true", body, Content_Type="text/plain", Upgrade="h2c")
    assert [one["address"] for one in native_view(agent, "lenient")] == ["[::1]:0"]
    assert agent.statuses("lenient") == {"lenient": "passing"}


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"Name": ""}, "service name is empty"),
        ({"Port": 70000}, "Port must be a number from 0 to 65535"),
        ({"Address": "127.0.0.1:80"}, "put the port in Port"),
        ({"Chek": {"TTL": "5s"}}, "chek"),
        ({"Connect": {"Native": True}}, "connect"),
        ({"Meta": {"consul.status": "passing"}}, "reserved"),
        ({"Tags": [random.Random(1).randbytes(9000).hex()]}, "maximum is 8192"),
        ({"Weights": {"Passing": 65536}}, "65536"),
        ({"Check": {"TTL": "5"}}, "unit is missing"),
        ({"Check": {"TTL": "0s"}}, "at least 1ms"),
        ({"Meta": {"shard": 7}}, "meta.shard: invalid type"),
        ({"Check": {"TTL": "5s", "TLSSkipVerify": "yes"}}, "check.tlsskipverify: invalid type"),
        ({"Check": {"Args": ["true"], "Interval": "1s"}}, "args"),
        ({"Check": {"TCP": "127.0.0.1:1"}}, "Interval"),
        ({"Checks": 17 * [{"TTL": "5s"}]}, "16 checks"),
        ({"Checks": 2 * [{"TTL": "5s", "CheckID": "twice"}]}, "same CheckID"),
        ({"Check": {"HTTP": "http://127.0.0.1:1", "Interval": "1s", "Header": {"A": "b"}}}, "list of texts"),
        ({"Check": {"HTTP": "http://127.0.0.1:1", "Interval": "1s", "Header": {"A": ["b\r\nC: d"]}}}, "value"),
        ({"Check": {"HTTP": "http://127.0.0.1:1", "Interval": "1s", "Method": "CONNECT"}}, "method"),
        ({"Check": {"HTTP": "http://127.0.0.1:1", "Interval": "1s", "Body": "x" * 20_000}}, "16 KiB"),
    ],
)
def test_a_bad_registration_changes_nothing(agent, fields, message):
    assert message in agent.register({"Name": "bad"} | fields, expect=400)
    assert agent.statuses("bad") == {}


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("agent/connect/ca/roots", 501),
        ("health/service/a?filter=Service.Port==", 400),
        ("health/service/a?dc=dc2", 400),
        ("health/service/a?index=x", 400),
        ("health/state/sleepy", 400),
    ],
)
def test_what_is_not_supported_is_rejected(agent, path, expected):
    assert agent.http(path)[0] == expected


def test_ids_of_others_cannot_be_taken(agent):
    agent.server.quorate("persistent", "add", "db", "127.0.0.1:1")
    assert "operator" in agent.register({"Name": "db", "ID": "127.0.0.1:1"}, expect=400)
    agent.put("service/deregister/127.0.0.1:1", expect=404)
    agent.register({"Name": "first", "Check": {"CheckID": "beat", "TTL": "1m"}})
    assert "CheckID" in agent.register({"Name": "second", "Check": {"CheckID": "beat", "TTL": "1m"}}, expect=400)


def test_pages_of_other_sites_cannot_register(agent):
    agent.register({"Name": "page"}, expect=403, Origin="http://other.example")
    agent.register({"Name": "page"}, expect=421, Origin="http://other.example", Host="other.example")
    assert agent.statuses("page", Host="consul:8500") == {}


@pytest.mark.parametrize(
    ("method", "body", "status", "advice"),
    [
        ("PUT", {"Name": "typo", "Check": {"TTL": 30}}, 400, 'such as "30s"'),
        ("PUT", {"Name": "typo", "Port": "80"}, 400, "Port must be a number"),
        ("PUT", {"service": {"name": "typo"}}, 400, "unwrap it"),
        ("POST", {"Name": "typo"}, 405, "use PUT"),
    ],
)
def test_common_mistakes_get_advice(agent, method, body, status, advice):
    found, text = agent.http("agent/service/register", body, method)
    assert found == status and advice in text, text


def test_why_explains_a_lapsed_ttl(agent):
    agent.register({"Name": "lapsed", "Port": 80, "Check": {"TTL": "1s", "Status": "passing"}})
    until("the TTL lapses", lambda: native_view(agent, "lapsed") == [])
    assert "Consul TTL check" in agent.server.quorate("why", "lapsed").stdout
