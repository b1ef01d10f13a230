"""The HTTP adapters keep their connections to many instances. httpx2 has the adapter of httpx."""

import asyncio

import httpx
import httpx2
import pytest
import quorate
import quorate.httpx
import quorate.httpx2
import quorate.requests
import requests
from http_support import provide, response, stack
from servers import until

__all__ = ["provide", "stack"]


def with_requests(client):
    session = requests.Session()
    session.trust_env = False
    session.mount("http://", quorate.requests.Adapter(client))
    return session


def with_httpx(client):
    return httpx.Client(transport=quorate.httpx.Transport(client, trust_env=False))


def with_httpx2(client):
    return httpx2.Client(transport=quorate.httpx2.Transport(client, trust_env=False))


@pytest.mark.parametrize("session", [with_requests, with_httpx, with_httpx2])
def test_each_of_many_instances_needs_one_connection(session, provide, client, name, monkeypatch):
    # A slow machine must not reach the end of httpx's keep-alive.
    for library in httpx, httpx2:
        monkeypatch.setattr(library._config.DEFAULT_LIMITS, "keepalive_expiry", None)
    providers = [provide(lambda _: response()) for _ in range(25)]
    until("all are listed", lambda: len(client.discover(name).instances) == len(providers))
    with session(client) as web:
        for _ in range(4 * len(providers)):
            web.get(f"http://{name}/").raise_for_status()
    assert max(provider.connections for provider in providers) == 1


def test_requests_closes_the_pool_of_an_instance_that_gets_no_calls(provide, client, name, monkeypatch):
    monkeypatch.setattr(quorate.requests, "_IDLE", 0.05)
    old = provide(lambda _: response())
    with with_requests(client) as web, client.register(f"{name}-new", provide(lambda _: response()).address):
        until("it is called", lambda: web.get(f"http://{name}/") and old.received)
        until("its connection closes", lambda: web.get(f"http://{name}-new/") and old.disconnected.is_set())


def test_httpx2_retries_and_raises_its_own_errors(provide, client, server, name):
    provide(lambda _: response(500))
    provide(lambda request: response(200, request.body))

    async def call():
        async with quorate.AsyncClient(server.client) as own:
            transport = quorate.httpx2.AsyncTransport(own, trust_env=False)
            async with httpx2.AsyncClient(transport=transport) as web:
                return [(await web.put(f"http://{name}/", content=b"x")).text for _ in range(4)]

    until("both are listed", lambda: len(client.discover(name).instances) == 2)
    assert asyncio.run(call()) == ["x"] * 4
    with with_httpx2(client) as web, pytest.raises(httpx2.ConnectError):
        web.get(f"http://{name}-absent/")
