"""The ASGI wrapper that registers an application between its lifespan's startup and shutdown."""

from __future__ import annotations

import sys
import threading
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from quorate import _draining, _serving
from quorate._async import AsyncClient
from quorate._base import BaseClient
from quorate._listing import Listing, Wrapper

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]

#: Seconds after which a listening server that has not begun a lifespan is assumed to have none.
_LIFESPAN_TIMEOUT = 2.0


def closing_in_drain(scope: Scope, send: Send) -> Send:
    """Moves a caller to the other workers. Closing its connection without notice would race with its next request."""
    if not _draining.is_draining or scope.get("http_version") != "1.1":
        return send

    async def closing(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = [one for one in message.get("headers", ()) if one[0].lower() != b"connection"]
            message = {**message, "headers": [*headers, (b"connection", b"close")]}
        await send(message)

    return closing


class Registered(Wrapper):
    """The result of ``quorate.asgi.register``."""

    #: For the whole process, because a main module that is imported again has a second wrapper, which is never called.
    _server_has_lifespan = False

    def __init__(self, app: Application, client: BaseClient, listing: Listing) -> None:
        super().__init__(app, client, listing)
        _serving.when_serving(listing.address, self._expect_lifespan)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """``fastapi run`` serves only an instance of ``FastAPI``."""
        app = vars(self).get("_app")
        return app.__class__ if hasattr(app, "openapi") else Registered

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if isinstance(self._client, AsyncClient):
            scope.setdefault("state", {}).setdefault("quorate", self._client)
        if scope["type"] == "lifespan":
            Registered._server_has_lifespan = True
            await self._lifespan(scope, receive, send)
        else:
            _, port = scope.get("server") or ("", 0)
            self._listing.note_call(self._client, port or 0)
            await self._app(scope, receive, closing_in_drain(scope, send))

    def _expect_lifespan(self) -> None:
        def start() -> None:
            # The parent of uvicorn's or Hypercorn's workers may have imported the application too.
            is_parent = "multiprocessing" in sys.modules and sys.modules["multiprocessing"].active_children()
            if not Registered._server_has_lifespan and not is_parent:
                self._listing.start(self._client, is_asgi=True)

        timer = threading.Timer(_LIFESPAN_TIMEOUT, start)
        timer.daemon = True
        timer.start()

    async def _lifespan(self, scope: Scope, receive: Receive, send: Send) -> None:
        has_received = has_replied = False

        async def receiving() -> Message:
            nonlocal has_received
            has_received = True
            message = await receive()
            if message["type"] == "lifespan.shutdown":
                await self._listing.stop_lifespan()
            return message

        async def sending(message: Message) -> None:
            nonlocal has_replied
            has_replied |= message["type"].startswith("lifespan.")
            if message["type"] == "lifespan.startup.complete":
                # A test client runs the lifespan without a socket, and usually on a thread.
                is_main = threading.current_thread() is threading.main_thread()
                await self._listing.start_lifespan(self._client, lambda: is_main and _serving.is_listening())
            await send(message)

        try:
            await self._app(scope, receiving, sending)
        except Exception:
            if has_received or has_replied:
                raise
        finally:
            if has_received and not has_replied:
                # The server decides whether to go on without a lifespan.
                Registered._server_has_lifespan = False
                self._expect_lifespan()
        if not (has_received or has_replied):
            # The application has rejected or ignored the scope, as Django does.
            for phase in ("startup", "shutdown"):
                await receiving()
                await sending({"type": f"lifespan.{phase}.complete"})
