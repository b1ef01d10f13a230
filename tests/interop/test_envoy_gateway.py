"""Real traffic through Envoy as a gateway, configured as in docs/guides/envoy-gateway.md."""

import ssl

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
    has_timeout,
    port_of,
)
from servers import Servers, fetch, until

GUIDE = "envoy-gateway.md"
DOCUMENT = block(GUIDE, "gateway: edge")


class Gateway(Mesh):
    def __init__(self, servers, variant):
        super().__init__(servers, variant)
        self.http, self.https, self.admin = (servers.address() for _ in range(3))
        self.run(*command(GUIDE, "openssl req"))
        self.issue("edge")
        self.register("web", "web")
        self.register("orders", "orders")
        self.apply("gateway", DOCUMENT)
        line = command(GUIDE, "quorate envoy gateway", {"0.0.0.0:8080": self.http, "0.0.0.0:8443": self.https})
        # Nothing listens at the first endpoint.
        endpoints = f"{servers.address()},{self.server.client}"
        flags = ["--credentials", "edge.pem", "--admin", self.admin, "--endpoints", endpoints, *self.flags]
        (self.directory / "envoy.json").write_text(self.run(*line, *flags).stdout)
        self.start()

    def start(self):
        self.envoy = self.spawn(*command(GUIDE, "envoy -c"), "--concurrency", 1, "--log-level", "warning")
        self.envoy.until("Envoy is ready", lambda: fetch(f"http://{self.admin}/ready")[0] == 200)

    def secure(self, host="shop.example.com"):
        return Client(self.https, host, host, ssl.create_default_context(cafile=self.directory / "shop.crt"))

    def add_host(self, host, *routes):
        """Applies the guide's document with another host, and returns a client of that host."""
        self.apply("gateway", f"{DOCUMENT}  - names: [{host}]\n    routes: [{', '.join(routes)}]\n")
        return Client(self.http, host)


@pytest.fixture(scope="module", params=VARIANTS)
def gateway(request, tmp_path_factory):
    with Servers(tmp_path_factory.mktemp("gateway")) as servers:
        yield Gateway(servers, request.param)


def test_hosts_and_paths_lead_to_their_services(gateway):
    client = gateway.secure()
    for path, name, seen in [
        ("/", "web", "/"),
        ("/api/items?page=2", "orders", "/items?page=2"),
        ("/api", "orders", "/"),
        ("/apis", "web", "/apis"),
        ("//api/../api//x", "orders", "/x"),
    ]:
        status, echoed = client.get(path, **{"quorate-caller": "forged"})
        assert (status, echoed["name"], echoed["path"]) == (200, name, seen), path
        assert echoed["headers"]["quorate-caller"] == "default/edge"
        assert echoed["headers"]["x-forwarded-proto"] == "https"
    assert gateway.secure("eu.shop.example.com").name_at() == "web"
    assert gateway.secure("other.example.com").status() is None

    status_page = Client(gateway.http, f"STATUS.example.com:{port_of(gateway.http)}")
    assert [status_page.name_at(path) for path in ("/health", "/health/x", "/", "/x%2Fy")] == ["web", 404, 404, 307]
    assert Client(gateway.http, "unknown.example.com").status() == 404
    status, headers = Client(gateway.http, "shop.example.com:8080").get("/a?b")
    assert (status, headers["location"]) == (301, f"https://shop.example.com:{port_of(gateway.https)}/a?b")


def test_a_client_with_http2_reaches_a_program_with_http1(gateway):
    authority = f"shop.example.com:{port_of(gateway.https)}"
    flags = ["-sS", "--noproxy", "*", "--cacert", "shop.crt", "--resolve", f"{authority}:127.0.0.1", "-o", "/dev/null"]
    done = gateway.run("curl", *flags, "-w", "%{http_version} %{http_code}", f"https://{authority}/api/items")
    assert done.stdout == "2 200"


def test_a_split_holds_and_a_deregistered_instance_gets_no_calls(gateway):
    assert_split_and_deregistration(gateway, gateway.add_host("split.test", "{service: split}"), "split")


def test_a_gateways_calls_roll_a_failing_canary_back(gateway):
    assert_rolled_back(gateway, gateway.add_host("rolled.test", "{service: rolled}"), "rolled")


def test_a_changed_document_applies_to_an_open_connection_without_a_failed_call(gateway):
    gateway.register("blue", "blue")
    client = gateway.add_host("live.test", "{service: web}")
    client.expect("web")
    connection, seen = client.connection.sock, set()
    gateway.add_host("live.test", "{service: blue}")
    until("the new route applies", lambda: seen.add(client.name_at()) or "blue" in seen)
    assert seen <= {"web", "blue"} and client.connection.sock is connection
    gateway.add_host("live.test", "{service: nobody}")
    client.expect(503)


def test_calls_to_a_service_without_instances_are_errors_in_the_call_graph(gateway):
    client = gateway.add_host("outage.test", "{service: outage}")
    for _ in range(2):
        gateway.register("outage", "back")
        client.expect("back")
        assert {client.name_at() for _ in range(50)} == {"back"}
        gateway.quorate("persistent", "remove", "outage", "back")
        client.expect(503)
    done = gateway.run("curl", "-sS", "--noproxy", "*", "-H", "Host: outage.test", f"http://{gateway.http}")
    assert done.stdout == "no healthy upstream"

    def rows():
        services = gateway.json("top", "outage", "--by", "caller", "--window", "10m")["services"]
        return [row for service in services for row in service["rows"]]

    # Envoy does not report a cluster's first interval.
    until("the calls are counted", lambda: client.status() == 503 and any(row["errors"] for row in rows()))
    assert [(row["caller"], row["outcomes"]["overloaded"]) for row in rows()] == [("default/edge", 0)]


def test_a_policy_sees_the_path_that_its_service_gets(gateway):
    gateway.register("paths", "old", "--instance-version", 1)
    gateway.register("paths", "new", "--instance-version", 2)
    gateway.apply(
        "policy",
        """
        service: paths
        subsets: {old: version=1, new: version=2}
        routes:
          - {name: new, match: {path: [{prefix: /a/b}, {exact: /}]}, to: [{subset: new}]}
          - {name: old, to: [{subset: old}], call: {timeout: 44s}}
        """,
    )
    routes = ["{prefix: /v1.0, service: paths, strip_prefix: true}", "{prefix: /a, service: paths}"]
    client = gateway.add_host("paths.test", *routes, "{exact: /a/b/web, service: web}")
    until("the policy applies", lambda: has_timeout(client, "44000", "/a"))
    expected = {"/v1.0": "new", "/v1.0/": "new", "/v1.0/a/b/c": "new", "/v1.0/a": "old", "/v1x0": 404}
    expected |= {"/a/b": "new", "/a/bc": "old", "/a/b/web": "web", "/": 404}
    assert {path: client.name_at(path) for path in expected} == expected


def test_mutual_tls_is_used_exactly_toward_sidecars_and_names_the_gateway(gateway):
    gateway.issue("mixed")
    gateway.sidecar("mixed", gateway.program("behind").server_port)
    gateway.register("mixed", "bare")
    client = gateway.add_host("mixed.test", "{service: mixed}")
    gateway.apply(
        "policy", "{service: mixed, callers: {verified: false, allow: [edge]}, call: {attempts: 1, timeout: 33s}}"
    )
    until("the policy applies", lambda: has_timeout(client, "33000"))
    client.expect("behind")
    assert {client.name_at() for _ in range(100)} == {"behind", "bare"}
    gateway.apply("policy", "{service: mixed, callers: {verified: false, deny: [edge]}}")
    client.expect(403)


def test_a_renewed_certificate_is_served(gateway):
    gateway.run(*command(GUIDE, "openssl req", {"shop.key": "new.key", "shop.crt": "new.crt"}))
    for suffix in ("key", "crt"):
        (gateway.directory / f"new.{suffix}").rename(gateway.directory / f"shop.{suffix}")
    gateway.secure().expect("web")
    gateway.run(*command(GUIDE, "openssl req"))
    gateway.run("sh", "-c", block(GUIDE, "touch"))
    gateway.secure().expect("web")


def test_a_policy_with_every_feature_is_accepted(gateway):
    for name, version, lane in [
        ("stable", "1.4", []),
        ("canary", "1.5", []),
        ("blue", "1.4", ["--metadata", "lane=blue"]),
    ]:
        gateway.register("orders", name, "--namespace", "shop", "--instance-version", version, *lane)
    gateway.apply("policy", EVERY_FEATURE)
    client = gateway.add_host("all.test", "{prefix: /x, service: shop/orders, strip_prefix: true}")
    until("the policy applies", lambda: has_timeout(client, "10000", "/x/reports"))
    client.expect("blue", "/x", baggage="lane=blue")
    assert_no_rejection(gateway)
    gateway.quorate("xds", "status")


def test_a_missing_certificate_is_reported_and_spares_the_other_hosts(gateway):
    host = "  - {names: [a.test], tls: {cert_file: late.crt, key_file: late.key}, routes: {service: web}}\n"
    gateway.apply("gateway", DOCUMENT + host)
    until("the rejection shows", lambda: "late.crt" in gateway.quorate("xds", "status", check=False).stdout)
    gateway.secure().expect("web")
    gateway.envoy.kill()
    gateway.start()
    gateway.secure().expect("web")
    gateway.apply("gateway", DOCUMENT)


def test_renewed_credentials_replace_revoked_ones(gateway):
    (gateway.directory / "old.pem").write_bytes((gateway.directory / "edge.pem").read_bytes())
    gateway.issue("edge")
    gateway.quorate("cert", "revoke", "--file", "old.pem")
    gateway.add_host("renewed.test", "{service: web}").expect("web")


def test_a_gateway_with_a_password_forwards_only_to_what_it_may_discover(gateway):
    (gateway.directory / "password").write_text("a long: pässword\n")
    gateway.quorate("user", "add", "ann", "--new-password-file", "password")
    gateway.quorate("role", "add", "web")
    gateway.quorate("user", "grant-role", "ann", "web")
    for name in ("edge", "web"):
        gateway.quorate("role", "grant-service", "web", "discover", name)
    gateway.add_host("ann.test", "{service: web}", "{prefix: /api, service: orders}")
    http, https = (gateway.servers.address() for _ in range(2))
    login = ["--credentials=", "--tls-ca", "edge.pem", "--user", "ann", "--password-file", "password"]
    printed = gateway.quorate(
        "envoy", "gateway", *login, "--listen-http", http, "--listen-https", https, *gateway.flags
    )
    (gateway.directory / "ann.json").write_text(printed.stdout)
    gateway.spawn(*command(GUIDE, "envoy -c", {"envoy.json": "ann.json"}), "--concurrency", 1)
    client = Client(http, "ann.test")
    client.expect("web")
    assert client.status("/api") == 503


def test_traffic_continues_without_a_server_and_ends_with_the_document(gateway):
    gateway.server.kill()
    assert gateway.secure().name_at() == "web"
    gateway.server.start()
    until("the server is back", lambda: gateway.quorate("gateway", "delete", "edge", check=False).returncode == 0)
    until("the listeners close", lambda: "@http" not in fetch(f"http://{gateway.admin}/listeners")[1])
