"""The same random lives of instances and services in Nacos, over gRPC and HTTP.

Nacos's reads lag its writes. So many services take one step each, and then all their views are compared.
"""

import http.client
import json
import random
import time
import urllib.parse
import uuid
import warnings

import pytest
from migration_support import Nacos
from nacos_grpc import Connection
from nacos_peer import both  # noqa: F401
from servers import TIMEOUT, TimedOut, until

#: Of an instance. Its other fields are ids, times and settings of the server that no client reads.
COMPARED = ["ip", "port", "weight", "healthy", "enabled", "ephemeral", "clusterName", "serviceName", "metadata"]
NAMES = ["web", "consumers:a.B:1.0:*", "-a$b,c", "größe"]
WEIGHTS = [0, 0.001, 0.004, 1, 2.345, 1000, 9000]
#: By port. Ports 1 and 2 register over HTTP, and the others over gRPC.
CLUSTERS = {1: "DEFAULT", 2: "eu", 3: "DEFAULT", 4: "eu"}
NO_BEATS = {"preserved.heart.beat.timeout": "600000", "preserved.ip.delete.timeout": "600000"}
#: In seconds. No event tells that Nacos has applied a write which changes nothing here.
LAG = 0.8


def hosts(listed):
    return sorted(([one[name] for name in COMPARED] for one in listed), key=lambda one: one[:2])


def at(port):
    return {"ip": "127.0.0.1", "port": port, "clusterName": CLUSTERS.get(port, "DEFAULT")}


class Side:
    """The clients of one server."""

    def __init__(self, servers, member, namespace):
        self.api, self.namespace = Nacos(member.nacos), namespace
        # Thousands of reads are much faster on one connection.
        self.client = http.client.HTTPConnection(member.nacos, timeout=TIMEOUT)
        servers.callback(self.client.close)
        self.workers = [Connection(servers, member, source="sdk", module="naming") for _ in range(2)]

    def http(self, service, method, path, **fields):
        """The status of a failure, or the body."""
        group, name = service
        # These routes of v2 ignore groupName.
        is_joined = method == "PATCH" or path.endswith(("beat", "catalog/instances"))
        names = {"serviceName": f"{group}@@{name}"} if is_joined else {"serviceName": name, "groupName": group}
        query = urllib.parse.urlencode({"namespaceId": self.namespace} | names | fields)
        self.client.request(method, f"/nacos/{path}?{query}")
        response = self.client.getresponse()
        status, text = response.status, response.read().decode()
        body = json.loads(text) if text.startswith("{") else text
        if status != 200:
            return (status, body["code"]) if path == "v2/ns/service" else status
        return body.get("data", body) if isinstance(body, dict) else body

    def call(self, service, worker, kind, **fields):
        names = {"namespace": self.namespace, "groupName": service[0], "serviceName": service[1]}
        response = self.workers[worker].call(kind, **names, **fields)
        assert response["resultCode"] == 200, response
        return response

    def view(self, service):
        def get(path, **fields):
            return self.http(service, "GET", path, **fields)

        def some(body, *names):
            return [body[name] for name in names] if isinstance(body, dict) else body

        lists = [get("v1/ns/instance/list"), get("v2/ns/instance/list", clusterName="eu")]
        lists += [self.call(service, n, "ServiceQueryRequest", healthyOnly=n > 0)["serviceInfo"] for n in range(2)]
        detail = get("v1/ns/catalog/service")
        clusters = detail["clusters"] if isinstance(detail, dict) else []
        page = {"pageNo": 1, "pageSize": 10}
        return {
            "lists": [(hosts(one["hosts"]), one["reachProtectionThreshold"]) for one in lists],
            "catalog": hosts(get("v2/ns/catalog/instances", **page).get("instances", [])),
            "instance": some(get("v1/ns/instance", **at(1)), "service", "weight", "healthy", "metadata"),
            "v1": some(get("v1/ns/service"), "name", "groupName", "namespaceId", "protectThreshold", "metadata"),
            "v2": some(get("v2/ns/service"), "serviceName", "namespace", "ephemeral", "selector"),
            "clusters": {one["name"]: some(one, "healthChecker", "metadata", "defaultCheckPort") for one in clusters},
        }

    def listing(self):
        page = {"namespaceId": self.namespace, "pageNo": 1, "pageSize": 100}
        counted = self.api.json("GET", "v1/ns/catalog/services", **page)["serviceList"]
        names = self.api.json("GET", "v2/ns/service/list", groupName="G1", **page)["data"]["services"]
        return {(one["groupName"], one["name"]): one for one in counted}, sorted(names)


def request(method, path, **fields):
    """A step: its description, and a function of a side and a service that returns what is compared."""

    def send(side, service):
        body = side.http(service, method, path, **fields)
        return (body.get("code"), sorted(body.get("updated", []))) if isinstance(body, dict) else body

    return (method, path, fields), send


def hold(worker, kind, instance):
    def send(side, service):
        return side.call(service, worker, "InstanceRequest", type=kind, instance=instance)["type"]

    return (worker, kind, instance), send


def shared_steps(choose, ports, **kind):
    """Of both kinds of service. Ports 1 and 2 are registered, and `ports` are updated."""
    ns, port = choose(["v1/ns", "v2/ns"]), choose(ports)
    entries = {choose(["a", "version"]): choose("12")}
    metadata, enabled = json.dumps(entries), choose(["true", "false"])
    fields = {"weight": choose(WEIGHTS), "enabled": enabled, "metadata": metadata}
    some = {name: value for name, value in fields.items() if choose([True, False])}
    # Nacos's response repeats the kind that the request names.
    named = choose([{}, {"instances": json.dumps([at(port) | kind])}])
    own = at(choose([1, 2])) | kind
    return [
        *2 * [request("POST", f"{ns}/instance", **own, **some | {"metadata": json.dumps(entries | NO_BEATS)})],
        request("DELETE", f"{ns}/instance", **own | choose([{}, {"clusterName": "DEFAULT"}])),
        *2 * [request("PUT", f"{ns}/instance", **at(port), **kind, **some)],
        # Quorate also accepts a partial enabled=true for an absent instance.
        request("PATCH", "v1/ns/instance", **at(port), **some | ({"enabled": "false"} if "enabled" in some else {})),
        request(choose(["PUT", "DELETE"]), f"{ns}/instance/metadata/batch", metadata=metadata, **named),
        request(
            choose(["PUT", "POST", "DELETE"]), f"{ns}/service", protectThreshold=choose([0, 0.5, 1]), metadata=metadata
        ),
    ]


def ephemeral_life(choose):
    # This one stays: Nacos lists an empty service for a while longer.
    yield request("POST", "v1/ns/instance", **at(9), metadata=json.dumps(NO_BEATS))
    # Equal for both workers, or Nacos would list the address twice.
    held = {"weight": choose([*WEIGHTS, 20000]), "enabled": choose([True, False]), "metadata": {"a": "0"}}
    while True:
        instance, worker = at(choose([3, 4])) | held, choose([0, 1])
        steps = [hold(worker, kind, instance) for kind in ("registerInstance",) * 3 + ("deregisterInstance",)]
        beat = request("PUT", choose(["v1", "v2"]) + "/ns/instance/beat", **at(choose([1, 2])))
        yield choose([*steps, beat, *shared_steps(choose, [1, 2, 3, 4])])


def persistent_life(choose):
    for method in "PUT", "POST", "DELETE", "DELETE", "POST":
        yield request(method, choose(["v1", "v2"]) + "/ns/service", protectThreshold=0.5)
    for name in "DEFAULT", "eu":
        check = {"checkPort": 81, "useInstancePort4Check": "true", "healthChecker": '{"type":"NONE"}'}
        yield request("PUT", "v1/ns/cluster", clusterName=name, metadata="a=b", **check)
    yield request("POST", "v1/ns/instance", **at(9), ephemeral="false")
    while True:
        # Not by `health/instance`: Nacos 2.5.1 then takes the instance for an ephemeral one, and rejects it.
        health = request(
            "POST", "v1/ns/instance", **at(choose([1, 2, 9])), ephemeral=False, healthy=choose([True, False])
        )
        yield choose([health, health, *shared_steps(choose, [1, 2], ephemeral=False)])


def agree(sides, read, story):
    try:
        until("both agree", lambda: read(sides[0]) == read(sides[1]), TIMEOUT / 3, max_pause=0.1)
    except TimedOut:
        assert read(sides[0]) == read(sides[1]), "\n".join(map(str, story))
        raise


@pytest.fixture
def sides(servers, both):  # noqa: F811
    namespace = f"-{uuid.uuid4()}"
    sides = [Side(servers, member, namespace) for member in both]
    yield sides
    for service in sides[1].listing()[0]:
        for one in sides[1].http(service, "GET", "v2/ns/catalog/instances", pageNo=1, pageSize=10).get("instances", []):
            sides[1].http(service, "DELETE", "v1/ns/instance", **at(one["port"]), ephemeral=one["ephemeral"])


@pytest.mark.parametrize("seed", range(3))
def test_random_lives_look_the_same(sides, seed):
    choose = random.Random(seed).choice
    kinds = [ephemeral_life] * 8 + [persistent_life] * 4
    lives = {(choose(["DEFAULT_GROUP", "G1"]), f"{choose(NAMES)}{n}"): life(choose) for n, life in enumerate(kinds)}
    stories = {service: [service] for service in lives}
    # It ends before an update can expire, which the servers do not do in the same second.
    deadline = time.monotonic() + 55
    for number in range(28):
        if time.monotonic() > deadline:
            warnings.warn(f"this machine is too slow for more than {number} rounds", stacklevel=1)
            break
        for service, life in lives.items():
            description, send = next(life)
            stories[service].append(description)
            assert send(sides[0], service) == send(sides[1], service), "\n".join(map(str, stories[service]))
        time.sleep(LAG)
        for service, story in stories.items():
            agree(sides, lambda side, service=service: side.view(service), story)
        agree(sides, Side.listing, [])


def test_a_stop_hooks_mark_outlasts_its_instance_by_a_minute(sides):
    def each(method, port, **fields):
        assert [side.http(service, method, "v1/ns/instance", **at(port), **fields) for side in sides] == ["ok"] * 2

    def ports(side):
        return sorted(one["port"] for one in side.http(service, "GET", "v1/ns/instance/list")["hosts"])

    service, lasting = ("G1", "web"), json.dumps(NO_BEATS)
    for port in 1, 2, 3:
        each("POST", port, metadata=lasting)
        each("PUT", port, enabled="false")
    for port in 1, 2:
        each("DELETE", port)
    for port, seconds in (1, 45), (2, 30):
        time.sleep(seconds)
        for side in sides:
            # The server may have closed the idle connection.
            side.client.close()
        each("POST", port, metadata=lasting)
    agree(sides, ports, [])
    assert ports(sides[0]) == [2]
