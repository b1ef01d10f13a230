"""Outgoing requests use the environment's proxy, and still reach what can be reached without it.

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


def test_https_goes_through_the_proxy_unless_it_is_exempt(servers, trusted):
    bucket, seen, host = Bucket(servers, trusted[0]), [], closed(servers)
    env = {"AWS_CA_BUNDLE": trusted[1], "HTTPS_PROXY": proxy_to(servers, bucket.port, seen)}
    assert REACHED in listing(bucket, f"https://0.0.0.0:{bucket.port}", NO_PROXY="other, 0.0.0.0/8", **env)
    assert REACHED in listing(bucket, f"https://{host}", **env)
    assert seen == [(host, "Basic bWU6aHVudGVyMg==")]


def test_a_proxy_for_other_traffic_breaks_nothing(servers, trusted):
    bucket = Bucket(servers, trusted[0])
    bucket.intercept = lambda request: request.client_address[0] != "127.0.0.1" and error(403, "AccessDenied")
    silent = servers.enter_context(socket.create_server(("127.0.0.1", 0)))
    inspecting = Bucket(servers, tls(servers.directory / "other", "IP:0.0.0.0")[0])
    error_page = serve(servers, lambda _: Reply(503, headers={"Content-Type": "text/html"}), trusted[0])
    for proxy in (
        "not a URL",
        servers.address(),
        f"127.0.0.1:{silent.getsockname()[1]}",
        f"127.0.0.1:{serve(servers, lambda _: Reply(403))}",
        proxy_to(servers, inspecting.port, []),
        proxy_to(servers, error_page, []),
        proxy_to(servers, bucket.port, []),
    ):
        said = listing(bucket, f"https://0.0.0.0:{bucket.port}", AWS_CA_BUNDLE=trusted[1], https_proxy=proxy)
        assert REACHED in said, proxy


def test_plain_http_uses_the_proxy_only_if_it_must(servers):
    bucket, proxy, seen, host = Bucket(servers), Bucket(servers), [], closed(servers)
    proxy.intercept = lambda request: seen.append(request.path.split("?")[0])
    for address in f"0.0.0.0:{bucket.port}", host:
        assert REACHED in listing(bucket, f"http://{address}", HTTP_PROXY=f"127.0.0.1:{proxy.port}")
    assert seen == [f"http://{host}/ops"]


def test_an_error_has_the_causes_of_both_ways_and_no_password(servers):
    proxy = f"http://me:hunter2@127.0.0.1:{serve(servers, lambda _: Reply(407))}"
    flags = "--oidc-issuer", f"https://{closed(servers)}", "--oidc-client-id", "quorate"
    server = servers.start("serve", *flags, env={"HTTPS_PROXY": proxy, "NO_PROXY": "other"})
    server.until("it warns", lambda: "407 Proxy Authentication Required; and directly" in server.output())
    assert "hunter2" not in server.output()
