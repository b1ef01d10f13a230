"""The differences between the legacy and the current rules of Consul's API, and the input that both accept."""

from urllib.parse import quote

import pytest
from consul_support import Host, agents

PASSING = {"TTL": "10m", "Status": "passing"}


@pytest.fixture(scope="module", params=[True, False], ids=["legacy", "current"])
def legacy(request):
    return request.param


@pytest.fixture(scope="module")
def agent(module_servers, legacy):
    return agents(module_servers, 1, "--protocol-rules", "legacy" if legacy else "current")[0]


def test_a_hosts_clean_up_spares_other_hosts(agent, legacy):
    a, b = Host(agent, "127.0.0.11"), Host(agent, "127.0.0.12")
    for host, name in [(a, "mine"), (b, "theirs")]:
        host.register({"Name": "web", "ID": name, "Check": PASSING})
    assert "mine" in a.get("agent/services")
    assert ("theirs" in a.get("agent/services")) == ("service:theirs" in a.get("agent/checks")) == legacy
    assert a.http("agent/health/service/id/theirs")[0] == 200
    for path in ("check/deregister/service:theirs", "service/deregister/theirs"):
        a.put(path, expect=200 if legacy else 404)
    assert ("theirs" in a.statuses("web")) != legacy
    a.write("catalog/deregister", {"Node": b.ip, "ServiceID": "theirs"})
    assert a.statuses("web") == {"mine": "passing"}


def test_letter_case(agent, legacy):
    for name in ("Cart", "cart"):
        agent.register({"Name": name})
    assert agent.server.http("/v1/services/Sdk/instances/127.0.0.1:1", '{"ttl": "10m"}', method="PUT")[0] == 200
    assert set(agent.statuses("cart")) == ({"cart"} if legacy else {"Cart", "cart"})
    agent.until("SDK", {} if legacy else {"127.0.0.1:1": "passing"})


def test_the_server_is_a_node(agent, legacy):
    agent.register({"Name": "local"})
    assert agent.get("catalog/service/local")[0]["Node"] == ("127.0.0.1" if legacy else agent.server.name)
    assert agent.get("agent/service/local")["Address"] == ("127.0.0.1" if legacy else "")
    assert ("consul" in agent.get("catalog/services")) != legacy
    assert agent.http("status/leader?dc=nowhere")[0] == (200 if legacy else 400)


def test_doctor_counts_what_is_left_out(agent, legacy):
    agent.register({"Name": "plain", "Connect": {"Native": False, "SidecarService": None}, "Proxy": {}, "Kind": ""})
    agent.register({"Name": "meshed", "Connect": {"SidecarService": {}}}, expect=200 if legacy else 400)
    agent.put("check/register", {"Name": "script", "Args": ["true"], "Interval": "1s"}, expect=400)
    for path in ("acl/info/s3cret", "acl/info/other?token=s3cret", "query/s3cret/execute"):
        assert agent.http(path)[0] == 501
    report = agent.server.quorate("doctor", check=False).stderr
    for line in ("Connect (1 call)", "script checks (1 call)", "GET /v1/acl/info (2 calls)", "GET /v1/query (1 call)"):
        assert line in report
    assert "s3cret" not in report


@pytest.mark.parametrize("name", ["Cart Service", ".订单*", 300 * "n"], ids=["space", "symbols", "long"])
def test_any_name_weight_and_ttl_works(agent, name):
    weights, check = {"Passing": 65535, "Warning": 1000}, {"TTL": "48h"}
    agent.register({"Name": name, "Weights": weights, "Check": check, "Meta": {"version": 512 * "v"}})
    agent.put(f"check/pass/service:{quote(name)}")
    [entry] = agent.get(f"health/service/{quote(name)}?passing")
    assert [entry["Service"][field] for field in ("ID", "Service", "Weights")] == [name, name, weights]
    assert name in agent.get("catalog/services")
    agent.put(f"service/deregister/{quote(name)}")
    assert agent.statuses(quote(name)) == {}
