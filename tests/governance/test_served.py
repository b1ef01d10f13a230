"""The share of calls that succeed, as the Python middleware reports it and as callers report it for an instance."""

import asyncio
import contextlib
import http.client
import json
import socket

import pytest
import quorate
import quorate.asgi
import quorate.wsgi
from canary import FAST
from python_support import site
from servers import TIMEOUT, until
from starlette.requests import Request

__all__ = ["site"]


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", *FAST)


def wsgi_app(environ, start_response):
    path = environ["PATH_INFO"][1:]
    assert path != "raise"
    start_response(f"{path if path.isdigit() else 200} X", [("Retry-After", "1"), ("Content-Length", "2")])
    yield b"a"
    assert path != "break"
    yield b"b"


async def asgi_app(scope, receive, send):
    path = scope["path"][1:]
    await Request(scope, receive).body()
    assert path != "raise"
    await send({"type": "http.response.start", "status": int(path) if path.isdigit() else 200})
    await send({"type": "http.response.body", "body": b"a", "more_body": True})
    assert path != "break"
    await send({"type": "http.response.body", "body": b"b"})


def get(address, path, caller="web"):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT)) as connection:
        connection.request("GET", f"/{path}", headers={"quorate-caller": caller})
        with contextlib.suppress(http.client.IncompleteRead):
            connection.getresponse().read()


def await_share(site, share, query=""):
    def shares():
        found = json.loads(site.server.http(f"/v1/traffic/shop?namespace={site.namespace}&window=10m{query}")[1])
        return [row.get("success_ratio") for service in found["services"] for row in service["rows"]]

    until(f"{share} of the calls succeed", lambda: pytest.approx(share) in shares())


@pytest.mark.parametrize("interface", ["wsgi", "asgi"])
def test_callers_without_an_sdk_count(site, interface):
    if interface == "wsgi":
        client = site.client()
        address = site.wsgi(quorate.wsgi.Middleware(wsgi_app, client, "shop", exempt="/health"))
        client.register("shop", address)
    else:
        client = site.client(quorate.AsyncClient)
        address = site.asgi(quorate.asgi.Middleware(asgi_app, "shop", client, exempt="/health"), lifespan="off")

        async def register():
            await client.register("shop", address)

        asyncio.run(register())
    site.apply("shop", callers={"verified": False, "deny": ["crawler"]})
    if interface == "asgi":
        with socket.create_connection(address.split(":")) as leaving:
            leaving.sendall(b"POST /200 HTTP/1.1\r\nHost: shop\r\nContent-Length: 9\r\n\r\n")
    get(address, "health")
    get(address, 200, f"{site.namespace}/crawler")
    for path in "raise", "break", 401, 503, 200:
        get(address, path)
    await_share(site, 1 / 5)


def test_a_worker_reports_its_last_requests_after_it_has_deregistered(site):
    client = site.client()
    address = site.wsgi(quorate.wsgi.Middleware(wsgi_app, client, "shop"))
    with client.register("shop", address):
        get(address, 401)
    get(address, 200)
    await_share(site, 1 / 2)


def test_a_caller_reports_statuses_and_overdue_calls_for_the_instance(site):
    site.register("shop", site.wsgi(wsgi_app))
    request, client = site.adapter("requests"), site.client()
    client.discover("shop")
    for status in 401, 503:
        request("POST", f"http://shop/{status}")
    for outcome, latency in ("OK", 0.001), ("CANCELLED", 0.001), ("CANCELLED", 5):
        client.pick("shop").report(quorate.Outcome[outcome], latency=latency)
    for query in "", "&by=instance":
        await_share(site, 1 / 4, query)
