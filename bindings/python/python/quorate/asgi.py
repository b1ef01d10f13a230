"""Registration and provider middleware for Django, FastAPI and any other ASGI application.

    app = quorate.asgi.register(app, client, "shop", 8080)
    app.add_middleware(quorate.asgi.Middleware, service="shop")

The middleware enforces the caller lists and limits of the service's policy with 403 and 429, and keeps each request's
baggage and trace context for the calls that the application makes through the HTTP adapters.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from quorate import _context, _loop, _provider
from quorate._async import AsyncClient
from quorate._base import BaseClient
from quorate._errors import QuorateError
from quorate._lifespan import Application as Application
from quorate._lifespan import Message as Message
from quorate._lifespan import Receive as Receive
from quorate._lifespan import Registered
from quorate._lifespan import Scope as Scope
from quorate._lifespan import Send as Send
from quorate._listing import Listing
from quorate._served import Served
from quorate._sync import Client
from quorate._values import Labels

__all__ = ["Middleware", "register"]

_NAMES = {name.encode(): name for name in _provider.HEADERS}
_START = ("http.response.start", "websocket.http.response.start")
_BODY = ("http.response.body", "http.response.pathsend")


def register(app: Any, client: Client | AsyncClient, service: str, address: str | int, **options: Any) -> Registered:
    """Like ``quorate.wsgi.register``. A worker is registered between the startup and the shutdown of the application's
    lifespan, if it has one. ``check`` may be an async function. An ``AsyncClient`` is also ``request.state.quorate``.
    """
    return Registered(app, client, Listing(service, address, options))


class Middleware:
    """A request counts against concurrency limits until its response ends or its handler returns. A disconnect does
    not release it, because the server leaves the handler running."""

    def __init__(
        self,
        app: Application,
        service: str,
        client: AsyncClient | Callable[[], AsyncClient] | None = None,
        *,
        labels: Callable[[Scope], Labels] | None = None,
        lane: str | Callable[[Scope], str | None] | None = None,
        entry: bool = False,
        trust_caller_header: bool | None = None,
        exempt: str | Iterable[str] = (),
    ) -> None:
        """``client``: by default that of ``register`` or ``quorate.starlette.lifespan``. The options are those of
        ``quorate.wsgi.Middleware``; their functions get the request's scope."""
        self._app = app
        self._provider = _Provider(service, client, labels, lane, entry, trust_caller_header, exempt)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self._app(scope, receive, send)
        provider = self._provider
        own: dict[str, str] = {}
        for key, value in scope["headers"]:
            if name := _NAMES.get(key):
                if name in own:
                    own[name] += f",{value.decode('latin-1')}"
                    # Frameworks differ in which of the values they would read.
                    provider.set_header(scope, name, own[name])
                else:
                    own[name] = value.decode("latin-1")
        request = _Request(provider.service, scope, receive, send)
        is_exempt = bool(provider.exempt) and _path(scope) in provider.exempt
        certificate = _certificate(scope, receive)
        try:
            while not (context := provider.begin(request, scope, own, certificate, is_exempt)):
                await _loop.run(provider.wait(scope))
        except QuorateError as error:
            return await _reject(scope, send, _provider.rejection(error, request))
        entered = _context.enter(context)
        try:
            await self._app(scope, request.receive, request.send)
            if request.client:
                request.end(has_failed=request.status is None)
        except BaseException as error:
            # A server may cancel the handler of a caller that has left.
            request.end(has_failed=isinstance(error, Exception))
            raise
        finally:
            if request.admission:
                request.admission.release()
            _context.leave(*entered)


class _Provider(_provider.Provider[Scope]):
    def client_of(self, request: Scope) -> BaseClient:
        client = self._client or request.get("state", {}).get("quorate")
        if client is None:
            raise RuntimeError("quorate.asgi.Middleware has no client: pass client=, or use quorate.starlette.lifespan")
        return client() if callable(client) else client

    def header(self, request: Scope, name: str) -> str:
        wanted = name.encode()
        return b",".join([value for key, value in request["headers"] if key == wanted]).decode("latin-1")

    def set_header(self, request: Scope, name: str, value: str) -> None:
        # In place, because the middleware around this one reads what the router adds to the scope.
        others = [header for header in request["headers"] if header[0] != name.encode()]
        request["headers"] = others + _encoded([(name, value)])

    def target(self, request: Scope) -> tuple[str, bytes]:
        return request.get("method", "GET"), _path(request).encode(errors="replace")


class _Request(Served):
    def __init__(self, service: str, scope: Scope, receive: Receive, send: Send) -> None:
        super().__init__(service)
        self._is_http, self._receive, self._send = scope["type"] == "http", receive, send

    @property
    def transport(self) -> object:
        """For ``_certificate``, in a middleware further in."""
        return _transport(self._receive)

    def end(self, has_failed: bool = False) -> None:
        """A WebSocket is admitted, but not reported."""
        if self._is_http:
            super().end(has_failed)

    async def receive(self) -> Message:
        """Ends the request when its caller leaves, because the exception that may follow is no failure."""
        message = await self._receive()
        if message["type"] == "http.disconnect":
            self.end()
        return message

    async def send(self, message: Message) -> None:
        """Marks a response that passes a refusal on, and releases the slot at its end, before any background task."""
        if message["type"] in _START:
            status, headers = message["status"], []
            if status >= 400:
                # They may be an iterator.
                headers += message.get("headers", ())
                message = {**message, "headers": headers}
            if mark := self.respond(status, headers):
                headers += _encoded(mark)
        try:
            await self._send(message)
        except OSError:
            # The caller has left.
            self.end()
            raise
        if message["type"] in _BODY and not message.get("more_body"):
            self.end()
            if self.admission:
                self.admission.release()


def _path(scope: Scope) -> str:
    """The path that the caller sent: without the server's ``root_path``, but with the prefix of a Starlette mount."""
    path: str = scope["path"]
    root = scope.get("app_root_path", scope.get("root_path", ""))
    return (path.removeprefix(root) or "/") if f"{path}/".startswith(f"{root}/") else path


def _encoded(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.encode(), value.encode("latin-1", "replace")) for name, value in headers if value]


def _transport(receive: Receive) -> Any:
    """uvicorn lacks the TLS extension, but its ``receive`` is a method of the object that has the transport."""
    return getattr(getattr(receive, "__self__", None), "transport", None)


def _certificate(scope: Scope, receive: Receive) -> _provider.Certificate:
    tls = (scope.get("extensions") or {}).get("tls") or {}
    for pem in tls.get("client_cert_chain") or ():
        return b"" if tls.get("client_cert_error") else _provider.certificate_from_pem(pem)
    if (transport := _transport(receive)) is not None:
        connection = transport.get_extra_info("ssl_object")
        return None if connection is None else _provider.certificate_of(connection)
    # With X-Forwarded-Proto, the scheme can be the peer's claim.
    forwarded = any(name == b"x-forwarded-proto" for name, _ in scope["headers"])
    return _provider.Hidden.CERTIFICATE if tls or forwarded or scope.get("scheme") in ("https", "wss") else None


async def _reject(scope: Scope, send: Send, rejection: _provider.Rejection) -> None:
    kind = "http.response" if scope["type"] == "http" else "websocket.http.response"
    if scope["type"] == "websocket" and kind not in (scope.get("extensions") or {}):
        # The server responds with 403.
        return await send({"type": "websocket.close"})
    await send({"type": f"{kind}.start", "status": rejection.status.value, "headers": _encoded(rejection.headers)})
    await send({"type": f"{kind}.body", "body": rejection.body})
