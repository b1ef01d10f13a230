"""Nacos's naming, over gRPC and HTTP."""

import json

import nacos_scenario
import pytest
import quorate
from canary import cli
from consul_support import Backend
from migration_support import Nacos, as_root, cluster, secure, split
from nacos_grpc import Connection
from servers import QUORATE, ROOT, TOOLS, run, until


@pytest.fixture(scope="module")
def member(module_servers):
    return cluster(module_servers, 1)[0]


@pytest.fixture
def api(member):
    return Nacos(member.nacos)


def health(info):
    return {host["port"]: host["healthy"] for host in info["hosts"]}


def test_the_python_client_outlasts_its_member(servers):
    python = TOOLS / "nacos-python/bin/python"
    nacos_scenario.follow(servers, python, ROOT / "tests/frontends/nacos_python_client.py", losses=1)


def test_a_connection_has_one_registration_of_a_service_and_a_rejected_batch_changes_nothing(servers, member, api):
    def batch(*instances):
        fields = {"type": "batchRegisterInstance", "serviceName": "one", "instances": instances}
        return provider.call("BatchInstanceRequest", **fields)["errorCode"]

    provider = Connection(servers, member)
    provider.register("one", 1)
    provider.register(
        "one", 2, weight=2.5, clusterName="eu", metadata={"IPv6": None, "version": "3"}, instanceId="mine"
    )
    [host] = api.hosts("DEFAULT_GROUP@@one", namespaceId="public").values()
    assert (host["port"], host["weight"], host["instanceId"], host["metadata"]) == (2, 2.5, "mine", {"version": "3"})
    with quorate.Client(member.client) as client:
        assert [(one.weight, one.zone, one.version) for one in client.discover("one").instances] == [(250, "eu", "3")]
    assert batch({"ip": "::1", "port": 3}, {"ip": "a", "port": 4, "enabled": False}) == 0
    assert batch({"ip": "a", "port": 5}, {"ip": "a b", "port": 6}) == 400
    assert [host["ip"] for host in api.hosts("one").values()] == ["::1"]
    provider.ok("InstanceRequest", type="deregisterInstance", serviceName="one", instance={"ip": "b", "port": 9})
    assert api.hosts("one") == {}


def test_subscribers_get_rising_times_their_own_clusters_and_an_end_that_they_notice(servers, member, api):
    java, go = Connection(servers, member), Connection(servers, member, version="Nacos-Go-Client:v2.3.5")
    first = java.subscribe("pushed", groupName="G1")
    assert (first["name"], first["groupName"], first["hosts"]) == ("pushed", "G1", [])
    assert go.subscribe("pushed", groupName="G1", clusters="a,b")["clusters"] == "a,b"
    api.instance("POST", "G1@@pushed", 1, clusterName="c")
    second = java.push()["serviceInfo"]
    api.instance("POST", "pushed", 2, clusterName="a", groupName="G1")
    third = java.push()["serviceInfo"]
    assert first["lastRefTime"] < second["lastRefTime"] < third["lastRefTime"]
    assert (health(third), health(go.push()["serviceInfo"])) == ({1: True, 2: True}, {2: True})
    assert java.ok("ServiceListRequest", groupName="G1", pageNo=1, pageSize=2**31 - 1)["serviceNames"] == ["pushed"]

    api.instance("DELETE", "G1@@pushed", 2, clusterName="a")
    assert (health(java.push()["serviceInfo"]), health(go.push()["serviceInfo"])) == ({1: True}, {2: False})
    api.instance("DELETE", "G1@@pushed", 1, clusterName="c")
    assert java.push()["serviceInfo"]["hosts"] == []


def test_an_instance_ends_with_its_own_connection_but_not_with_its_member(servers):
    first, second, _ = cluster(servers, 3)
    api, python = Nacos(second.nacos), "Nacos-Python-Client:v3"
    old, new, other, consumer = (Connection(servers, one, version=python) for one in (first, second, first, second))
    other.register("stays", 1)
    Connection(servers, first).register("abandoned", 1)
    old.register("web", 1, weight=2)
    until("it has spread", lambda: all(api.hosts(service) for service in ("web", "stays", "abandoned")))
    new.register("web", 1, weight=4)
    until("both hold the address", lambda: api.hosts("web")[1]["weight"] == 3)
    old.channel.close()
    # Well below the 40 s that this client's instances outlast their member.
    until("only the successor is left", lambda: api.hosts("web")[1]["weight"] == 4, 20)
    consumer.subscribe("web")
    new.channel.close()
    assert health(consumer.push()["serviceInfo"]) == {1: False}
    assert "\nquorate_nacos_connections 1\n" in second.http("/metrics")[1]
    first.stop()
    assert list(api.hosts("stays")) == [1]
    until("the client that does not return has expired", lambda: not api.hosts("abandoned"))


def test_bad_requests_get_the_errors_that_clients_understand(servers, member, api):
    def error(response):
        return response["class"], response["errorCode"]

    assert error(Connection(servers, member, version=None).register("a", 1)) == ("ErrorResponse", 301)
    client = Connection(servers, member)
    assert error(client.call("LockOperationRequest")) == ("ErrorResponse", 302)
    for service, fields in ("a b", {}), ("", {}), ("a", {"ip": None}), ("a", {"weight": "x"}):
        assert error(client.register(service, 1, **fields)) == ("InstanceResponse", 400)
    assert client.instances("a b") == []
    assert api.http("POST", "v1/ns/instance", serviceName="a", ip="a", port=70000)[0] == 400
    assert json.loads(api.http("POST", "v3/client/ns/instance", serviceName="a")[1])["code"] == 20002
    assert api.http("POST", "v1/ns/instance", serviceName="a", ip="a", port=1, weight=-1)[0] == 400
    assert api.http("GET", "v1/ns/raft/leader")[0] == 501
    findings = cli(member, "doctor", check=False).stderr
    assert all(route in findings for route in ("GET /nacos/v1/ns/raft/leader", "LockOperationRequest")), findings
    rejected = run(QUORATE, "serve", "--listen-nacos", "127.0.0.1:65000", check=False, cwd=servers.directory)
    assert "1000 higher" in rejected.stderr
    assert "only a member" in run(QUORATE, "edge", "--listen-nacos", "127.0.0.1:0", check=False).stderr


def test_beats_keep_an_instance_and_register_an_unknown_one(api):
    def beat(**fields):
        return api.json("PUT", "v1/ns/instance/beat", serviceName="beating", ip="127.0.0.1", port=1, **fields)

    def renew():
        fields = {"serviceName": "beating", "ip": "127.0.0.1", "port": 1, "heartBeat": "true"}
        return api.json("POST", "v3/client/ns/instance", **fields)["code"]

    assert (beat()["code"], renew()) == (20404, 21003)
    described = {"ip": "127.0.0.1", "port": 1, "cluster": "DEFAULT", "weight": 3}
    assert beat(beat=json.dumps(described))["code"] == 10200
    assert (beat()["code"], renew()) == (10200, 0)
    assert [one["weight"] for one in api.json("GET", "v3/client/ns/instance/list", serviceName="beating")["data"]] == [
        3
    ]
    api.instance("POST", "beating", 1, metadata="preserved.heart.beat.timeout=1000,a=b")
    until("it expires", lambda: not api.hosts("beating"))


@pytest.mark.parametrize("zone", ["None", "eu"])
def test_a_beat_renews_the_instance_at_its_address_in_any_cluster(member, api, zone):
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
    assert weights_after_beat(cluster="DEFAULT") == weights_after_beat(cluster="other") == [3]


def test_a_repeated_delete_leaves_the_address_in_another_cluster(api):
    for zone in "eu", "us":
        api.instance("POST", "twice", 1, clusterName=zone)
    for _ in range(2):
        api.instance("DELETE", "twice", 1, clusterName="eu")
        assert api.hosts("twice")[1]["clusterName"] == "us"
    api.instance("DELETE", "twice", 1)
    assert api.hosts("twice") == {}


def test_the_namespace_default_is_not_the_public_one(api):
    for port, namespace in enumerate(["public", "default"], 1):
        api.instance("POST", "spaced", port, namespaceId=namespace)
    assert [list(api.hosts("spaced", namespaceId=one)) for one in ("", "default")] == [[1], [2]]


def test_a_persistent_instance_is_probed_and_an_operators_own_is_left_alone(servers, member, api):
    port = Backend(servers).port
    api.instance("POST", "db", port, ephemeral="false")
    until(
        "it is up", lambda: [(one["healthy"], one["ephemeral"]) for one in api.hosts("db").values()] == [(True, False)]
    )
    api.instance("DELETE", "db", port, ephemeral="false")
    until("it has gone", lambda: not api.hosts("db"))
    cli(member, "persistent", "add", "db", "127.0.0.1:1")
    assert api.http("DELETE", "v1/ns/instance", serviceName="db", ip="127.0.0.1", port=1, ephemeral="false")[0] == 400
    # The stored mark of Nacos's own instances, which later releases must recognize.
    cli(member, "persistent", "add", "db", "127.0.0.1:2", "--metadata", 'nacos.instance={"persistent":true}')
    api.instance("DELETE", "db", 2, ephemeral="false")


def test_a_service_has_settings_a_catalog_and_subscribers(servers, member, api):
    def v3(method, route, **fields):
        return json.loads(api.http(method, f"v3/admin/ns/{route}", serviceName="set*", groupName="G2", **fields)[1])

    assert [v3(method, "service")["code"] for method in ("GET", "PUT", "POST", "POST")] == [21008, 21008, 0, 21007]
    assert api.json("GET", "v2/ns/service/list", groupName="G2")["data"] == {"count": 1, "services": ["set*"]}
    sick = {"ip": "127.0.0.1", "port": 1, "healthy": "false"}
    assert "set its healthChecker to NONE" in v3("PUT", "health/instance", **sick)["message"]
    check = {"clusterName": "DEFAULT", "checkPort": 80, "useInstancePort4Check": "true"}
    for kind, code in ("MYSQL", 30000), ("NONE", 0):
        assert v3("PUT", "cluster", **check, healthChecker=json.dumps({"type": kind}))["code"] == code
    for port in 1, 2:
        api.instance("POST", "G2@@set*", port, ephemeral="false")
    assert v3("PUT", "health/instance", **sick)["code"] == 0
    until("one is unhealthy", lambda: [one["healthy"] for one in api.hosts("G2@@set*").values()] == [False, True])

    consumer = Connection(servers, member, ip="127.0.0.7", AppName="web")
    consumer.subscribe("G2@@set*")
    v3("PUT", "service", protectThreshold=0.5, metadata="a=b")
    pushed = consumer.push()["serviceInfo"]
    assert (health(pushed), pushed["reachProtectionThreshold"]) == ({1: True, 2: True}, True)
    [listed], [subscriber] = (v3("GET", f"service/{route}")["data"]["pageItems"] for route in ("list", "subscribers"))
    assert (listed["ipCount"], listed["healthyInstanceCount"], listed["triggerFlag"]) == (2, 1, "true")
    assert (subscriber["ip"], subscriber["appName"]) == ("127.0.0.7", "web")
    assert v3("GET", "service")["data"]["metadata"] == {"a": "b"}

    assert v3("DELETE", "service")["code"] == 21009
    for port in 1, 2:
        api.instance("DELETE", "G2@@set*", port, ephemeral="false")
    assert v3("DELETE", "service")["code"] == 0
    until("it has gone", lambda: v3("GET", "service")["code"] == 21008)


def test_a_split_is_pushed_as_weights_and_explain_names_the_rest(servers, member, api):
    for port, version in (1, "1"), (2, "1"), (3, "2"), (4, "3"):
        api.instance("POST", "split", port, metadata=f"version={version},preserved.heart.beat.timeout=600000")
    consumer = Connection(servers, member, AppName="web")
    consumer.subscribe("split")
    split(member, "split", sticky="labels.user")
    assert [host["weight"] for host in consumer.push()["serviceInfo"]["hosts"]] == [1.8, 1.8, 0.4, 0]
    for_brpc = api.hosts("split", headers={"User-Agent": "brpc/1.0 curl/7.0"})
    assert [host["weight"] for host in for_brpc.values()] == [180, 180, 40, 0]
    explained = cli(member, "policy", "explain", "split").stdout
    assert "routes.main.sticky: each call is split at random" in explained
    assert "spring.cloud.loadbalancer.nacos.enabled" in explained


def test_users_have_their_rights_and_a_restarted_member_gives_no_shorter_list(servers):
    [member] = cluster(servers, 1, "--registry-warm-up", "10m")
    secure(member, shop=("discover,register", "shop"), reader=("discover", "*"))
    shop, reader, stranger = Nacos(member.nacos, "shop"), Nacos(member.nacos, "reader"), Nacos(member.nacos)
    assert stranger.http("POST", "v1/auth/login", username="shop", password="wrong")[0] == 403
    provider = Connection(servers, member, shop.token)
    assert [provider.register(service, 1)["errorCode"] for service in ("shop", "stock")] == [0, 403]
    assert Connection(servers, member).register("shop", 2)["errorCode"] == 403
    assert provider.call("SubscribeServiceRequest", serviceName="stock", subscribe=True)["errorCode"] == 403
    assert (provider.instances("Dubbo-Nacos-Test"), provider.content("Dubbo-Nacos-Test")) == ([], 300)
    assert provider.content("other") == 403
    instance = {
        "serviceName": "shop",
        "ip": "127.0.0.1",
        "port": 1,
        "enabled": "false",
        "dataId": "shop",
        "content": "a",
        "metadata": "a=b",
        "healthy": "true",
    }
    writes = ["POST v1/ns/instance", "PUT v1/ns/instance", "DELETE v3/admin/ns/instance", "PUT v1/ns/instance/beat"]
    writes += [f"PUT v1/ns/{route}" for route in ("service", "cluster", "health/instance", "instance/metadata/batch")]
    others = ["GET", "POST", "DELETE"]
    others = [f"{method} v1/cs/configs" for method in others] + ["GET v3/admin/cs/history/list"]
    others += [f"GET v3/admin/cs/config/{route}" for route in ("beta", "listener")]
    for route in writes + others:
        assert [api.http(*route.split(), **instance)[0] for api in (stranger, reader)] == [403, 403], route
    for route in "v1/ns/instance/list", "v1/ns/service/list", "v1/console/namespaces", "v3/admin/cs/config/export":
        assert stranger.http("GET", route, **instance)[0] == 403, route
    for route in "instance", "service", "service/subscribers", "catalog/service", "catalog/instances":
        assert shop.http("GET", f"v1/ns/{route}", **instance | {"serviceName": "stock"})[0] == 403, route
    Nacos(member.nacos, "root").text("POST", "v1/ns/service", serviceName="stock")
    assert [api.json("GET", "v1/ns/catalog/services")["count"] for api in (shop, reader)] == [1, 2]
    shop.instance("PUT", "shop", 1, weight=2)
    as_root(member, "persistent", "add", "shop", "127.0.0.1:3")
    for route in "instance", "cluster":
        assert shop.http("PUT", f"v1/ns/{route}", **instance | {"port": 3})[0] == 403
    as_root(member, "persistent", "remove", "shop", "127.0.0.1:3")
    until("the operator's instance has gone", lambda: list(reader.hosts("shop")) == [1])
    # It would have the servers probe another host.
    assert shop.http("POST", "v1/ns/instance", **instance | {"ip": "127.0.0.2", "ephemeral": "false"})[0] == 403

    consumer = Connection(servers, member, reader.token)
    consumer.subscribe("shop")
    as_root(member, "user", "delete", "shop")
    assert (consumer.push()["serviceInfo"]["hosts"], provider.push()["class"]) == ([], "end")

    member.kill()
    member.start().wait()
    reader = Nacos(member.nacos, "reader")
    assert reader.http("GET", "v1/ns/instance/list", serviceName="shop")[0] == 503
    response = Connection(servers, member, reader.token).call("SubscribeServiceRequest", serviceName="shop")
    assert (response["errorCode"], "serviceInfo" in response) == (503, False)
