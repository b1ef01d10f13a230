"""The xDS server, with grpcio's own xDS client and with a client that speaks the protocol directly."""

import base64
import json
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
import quorate
from ads_client import CDS, EDS, LDS, LRS, RDS, SDS, Ads, Stream, find, node
from replicas import until_copied
from servers import ROOT, until

PASSWORD = "password"
FLAGS = ("--traffic-interval", "100ms", "--bcrypt-cost", 4)
both_protocols = pytest.mark.parametrize("delta", [False, True], ids=["sotw", "delta"])

# Prints the response of each call. A process reads its bootstrap only once.
CALLER = """
import grpc, sys, time
call = grpc.insecure_channel(sys.argv[1]).unary_unary("/shop.Orders/Get")
while True:
    print(call(b"", wait_for_ready=True).decode(), flush=True)
    time.sleep(0.02)
"""


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FLAGS)


def request(server, path, body=None, **options):
    status, text = server.http(path, body and json.dumps(body), **options)
    assert status == 200, text
    return json.loads(text)


def register(server, service, port, **fields):
    body = {"ttl": "1h"} | fields
    request(server, f"/v1/services/{service}/instances/127.0.0.1:{port}", body, method="PUT")


def deregister(server, service, port):
    request(server, f"/v1/services/{service}/instances/127.0.0.1:{port}", method="DELETE")


def metric(server, name):
    return float(re.search(f"^quorate_xds_{re.escape(name)} (.+)", server.http("/metrics")[1], re.MULTILINE)[1])


def clients(server, service, **options):
    return request(server, f"/v1/xds/clients?service={service}", **options)["clients"]


def calls(server, service, by):
    services = request(server, f"/v1/traffic/{service}?window=10m&by={by}")["services"]
    return services[0]["rows"] if services else []


def provide(stack, name):
    """Starts a gRPC server that responds with `name`, and returns its port."""
    method = grpc.unary_unary_rpc_method_handler(lambda *_: name.encode())
    provider = grpc.server(
        ThreadPoolExecutor(1), [grpc.method_handlers_generic_handler("shop.Orders", {"Get": method})]
    )
    port = provider.add_insecure_port("127.0.0.1:0")
    provider.start()
    stack.callback(provider.stop, 0)
    return port


def test_grpcio_follows_instances_and_policies_and_reports_its_calls(servers, server):
    ports = {name: provide(servers, name) for name in ("first", "second", "canary")}
    register(server, "orders", ports["first"], version="1")
    bootstrap = re.search("```json\n(.*?)```", (ROOT / "docs/guides/proxyless-grpc.md").read_text(), re.DOTALL)[1]
    environment = {"GRPC_XDS_BOOTSTRAP_CONFIG": bootstrap.replace("127.0.0.1:2379", server.client)}
    caller = servers.spawn("caller", sys.executable, "-c", CALLER, "xds:///orders", env=environment)

    def until_only(name):
        caller.until(f"all calls reach {name}", lambda: caller.output().split()[-5:] == [name] * 5)

    until_only("first")
    register(server, "orders", ports["second"], version="1")
    deregister(server, "orders", ports["first"])
    until_only("second")
    register(server, "orders", ports["canary"], version="2")
    policy = {
        "service": "orders",
        "subsets": {"new": "version=2"},
        "routes": [{"name": "all", "to": [{"subset": "new"}]}],
    }
    request(server, "/v1/policies", policy)
    until_only("canary")
    status = until(
        "the client has everything", lambda: [it for it in clients(server, "orders") if it["state"] == "synced"]
    )
    assert [(it["node"], it["kind"], it["caller"]) for it in status] == [("web-1", "grpc", "shop/web")]
    until(
        "its calls are in the graph",
        lambda: any(row["calls"] and row.get("subset") == "new" for row in calls(server, "orders", "subset")),
    )


def test_grpcio_calls_a_tonic_server_in_another_namespace(servers, server):
    """Quorate's health service is the provider. Like every tonic server, it rejects an authority with `/` or `%2F`."""
    request(server, f"/v1/services/health/instances/{server.client}?namespace=shop", {"ttl": "1h"}, method="PUT")
    # More than is encoded again for another spelling of a route configuration's name.
    routes = [{"name": f"r{n}", "match": {"path": {"exact": f"/{n}" * 40}}} for n in range(50)]
    request(server, "/v1/policies", {"service": "shop/health", "routes": routes})
    bootstrap = re.search("```json\n(.*?)```", (ROOT / "docs/guides/proxyless-grpc.md").read_text(), re.DOTALL)[1]
    environment = {"GRPC_XDS_BOOTSTRAP_CONFIG": bootstrap.replace("127.0.0.1:2379", server.client)}
    program = CALLER.replace("/shop.Orders/Get", "/grpc.health.v1.Health/Check")
    caller = servers.spawn("caller", sys.executable, "-c", program, "xds:///shop~health", env=environment)
    caller.until("the response is SERVING", lambda: "\x08\x01" in caller.output())


@both_protocols
def test_a_change_is_translated_once_and_only_it_is_sent(servers, server, delta):
    service, other = f"stock-{delta:d}", f"idle-{delta:d}"
    register(server, service, 1)
    names = [f"default/{service}", f"default/{other}"]
    streams = [Ads(servers, server, node(f"n{number}"), EDS, names, delta) for number in range(5)]
    for stream in streams:
        while len(stream.resources) < 2:
            ports = stream.ports()
        assert ports == {names[0]: [1], names[1]: []}
        stream.resources.clear()
    before = metric(server, "translations_total")
    register(server, service, 2)
    assert [stream.ports() for stream in streams] == [{names[0]: [1, 2]}] * 5
    assert metric(server, "translations_total") == before + 1
    server.quorate("override", "out", "--service", service, "--instance", "127.0.0.1:1")
    assert streams[0].ports() == {names[0]: [2]}


def test_a_client_that_falls_behind_gets_only_the_newest_state(servers, server):
    slow, fast = (Ads(servers, server, node(name), EDS, ["default/busy"]) for name in ("slow", "fast"))
    fast.ports()
    until("the slow client has a response", lambda: not slow.responses.empty())
    for port in (1, 2, 3):
        register(server, "busy", port)
        assert port in fast.ports()["default/busy"]
    assert [slow.ports(), slow.ports()] == [{"default/busy": []}, {"default/busy": [1, 2, 3]}]


@both_protocols
def test_a_rejected_update_is_shown_until_the_client_accepts_another(servers, server, delta):
    service = f"picky-{delta:d}"
    stream = Ads(servers, server, node("picky\x1b[2J", services=service), CDS, delta=delta)
    stream.next()
    before = metric(server, 'rejections_total{type="cluster"}')
    request(server, "/v1/policies", {"service": service, "balance": {"algorithm": "maglev"}})
    stream.next(error="no such\nbalancer")
    rejected = until("the rejection is listed", lambda: clients(server, service)[0]["rejected"])
    assert rejected == [{"type": "cluster", "name": f"default/{service}", "error": "no such balancer"}]
    until("it is logged", lambda: f'resources="default/{service}"' in server.output())
    assert metric(server, 'rejections_total{type="cluster"}') == before + 1
    status = server.quorate("xds", "status", service, check=False)
    assert status.returncode == 1 and "rejected" in status.stdout and "\x1b" not in status.stdout + server.output()

    def census():
        return request(server, f"/v1/policies/{service}/status")["callers"]

    until("the policy counts as rejected", lambda: (census()["in_force"], census()["rejected"]) == (0, 1))
    request(server, "/v1/policies", {"service": service, "balance": {"algorithm": "weighted_round_robin"}})
    stream.next()
    until("the policy is in force", lambda: census()["in_force"] == 1)
    assert [it["state"] for it in json.loads(server.quorate("xds", "status", service, "--output", "json").stdout)] == [
        "synced"
    ]


def test_load_reports_count_for_callers_and_instances(servers, server):
    register(server, "billing", 7)
    Ads(servers, server, node("web"), EDS, ["default/billing"]).next()
    stream = Stream(servers, server, LRS)
    stream.send({1: node("web", service="web")})
    assert find(stream.receive(), 2, 2) == [100_000_000]
    endpoint = {1: {1: {2: "127.0.0.1", 3: 7}}, 2: 30, 4: 5}
    stream.send({2: [{1: "default/billing", 2: {2: 30, 4: 5, 7: endpoint}}, {1: "@other", 2: {2: 1}}]})
    for by, name in [("caller", "default/web"), ("instance", "127.0.0.1:7")]:
        rows = until(
            "the calls are counted", lambda by=by: [row for row in calls(server, "billing", by) if row["calls"]]
        )
        assert [(row[by], row["calls"], row["errors"]) for row in rows] == [(name, 35, 5)]


def test_calls_to_a_service_without_instances_count_as_errors(servers, server):
    envoy = node("web") | {6: "envoy"}
    stream = Ads(servers, server, envoy, EDS, ["default/absent"])
    assert find(stream.next()["default/absent"], 4, 2, 2, 1) == [100], "Envoy drops all calls"
    waiting = Ads(servers, server, node("web") | {6: "gRPC Python"}, EDS, ["default/absent"])
    assert find(waiting.next()["default/absent"], 4) == []
    Stream(servers, server, LRS).send({1: envoy, 2: {1: "default/absent", 3: 9, 5: {1: "no_endpoints", 2: 7}}})
    [row] = until("the calls are counted", lambda: [row for row in calls(server, "absent", "caller") if row["calls"]])
    assert (row["calls"], row["errors"], row["outcomes"]["overloaded"]) == (9, 7, 2)
    register(server, "absent", 1)
    assert find(stream.next()["default/absent"], 4) == []


def test_calls_without_a_latency_do_not_lower_the_mean(servers, server):
    register(server, "mixed", 1)
    client = servers.enter_context(quorate.Client(server.client, request_timeout=60))
    client.discover("mixed")
    client.pick("mixed").report(quorate.Outcome.OK, latency=0.1)
    Stream(servers, server, LRS).send({1: node("web"), 2: {1: "default/mixed", 2: {2: 99}}})
    rows = until(
        "all calls are counted", lambda: [row for row in calls(server, "mixed", "subset") if row["calls"] == 100]
    )
    assert rows[0]["mean_ms"] == pytest.approx(100, rel=0.05)


def test_load_reports_eject_a_failing_instance_for_a_while(servers, server):
    for port in range(1, 5):
        register(server, "flaky", port)
    request(server, "/v1/policies", {"service": "flaky", "outlier": {"ejection": "1s"}})
    stream = Ads(servers, server, node("web"), EDS, ["default/flaky"])
    until("all instances arrive", lambda: stream.ports() == {"default/flaky": [1, 2, 3, 4]})
    reporters = [Stream(servers, server, LRS) for _ in range(3)]
    endpoints = [{1: {1: {2: "127.0.0.1", 3: port}}, 4 if port == 1 else 2: 20} for port in range(1, 5)]

    def report():
        for reporter in reporters:
            reporter.send({1: node("web"), 2: {1: "default/flaky", 2: {2: 60, 4: 20, 7: endpoints}}})
        return not stream.responses.empty()

    until("the endpoints change", report)
    assert stream.ports() == {"default/flaky": [2, 3, 4]}
    until("the ejection ends", lambda: stream.ports() == {"default/flaky": [1, 2, 3, 4]})


def test_load_reports_of_static_clusters_are_ignored(servers, server):
    reported = [{1: "quorate", 2: {4: 3}}, {1: "default/served", 2: {2: 1}}]
    Stream(servers, server, LRS).send({1: node("web"), 2: reported})
    until("the report is counted", lambda: calls(server, "served", "caller"))
    assert calls(server, "quorate", "caller") == []


def gateway(name):
    addresses = {"listen_http": "127.0.0.1:1", "listen_https": "127.0.0.1:2"}
    return node(name, role="gateway", gateway=name, certificate_directory="/certificates", **addresses)


def sidecar(service, **metadata):
    settings = {"listen": "127.0.0.1:1", "program": "127.0.0.1:2", "program_http2": "false", "mtls": "false"}
    return node(service, role="sidecar", service=service, **settings, **metadata)


def apply_gateway(server, name):
    document = {"gateway": name, "hosts": [{"names": ["example.com"], "routes": [{"service": "web"}]}]}
    server.quorate("gateway", "apply", "-", stdin=json.dumps(document))


@both_protocols
def test_a_rejected_secret_is_sent_again_and_does_not_count_against_a_policy(servers, server, delta):
    service = f"keyless-{delta:d}"
    request(server, "/v1/policies", {"service": service, "balance": {"algorithm": "maglev"}})
    sender = sidecar(service, certificate_file="/a.pem", key_file="/a.pem", ca_file="/a.pem")
    stream = Ads(servers, server, sender, SDS, ["@identity"], delta)
    stream.next(error="Invalid path")

    def listed():
        return [it["state"] for it in request(server, "/v1/xds/clients")["clients"] if it["node"] == service]

    def census():
        counts = request(server, f"/v1/policies/{service}/status")["providers"]
        return counts["in_force"], counts["rejected"]

    until("the rejection is listed", lambda: listed() == ["rejected"])
    until("the policy is in force", lambda: census() == (1, 0))
    # Envoy reads the files again only if the secret differs.
    assert find(stream.next()["@identity"], 2, 1, 1) == [b"//a.pem"]
    until("the rejection ends", lambda: listed() == ["synced"])


def test_policy_status_names_the_clients_that_cannot_obey_a_field(servers, server):
    routes = [{"name": "beta", "match": {"headers": {"x-group-bin": "beta"}}}]
    request(server, "/v1/policies", {"service": "partly", "routes": routes, "limits": {"name": "a", "rate": "1/s"}})
    for agent in ("envoy", "gRPC"):
        Ads(servers, server, node(agent) | {6: agent}, EDS, ["default/partly"]).next()
    until("both have it", lambda: request(server, "/v1/policies/partly/status")["callers"]["in_force"] == 2)
    [partial] = request(server, "/v1/policies/partly/status")["partial"]
    assert partial["client"].startswith("xDS grpc") and partial["ignored"] == ["routes.beta.match.headers.x-group-bin"]
    assert "cannot obey routes.beta" in server.quorate("policy", "status", "partly", "--wait").stdout


def test_a_gateway_without_a_document_is_shown_and_logged_once(servers, server):
    stream = Ads(servers, server, gateway("egde"), LDS)
    assert stream.next() == {}
    assert re.search("egde.*missing.*no such gateway: default/egde", server.quorate("xds", "status").stdout)
    apply_gateway(server, "other")
    apply_gateway(server, "egde")
    assert list(stream.next()) == ["@http"]
    assert "missing" not in server.quorate("xds", "status").stdout
    assert server.output().count('gateway="default/egde"') == 1


def test_a_sidecar_is_listed_under_its_own_service(servers, server):
    Ads(servers, server, sidecar("own"), LDS).next()
    assert [it["kind"] for it in clients(server, "own")] == ["sidecar"]


def test_a_client_that_sends_x_forwarded_for_has_the_address_of_its_connection(servers, server):
    Ads(servers, server, node("a"), EDS, ["default/forwarded"], headers=[("x-forwarded-for", "127.0.0.9")]).next()
    assert [it["address"] for it in clients(server, "forwarded")] == ["127.0.0.1"]


def test_a_proxy_has_listeners_only_while_it_may_discover_its_gateway_or_service(servers):
    server = servers.start("serve", *FLAGS)
    apply_gateway(server, "edge")
    for command in ["user add root", "user add web", "role add web", "user grant-role web web", "auth enable"]:
        server.quorate(*command.split(), stdin=PASSWORD + "\n")
    headers = [("authorization", "Basic " + base64.b64encode(f"web:{PASSWORD}".encode()).decode())]

    def as_root(*command):
        return server.quorate(*command, "--user", "root", env=os.environ | {"QUORATE_PASSWORD": PASSWORD}).stdout

    for name, sender, listener in [("edge", gateway("edge"), "@http"), ("shop", sidecar("shop"), "@inbound")]:
        stream = Ads(servers, server, sender, LDS, headers=headers)
        assert stream.next() == {}
        assert f"may not discover default/{name}" in as_root("xds", "status")
        as_root("role", "grant-service", "web", "discover", name)
        assert list(stream.next()) == [listener]
        as_root("role", "revoke-service", "web", name)
        assert stream.next() == {}


def failure(stream):
    with pytest.raises(grpc.RpcError) as raised:
        stream.next()
    return raised.value.code().name, raised.value.details()


def test_a_bad_node_or_subscription_ends_the_stream_with_the_reason(servers, server):
    for sender, names, code, reason in [
        ([], [], "INVALID_ARGUMENT", "has no node"),
        (node("a", service="not a name"), [], "INVALID_ARGUMENT", "quorate.service"),
        (node("a"), [f"s{number}" for number in range(10_001)], "RESOURCE_EXHAUSTED", "10000 services"),
    ]:
        got, details = failure(Ads(servers, server, sender, EDS, names))
        assert got == code and reason in details


def test_a_stream_has_only_what_its_user_may_discover(servers):
    server = servers.start("serve", *FLAGS)
    register(server, "open", 1)
    register(server, "secret", 2)
    for command in ["user add root", "user add web", "role add web", "user grant-role web web"]:
        server.quorate(*command.split(), stdin=PASSWORD + "\n")
    server.quorate("role", "grant-service", "web", "discover", "open")
    anonymous = Ads(servers, server, node("anonymous"), EDS, ["default/secret"])
    anonymous.next()
    server.quorate("auth", "enable")
    assert failure(anonymous)[0] == "UNAUTHENTICATED"

    def as_root(*command):
        return server.quorate(*command, "--user", "root", env=os.environ | {"QUORATE_PASSWORD": PASSWORD}).stdout

    def basic(password):
        return [("authorization", "Basic " + base64.b64encode(f"web:{password}".encode()).decode())]

    for headers in [(), basic("wrong")]:
        assert failure(Ads(servers, server, node("a"), CDS, headers=headers))[0] == "UNAUTHENTICATED"
    token = request(server, "/v1/login", {"user": "web", "password": PASSWORD})["token"]
    clusters = Ads(servers, server, node("a", services="open,secret"), CDS, delta=True, headers=basic(PASSWORD))
    names = ["default/open", "default/secret"]
    endpoints = Ads(servers, server, node("b"), EDS, names, headers=[("authorization", f"Bearer {token}")])
    assert list(clusters.next()) == ["default/open"]
    while len(endpoints.resources) < 2:
        ports = endpoints.ports()
    assert ports == {"default/open": [1], "default/secret": []}
    assert [it["denied"] for it in json.loads(as_root("xds", "status", "--output", "json"))] == [["default/secret"]] * 2

    as_root("role", "grant-service", "web", "discover", "secret")
    assert sorted(clusters.next()) == names
    assert endpoints.ports() == {"default/open": [1], "default/secret": [2]}
    as_root("role", "revoke-service", "web", "open")
    assert list(clusters.next()) == ["default/secret"]
    assert endpoints.ports() == {"default/open": [], "default/secret": [2]}
    as_root("user", "delete", "web")
    assert failure(clusters)[0] == failure(endpoints)[0] == "UNAUTHENTICATED"


def test_a_client_certificate_names_the_user_until_it_is_revoked(servers):
    server = servers.member("serve", "--secure", scheme="https").start()

    def as_root(*command, **options):
        return server.quorate(*command, "--credentials", server.data / "root.pem", **options)

    server.until("it is ready", lambda: "ready to serve" in server.output())
    pem = as_root("cert", "issue", "--service", "web", "--out", "-").stdout.encode()
    tls = grpc.ssl_channel_credentials((server.data / "tls/ca.pem").read_bytes(), pem, pem)
    stream = Ads(servers, server, node("a", services="orders"), CDS, tls=tls)
    assert list(stream.next()) == ["default/orders"]
    (user,) = [it["user"] for it in json.loads(as_root("xds", "status", "--output", "json").stdout)]
    as_root("cert", "revoke", "--for-user", user)
    assert failure(stream)[0] == "UNAUTHENTICATED"


def test_nothing_is_sent_until_a_restarted_member_has_a_complete_view(servers):
    server = servers.start("serve", "--registry-warm-up", "1h")
    register(server, "orders", 1)
    stream = Ads(servers, server, node("a"), EDS, ["default/orders"])
    assert stream.ports() == {"default/orders": [1]}
    assert server.stop() == 0
    assert failure(stream)[0] == "UNAVAILABLE"
    server.start()
    server.wait()
    streams = [Ads(servers, server, node("a", services="orders"), *of) for of in [(EDS, ["default/orders"]), (CDS,)]]
    register(server, "orders", 2)
    until("both wait", lambda: [it["waiting"] for it in clients(server, "orders")] == [["default/orders"]] * 2)
    assert metric(server, "translations_total") == 0 and all(stream.responses.empty() for stream in streams)


def test_every_member_serves_xds_also_without_a_quorum(servers):
    members = servers.cluster("serve", 3, "--registry-warm-up", "1s")
    register(members[0], "orders", 1)
    streams = [Ads(servers, member, node(member.name), EDS, ["default/orders"]) for member in members]
    for stream in streams:
        until("the instance arrives", lambda stream=stream: stream.ports() == {"default/orders": [1]})
    listed = json.loads(members[0].quorate("xds", "status", "--output", "json").stdout)
    assert sorted((it["member"], it["node"]) for it in listed) == [(member.name, member.name) for member in members]
    until_copied(members)
    members[1].kill()
    members[2].kill()
    register(members[0], "orders", 2)
    assert streams[0].ports() == {"default/orders": [1, 2]}
    register(members[0], "stock", 3)
    assert Ads(servers, members[0], node("new"), EDS, ["default/stock"]).ports() == {"default/stock": [3]}
    status = members[0].quorate("xds", "status", check=False)
    assert status.returncode == 1 and "new" in status.stdout and members[1].name in status.stderr


def test_a_service_that_is_too_costly_for_a_gateway_fails_alone_until_its_policy_shrinks(servers, server):
    match = {
        "path": [{"prefix": f"/{number}"} for number in range(200)],
        "labels": {"tenant": [f"{number:050}" for number in range(200)]},
    }
    request(server, "/v1/policies", {"service": "wide", "routes": [{"name": "pilot", "match": match}]})
    hosts = [{"names": f"h{number}", "routes": {"service": "wide" if number else "slim"}} for number in range(30)]
    server.quorate("gateway", "apply", "-", stdin=json.dumps({"gateway": "costly", "hosts": hosts}))
    stream = Ads(servers, server, gateway("costly"), RDS, ["@http"])
    routes = stream.next()["@http"]
    assert set(find(routes, 2, 3, 2, 1)) == {b"default/slim"}
    assert find(routes, 2, 3, 7, 1) == [503] * 29 and b"limit of 32 MiB" in routes
    assert "default/wide: the routes of this service" in server.quorate("xds", "status", "wide", check=False).stdout
    request(server, "/v1/policies", {"service": "wide", "routes": [{"name": "all"}]})
    assert set(find(stream.next()["@http"], 2, 3, 2, 1)) == {b"default/slim", b"default/wide"}
    assert clients(server, "wide")[0]["omitted"] == []
