"""The WSGI and ASGI middleware: rejections, release, identity under mutual TLS, and lanes and traces along a chain."""

import asyncio
import functools
import json
import socket
import ssl
import sys
import threading
import urllib.parse

import fastapi
import flask
import httpx
import pytest
import quorate
import quorate.asgi
import quorate.httpx
import quorate.starlette
import quorate.wsgi
import websockets.exceptions
import websockets.sync.client
from opentelemetry import baggage
from python_support import TRACE_ID, TRACEPARENT, server, site, spans
from servers import TIMEOUT, fetch, run, until
from starlette.applications import Starlette
from starlette.background import BackgroundTask
from starlette.middleware.base import BaseHTTPMiddleware
from starlette.responses import PlainTextResponse, StreamingResponse
from starlette.routing import Mount, Route, WebSocketRoute

__all__ = ["server", "site", "spans"]

each_interface = pytest.mark.parametrize("interface", ["wsgi", "asgi"])
ONE_AT_A_TIME = [{"name": "busy", "concurrency": 1}]


def flask_app(client, ended, **options):
    app = flask.Flask("shop")

    @app.route("/<path:path>", methods=["GET", "POST"])
    def view(path):
        def endless():
            while not ended.wait(0.01):
                yield f"{quorate.current_lane()}\n"

        if path == "raise":
            raise RuntimeError("a bug")
        return endless() if path == "endless" else flask.request.data or flask.request.headers.get("quorate-caller", "")

    app.wsgi_app = quorate.wsgi.Middleware(app.wsgi_app, client, "shop", **options)
    return app


def starlette_app(client, ended, **options):
    async def wait():
        while not ended.is_set():
            await asyncio.sleep(0.01)

    async def endless():
        while not ended.is_set():
            yield f"{quorate.current_lane()}\n"
            await asyncio.sleep(0.01)

    async def view(request):
        path = request.path_params["path"]
        if path == "raise":
            raise RuntimeError("a bug")
        if path == "endless":
            return StreamingResponse(endless())
        text = await request.body() or request.headers.get("quorate-caller", "")
        return PlainTextResponse(text, background=BackgroundTask(wait) if path == "background" else None)

    async def talk(websocket):
        await websocket.accept()
        await websocket.receive()

    app = Starlette(routes=[WebSocketRoute("/talk", talk), Route("/{path:path}", view, methods=["GET", "POST"])])
    app.add_middleware(quorate.asgi.Middleware, service="shop", client=client, **options)
    return app


def provider(site, interface, tls=None, **options):
    """Serves `shop`, and returns its address. A response is the request's body, or else its caller."""
    ended = threading.Event()
    if interface == "wsgi":
        address = site.wsgi(flask_app(site.client(), ended, **options))
    else:
        address = site.asgi(starlette_app(site.client(quorate.AsyncClient), ended, **options), **(tls or {}))
    site.callback(ended.set)
    return address


def status(address, path="/a", **headers):
    return fetch(f"http://{address}{path}", headers={name.replace("_", "-"): v for name, v in headers.items()})[0]


def open_request(address, path):
    host, port = address.split(":")
    connection = socket.create_connection((host, port), TIMEOUT)
    connection.sendall(f"GET {path} HTTP/1.1\r\nhost: shop\r\nbaggage: lane=blue\r\n\r\n".encode())
    return connection


@each_interface
def test_caller_lists_and_limits_reject_with_403_and_429(site, interface):
    def labels(request):
        return {"user": request["QUERY_STRING"] if interface == "wsgi" else request["query_string"].decode()}

    limit = {"name": "fair", "match": {"path": {"prefix": "/search"}}, "rate": "1/h", "burst": 1, "per": "labels.user"}
    site.apply("shop", callers={"verified": False, "allow": ["shop/web"]}, limits=[limit])
    address = provider(site, interface, labels=labels, exempt=["/healthz"])
    with httpx.Client(base_url=f"http://{address}", headers={"quorate-caller": "shop/web"}, verify=False) as http:
        http.timeout = TIMEOUT
        denied = http.get("/a", headers={"quorate-caller": "shop/cart"})
        assert (denied.status_code, denied.json()["code"]) == (403, "permission_denied")
        assert (status(address), status(address, quorate_caller="é"), status(address, "/healthz")) == (403, 403, 200)
        assert http.post("/a", content=b"x" * 1_000_000).content == b"x" * 1_000_000
        assert [http.get(f"/search?{user}").status_code for user in ("anna", "ben")] == [200, 200]
        limited = http.get("/%73earch?anna")
        assert (limited.status_code, limited.json()["code"]) == (429, "resource_exhausted")
        assert 3000 < int(limited.headers["retry-after"]) <= 3600


@each_interface
def test_a_request_counts_until_its_response_ends_or_its_client_leaves(site, interface):
    site.apply("shop", limits=ONE_AT_A_TIME)
    address = provider(site, interface)

    def admitted(path, expected):
        until(f"{path} is admitted", lambda: status(address, path) == expected)

    with open_request(address, "/endless") as connection:
        # The body is produced after the handler has returned, and still has the request's lane.
        assert b"blue\n" in connection.makefile("rb")
        assert status(address) == 429
    admitted("/raise", 500)
    admitted("/background", 200)
    admitted("/a", 200)


def test_an_asgi_handler_counts_until_it_returns_even_if_its_client_has_left(site):
    site.apply("shop", limits=ONE_AT_A_TIME)
    entered, left, ended = threading.Event(), threading.Event(), threading.Event()

    async def app(scope, receive, send):
        if scope["path"] != "/slow":
            return await PlainTextResponse("")(scope, receive, send)
        entered.set()
        while (await receive())["type"] != "http.disconnect":
            pass
        left.set()
        await asyncio.to_thread(ended.wait, TIMEOUT)

    address = site.asgi(quorate.asgi.Middleware(app, "shop", site.client(quorate.AsyncClient)), lifespan="off")
    site.callback(ended.set)
    with open_request(address, "/slow"):
        assert entered.wait(TIMEOUT)
    assert left.wait(TIMEOUT) and status(address) == 429
    ended.set()
    until("the request is released", lambda: status(address) == 200)


@pytest.mark.parametrize("root_path", ["", "/api"])
@pytest.mark.parametrize("mount", ["", "/v1"])
def test_asgi_paths_are_those_that_callers_send(site, root_path, mount):
    limit = {"name": "exports", "match": {"path": {"exact": f"{mount}/export"}}, "rate": "1/h", "burst": 1}
    site.apply("shop", callers={"verified": False, "allow": ["shop/web"]}, limits=[limit])
    app = starlette_app(site.client(quorate.AsyncClient), None, exempt=f"{mount}/healthz")
    address = site.asgi(Starlette(routes=[Mount(mount, app)]) if mount else app, root_path=root_path)
    assert status(address, f"{mount}/healthz") == 200
    assert [status(address, f"{mount}/export", quorate_caller="shop/web") for _ in range(2)] == [200, 429]


def test_a_websocket_counts_while_it_is_open(site):
    site.apply("shop", limits=ONE_AT_A_TIME)
    address = provider(site, "asgi")
    connect = functools.partial(
        websockets.sync.client.connect, f"ws://{address}/talk", open_timeout=TIMEOUT, proxy=None
    )
    with connect(), pytest.raises(websockets.exceptions.InvalidStatus, match="429"), connect():
        pass
    until("the WebSocket is released", lambda: status(address) == 200)


def test_an_admission_is_released_once_and_not_by_a_forked_child(site):
    site.apply("shop", limits=ONE_AT_A_TIME)
    program = """
import os, pickle, sys, quorate

def is_limited():
    try:
        client.admit("shop").release()
    except quorate.ResourceExhaustedError as error:
        return pickle.loads(pickle.dumps(error)).retry_after == error.retry_after is not None
    return False

client = quorate.Client(sys.argv[1], namespace=sys.argv[2], request_timeout=60)
with client.admit("shop") as first:
    if os.fork() == 0:
        first.release()
        sys.exit(is_limited())
    assert os.wait()[1] == 0 and is_limited()
second = client.admit("shop")
first.release()
assert is_limited()
del second
assert not is_limited()
held_at_exit = client.admit("shop")
"""
    assert run(sys.executable, "-W", "ignore", "-c", program, site.server.url, site.namespace).stderr == ""


def test_a_streaming_flask_view_keeps_its_context_and_leaves_none_behind(site):
    app = flask.Flask("shop")
    app.wsgi_app = quorate.wsgi.Middleware(app.wsgi_app, site.client(), "shop")

    @app.get("/")
    @flask.stream_with_context
    def view():
        with quorate.call_context(lane="green"):
            yield flask.request.path
            yield quorate.current_lane()
        yield quorate.current_lane()

    with app.test_client() as http:
        assert http.get("/", headers={"baggage": "lane=blue"}).text == "/greenblue"
    assert quorate.current_lane() is None


def test_a_closed_client_gives_503(site):
    address = provider(site, "wsgi")
    site.clients[0].close()
    assert status(address) == 503


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    """A directory with NAME.pem (certificate and key) for `ca` and for the holders of its certificates."""
    directory = tmp_path_factory.mktemp("certificates")
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -keyout -"
    names = {"ca": None, "server": "IP:127.0.0.1", "nameless": "DNS:web"}
    names |= {name: f"URI:spiffe://quorate/ns/shop/service/{name}" for name in ("web", "cart")}
    for name, alternative in names.items():
        leaf = f"-CA ca.pem -addext subjectAltName={alternative} -addext basicConstraints=CA:FALSE"
        command = f"{new} -subj /CN={name} {leaf if alternative else '-addext keyUsage=keyCertSign'}"
        (directory / f"{name}.pem").write_text(run(*command.split(), cwd=directory).stdout)
    return directory


@pytest.mark.parametrize("web_server", ["gunicorn", "uvicorn"])
def test_under_mutual_tls_only_the_certificate_names_the_caller(site, servers, certificates, web_server):
    site.apply("shop", callers={"allow": ["shop/web"], "verified": True})
    own, ca = str(certificates / "server.pem"), str(certificates / "ca.pem")
    if web_server == "uvicorn":
        address = provider(site, "asgi", {"ssl_certfile": own, "ssl_ca_certs": ca, "ssl_cert_reqs": ssl.CERT_OPTIONAL})
    else:
        address = servers.address()
        (servers.directory / "shop.py").write_text(f"""
import flask, quorate, quorate.flask, quorate.wsgi

app = flask.Flask("shop")
app.get("/a")(lambda: flask.request.headers["quorate-caller"])
connect = lambda: quorate.Client("{site.server.url}", namespace="{site.namespace}", request_timeout=60)
registration = quorate.flask.Registration(app, connect, "shop", "{address}")
app.wsgi_app = quorate.wsgi.Middleware(app.wsgi_app, lambda: registration.client, "shop")
""")
        flags = ["--preload", "--bind", address, "--certfile", own, "--ca-certs", ca, "--cert-reqs", "1"]
        servers.spawn(
            "gunicorn", sys.executable, "-m", "gunicorn", "shop:app", *flags, env={"HOME": str(servers.directory)}
        )

    def call(holder, claimed):
        context = ssl.create_default_context(cafile=ca)
        if holder:
            context.load_cert_chain(certificates / f"{holder}.pem")
        return fetch(f"https://{address}/a", headers={"quorate-caller": claimed}, context=context)

    until("the server responds", lambda: call("web", "shop/web")[0])
    assert call("web", "shop/cart") == (200, "shop/web")
    assert [call(holder, "shop/web")[0] for holder in ("cart", "nameless", None)] == [403, 403, 403]


@pytest.mark.parametrize("trust", [{}, {"trust_caller_header": True}])
def test_the_header_is_not_trusted_by_default_if_middleware_hides_a_tls_connection(site, certificates, caplog, trust):
    site.apply("shop", callers={"verified": False, "allow": ["shop/web"]})
    own, ca = str(certificates / "server.pem"), str(certificates / "ca.pem")
    app = starlette_app(site.client(quorate.AsyncClient), None, **trust)
    app.add_middleware(BaseHTTPMiddleware, dispatch=lambda request, call_next: call_next(request))
    assert status(site.asgi(app), quorate_caller="shop/web") == 200
    address = site.asgi(app, ssl_certfile=own, ssl_ca_certs=ca, ssl_cert_reqs=ssl.CERT_REQUIRED)
    context = ssl.create_default_context(cafile=ca)
    context.load_cert_chain(certificates / "cart.pem")
    # uvicorn takes the scheme from this header if the peer is local.
    for more in ({}, {"x-forwarded-proto": "http"}):
        response = fetch(f"https://{address}/a", headers={"quorate-caller": "shop/web", **more}, context=context)
        assert response[0] == (200 if trust else 403)
    assert caplog.text.count("cannot see the client certificate") == (0 if trust else 1)


def certificate(certificates, holder):
    text = (certificates / f"{holder}.pem").read_text()
    return text[text.index("-----BEGIN CERTIFICATE") :]


def test_the_variables_of_mod_ssl_name_the_caller(site, certificates):
    app, web = flask_app(site.client(), None), certificate(certificates, "web")

    def caller(scheme="https", **environ):
        options = {"base_url": f"{scheme}://shop", "headers": {"quorate-caller": "shop/claimed"}}
        with app.test_client().get("/a", environ_overrides=environ, **options) as response:
            assert response.status_code == 200
            return response.text

    # As mod_ssl sets it, and as nginx's $ssl_client_cert and $ssl_client_escaped_cert.
    for pem in (web, web.strip().replace("\n", "\n\t"), urllib.parse.quote(web, safe="")):
        assert caller(SSL_CLIENT_CERT=pem, SSL_CLIENT_VERIFY="SUCCESS") == "shop/web"
    for pem in (certificate(certificates, "nameless"), "", "é", web[:200] + web[-26:]):
        assert caller(SSL_CLIENT_CERT=pem, SSL_CLIENT_VERIFY="SUCCESS") == ""
    for verdict in ("NONE", "GENEROUS", "FAILED:certificate has expired"):
        assert caller(SSL_CLIENT_CERT=web, SSL_CLIENT_VERIFY=verdict) == ""
    assert [caller(SSL_CLIENT_CERT=web), caller("http", SSL_CLIENT_VERIFY="SUCCESS"), caller()] == ["", "", ""]
    assert caller("http", HTTP_SSL_CLIENT_CERT=web, HTTP_SSL_CLIENT_VERIFY="SUCCESS") == "shop/claimed"


def test_the_tls_extension_of_asgi_names_the_caller(site, certificates):
    app = starlette_app(site.client(quorate.AsyncClient), None)
    web, nameless, ca = (certificate(certificates, holder) for holder in ("web", "nameless", "ca"))

    async def caller(**tls):
        def with_extension(scope, receive, send):
            return app({**scope, "extensions": {"tls": tls}}, receive, send)

        async with httpx.AsyncClient(transport=httpx.ASGITransport(with_extension)) as http:
            response = await http.get("https://shop/a", headers={"quorate-caller": "shop/claimed"})
            return response.raise_for_status().text

    assert asyncio.run(caller(client_cert_chain=iter([web, ca]), client_cert_error=None)) == "shop/web"
    assert asyncio.run(caller(client_cert_chain=[web], client_cert_error="certificate has expired")) == ""
    for chain in ([nameless, web], ["not a certificate"], []):
        assert asyncio.run(caller(client_cert_chain=chain)) == ""


@pytest.mark.parametrize("traced", [False, True])
def test_a_chain_keeps_one_lane_and_one_trace(site, request, traced):
    """front (Flask, requests) calls orders (FastAPI, httpx), which calls stock (Flask). Only stock has a lane."""
    spans = request.getfixturevalue("spans") if traced else None
    site.apply("*", lanes={"label": "lane"})
    site.apply("stock", callers={"verified": False, "allow": ["orders"]})

    def stock(name):
        app = flask.Flask("stock")
        app.get("/")(lambda: {"instance": name, **{key.lower(): value for key, value in flask.request.headers}})
        return site.wsgi(quorate.wsgi.Middleware(app, site.client(), "stock"))

    site.register("stock", stock("base"))
    site.register("stock", stock("blue"), metadata={"lane": "blue"})

    orders = fastapi.FastAPI()
    orders_client = site.client(quorate.AsyncClient, caller="orders")
    orders.add_middleware(quorate.asgi.Middleware, service="orders", client=orders_client)

    @orders.get("/")
    async def order():
        transport = quorate.httpx.AsyncTransport(orders_client, httpx.AsyncHTTPTransport(verify=False))
        async with httpx.AsyncClient(transport=transport, timeout=TIMEOUT) as http:
            return (await http.get("http://stock/")).json()

    site.register("orders", site.asgi(orders))

    front, call = flask.Flask("front"), site.adapter("requests", "front")
    front.get("/")(lambda: call("GET", "http://orders/").json())
    entry = quorate.wsgi.Middleware(
        front, site.client(), "front", entry=True, lane=lambda environ: environ.get("HTTP_X_STAFF") and "blue"
    )
    address = site.wsgi(entry)

    def arrives(**headers):
        headers = {"traceparent": TRACEPARENT, "tracestate": "a=b", "baggage": "lane=blue,tenant=t"} | headers
        seen = json.loads(fetch(f"http://{address}/", headers=headers)[1])
        assert TRACE_ID in seen["traceparent"] and seen["tracestate"] == "a=b"
        assert seen["quorate-caller"] == f"{site.namespace}/orders"
        return seen["instance"], sorted(seen["baggage"].split(","))

    assert arrives(**{"x-staff": "yes"}) == ("blue", ["lane=blue", "tenant=t"])
    assert arrives() == ("base", ["tenant=t"])
    if traced:
        until("the spans have ended", lambda: len(spans()) == 4)
        assert {f"{span.context.trace_id:032x}" for span in spans()} == {TRACE_ID}
        assert sorted(span.attributes["server.address"] for span in spans()) == ["orders", "orders", "stock", "stock"]


def test_an_entry_drops_the_lane_that_an_instrumentation_has_already_read(site, spans):
    """FastAPI extracts the baggage before any middleware runs. The client is that of the lifespan."""

    def connect():
        return quorate.AsyncClient(site.server.url, namespace=site.namespace, request_timeout=TIMEOUT)

    app = fastapi.FastAPI(lifespan=quorate.starlette.lifespan(connect, "shop", "127.0.0.1:0"))
    app.add_middleware(quorate.asgi.Middleware, service="shop", entry=True)

    @app.get("/")
    def view(request: fastapi.Request):
        return [quorate.current_baggage(), dict(baggage.get_all()), request.headers.get("quorate-caller")]

    headers = {"baggage": "lane=blue,tenant=t", "quorate-caller": "shop/web"}
    assert json.loads(fetch(f"http://{site.asgi(app)}/", headers=headers)[1]) == ["tenant=t", {"tenant": "t"}, None]
