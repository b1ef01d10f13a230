"""`quorate bridge` and a running Nacos 2.5 or 3 with its default settings; see `running_nacos`."""

import json
import types

import pytest
from bridge_support import Bridge, NacosNamespace, forward, instances, running_nacos, stand_in, unmarked
from migration_support import cluster
from nacos_grpc import Connection
from servers import until

TIMEOUTS = {"preserved.heart.beat.timeout": "300000", "preserved.ip.delete.timeout": "300000"}


class Sides:
    """The bridge reaches Nacos through a proxy, which records the requests, and can withhold API v1."""

    def __init__(self, servers, member, has_v1):
        self.servers, self.member, self.has_v1, self.requests = servers, member, has_v1, []
        self.theirs, flags = running_nacos(servers)
        self.namespace = self.theirs.namespace
        self.ours = NacosNamespace(member.nacos, self.namespace)
        self.is_3 = self.theirs.http("GET", "v3/client/ns/instance/list", serviceName="any")[0] == 200
        if not has_v1 and not self.is_3:
            pytest.skip("Nacos 2 has no API v3")
        self.url = stand_in(servers, self.respond)
        self.bridge = Bridge(servers, member, "nacos", self.url, *flags, namespace=self.namespace)

    def respond(self, request):
        if "/v1/" in request.path and not self.has_v1:
            return 404, b"", {}
        self.requests.append(request)
        return forward(request, self.theirs.address)

    def start(self, interval=0.2):
        return self.bridge.start("--warm-up", "0", "--ttl", "60", "--interval", interval)

    def native(self, service, port, **fields):
        """Registers in Quorate."""
        path = f"/v1/services/{service}/instances/127.0.0.1:{port}?namespace={self.namespace}"
        body, headers = json.dumps({"ttl_ms": 600_000} | fields), {"Content-Type": "application/json"}
        assert self.member.http(path, body, method="PUT", headers=headers)[0] == 200

    def call(self, kind, service, **fields):
        """Calls Nacos over a new gRPC connection, and returns that."""
        nacos = types.SimpleNamespace(nacos=self.theirs.address)
        connection = Connection(self.servers, nacos, self.theirs.token, module="naming", source="sdk")
        response = connection.call(
            kind, namespace=self.namespace, groupName="DEFAULT_GROUP", serviceName=service, **fields
        )
        assert response["resultCode"] == 200, response
        return connection

    def connect(self, service, port, **fields):
        instance = {"ip": "127.0.0.1", "port": port, "clusterName": "DEFAULT"} | fields
        return self.call("InstanceRequest", service, type="registerInstance", instance=instance)


def register(api, service, port, metadata=(), **fields):
    api.instance("POST", service, port, metadata=json.dumps(TIMEOUTS | dict(metadata)), **fields)


def names(status, kind):
    return [one["name"] for one in status["findings"] if one["kind"] == kind]


@pytest.fixture(scope="module")
def member(module_servers):
    return cluster(module_servers, 1)[0]


@pytest.fixture(params=["default", "without-v1"])
def sides(request, servers, member):
    return Sides(servers, member, request.param == "default")


def test_a_copy_looks_like_a_registration_on_both_sides(sides):
    services = ["web", "G1@@providers:a.B$C::", "-" + "long" * 80]
    for service in services:
        for port, api in enumerate([sides.theirs, sides.ours], 1):
            register(api, service, port, {"version": "2", "note": "é&="}, clusterName="east", weight=0.125)
    sides.start()
    sides.bridge.expect(only_in_old=3)
    for service in services:
        for api in sides.theirs, sides.ours:
            hosts = api.hosts(service).values()
            seen = [(one["weight"], one["clusterName"], one["healthy"], unmarked(one["metadata"])) for one in hosts]
            assert seen == [(0.125, "east", True, {"version": "2", "note": "é&="})] * 2
    sides.bridge.stop()
    assert sides.bridge.remove().stdout == "removed 3 copies from Quorate, and 3 from Nacos\n"
    until("the copies are gone", lambda: all(list(sides.theirs.hosts(one)) == [1] for one in services))


def test_copies_obey_the_limits_or_are_a_problem(sides):
    sides.native("web", 1, zone="dc_1")
    sides.native("web", 2, zone="eu.1", metadata={"methods": "m" * 893})
    sides.native("large", 3, metadata={"methods": "m" * 1020})
    sides.native("DEFAULT_GROUP@@unnamed", 4)
    register(sides.theirs, "web", 5, {f"k{number}": "v" for number in range(100)})
    process = sides.start()
    until("a copy has no timeouts", lambda: "cannot store: preserved." in json.dumps(sides.bridge.status()))
    status = sides.bridge.expect(problem=3, differs_in_old=3, differs_in_quorate=1, only_in_old=1)
    assert names(status, "problem") == ["DEFAULT_GROUP@@unnamed", "large", "web"]
    hosts = sides.theirs.hosts("web")
    assert [hosts[1]["clusterName"], hosts[2]["clusterName"]] == ["dc-1", "eu-1"]
    assert len(hosts[2]["metadata"]["methods"]) == 893
    until("the write is repeated", lambda: sum(b"m" * 1020 in one.body for one in sides.requests) > 2)
    assert process.output().count("should not exceed 1024") == 1


def test_a_change_of_zone_deletes_nothing(sides):
    sides.start()
    for zone in "a", "b", "c":
        sides.native("web", 1, zone=zone)
        until("the copy has moved", lambda zone=zone: sides.theirs.hosts("web").get(1, {}).get("clusterName") == zone)
        sides.bridge.expect()
    assert not [one.path for one in sides.requests if one.command == "DELETE"]


def test_a_lost_copy_returns_with_its_timeouts(sides):
    sides.native("web", 1)
    # A beat comes before the next comparison.
    sides.start(interval=8)
    until("the copy is there", lambda: sides.theirs.hosts("web"))
    sides.theirs.instance("DELETE", "web", 1)
    sides.requests.clear()
    until("two beats have passed", lambda: sum(b"beat=" in one.body for one in sides.requests) >= 2)
    assert until("it is back", lambda: sides.theirs.hosts("web"))[1]["metadata"].items() >= TIMEOUTS.items()


def test_the_copies_of_an_earlier_release_are_taken_over(sides):
    marks = {"quorate.origin": f"bridge:nacos-{sides.namespace}", "quorate.digest": "0123456789abcdef"}
    sides.theirs.instance("POST", "web", 1, metadata=json.dumps(marks))
    register(sides.theirs, "web", 2, marks | {"preserved.heart.beat.interval": "1000"})
    sides.native("web", 1)
    until("both are listed", lambda: len(sides.theirs.hosts("web")) == 2)
    sides.start()
    assert sides.bridge.expect()["copies_in_quorate"] == 0
    [copy] = sides.theirs.hosts("web").values()
    assert copy["port"] == 1 and copy["metadata"].items() >= TIMEOUTS.items()


def test_programs_move_back_to_the_addresses_of_their_copies(sides):
    ports = range(1, 6)
    for port in ports:
        sides.native("web", port)
    sides.start()
    assert sides.bridge.expect()["copies_in_old"] == len(ports)
    register(sides.theirs, "web", 1)
    for port in ports[1:]:
        sides.connect("web", port)
    sides.bridge.expect(in_both=len(ports))
    hosts = sides.theirs.json("GET", "v1/ns/instance/list", serviceName="web")["hosts"]
    assert len(hosts) == len(ports) and not any("quorate.origin" in one["metadata"] for one in hosts)


def test_subscribers_count_for_their_own_service_even_without_instances(sides):
    sides.native("order", 1)
    sides.native("order-api", 2, status="starting")
    client = sides.call("SubscribeServiceRequest", "order-api", subscribe=True, clusters="")
    sides.start()
    assert names(sides.bridge.expect(subscriber=1), "subscriber") == ["order-api"]
    client.channel.close()
    assert sides.bridge.expect()["safe"]


def test_a_protected_service_has_its_true_health(sides):
    route = "v3/admin/ns/service" if sides.is_3 else "v1/ns/service"
    sides.connect("web", 1)
    sides.connect("web", 2, healthy=False)
    sides.theirs.text("PUT", route, serviceName="web", protectThreshold=0.9, ephemeral="true")
    until("Nacos protects it", lambda: [one["healthy"] for one in sides.theirs.hosts("web").values()] == [True] * 2)
    sides.start()
    sides.bridge.expect(only_in_old=2)
    copies = instances(sides.member, "web", sides.namespace).values()
    assert {one["address"]: one["status"] for one in copies} == {"127.0.0.1:1": "up", "127.0.0.1:2": "down"}


def test_configurations_are_copied_unchanged(sides):
    contents = {".env": "A=${secret:a}", "broken.json": "{", "web.yaml": "a: é"}
    contents |= {f"page-{number}": str(number) for number in range(50)}
    fields = {"type": "yaml", "desc": "about it", "appName": "shop"}
    for name, content in contents.items():
        sides.theirs.publish(name, content, "G1", **(fields if name == "web.yaml" else {}))
        sides.servers.callback(sides.theirs.http, "DELETE", "v1/cs/configs", dataId=name, group="G1")
    sides.start()
    sides.bridge.expect()
    assert {name: sides.ours.content(name, "G1") for name in contents} == contents
    assert json.loads(sides.ours.content("web.yaml", "G1", show="all")).items() >= fields.items()
    sides.requests.clear()
    sides.theirs.publish("web.yaml", "a: [", "G1")
    until("the change is copied", lambda: sides.ours.content("web.yaml", "G1") == "a: [")
    sides.theirs.text("DELETE", "v1/cs/configs", dataId=".env", group="G1")
    sides.bridge.expect(config_deleted=1)
    assert not any("page-" in one.path for one in sides.requests)


def test_nacos_3_without_a_login_gets_copies_and_is_never_safe(servers, member):
    sides = Sides(servers, member, has_v1=True)
    if not sides.is_3:
        pytest.skip("Nacos 2 needs no login")
    sides.bridge = Bridge(servers, member, "nacos", sides.url, namespace=sides.namespace)
    for service in "web", "G1@@web":
        register(sides.theirs, service, 1)
    register(sides.ours, "G1@@other", 2)
    process = sides.start()
    until("all are copied", lambda: sides.ours.hosts("web") and sides.ours.hosts("G1@@web"))
    # The groups, the subscribers and the configurations.
    assert sides.bridge.expect(problem=3, only_in_old=2)["copies_in_old"] == 1
    sides.ours.instance("DELETE", "G1@@other", 2)
    until("the copy is gone", lambda: not sides.theirs.hosts("G1@@other"))
    assert process.output().count("nacos.core.api.compatibility.console.enabled") == 3
