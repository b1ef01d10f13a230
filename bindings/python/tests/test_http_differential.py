"""An adapter changes nothing but the address: each call is made by name and with the bare library, and compared."""

import asyncio
import gzip
import io
import random
import re
import threading
import zlib

import httpx
import pytest
from http_support import (
    LIBRARIES,
    Aiohttp,
    AsyncHttpx,
    Httpx,
    Last,
    Provider,
    Requests,
    apply_policy,
    chunked,
    provide,
    response,
    stack,
)
from servers import TIMEOUT, until
from urllib3 import Retry

__all__ = ["provide", "stack"]

each_library = pytest.mark.parametrize("library", LIBRARIES)

#: Larger than the inspected part of a response, and than a piece of an upload.
LARGE = random.Random(0).randbytes(70_000)
GZIP = "Content-Encoding: gzip"
RESPONSES = {
    "plain": response(200, b"hello", "X-Twice: 1", "X-Twice: 2"),
    "empty": response(204),
    "missing": response(404, b"missing"),
    "failed": response(500, b"failed"),
    "large": response(200, LARGE),
    "chunked": chunked(LARGE[:12_000]),
    "large chunked": chunked(LARGE * 2),
    "unframed": Last(b"HTTP/1.0 200 X\r\n\r\nhello"),
    "gzip": response(200, gzip.compress(b"hello"), GZIP),
    "large gzip": chunked(gzip.compress(LARGE), GZIP),
    "inflating gzip": response(200, gzip.compress(bytes(600_000)), GZIP),
    "deflate": response(200, zlib.compress(b"hello"), "Content-Encoding: deflate"),
    "cookie": response(200, b"", "Set-Cookie: a=1; Path=/", "Set-Cookie: b=2; Path=/"),
    "challenge": response(401, b"", 'WWW-Authenticate: Digest realm="r", nonce="n", qop="auth"'),
    **{str(status): response(status, b"moved", "Location: /target?a=%2F") for status in (301, 302, 303, 307, 308)},
    "bad gzip": response(200, b"not gzip", GZIP),
    "truncated": Last(response(200, b"hello")[:-1]),
    "truncated chunked": Last(chunked(LARGE, end=b"")),
    "not HTTP": Last(b"hello\r\n\r\n"),
    "closed": Last(b""),
}
#: After these a library may send the body again by itself, and then hangs if it has consumed it.
RESENDING = {"challenge", "301", "302", "307", "308", "closed", "away"}
PATHS = ["", "/", "?a", "/a?", "//a//b", "/a/../b/.", "/%2F%2e%7e?%26=%3d+", "/é ü?é=a b", "/a;b=1?c=[1]&c#d", "/%z/@:"]
HEADERS = [{}, {"Host": "other"}, {"Authorization": "Bearer t"}, {"Cookie": "c=3"}, {"x-EMPTY": "", "Baggage": "a=1"}]
METHODS = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "PROPFIND"]


def memory_bodies(library):
    def partly_read():
        buffer = io.BytesIO(b"skip rest")
        buffer.seek(5)
        return {"content": buffer}

    bodies = {
        "none": dict,
        "empty": lambda: {"content": b""},
        "bytes": lambda: {"content": LARGE},
        "str": lambda: {"content": "é"},
        "form": lambda: {"data": {"a": "é &"}},
        "json": lambda: {"json": {"jsonrpc": "2.0", "method": "é", "id": 1}},
        "multipart": lambda: {"files": {"a": ("a.bin", b"bytes"), "b": ("b.bin", io.BytesIO(LARGE))}},
    }
    if library is not AsyncHttpx:
        bodies["BytesIO"] = lambda: {"content": io.BytesIO(LARGE)}
    if library is Httpx:
        bodies["list"] = lambda: {"content": [b"a", b"", b"b"]}
    if library in (Requests, Aiohttp):
        bodies["bytearray"] = lambda: {"content": bytearray(b"array")}
        bodies["memoryview"] = lambda: {"content": memoryview(b"view")}
        bodies["StringIO"] = lambda: {"content": io.StringIO("text")}
        bodies["partly read BytesIO"] = partly_read
    if library is Aiohttp:
        bodies["compressed"] = lambda: {"content": b"small", "compress": "deflate"}
        bodies["expect"] = lambda: {"content": b"expected", "expect100": True}
    return bodies


def streamed_bodies(library, stack):
    async def parts():
        yield b"a"
        yield LARGE

    def file():
        return stack.enter_context(open(__file__, "rb"))

    bodies = {"generator": lambda: {"content": parts() if library.is_async else iter([b"a", b"", LARGE])}}
    if library is not AsyncHttpx:
        bodies["file"] = lambda: {"content": file()}
    # requests reads a form's files into memory.
    if library is not Requests:
        bodies["multipart file"] = lambda: {"files": {"a": ("a.bin", file())}}
    return bodies


def limit_time(server, name, adapted):
    """With a timeout, the adapters wrap the bodies of requests and responses."""
    apply_policy(server, name, call={"timeout": "120s", "try_timeout": "60s"})
    until("the policy is in force", lambda: adapted.client.policy(name))


def outcome(session, *arguments, **options):
    try:
        return session.call(*arguments, **options)
    except Exception as error:
        request = getattr(error, "request", None) or getattr(error, "request_info", None)
        return type(error), request and str(request.url)


def comparable(value, *hosts):
    """Without the hosts, our header, and random boundaries and nonces. A long body becomes its checksum."""
    if isinstance(value, (list, tuple)):
        return [comparable(each, *hosts) for each in value if each != "quorate-caller: default/web"]
    if isinstance(value, bytes):
        value = value.replace(value[:34], b"--") if value.startswith(b"--") else value
        return value if len(value) < 100 else zlib.crc32(value)
    return re.sub("|".join(["[0-9a-f]{16,}", *hosts]), "*", value) if isinstance(value, str) else value


def draw(seed, count, *dimensions):
    """Combinations in which all values of a dimension are about equally frequent."""
    generator = random.Random(seed)
    return zip(*(generator.sample((list(values) * count)[:count], count) for values in dimensions), strict=True)


@each_library
@pytest.mark.parametrize("mode", ["plain", "proxy", "timeout", "inspect", "inspect timeout"])
def test_the_provider_and_the_caller_see_no_difference(library, mode, server, name, stack, provide, monkeypatch):
    def respond(request):
        is_last = "/target" in request.target or "Digest" in (request.header("authorization") or "")
        return responses["plain" if is_last else request.header("x-response")]

    provider, other = provide(respond), stack.enter_context(Provider(respond))
    responses = {
        **RESPONSES,
        "away": response(307, b"", f"Location: http://localhost:{other.server_address[1]}/target"),
    }
    if mode == "proxy":
        monkeypatch.setenv("http_proxy", f"http://user:secret@{other.address}")
        monkeypatch.setenv("no_proxy", "other")
    options = {"json_rpc": True, "classify": lambda _: None} if "inspect" in mode else {}
    bare, adapted = stack.enter_context(library()), stack.enter_context(library(server, **options))
    if "timeout" in mode:
        limit_time(server, name, adapted)
    bodies = memory_bodies(library) | streamed_bodies(library, stack)
    reached = 0
    for case in draw(mode, len(responses), METHODS, PATHS, HEADERS, bodies, responses, ["", "", "u:p%40@"], range(4)):
        method, path, headers, body, reply, user, reading = case
        if reply in RESENDING and body in ("generator", "file", "BytesIO"):
            body = "bytes"
        arguments = {
            "headers": {**headers, "X-Response": reply},
            "read": "all" if reading or "truncated" in reply else "raw",
            "digest": ("u", "p") if reply == "challenge" else None,
        }
        seen = []
        for session, host in ((bare, provider.address), (adapted, name)):
            result = outcome(session, method, f"http://{user}{host}{path}", **arguments, **bodies[body]())
            seen.append(
                comparable([provider.take(), other.take(), result], host, *[provider.address] * (mode == "proxy"))
            )
        assert seen[1] == seen[0], case
        reached += any(seen[0][:2])
    assert reached > len(responses) * 0.8


@each_library
@pytest.mark.parametrize("is_limited", [False, True])
def test_a_retry_repeats_any_body_in_memory_and_no_other(library, is_limited, server, name, stack, provide):
    providers = [provide(lambda _: response(502)) for _ in range(2)]
    balancer = {"retry_budget_per_second": 1000, "breaker_consecutive_failures": 1000, "breaker_min_requests": 1000}
    bare, adapted = stack.enter_context(library()), stack.enter_context(library(server, {"balancer": balancer}))
    if is_limited:
        limit_time(server, name, adapted)
    expected, received = {}, {}
    for attempts, bodies in ((2, memory_bodies(library)), (1, streamed_bodies(library, stack))):
        for kind, body in bodies.items():
            bare.call("PUT", f"http://{providers[0].address}/", **body())
            expected[kind] = comparable(providers[0].take() * attempts, providers[0].address)
            adapted.call("PUT", f"http://{name}/", **body())
            received[kind] = comparable(providers[0].take() + providers[1].take(), name)
    assert [kind for kind in expected if len(received[kind]) != len(expected[kind])] == []
    assert received == expected


@each_library
@pytest.mark.parametrize("options", [{}, {"json_rpc": True}], ids=["plain", "inspect"])
def test_timeouts_and_refused_connections_raise_the_same(
    library, options, server, client, name, stack, provide, nowhere
):
    provider = provide(lambda _: b"")
    stack.enter_context(client.register(f"dead-{name}", nowhere))
    bare, adapted = stack.enter_context(library()), stack.enter_context(library(server, **options))
    for address, service in ((provider.address, name), (nowhere, f"dead-{name}")):
        expected = comparable(outcome(bare, "GET", f"http://{address}/", timeout=0.02), address)
        assert issubclass(expected[0], Exception)
        assert comparable(outcome(adapted, "GET", f"http://{service}/", timeout=0.02), service) == expected


@pytest.mark.parametrize("library", [AsyncHttpx, Aiohttp])
@pytest.mark.parametrize("sent", [b"", chunked(b"a", end=b"")], ids=["head", "body"])
def test_cancelling_closes_the_connection_and_blames_no_instance(library, sent, server, name, stack, provide):
    arrived = threading.Event()
    provider = provide(lambda _: arrived.set() or sent)
    adapted = stack.enter_context(library(server, {"balancer": {"breaker_consecutive_failures": 1}}, json_rpc=True))

    async def cancel(session, host):
        call = asyncio.create_task(session.send("GET", f"http://{host}/", "all", TIMEOUT))
        assert await asyncio.to_thread(arrived.wait, TIMEOUT)
        call.cancel()
        with pytest.raises(asyncio.CancelledError):
            await call
        assert await asyncio.to_thread(provider.disconnected.wait, TIMEOUT)

    for session, host in ((stack.enter_context(library()), provider.address), (adapted, name)):
        arrived.clear()
        provider.disconnected.clear()
        session.run(cancel, session, host)
        assert len(provider.take()) == 1
    assert adapted.client.pick(name).why != "panic"


def test_a_retry_by_urllib3_rewinds_a_file(server, name, stack, provide):
    provider = provide(lambda _: response(502))
    retry = Retry(1, status_forcelist=[502], raise_on_status=False)
    adapted = stack.enter_context(Requests(server, max_retries=retry))
    limit_time(server, name, adapted)
    adapted.call("PUT", f"http://{name}/", content=io.BytesIO(b"whole"))
    assert [request.body for request in provider.received] == [b"whole"] * 2


def test_a_wrapped_httpx_transport_can_use_the_content(server, client, name, stack, nowhere):
    class Echo(httpx.BaseTransport):
        def handle_request(self, request):
            return httpx.Response(200, content=request.content)

    stack.enter_context(client.register(name, nowhere))
    adapted = stack.enter_context(Httpx(server, wrapped=Echo()))
    assert adapted.call("POST", f"http://{name}/", content=b"signed").body == b"signed"
