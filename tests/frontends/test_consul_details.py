"""Details of Consul's API that its clients rely on: whose instances they see, names, addresses and indexes."""

from urllib.parse import quote

import pytest
from consul_support import Agent, Host
from migration_support import cluster
from nacos_grpc import Connection

PASSING = {"TTL": "10m", "Status": "passing"}


@pytest.fixture(scope="module")
def agent(module_servers):
    address = module_servers.address()
    return Agent(address, cluster(module_servers, 1, "--listen-consul", address)[0])


def test_a_hosts_clean_up_spares_other_hosts(agent):
    a, b = Host(agent, "127.0.0.11"), Host(agent, "127.0.0.12")
    for host, name in [(a, "mine"), (b, "theirs")]:
        host.register({"Name": "web", "ID": name, "Check": PASSING})
    assert (list(a.get("agent/services")), list(a.get("agent/checks"))) == (["mine"], ["service:mine"])
    assert a.http("agent/health/service/id/theirs")[0] == 200
    for path in ("check/deregister/service:theirs", "service/deregister/theirs"):
        assert "catalog/deregister" in a.put(path, expect=404)
    assert "theirs" in a.statuses("web")
    a.write("catalog/deregister", {"Node": b.ip, "ServiceID": "theirs"})
    assert a.statuses("web") == {"mine": "passing"}


def test_letter_case(agent):
    for name in ("Cart", "cart"):
        agent.register({"Name": name})
    assert agent.server.http("/v1/services/Sdk/instances/127.0.0.1:1", '{"ttl": "10m"}', method="PUT")[0] == 200
    assert set(agent.statuses("cart")) == {"Cart", "cart"}
    agent.until("SDK", {"127.0.0.1:1": "passing"})


def test_the_server_is_a_node(agent):
    agent.register({"Name": "local"})
    assert agent.get("catalog/service/local")[0]["Node"] == agent.server.name
    assert agent.get("agent/service/local")["Address"] == ""
    assert "consul" in agent.get("catalog/services")
    assert agent.http("status/leader?dc=nowhere")[0] == 400
    [listed], [entry] = agent.get("catalog/service/local"), agent.get("health/service/local")
    assert listed["ServiceAddress"] == entry["Service"]["Address"] == ""
    assert entry["Node"]["Address"] == "127.0.0.1"


def test_the_oldest_registration_has_the_lowest_create_index(agent):
    for port, name in enumerate(["old", "new", "old"]):
        agent.register({"Name": "broker", "ID": name, "Port": port, "Check": PASSING})
    first = min(agent.get("catalog/service/broker"), key=lambda one: one["CreateIndex"])
    assert first["ServiceID"] == "old"


def test_the_processes_at_an_address_are_one_entry(agent, servers):
    for weight in 2, 4:
        Connection(servers, agent.server).register("shared", 1, clusterName="eu", weight=weight)
    workers = ["127.0.0.1:2#7", "127.0.0.1:2#8"]
    for name in (*workers, "named"):
        body = '{"address": "127.0.0.1:2", "ttl": "10m"}'
        assert agent.server.http(f"/v1/services/shared/instances/{quote(name)}", body, method="PUT")[0] == 200
    expected = ["127.0.0.1:1#eu", "named", "127.0.0.1:2"]
    agent.until("shared", dict.fromkeys(expected, "passing"))
    weights = [one["ServiceWeights"]["Passing"] for one in agent.get("catalog/service/shared")]
    assert weights == [3, 1, 1]


def test_doctor_counts_what_is_left_out(agent):
    agent.register({"Name": "plain", "Connect": {"Native": False, "SidecarService": None}, "Proxy": {}, "Kind": ""})
    agent.register({"Name": "meshed", "Connect": {"SidecarService": {}}}, expect=400)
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
