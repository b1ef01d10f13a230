"""Nacos's API under each value of --protocol-rules."""

import hashlib
import json

import pytest
import quorate
from canary import cli, shown
from edge_support import edge
from migration_support import Nacos, cluster
from nacos_grpc import Connection
from servers import until


@pytest.fixture(scope="module", params=["legacy", "current", "exact"])
def rules(request):
    return request.param


@pytest.fixture(scope="module")
def member(module_servers, rules):
    return cluster(module_servers, 1, "--protocol-rules", rules)[0]


@pytest.fixture
def api(member):
    return Nacos(member.nacos)


def first_value(server, name):
    with quorate.Client(server.client) as sdk, sdk.config(name, document=True, json=True) as config:
        return config["n"]


@pytest.mark.parametrize("zone", ["None", "eu"])
def test_a_beat_without_a_cluster_renews_the_instance_at_its_address(member, api, rules, zone):
    def weights_after_beat(**fields):
        beat = json.dumps({"ip": "127.0.0.1", "port": 1} | fields)
        assert api.json("PUT", "v1/ns/instance/beat", serviceName=zone, beat=beat)["code"] == 10200
        return sorted(one["weight"] for one in api.json("GET", "v1/ns/instance/list", serviceName=zone)["hosts"])

    api.instance("POST", zone, 1, clusterName=zone, weight=3)
    assert weights_after_beat() == [3]
    for verb, weights in ("out", []), ("clear", [3]):
        cli(member, "override", verb, "--service", zone, "--instance", f"127.0.0.1:1#{zone}")
        until("the override has changed", lambda weights=weights: len(api.hosts(zone)) == len(weights))
        assert weights_after_beat() == weights
    assert weights_after_beat(cluster="DEFAULT") == ([3] if rules == "exact" else [1, 3])
    api.instance("DELETE", zone, 1, clusterName="other")
    assert bool(api.hosts(zone)) == (rules != "exact")


def test_a_reader_that_starts_after_a_typo_has_the_last_valid_values(member, api):
    for content in "n: 1", "n: 2", "n: [3", "n: [4":
        api.publish("typo.yaml", content)
    assert (api.content("typo.yaml"), first_value(member, "typo.yaml")) == ("n: [4", 2)
    path = "/v1/configs/typo.yaml/content?values=true&listener=a"
    read = json.loads(member.http(path)[1])
    assert (read["version"], read["values"], "version 4" in read["warning"]) == (2, {"n": "2"}, True)
    assert not json.loads(member.http(f"{path}&index={read['index']}&wait=1ms")[1])["changed"]
    status = shown(member, "config", "status", "typo.yaml")
    assert (status["in_force"], status["rejected"] > 0) == (0, True)

    api.publish("typo.yaml", "n: 5")
    cli(member, "config", "publish", "-", "--name", "heir.yaml", "--inherit", "typo.yaml", stdin="m: 1")
    assert api.http("POST", "v1/cs/configs", dataId="typo.yaml", content="n: [6")[0] == 400
    assert first_value(member, "heir.yaml") == 5


def test_the_last_valid_values_outlast_the_history_a_cut_off_and_a_restart(servers):
    [member] = cluster(servers, 1)
    api, node = Nacos(member.nacos), edge(servers, member)
    api.publish("a.yaml", "n: 1")
    assert first_value(node, "a.yaml") == 1
    for number in range(101):
        api.publish("a.yaml", f"n: [{number}")
    assert first_value(node, "a.yaml") == 1
    member.stop()
    assert first_value(node, "a.yaml") == 1
    member.start().wait()
    assert first_value(member, "a.yaml") == 1

    api.publish("a.yaml", "n: 2", betaIps="127.0.0.1")
    with quorate.Client(member.client) as sdk, sdk.config("a.yaml", document=True, json=True) as live:
        api.publish("a.yaml", "n: [", betaIps="127.0.0.1")
        until("the running reader hears of the typo", lambda: live.freshness.state == "stale")
        assert (live["n"], first_value(member, "a.yaml")) == (2, 1)


def test_a_beta_ends_with_the_publication_of_its_content_or_is_reported(servers, member, api, rules):
    def is_noted():
        return "gray_version_outdated" in cli(member, "doctor", check=False).stderr

    api.publish("beta", "1")
    host = Connection(servers, member, ip="192.0.2.1")
    host.listen("beta", "")
    api.publish("beta", "2", betaIps="192.0.2.1")
    assert not is_noted()
    api.publish("beta", "2")
    warnings = cli(member, "config", "publish", "-", "--name", "beta", stdin="3").stderr
    stays, warning = rules != "legacy", "beta for 192.0.2.1 keep version 2"
    assert [host.content("beta") == "2", is_noted(), warning in warnings] == [stays] * 3
    until("the log agrees", lambda: (warning in member.output()) == stays)
    assert ("--protocol-rules" in cli(member, "config", "promote", "beta", check=False).stderr) == stays


@pytest.mark.parametrize("rules", ["legacy", "current"], indirect=True)
def test_a_request_of_the_legacy_rules_succeeds_or_names_the_setting(servers, member, api, rules):
    api.publish("old", "1")
    client = Connection(servers, member, ip="192.0.2.1")
    client.listen("old", "")
    api.publish("old", "2", betaIps="192.0.2.1")
    api.text("DELETE", "v1/cs/configs", dataId="old", beta="true")
    for method, route, fields in (
        ("GET", "cs/configs", {"tag": "none"}),
        ("GET", "cs/configs", {"tenant": "default"}),
        ("GET", "cs/history", {"nid": 2}),
        ("POST", "console/namespaces", {"customNamespaceId": "long", "namespaceDesc": "d" * 2000}),
    ):
        status, text = api.http(method, f"v1/{route}", dataId="old", **fields)
        assert status == 200 if rules == "legacy" else "--protocol-rules legacy" in text, text
        if route == "cs/configs":
            read = client.call("ConfigQueryRequest", dataId="old", **fields)
            assert read["success"] if rules == "legacy" else "--protocol-rules legacy" in read["message"]


def test_only_exact_rules_fail_as_nacos_does(api, rules):
    def swap(content):
        return api.http("POST", "v1/cs/configs", dataId="n", content=content, casMd5=hashlib.md5(b"1").hexdigest())

    is_exact = rules == "exact"
    assert (api.http("GET", "v1/cs/configs", dataId="n") == (404, "config data not exist\n")) == is_exact
    api.publish("n", "1")
    assert [swap(content)[0] for content in "1223"] == [200, 200, *([500, 500] if is_exact else [200, 409])]
    assert "Cas publish fail" in swap("3")[1]
    created = [api.json("POST", "v1/console/namespaces", customNamespaceId="dev", namespaceName=name) for name in "ab"]
    assert created == [True, not is_exact]


def test_under_exact_rules_an_instance_ends_with_its_own_connection_but_not_with_its_member(servers):
    first, second, _ = cluster(servers, 3, "--protocol-rules", "exact")
    api, python = Nacos(second.nacos), "Nacos-Python-Client:v3"
    old, new, other, consumer = (Connection(servers, one, version=python) for one in (first, second, first, second))
    other.register("stays", 1)
    old.register("web", 1, weight=2)
    until("it has spread", lambda: api.hosts("web") and api.hosts("stays"))
    new.register("web", 1, weight=4)
    until("both hold the address", lambda: api.hosts("web")[1]["weight"] == 3)
    old.channel.close()
    # Well below the 40 s that this client's instances would stay.
    until("only the successor is left", lambda: api.hosts("web")[1]["weight"] == 4, 20)
    consumer.subscribe("web")
    new.channel.close()
    assert consumer.push()["serviceInfo"]["hosts"] == []
    first.stop()
    assert list(api.hosts("stays")) == [1]
