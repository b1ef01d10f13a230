"""The relay in Python: see test_relays.py. The argument is `wsgi`, which calls with requests, or `asgi`, with httpx."""

import socket
import sys
from wsgiref.simple_server import make_server

import httpx
import quorate
import quorate.asgi
import quorate.httpx
import quorate.requests
import quorate.wsgi
import requests
import uvicorn


def own_headers(user):
    return {"x-user": user} if user else {}


def marks(mark):
    return [("Quorate-Refused", mark)] if mark else []


def serve_wsgi():
    client = quorate.Client(request_timeout=60)
    web = requests.Session()
    web.trust_env = False
    web.mount("http://", quorate.requests.Adapter(client))

    def app(environ, start_response):
        text = environ.get("HTTP_QUORATE_CALLER", "")
        if call := environ.get("HTTP_X_CALL"):
            try:
                text = web.request(*call.split(), headers=own_headers(environ.get("HTTP_X_OWN_USER"))).status_code
            except requests.RequestException:
                text = "error"
        start_response(f"{environ.get('HTTP_X_STATUS', 200)} Status", marks(environ.get("HTTP_X_MARK")))
        return [str(text).encode()]

    server = make_server("127.0.0.1", 0, quorate.wsgi.Middleware(app, client, "relay", exempt="/exempt"))
    print(f"relay on port {server.server_port}.", flush=True)
    server.serve_forever()


def serve_asgi():
    client = quorate.AsyncClient(request_timeout=60)
    web = httpx.AsyncClient(transport=quorate.httpx.AsyncTransport(client, trust_env=False), timeout=60)

    async def app(scope, _receive, send):
        headers = httpx.Headers(scope["headers"])
        text = headers.get("quorate-caller", "")
        if call := headers.get("x-call"):
            try:
                own = own_headers(dict(scope["headers"]).get(b"x-own-user"))
                text = (await web.request(*call.split(), headers=own)).status_code
            except httpx.TransportError:
                text = "error"
        status, own = int(headers.get("x-status", 200)), httpx.Headers(marks(headers.get("x-mark"))).raw
        await send({"type": "http.response.start", "status": status, "headers": own})
        await send({"type": "http.response.body", "body": str(text).encode()})

    listener = socket.create_server(("127.0.0.1", 0))
    print(f"relay on port {listener.getsockname()[1]}.", flush=True)
    admitting = quorate.asgi.Middleware(app, "relay", client, exempt="/exempt")
    uvicorn.Server(uvicorn.Config(admitting, lifespan="off", interface="asgi3")).run([listener])


{"wsgi": serve_wsgi, "asgi": serve_asgi}[sys.argv[1]]()
