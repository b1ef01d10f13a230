"""Provider middleware for Starlette, FastAPI and other ASGI applications.

    app.add_middleware(quorate.asgi.Middleware, service="shop")

It enforces the caller lists and limits of the service's policy with 403 and 429, and keeps each request's baggage and
trace context for the calls that the application makes through the HTTP adapters.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, MutableMapping
from typing import Any

from quorate import _context, _provider
from quorate._async import AsyncClient
from quorate._errors import QuorateError
from quorate._quorate import Admission
from quorate._values import Labels

__all__ = ["Middleware"]

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]

_NAMES = {name.encode(): name for name in _provider.HEADERS}


class Middleware:
    """A request counts against concurrency limits until its response ends or its client disconnects; a WebSocket,
    until its handler returns."""

    def __init__(
        self,
        app: Application,
        service: str,
        client: AsyncClient | Callable[[], AsyncClient] | None = None,
        *,
        labels: Callable[[Scope], Labels] | None = None,
        lane: str | Callable[[Scope], str | None] | None = None,
        entry: bool = False,
        trust_caller_header: bool = True,
        exempt: str | Iterable[str] = (),
    ) -> None:
        """``client``: by default that of ``quorate.starlette.lifespan``. The options are those of
        ``quorate.wsgi.Middleware``; their functions get the request's scope."""
        self._app = app
        self._service = service
        self._client = client
        self._provider = _provider.Provider(labels, lane, entry, trust_caller_header, exempt)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self._app(scope, receive, send)
        headers = self._provider.rewritten(scope, _received(scope), _certificate(scope, receive))
        # In place, because the middleware around this one reads what the router adds to the scope.
        scope["headers"] = [header for header in scope["headers"] if header[0] not in _NAMES] + _encoded(
            headers.items()
        )
        with _context.enter(_provider.context_of(headers)):
            if scope["path"] in self._provider.exempt:
                return await self._app(scope, receive, send)
            try:
                admission = await self._client_of(scope).admit(
                    self._service,
                    caller=headers.get(_context.CALLER),
                    method=scope.get("method", "GET"),
                    path=_provider.encoded_path(scope["path"].encode(errors="replace")),
                    labels=self._provider.labels(scope),
                )
            except QuorateError as error:
                return await _reject(scope, send, _provider.rejection(error))
            with admission:
                if scope["type"] == "websocket":
                    return await self._app(scope, receive, send)
                await _Request(admission, receive, send).serve(self._app, scope)

    def _client_of(self, scope: Scope) -> AsyncClient:
        client = self._client or scope.get("state", {}).get("quorate")
        if client is None:
            raise RuntimeError("quorate.asgi.Middleware has no client: pass client=, or use quorate.starlette.lifespan")
        return client() if callable(client) else client


class _Request:
    """Releases an admission at the end of the response, before any background task, or when the client disconnects.

    A disconnect shows only in ``receive``, which most handlers never call. A task therefore reads one message ahead."""

    def __init__(self, admission: Admission, receive: Receive, send: Send) -> None:
        self._admission = admission
        self._receive = receive
        self._send = send
        self._messages: asyncio.Queue[Message | Exception] = asyncio.Queue(1)
        self._reader: asyncio.Task[None] | None = None

    async def serve(self, app: Application, scope: Scope) -> None:
        # The first read sends "100 Continue", which is the application's decision.
        if not any(name == b"expect" for name, _ in scope["headers"]):
            self._start_reading()
        try:
            await app(scope, self.receive, self.send)
        finally:
            if self._reader is not None:
                self._reader.cancel()

    async def receive(self) -> Message:
        self._start_reading()
        message = await self._messages.get()
        if isinstance(message, Exception):
            raise message
        return message

    async def send(self, message: Message) -> None:
        await self._send(message)
        if message["type"] in ("http.response.body", "http.response.pathsend") and not message.get("more_body"):
            self._admission.release()

    def _start_reading(self) -> None:
        if self._reader is None:
            self._reader = asyncio.create_task(self._read())

    async def _read(self) -> None:
        message: Message | Exception
        try:
            while (message := await self._receive())["type"] != "http.disconnect":
                await self._messages.put(message)
            self._admission.release()
        except Exception as error:
            message = error
        # Every later read gets the same, from however many tasks.
        while True:
            await self._messages.put(message)


def _received(scope: Scope) -> dict[str, str]:
    """The values of a repeated header are joined, as WSGI servers do."""
    headers: dict[str, str] = {}
    for raw_name, raw_value in scope["headers"]:
        if name := _NAMES.get(raw_name):
            value = raw_value.decode("latin-1")
            headers[name] = f"{headers[name]},{value}" if name in headers else value
    return headers


def _encoded(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.encode(), value.encode("latin-1", "replace")) for name, value in headers]


def _certificate(scope: Scope, receive: Receive) -> bytes | None:
    tls = (scope.get("extensions") or {}).get("tls") or {}
    for pem in tls.get("client_cert_chain") or ():
        return b"" if tls.get("client_cert_error") else _provider.certificate_from_pem(pem)
    # uvicorn lacks the TLS extension, but its `receive` is a method of the object that has the transport.
    transport = getattr(getattr(receive, "__self__", None), "transport", None)
    connection = transport.get_extra_info("ssl_object") if transport is not None else None
    return None if connection is None else _provider.certificate_of(connection)


async def _reject(scope: Scope, send: Send, rejection: _provider.Rejection) -> None:
    kind = "http.response" if scope["type"] == "http" else "websocket.http.response"
    if scope["type"] == "websocket" and kind not in (scope.get("extensions") or {}):
        # The server responds with 403.
        return await send({"type": "websocket.close"})
    await send({"type": f"{kind}.start", "status": rejection.status.value, "headers": _encoded(rejection.headers)})
    await send({"type": f"{kind}.body", "body": rejection.body})
