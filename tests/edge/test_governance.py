"""Governance gives one result whether a client is at a member or at an edge node."""

import contextlib
import json
import signal
import time

import grpc
import pytest
import quorate
from ads_client import LRS, Stream
from ads_client import node as xds_node
from edge_support import FLAGS, PASSWORD, as_root, edge, enable_auth, token, upstream
from quorate import Outcome
from servers import until

FAST = (*FLAGS, "--traffic-interval", "200ms")
#: The callers' own breakers would leave a failing instance too few calls for a quick test.
EJECTING = {
    "balance": {"algorithm": "weighted_random"},
    "breaker": {"consecutive_failures": 100_000, "min_requests": 100_000},
    "outlier": {"ejection": "10m"},
}


@pytest.fixture(scope="module")
def members(module_servers):
    return module_servers.cluster("serve", 3, *FAST)


@pytest.fixture(scope="module")
def edges(module_servers, members):
    return [edge(module_servers, member) for member in members[:2]]


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda server, **options: stack.enter_context(
            quorate.Client(server.client, request_timeout=60, **options)
        )


def request(server, path, body=None, token=None, **options):
    headers = {"Content-Type": "application/json"} | ({"Authorization": token} if token else {})
    status, text = server.http(path, body and json.dumps(body), headers=headers, **options)
    assert status == 200, text
    return json.loads(text)


def add_instances(server, service, versions):
    for port, version in enumerate(versions, 1):
        body = {"version": version, "ttl_ms": 600_000}
        request(server, f"/v1/services/{service}/instances/h:{port}", body, method="PUT")


def subscribe(clients, service, count):
    for client in clients:
        until(
            "the client has the instances and the policy",
            lambda client=client: len(client.discover(service).instances) == count and client.policy(service),
        )


def call(clients, service, failing):
    for client in clients * 20:
        pick = client.pick(service)
        pick.report(Outcome.FAIL if pick.id == failing else Outcome.OK)


def picked(client, service):
    return {client.pick(service).id for _ in range(100)}


def metric(server, name):
    lines = server.http("/metrics")[1].splitlines()
    return next(float(line.split()[-1]) for line in lines if line.startswith((name + " ", name + "{")))


def test_calls_and_subscribers_are_in_the_graph_once(servers, members, edges, connect):
    add_instances(members[0], "orders", "11")
    for server in (*edges, edges[0], members[0]):
        client = connect(server, caller="web")
        until("the client has the instances", lambda client=client: len(client.discover("orders").instances) == 2)
        call([client], "orders", None)

    Stream(servers, edges[0], LRS).send({1: xds_node("web", service="web"), 2: {1: "default/orders", 2: {2: 7}}})

    def rows():
        services = request(edges[1], "/v1/traffic/orders?window=10m&by=caller")["services"]
        return [(row["caller"], row["calls"], row["subscribers"]) for one in services for row in one["rows"]]

    until("all are counted", lambda: rows() == [("default/web", 87, 4)])


def test_a_fleet_limit_is_shared_with_providers_at_edge_nodes(members, edges, connect):
    limit = {"name": "total", "rate": "200/s", "burst": 100, "scope": "fleet"}
    request(members[0], "/v1/policies", {"service": "api", "limits": [limit]})
    # The sessions at the edge nodes may have the same id.
    providers = [connect(server) for server in (members[0], *edges)]
    for provider in providers:
        until("the policy is in force", lambda provider=provider: provider.policy("api"))

    def holds(busy):
        """Whether these providers together admit the limit: without shares, each would admit all of it."""
        admitted, start = 0, time.monotonic()
        while (elapsed := time.monotonic() - start) < 0.5:
            for provider in busy * 5:
                with contextlib.suppress(quorate.ResourceExhaustedError), provider.admit("api"):
                    admitted += 1
            time.sleep(0.005)
        return 170 < admitted / elapsed < 230

    until("the limit holds", lambda: holds(providers))


def test_the_census_counts_their_clients_and_names_one_that_does_not_respond(members, edges, connect):
    clients = [connect(edges[0]), connect(edges[1], ignore_policies=True), connect(members[1])]
    for client in clients:
        client.discover("census")
    done = members[0].quorate("policy", "apply", "-", "--wait", stdin=json.dumps({"service": "census"} | EJECTING))
    assert "in force at 2 of 3 callers" in done.stdout and f"edge node {edges[1].name}" in done.stdout
    edges[0].pause()
    try:
        done = members[2].quorate("policy", "status", "census", check=False)
    finally:
        edges[0].process.send_signal(signal.SIGCONT)
    assert "1 of 2 callers" in done.stdout and f": edge node {edges[0].name}" in done.stdout


def test_the_census_names_an_edge_node_that_has_lost_its_upstream_but_not_one_that_has_stopped(servers, members):
    stopped, lost = (edge(servers, members[0]) for _ in range(2))
    assert stopped.stop() == 0
    lost.kill()

    def status():
        return request(members[1], "/v1/policies/census/status")

    until("it is no longer connected", lambda: status().get("disconnected_edges"))
    assert status()["disconnected_edges"] == [lost.name]
    assert f"cut off or killed: {lost.name} (" in members[2].quorate("policy", "status", "census", "--wait").stdout


def test_quotas_count_and_limit_the_instances_and_requests_at_edge_nodes(members, edges):
    def register(server, port):
        path = f"/v1/services/job/instances/h:{port}?namespace=team"
        return server.http(path, '{"ttl_ms": 600000}', method="PUT")

    members[0].quorate("quota", "set", "namespace", "team", "--instances", 3)
    assert [register(server, port)[0] for port, server in enumerate([*edges, members[0]], 1)] == [200] * 3
    for member in members:
        until("a member knows the use", lambda member=member: metric(member, "quorate_quota_used") == 3)

    def is_rejected(server):
        status, text = register(server, 9)
        if status == 200:
            server.http("/v1/services/job/instances/h:9?namespace=team", method="DELETE")
        return status == 429 and "quota of namespace team" in text

    for server in (*edges, members[2]):
        until(f"{server.name} rejects a fourth", lambda server=server: is_rejected(server))
    rejections = 'quorate_quota_rejections_total{subject="namespace",name="team",resource="instances"}'
    assert f"{rejections} 1" in edges[0].http("/metrics")[1] and "leases" not in edges[0].http("/metrics")[1]
    (team,) = (one for one in json.loads(members[1].quorate("quota", "--output=json").stdout) if one["name"] == "team")
    assert team["used"]["instances"] == 3
    members[0].quorate("quota", "set", "namespace", "team", "--instances", 4)
    until("its own instance counts once", lambda: register(edges[0], 4)[0] == 200)
    members[0].quorate("quota", "set", "namespace", "team", "--requests-per-second", 0)
    until("requests are limited", lambda: edges[1].http("/v1/services/job?namespace=team")[0] == 429)


def test_their_clients_eject_an_instance_and_learn_of_it_from_any_upstream(members, edges, connect):
    """The last test of this cluster: it loses a member."""
    add_instances(members[0], "pay", "1111")
    request(members[0], "/v1/policies", {"service": "pay"} | EJECTING)
    witnesses, bystanders = [connect(edges[0]) for _ in range(3)], [connect(edges[1]), connect(members[0])]
    subscribe(witnesses + bystanders, "pay", 4)

    def is_avoided():
        call(witnesses, "pay", "h:2")
        return all("h:2" not in picked(one, "pay") for one in bystanders)

    until("the bystanders avoid the instance", is_avoided)
    assert sum(metric(member, "quorate_edges") for member in members) == 2
    lost = upstream(edges[1], members)
    assert metric(edges[1], "quorate_edge_connected") == 1 and lost.client in edges[1].http("/metrics")[1]
    assert metric(edges[1], "quorate_registry_subscriptions") >= 1
    lost.kill()
    until("the edge node has moved", lambda: upstream(edges[1], members) is not lost)
    newcomer = connect(edges[1])
    subscribe([newcomer], "pay", 4)
    until("a later subscriber avoids it", lambda: "h:2" not in picked(newcomer, "pay"))
    off = json.dumps({"service": "pay", "outlier": {"fleet": False}})
    headers = {"Content-Type": "application/json"}
    until("the cluster takes a change", lambda: edges[1].http("/v1/policies", off, headers=headers)[0] == 200)
    until("the ejection ends", lambda: "h:2" in picked(bystanders[0], "pay"))
    for member in members:
        member.kill()
    until("it reports that it is cut off", lambda: metric(edges[1], "quorate_edge_connected") == 0)


def test_only_trusted_callers_at_an_edge_node_decide_a_rollout(servers, tmp_path, connect):
    member = servers.start("serve", *FAST)
    add_instances(member, "shop", "112")
    policy = {
        "service": "shop",
        "subsets": {"stable": "version=1", "canary": "version=2"},
        "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 1}]}],
        "rollout": {"route": "main", "subset": "canary", "steps": [50, 100], "hold": "1ms", "min_calls": 30},
    }
    request(member, "/v1/policies", policy)
    request(member, "/v1/rollouts/shop/start", {"why": "test"})
    member.quorate("quota", "set", "namespace", "default", "--instances", 100)
    node = edge(servers, member, *enable_auth(member, tmp_path, reader="discover shop", owner="register,discover shop"))
    root = token(member, "root")

    def rollout(client):
        call([client], "shop", None)
        return request(node, "/v1/rollouts/shop", token=root)

    reader = connect(node, user="reader", password=PASSWORD, caller="web")
    subscribe([reader], "shop", 3)
    until("the reader's calls do not count", lambda: "from untrusted callers" in rollout(reader)["reason"])
    assert rollout(reader)["percent"] == 50
    owner = connect(node, user="owner", password=PASSWORD)
    subscribe([owner], "shop", 3)
    until("the owner's calls do", lambda: rollout(owner)["state"] == "succeeded")

    with owner.register("shop", "h:4"):
        used = 'quorate_quota_used{subject="namespace",name="default",resource="instances"} 4'
        headers = {"Authorization": root}
        until("the owner's instance counts", lambda: used in member.http("/metrics", headers=headers)[1])

    check = servers.enter_context(grpc.insecure_channel(node.client)).unary_unary("/grpc.health.v1.Health/Check")
    registry, serving, not_serving = b"\n\x13quorate.v1.Registry", b"\x08\x01", b"\x08\x02"
    assert check(registry) == serving
    as_root(member, "user revoke-role edge quorate-edge")
    until("the gRPC status follows /readyz", lambda: check(registry) == not_serving)
