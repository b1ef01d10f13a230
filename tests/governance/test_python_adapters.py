"""The HTTP adapters under a policy: routing, headers, timeouts, retries and spans."""

import asyncio
import contextlib
import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import aiohttp
import httpx
import pytest
import quorate
import quorate.httpx
import quorate.wsgi
import requests
from opentelemetry import baggage, context, trace
from opentelemetry.instrumentation.httpx import (
    AsyncOpenTelemetryTransport,
    HTTPXClientInstrumentor,
    SyncOpenTelemetryTransport,
)
from opentelemetry.instrumentation.requests import RequestsInstrumentor
from python_support import ADAPTERS, TRACE_ID, TRACEPARENT, server, site, spans
from servers import TIMEOUT, run, until

__all__ = ["server", "site", "spans"]

TIMED_OUT = (httpx.TimeoutException, requests.Timeout, aiohttp.ServerTimeoutError)
each_adapter = pytest.mark.parametrize("how", ADAPTERS)


def backends(site, *versions, **options):
    """Registers an instance of `shop` for each version. Returns the list of the requests that they get.

    The path selects a behaviour, and the body of a response is the instance's version."""
    seen, ended = [], threading.Event()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self):
            self.rfile.read(int(self.headers.get("content-length", 0)))
            if "transfer-encoding" in self.headers:
                while self.rfile.readline() not in (b"0\r\n", b""):
                    pass
                self.rfile.readline()
            seen.append(self.headers)
            path, body = self.path.partition("?")[0], self.server.version.encode()
            if path == "/silent":
                ended.wait()
                return
            self.send_response(int(path[1:]) if path[1:].isdigit() else 200)
            if path == "/307":
                self.send_header("location", self.path.partition("?")[2])
            if path == "/endless-unframed":
                self.send_header("connection", "close")
            else:
                self.send_header("content-length", "100000000" if path == "/endless" else str(len(body)))
            self.end_headers()
            while path.startswith("/endless") and not ended.wait(0.01):
                self.wfile.write(b".")
            if path == "/late-body":
                ended.wait(0.6)
            self.wfile.write(body)

        do_POST = do_PUT = do_GET

        def handle(self):
            with contextlib.suppress(OSError):
                super().handle()

        def log_message(self, *_):
            pass

    for version in versions:
        backend = site.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        backend.version = version
        threading.Thread(target=backend.serve_forever, args=(0.005,), daemon=True).start()
        site.callback(backend.shutdown)
        site.register("shop", f"127.0.0.1:{backend.server_port}", version=version, **options)
    site.callback(ended.set)
    return seen


@each_adapter
def test_routes_see_the_method_path_labels_caller_and_lane(site, how):
    seen = backends(site, "1", "2")
    backends(site, "3", metadata={"lane": "blue"})
    new = [{"subset": "new"}]
    site.apply(
        "shop",
        lanes={"label": "lane"},
        subsets={"old": "version=1", "new": "version=2"},
        routes=[
            {"name": "writes", "match": {"method": ["POST"], "path": {"exact": "/orders"}}, "to": new},
            {"name": "testers", "match": {"caller": ["web"], "labels": {"user": ["7"]}}, "to": new},
            {"name": "main", "to": [{"subset": "old"}]},
        ],
    )
    call = site.adapter(how, "web", labels=lambda request: {"user": 7} if "x-tester" in request.headers else {})
    assert call("GET", "http://shop/orders").text == "1"
    assert (seen[-1]["quorate-caller"], seen[-1]["baggage"]) == (f"{site.namespace}/web", None)
    assert call("POST", "http://shop/orders?draft").text == "2"
    assert call("GET", "http://shop", headers={"x-tester": "yes"}).text == "2"
    assert call("GET", "http://shop/", headers={"baggage": "lane=blue"}).text == "3"
    with quorate.call_context(lane="blue", labels={"user": "7"}, baggage="tenant=a;p=1"):
        assert call("GET", "http://shop/").text == "3"
        with quorate.call_context(lane=""):
            assert call("GET", "http://shop/", headers={"baggage": "own=1"}).text == "2"
            assert set(seen[-1]["baggage"].split(",")) == {"own=1", "tenant=a;p=1"}
        # Neither leaves for a host that is not a service.
        call("GET", f"http://{site.clients[0].pick('shop').address}/")
        assert (seen[-1]["quorate-caller"], seen[-1]["baggage"]) == (None, None)


@each_adapter
def test_an_unnamed_client_does_not_pass_on_another_callers_name(site, how):
    seen = backends(site, "1")
    site.adapter(how)("GET", "http://shop/", headers={"Quorate-Caller": "shop/web"})
    assert seen[0]["quorate-caller"] is None


@each_adapter
@pytest.mark.parametrize("traced", [False, True])
def test_the_added_headers_follow_a_redirect_only_to_a_service(site, request, how, traced):
    if traced:
        request.getfixturevalue("spans")
    seen = backends(site, "1")
    call = site.adapter(how, "web")
    options = {"follow_redirects": True} if "httpx" in how else {}
    url = f"http://shop/307?http://shop/307?http://{site.registrar.discover('shop').instances[0].address}/"
    app = quorate.wsgi.Middleware(lambda *_: [call("GET", url, **options).content], site.client(), "web")
    incoming = {"HTTP_TRACEPARENT": TRACEPARENT, "HTTP_TRACESTATE": "a=b", "HTTP_BAGGAGE": "k=v"}
    app({"REQUEST_METHOD": "GET", **incoming}, None).close()
    added = {"quorate-caller", "baggage", "traceparent", "tracestate"}
    assert [added & {name.lower() for name in headers} for headers in seen] == [added, added, set()]


@each_adapter
def test_a_call_to_an_empty_route_is_picked_once(site, how, monkeypatch):
    backends(site, "1")
    call = site.adapter(how)
    site.apply("shop", subsets={"new": "version=2"}, routes=[{"name": "main", "to": [{"subset": "new"}]}])
    client, picks = site.clients[0], []
    until("the instance is known", lambda: (view := client.service("shop").view) and view.instances)
    begin = quorate._quorate.begin

    def counting(*arguments):
        try:
            return begin(*arguments)
        except quorate.NoEndpointsError:
            # Each failed pick counts as `no_endpoints` in the traffic reports.
            picks.append(1)
            raise

    monkeypatch.setattr(quorate._quorate, "begin", counting)
    for calls in (1, 2):
        with pytest.raises((httpx.ConnectError, requests.ConnectionError, aiohttp.ClientConnectorError), match="main"):
            call("GET", "http://shop/")
        assert len(picks) == calls


@each_adapter
def test_the_policy_decides_on_retries(site, how):
    seen = backends(site, "1", "1", "1", "1", "2")
    to = [{"subset": "old"}]
    site.apply(
        "shop",
        subsets={"old": "version=1"},
        breaker={"consecutive_failures": 1000, "min_requests": 1000},
        call={"attempts": 3, "retry_on": ["fail"]},
        routes=[
            {
                "name": "safe",
                "match": {"method": ["POST"], "path": {"exact": "/502"}},
                "to": to,
                "call": {"retry_on": ["fail"]},
            },
            {"name": "main", "to": to},
        ],
    )
    call = site.adapter(how, retries=0)

    def attempts(method, path, **options):
        seen.clear()
        assert call(method, f"http://shop{path}", **options).text == "1"
        return len(seen)

    async def parts():
        yield b"once"

    assert attempts("GET", "/500") == 3
    assert attempts("GET", "/429") == 1
    assert attempts("POST", "/500", content=b"order") == 1
    assert attempts("POST", "/502", content=b"order") == 3
    once = parts() if how in ("httpx async", "aiohttp") else iter([b"once"])
    assert attempts("PUT", "/500", content=once) == 1


@each_adapter
def test_timeouts_end_attempts_and_calls(site, how):
    backends(site, "1", "2", "3")
    call = site.adapter(how)
    # On a busy machine, a short timeout can expire while connecting.
    retries = {"attempts": 2, "retry_on": ["timeout", "connect_fail"]}

    def attempts(path, expected, **options):
        before = site.clients[0].metrics()["picks"]
        with pytest.raises(TIMED_OUT):
            call("GET", f"http://shop{path}", **options)
        assert site.clients[0].metrics()["picks"] - before == expected

    site.apply("shop", call={"timeout": "60s", "try_timeout": "50ms", **retries})
    attempts("/silent", 2, timeout=TIMEOUT)
    site.apply("shop", call={"timeout": "60s", "try_timeout": "30s", **retries})
    own = {"requests": (TIMEOUT, 0.05), "aiohttp": aiohttp.ClientTimeout(sock_read=0.05)}
    attempts("/silent", 1, timeout=own.get(how, httpx.Timeout(TIMEOUT, read=0.05)))
    site.apply("shop", call={"timeout": "100ms", **retries})
    for path in ("/silent", "/endless", "/endless-unframed"):
        attempts(path, 1)

    async def endless():
        while True:
            yield b"."
            await asyncio.sleep(0.01)

    upload = endless() if how in ("httpx async", "aiohttp") else iter(lambda: time.sleep(0.01) or b".", None)
    with pytest.raises(TIMED_OUT):
        call("PUT", "http://shop/silent", content=upload)


@pytest.mark.parametrize("how", ["httpx", "requests", "aiohttp"])
def test_the_try_timeout_does_not_apply_to_the_body(site, how):
    backends(site, "1", "1", "1")
    site.apply("shop", call={"try_timeout": "500ms", "attempts": 3, "retry_on": ["timeout"]})
    assert site.adapter(how)("GET", "http://shop/late-body").text == "1"


@each_adapter
def test_each_attempt_has_a_span(site, spans, how):
    seen = backends(site, "1", "1")
    site.apply("shop", subsets={"old": "version=1"}, routes=[{"name": "main", "to": [{"subset": "old"}]}])
    call = site.adapter(how)
    with trace.get_tracer("test").start_as_current_span("parent") as parent:
        call("GET", "http://anna:secret@shop/500?sig=secret&page=2")
    first, second = spans()
    for span, headers in zip((first, second), seen, strict=True):
        assert (span.name, span.parent, span.status.status_code) == ("GET", parent.context, trace.StatusCode.ERROR)
        assert headers["traceparent"].startswith(f"00-{span.context.trace_id:032x}-{span.context.span_id:016x}-")
    assert "http.request.resend_count" not in first.attributes
    port = second.attributes["network.peer.port"]
    assert port != first.attributes["network.peer.port"]
    # aiohttp has moved them into a header.
    credentials = "" if how == "aiohttp" else "REDACTED:REDACTED@"
    assert second.attributes == {
        "http.request.method": "GET",
        "url.full": f"http://{credentials}shop/500?sig=REDACTED&page=2",
        "server.address": "shop",
        "server.port": 80,
        "network.peer.address": "127.0.0.1",
        "network.peer.port": port,
        "http.response.status_code": 500,
        "http.request.resend_count": 1,
        "error.type": "500",
        "service.peer.name": "shop",
        "quorate.route": "main",
        "quorate.subset": "old",
        "quorate.instance.id": f"127.0.0.1:{port}",
    }


@pytest.mark.parametrize("how", ["httpx", "httpx async", "requests"])
def test_the_usual_instrumentation_adds_no_second_span(site, spans, how):
    seen = backends(site, "1", metadata={"lane": "blue"})
    site.apply("shop", lanes={"label": "lane"})
    instrumentor = RequestsInstrumentor() if how == "requests" else HTTPXClientInstrumentor()
    instrumentor.instrument()
    site.callback(instrumentor.uninstrument)
    with quorate.call_context(lane="green"):
        token = context.attach(baggage.set_baggage("lane", "blue"))
        site.adapter(how)("GET", "http://shop/")
        context.detach(token)
    (span,) = spans()
    assert span.attributes["quorate.lane"] == "blue"
    assert f"{span.context.span_id:016x}" in seen[0]["traceparent"]
    assert seen[0].get_all("baggage") == ["lane=blue"]


def test_trace_headers_are_forwarded_without_opentelemetry(site):
    seen = backends(site, "1")
    program = """
import sys
sys.modules["opentelemetry"] = None
import quorate, quorate.requests, quorate.wsgi, requests

client = quorate.Client(sys.argv[1], namespace=sys.argv[2], request_timeout=60)
session = requests.Session()
session.mount("http://", quorate.requests.Adapter(client))
app = quorate.wsgi.Middleware(lambda *_: [session.get("http://shop/").content], client, "web")
app({"REQUEST_METHOD": "GET", "HTTP_TRACEPARENT": sys.argv[3], "HTTP_TRACESTATE": "a=b", "HTTP_BAGGAGE": "k=v"}, None)
"""
    run(sys.executable, "-c", program, site.server.url, site.namespace, TRACEPARENT)
    assert [seen[0][name] for name in ("traceparent", "tracestate", "baggage")] == [TRACEPARENT, "a=b", "k=v"]


def test_a_request_with_trace_headers_of_its_own_stays_in_that_trace(site, spans):
    seen = backends(site, "1")
    site.adapter("httpx")("GET", "http://shop/", headers={"traceparent": TRACEPARENT})
    assert TRACE_ID in seen[0]["traceparent"] and f"{spans()[0].context.trace_id:032x}" == TRACE_ID


@pytest.mark.parametrize(("how", "instrumented"), [*((how, False) for how in ADAPTERS), ("httpx", True)])
def test_a_requests_own_baggage_and_trace_are_kept(site, spans, how, instrumented):
    seen = backends(site, "1")
    if instrumented:
        HTTPXClientInstrumentor().instrument()
        site.callback(HTTPXClientInstrumentor().uninstrument)
    own = "b=1, not-a-member, lane=blue"
    with trace.get_tracer("test").start_as_current_span("another trace"):
        site.adapter(how)("GET", "http://shop/", headers={"baggage": own, "traceparent": TRACEPARENT})
    assert (seen[0]["baggage"], seen[0]["traceparent"].split("-")[1]) == (own, TRACE_ID)


@pytest.mark.parametrize("how", ["httpx", "httpx async"])
@pytest.mark.parametrize("instrumented", ["globally", "transport"])
def test_the_hooks_of_the_httpx_instrumentation_run(site, spans, how, instrumented):
    seen, statuses, events = backends(site, "1"), [], []

    def hook(function):
        async def asynchronous(*arguments):
            function(*arguments)

        return function if how == "httpx" else asynchronous

    hooks = {
        "request_hook": hook(lambda span, request: request.headers.update({"x-hook": "ran"})),
        "response_hook": hook(lambda span, request, response: statuses.append(response.status_code)),
    }
    wrapped = None
    if instrumented == "globally":
        prefix = "" if how == "httpx" else "async_"
        HTTPXClientInstrumentor().instrument(**{prefix + name: function for name, function in hooks.items()})
        site.callback(HTTPXClientInstrumentor().uninstrument)
    elif how == "httpx":
        wrapped = SyncOpenTelemetryTransport(httpx.HTTPTransport(verify=False), **hooks)
    else:
        wrapped = AsyncOpenTelemetryTransport(httpx.AsyncHTTPTransport(verify=False), **hooks)
    extensions = {"trace": hook(lambda event, _: events.append(event))}
    with quorate.call_context(baggage="tenant=t"):
        call = site.adapter(how, wrapped=wrapped)
        call("GET", "http://shop/", headers={"baggage": "lane=blue"}, extensions=extensions)
    assert (seen[0]["x-hook"], statuses, events[0]) == ("ran", [200], "connection.connect_tcp.started")
    assert set(seen[0]["baggage"].split(",")) == {"lane=blue", "tenant=t"}
    (span,) = spans()
    assert span.attributes["service.peer.name"] == "shop"
    assert f"{span.context.span_id:016x}" in seen[0]["traceparent"]


def test_an_httpx_transport_can_serve_one_client_after_another(site):
    backends(site, "1")
    transport = quorate.httpx.AsyncTransport(site.client(quorate.AsyncClient), httpx.AsyncHTTPTransport(verify=False))

    async def call():
        async with httpx.AsyncClient(transport=transport, timeout=TIMEOUT) as http:
            return (await http.post("http://shop/")).text

    # A connection that was left open would belong to an event loop that has closed.
    assert [asyncio.run(call()) for _ in range(3)] == ["1"] * 3


def test_a_discovery_that_times_out_is_an_httpx_connect_error():
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        quorate.Client(f"127.0.0.1:{silent.getsockname()[1]}") as client,
    ):
        transport = quorate.httpx.Transport(client, httpx.HTTPTransport(verify=False))
        with httpx.Client(transport=transport, timeout=0.05) as http, pytest.raises(httpx.ConnectError):
            http.get("http://shop/")
