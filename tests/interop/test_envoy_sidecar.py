"""Real traffic through Envoy as a sidecar, started as in docs/guides/envoy-sidecar.md."""

import os
import signal
import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from envoys import (
    EVERY_FEATURE,
    VARIANTS,
    Client,
    Mesh,
    assert_no_rejection,
    assert_rolled_back,
    assert_split_and_deregistration,
    block,
    command,
    port_of,
    statistics,
)
from servers import TIMEOUT, Servers, until

GUIDE = "envoy-sidecar.md"
UPSTREAMS = ["split", "api", "rpc", "impostor", "rolled", "shop/orders"]


@pytest.fixture(scope="module", params=VARIANTS)
def mesh(request, tmp_path_factory):
    """The guide's `shop` with more upstreams, and the service `api` behind a sidecar."""
    with Servers(tmp_path_factory.mktemp("sidecar")) as servers:
        mesh = Mesh(servers, request.param)
        for service in ("shop", "orders", "api", "other"):
            mesh.issue(service)
        mesh.upstreams = {name: servers.address() for name in ["orders", *UPSTREAMS]}
        ports = {"8081": mesh.program("shop").server_port, "orders=9001": f"orders={port_of(mesh.upstreams['orders'])}"}
        more = [f"--upstream={name}={mesh.upstreams[name]}" for name in UPSTREAMS]
        mesh.shop = mesh.start_sidecar(command(GUIDE, "quorate envoy sidecar --service shop", ports) + more)
        mesh.api_program = mesh.program("api")
        mesh.api = mesh.sidecar("api", mesh.api_program.server_port)
        mesh.expect_up("api")
        yield mesh


def direct(mesh, sidecar, service, credentials):
    """A caller without a sidecar, such as a program with an SDK."""
    return Client(sidecar.listen, name=f"{service}.default.service.quorate.internal", context=mesh.context(credentials))


def enforce(mesh, policy):
    """Gives `api` this policy, and waits until its sidecar has new routes."""
    before = statistics(mesh.api, "inbound.config_reload$")
    mesh.apply("policy", f"service: api\n{policy}")
    until("the policy applies", lambda: statistics(mesh.api, "inbound.config_reload$") != before)


def is_closed(address):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port_of(address))) != 0


def envoy_pid(sidecar):
    def children(pid):
        lists = Path(f"/proc/{pid}/task").glob("*/children")
        return [int(child) for file in lists for child in file.read_text().split()]

    commands = [child for supervisor in children(sidecar.process.pid) for child in children(supervisor)]
    return next(pid for pid in commands if b"--config-path" in Path(f"/proc/{pid}/cmdline").read_bytes())


def test_the_guide_admits_only_the_listed_caller_and_stops_in_order(mesh):
    mesh.apply("policy", block(GUIDE, "service: orders"))
    port = port_of(mesh.servers.address())
    line = command(GUIDE, "quorate envoy sidecar --service orders", {"8080": port, "python3": sys.executable})
    orders = mesh.start_sidecar(line)
    client = Client(mesh.upstreams["orders"])
    until("shop reaches orders", lambda: client.status() == 200)
    [instance] = mesh.json("instances", "orders")
    assert (instance["address"], instance["metadata"]) == (orders.listen, {"mtls": "true", "protocol": "http"})
    assert [client.status("/export") for _ in range(2)] == [404, 429]

    assert direct(mesh, orders, "orders", "shop.pem").status() == 200
    assert direct(mesh, orders, "orders", "other.pem").status(**{"quorate-caller": "default/shop"}) == 403
    assert direct(mesh, orders, "orders", mesh.server.data / "root.pem").status() == 403
    anonymous = direct(mesh, orders, "orders", "shop.pem")
    anonymous.context = ssl.create_default_context(cafile=mesh.directory / "shop.pem")
    assert anonymous.status() is None
    assert Client(orders.listen).status() is None

    assert orders.stop() == 128 + signal.SIGTERM
    assert mesh.statuses("orders") == []
    assert is_closed(orders.listen) and is_closed(f":{port}")


def test_a_split_holds_and_a_deregistered_instance_gets_no_calls(mesh):
    assert_split_and_deregistration(mesh, Client(mesh.upstreams["split"]), "split")


def test_the_program_gets_the_verified_caller_and_an_unchanged_request(mesh):
    client = Client(mesh.upstreams["api"], "api")
    client.expect("api")
    _, echoed = client.get("/a//b%2Fc?d", **{"quorate-caller": "forged"})
    assert (echoed["path"], echoed["headers"]["host"]) == ("/a//b%2Fc?d", "api")
    assert {name: value for name, value in echoed["headers"].items() if "quorate" in name} == {
        "quorate-caller": "default/shop"
    }
    mesh.quorate("cert", "issue", "--namespace", "a/b", "--service", "c:d@e", "--out", "odd.pem")
    assert direct(mesh, mesh.api, "api", "odd.pem").get()[1]["headers"]["quorate-caller"] == "a%2Fb/c:d@e"


@pytest.mark.parametrize(
    ("callers", "expected"),
    [
        ("{allow: ['default/*'], deny: [other]}", [200, 403, 403]),
        ("{deny: ['*/*']}", [403, 403, 200]),
        ("{allow: ['*'], deny: [shop]}", [403, 200, 200]),
        ("{allow: [sho, shop.x, ops/shop]}", [403, 403, 403]),
        (f"{{allow: {[f'service-{n}' for n in range(200)] + ['other']}}}", [403, 200, 403]),
        ("{allow: [shop], mode: audit}", [200, 200, 200]),
        ("{verified: true}", [200, 200, 403]),
    ],
    ids=range(7),
)
def test_caller_lists_apply_to_open_connections(mesh, callers, expected):
    clients = [direct(mesh, mesh.api, "api", file) for file in ("shop.pem", "other.pem", mesh.server.data / "root.pem")]
    for client in clients:
        client.get()
    enforce(mesh, "callers: " + (callers if "verified" in callers else "{verified: false, " + callers[1:]))
    until("the lists apply", lambda: [client.status() for client in clients] == expected)


def test_a_sidecar_counts_as_one_provider_of_a_policy(mesh):
    enforce(mesh, "callers: {verified: false, allow: [shop, counted]}")

    def providers():
        counts = mesh.json("policy", "status", "api")["providers"]
        return counts["in_force"], counts["total"]

    until("the policy is in force", lambda: providers() == (1, 1))


def test_rate_limits_match_as_in_an_sdk(mesh):
    enforce(
        mesh,
        """limits:
        - {name: exports, match: {method: GET, path: {prefix: /export}}, rate: 1/h, per: caller}
        - {name: users, match: {path: {exact: /über.x}}, rate: 1/h, burst: 2, per: labels.user}
        - {name: other, match: {caller: other, labels: {tier: [free, trial]}}, rate: 1/h}
        - {name: fleet, match: {path: {exact: /fleet}}, rate: 1/h, burst: 3, scope: fleet}
        """,
    )
    shop, other = (direct(mesh, mesh.api, "api", file) for file in ("shop.pem", "other.pem"))
    assert [shop.status(path) for path in ("/export/1", "/export", "//EXPORT/", "/%65xport?x")] == [200, 429, 429, 429]
    assert [shop.status("/export", "HEAD"), shop.status("/exports"), other.status("/export")] == [429, 200, 200]
    for user in ({"user": "1"}, {"user": "2"}, {}):
        assert [shop.status("/%C3%BCber.x", **user) for _ in range(3)] == [200, 200, 429]
    tiers = [(other, "free"), (other, "trial"), (other, "paid"), (shop, "free")]
    assert [client.status(tier=tier) for client, tier in tiers] == [200, 429, 200, 200]
    assert [shop.status("/fleet") for _ in range(4)] == [200, 200, 200, 429]

    before = statistics(mesh.api, "inbound.config_reload$")
    mesh.register("api", "second")
    until("the rate is divided", lambda: statistics(mesh.api, "inbound.config_reload$") != before)
    assert [shop.status("/fleet") for _ in range(3)] == [200, 200, 429]
    mesh.quorate("persistent", "remove", "api", "second")


def test_only_rejections_of_a_caller_or_a_key_are_marked_as_refusals(mesh):
    enforce(
        mesh,
        """callers: {verified: false, deny: [other]}
limits:
- {name: total, rate: 1/h, burst: 2}
- {name: keys, rate: 1/h, per: headers.X-Key}""",
    )

    def result(client, key):
        status, headers = client.get(**{"x-key": key})
        return status, headers.get("quorate-refused")

    shop, other = (direct(mesh, mesh.api, "api", file) for file in ("shop.pem", "other.pem"))
    assert result(other, "a") == (403, "denied")
    expected = [(200, None), (429, "limited"), (429, "limited"), (200, None), (429, None)]
    assert [result(shop, key) for key in "aaabc"] == expected


def test_a_sidecars_calls_roll_a_failing_canary_back(mesh):
    assert_rolled_back(mesh, Client(mesh.upstreams["rolled"]), "rolled")


def test_a_concurrency_limit_rejects_with_429(mesh):
    before = statistics(mesh.api, "cluster_manager.cluster_modified")
    enforce(mesh, "limits: [{name: busy, concurrency: 1}]")
    until("the limit applies", lambda: statistics(mesh.api, "cluster_manager.cluster_modified") != before)
    first, second = (direct(mesh, mesh.api, "api", "shop.pem") for _ in range(2))
    with ThreadPoolExecutor() as pool:
        held = pool.submit(first.status, "/hold")
        assert mesh.api_program.holding.wait(TIMEOUT)
        rejected = second.status()
        mesh.api_program.release.set()
        assert (rejected, held.result()) == (429, 200)
    second.expect("api")
    mesh.quorate("policy", "delete", "api")


def test_an_instance_with_the_certificate_of_another_service_gets_no_call(mesh):
    mesh.quorate("persistent", "add", "impostor", mesh.api.listen, "--metadata", "mtls=true")
    client = Client(mesh.upstreams["impostor"])
    until("the name is rejected", lambda: client.status() and any(statistics(mesh.shop, "fail_verify_san").values()))
    assert client.status() == 503


def test_grpc_passes_both_sidecars(mesh):
    echo = grpc.unary_unary_rpc_method_handler(lambda request, _: request)
    server = grpc.server(ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("Rpc", {"Echo": echo})])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    mesh.servers.callback(server.stop, 0)
    mesh.issue("rpc")
    mesh.sidecar("rpc", port, "--protocol", "grpc")
    with grpc.insecure_channel(mesh.upstreams["rpc"], [("grpc.enable_http_proxy", 0)]) as channel:

        def call():
            try:
                return channel.unary_unary("/Rpc/Echo")(b"hello", timeout=TIMEOUT)
            except grpc.RpcError as error:
                return error.code()

        until("the call succeeds", lambda: call() == b"hello")
        mesh.apply("policy", "{service: rpc, limits: [{name: all, rate: 1/h}]}")
        until("the call is limited", lambda: call() == grpc.StatusCode.RESOURCE_EXHAUSTED)
        mesh.apply("policy", "{service: rpc, callers: {verified: false, deny: [shop]}}")
        until("the call is denied", lambda: call() == grpc.StatusCode.PERMISSION_DENIED)


def test_a_policy_with_every_feature_is_accepted_on_both_sides(mesh):
    mesh.quorate("cert", "issue", "--namespace", "shop", "--service", "orders", "--out", "all.pem")
    mesh.apply("policy", EVERY_FEATURE)
    flags = ["--namespace", "shop", "--instance-version", "1.4", "--zone", "eu-2"]
    provider = mesh.sidecar("orders", mesh.program("all").server_port, *flags, credentials="all.pem")
    Client(mesh.upstreams["shop/orders"]).expect("all")
    assert sum(statistics(provider, "rbac.shadow_denied").values()) > 0
    for sidecar in (provider, mesh.shop, mesh.api):
        assert_no_rejection(sidecar)
    mesh.quorate("xds", "status")


def test_a_renewed_certificate_is_used_without_a_restart(mesh):
    def serial():
        client = direct(mesh, mesh.api, "api", "shop.pem")
        client.connect()
        return client.connection.sock.getpeercert()["serialNumber"]

    old = serial()
    (mesh.directory / "old.pem").write_bytes((mesh.directory / "api.pem").read_bytes())
    mesh.issue("api")
    until("callers see the new certificate", lambda: serial() != old)
    # That ends the sidecar's connections to the server, so the next policy needs the new certificate.
    mesh.quorate("cert", "revoke", "--file", "old.pem")
    enforce(mesh, "callers: {verified: false, allow: [shop]}")
    Client(mesh.upstreams["api"]).expect("api")
    mesh.expect_up("api")


def test_without_mutual_tls_the_header_names_the_caller_and_the_probe_follows_the_program(mesh):
    mesh.apply("policy", "{service: plain, callers: {verified: false, allow: [shop]}}")
    program = mesh.program("plain")
    flags = ["--no-mtls", "--interval", "100ms", "--drain", "1h"]
    sidecar = mesh.sidecar("plain", program.server_port, *flags, credentials=mesh.server.data / "root.pem")
    mesh.expect_up("plain")
    client = Client(sidecar.listen)
    callers = ["shop", "default/shop", "other", "shop,other"]
    assert [client.status(**{"quorate-caller": name}) for name in callers] == [200, 200, 403, 403]
    mesh.apply("policy", "{service: plain, callers: {allow: [shop], verified: true}}")
    until("a name alone is denied", lambda: client.status(**{"quorate-caller": "shop"}) == 403)
    program.shutdown()
    program.server_close()
    until("the instance is down", lambda: mesh.statuses("plain") == ["down"])

    # As Ctrl-C does.
    os.killpg(sidecar.process.pid, signal.SIGINT)
    until("the instance is gone", lambda: mesh.statuses("plain") == [])
    assert client.status() == 403, "Envoy drains"
    assert sidecar.stop() == 0
    assert is_closed(sidecar.listen)


def test_envoy_and_the_sidecar_end_together(mesh):
    port = mesh.program("other").server_port
    sidecar = mesh.sidecar("other", port, "--", "sleep", "600")
    mesh.expect_up("other")
    os.kill(envoy_pid(sidecar), signal.SIGKILL)
    assert sidecar.process.wait(TIMEOUT) == 1
    assert "Envoy exited with code 137" in sidecar.output()
    assert mesh.statuses("other") == []

    sidecar = mesh.sidecar("other", port)
    mesh.expect_up("other")
    sidecar.process.kill()
    assert not list(mesh.directory.glob("quorate-sidecar-*"))
    until("Envoy stops", lambda: is_closed(sidecar.listen))
