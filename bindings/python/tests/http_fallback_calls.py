"""The calls that `test_http_fallbacks.py` runs with its copies of the libraries."""

import io

import aiohttp
import httpx
import pytest
import requests
from http_support import (
    LIBRARIES,
    Aiohttp,
    AsyncHttpx,
    Httpx,
    Provider,
    Requests,
    apply_policy,
    chunked,
    provide,
    response,
    stack,
)
from servers import until

__all__ = ["provide", "stack"]

each_library = pytest.mark.parametrize("library", LIBRARIES)
LARGE = bytes(range(256)) * 4096


@pytest.fixture
def adapt(server, name, stack):
    def start(library, **call):
        adapted = stack.enter_context(library(server, json_rpc=True))
        apply_policy(server, name, routes=[{"name": "writes", "match": {"method": ["POST"]}, "call": call}])
        until("the policy is in force", lambda: adapted.client.policy(name))
        return adapted

    return start


@each_library
def test_bodies_arrive_whole(library, name, provide, adapt):
    provider = provide(lambda request: chunked(request.body or request.target.encode()))
    adapted = adapt(library, timeout="60s")
    assert adapted.call("GET", f"http://{name}/a%2Fb?c=d").body == b"/a%2Fb?c=d"
    assert provider.take()[0].header("host") == name

    async def parts():
        yield LARGE

    assert adapted.call("POST", f"http://{name}/", content=parts() if library.is_async else iter([LARGE])).body == LARGE


@pytest.mark.parametrize(
    ("library", "options", "attempts"),
    [
        *((library, {"content": b"payload"}, 2) for library in LIBRARIES),
        (Httpx, {"content": io.BytesIO(b"payload")}, 1),
        (Httpx, {"files": {"field": ("name", b"payload")}}, 1),
        (Aiohttp, {"content": b"payload", "expect100": True}, 1),
    ],
)
def test_only_a_known_body_is_resent(library, options, attempts, name, provide, adapt):
    providers = [provide(lambda _: response(503)) for _ in range(2)]
    assert adapt(library, retry_on=["fail", "overloaded"]).call("POST", f"http://{name}/", **options).status == 503
    assert [b"payload" in got.body for each in providers for got in each.take()] == [True] * attempts


@each_library
def test_a_post_that_times_out_is_not_resent(library, name, provide, adapt):
    providers = [provide(lambda _: b"") for _ in range(2)]
    with pytest.raises((httpx.TimeoutException, requests.Timeout, aiohttp.ServerTimeoutError)):
        adapt(library, try_timeout="100ms").call("POST", f"http://{name}/", timeout=None)
    assert sum(len(each.take()) for each in providers) <= 1


@pytest.mark.parametrize("library", [Httpx, AsyncHttpx])
def test_the_proxy_variables_apply(library, server, name, stack, provide, monkeypatch):
    provide(lambda _: response(200))
    monkeypatch.setenv("http_proxy", stack.enter_context(Provider(lambda _: response(203))).address)
    for exempt, status in ((server.client, 203), (f"{server.client},{name}", 200), ("127.0.0.1", 200)):
        monkeypatch.setenv("no_proxy", exempt)
        assert stack.enter_context(library(server)).call("GET", f"http://{name}/").status == status


def test_requests_reads_the_body_without_the_try_timeout(name, provide, adapt):
    provide(lambda _: chunked(b"a", end=b""))
    with adapt(Requests, try_timeout="60s").session.post(f"http://{name}/", stream=True) as got:
        assert got.raw.connection.sock.gettimeout() is None
