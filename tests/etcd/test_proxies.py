"""Outgoing requests take the one route that the proxy variables give them.

Loopback is never proxied, so the URLs have the host 0.0.0.0, which Linux connects to 127.0.0.1.
"""

import select
import socket

import pytest
from bucket import LOCATION, Bucket, Reply, error, serve, tls
from servers import QUORATE, run

REACHED = "has no scheduled backup"


@pytest.fixture(scope="module")
def trusted(module_servers):
    return tls(module_servers.directory / "trusted", "IP:0.0.0.0")


def proxy_to(servers, port, seen):
    """A proxy that leads every tunnel to this port, from the address 127.0.0.2."""

    def tunnel(request):
        seen.append((request.path, request.headers["Proxy-Authorization"]))
        with socket.create_connection(("127.0.0.1", port), source_address=("127.0.0.2", 0)) as far:
            request.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
            other = {far: request.connection, request.connection: far}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)
        return Reply(share=0)

    return f"http://me:hunter2@127.0.0.1:{serve(servers, tunnel)}"


def listing(bucket, url, **variables):
    env = bucket.env | {"AWS_ENDPOINT_URL": url} | variables
    return run(QUORATE, "snapshot", "list", LOCATION, env=env, check=False).stderr


def closed(servers):
    return servers.address().replace("127.0.0.1", "0.0.0.0")


def test_https_goes_through_the_proxy(servers, trusted):
    bucket, seen, host = Bucket(servers, trusted[0]), [], closed(servers)
    env = {"AWS_CA_BUNDLE": trusted[1], "HTTPS_PROXY": proxy_to(servers, bucket.port, seen)}
    assert REACHED in listing(bucket, f"https://{host}", **env)
    assert seen == [(host, "Basic bWU6aHVudGVyMg==")]


@pytest.mark.parametrize(
    ("host", "exempt", "is_proxied"),
    [
        ("0.0.0.0", "other", True),
        ("0.0.0.0", "0.0.0.0:1", True),
        ("0.0.0.0", "0.0.0.0:{port}", False),
        ("0.0.0.0", "other, 0.0.0.0/8", False),
        ("0.0.0.0", "*", False),
        ("127.0.0.1", "other", False),
        ("localhost", "other", False),
    ],
)
def test_plain_http_goes_through_the_proxy_unless_it_is_exempt(servers, host, exempt, is_proxied):
    bucket, proxy, seen = Bucket(servers), Bucket(servers), []
    bucket.intercept = proxy.intercept = lambda request: seen.append(request.path.split("?")[0])
    url = f"http://{host}:{bucket.port}"
    env = {"HTTP_PROXY": f"127.0.0.1:{proxy.port}", "NO_PROXY": exempt.format(port=bucket.port)}
    assert REACHED in listing(bucket, url, **env)
    assert seen == [f"{url}/ops" if is_proxied else "/ops"]


def test_a_forbidden_request_is_not_repeated_directly(servers, trusted):
    bucket = Bucket(servers, trusted[0])
    bucket.intercept = lambda request: request.client_address[0] != "127.0.0.1" and error(403, "AccessDenied")
    env = {"AWS_CA_BUNDLE": trusted[1], "https_proxy": proxy_to(servers, bucket.port, [])}
    assert "AccessDenied" in listing(bucket, f"https://0.0.0.0:{bucket.port}", **env)


@pytest.mark.parametrize(
    ("scheme", "cause"),
    [("http", "through the proxy {proxy}: tunnel error: proxy auth"), ("ftp", "HTTPS_PROXY is not a URL")],
)
def test_a_failing_proxy_is_named_without_its_password_and_is_not_bypassed(servers, trusted, scheme, cause):
    seen, proxy = [], f"127.0.0.1:{serve(servers, lambda _: Reply(407))}"
    issuer = serve(servers, lambda request: seen.append(request.path) or Reply(404), trusted[0])
    flags = "--oidc-issuer", f"https://0.0.0.0:{issuer}", "--oidc-client-id", "quorate", "--oidc-ca-file", trusted[1]
    env = {"HTTPS_PROXY": f"{scheme}://me:hunter2@{proxy}", "NO_PROXY": "other"}
    server = servers.start("serve", *flags, env=env)
    server.until("it warns", lambda: "cannot fetch the issuer's keys" in server.output())
    assert cause.format(proxy=proxy) in server.output()
    assert "hunter2" not in server.output() and not seen


def test_a_probe_sends_its_server_name_to_its_own_address(servers):
    (context, ca), seen = tls(servers.directory / "pki", "DNS:web.invalid"), []
    context.sni_callback = lambda _socket, name, _context: seen.append(name)
    address = f"127.0.0.1:{serve(servers, lambda request: seen.append(request.headers['Host']) or Reply(), context)}"
    server = servers.start("serve")
    probe = "--probe", "https:/", "--probe-server-name", "web.invalid", "--probe-ca", ca
    server.quorate("persistent", "add", "web", address, *probe)
    server.until("it has probed", lambda: len(seen) >= 2)
    assert seen[:2] == ["web.invalid", address]
