"""Starlette and FastAPI applications that register themselves. Needs the extra ``starlette``.

    app = FastAPI(lifespan=quorate.starlette.lifespan(
        lambda: quorate.AsyncClient("127.0.0.1:2379"), "shop", 8080
    ))

Each worker process opens a client of its own when it starts, never when the application is
imported, registers when its address accepts connections, and deregisters on SIGTERM or SIGINT,
before the server closes its port. In handlers the client is ``request.state.quorate``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, nullcontext
from typing import Any

from quorate import _draining
from quorate._async import AsyncClient
from quorate._lifespan import closing_in_drain
from quorate._listing import Listing

__all__ = ["lifespan"]

Lifespan = Callable[[Any], AbstractAsyncContextManager[Any]]


def lifespan(
    connect: AsyncClient | Callable[[], AsyncClient],
    service: str,
    address: str | int,
    *,
    inner: Lifespan | None = None,
    **options: Any,
) -> Callable[[Any], AbstractAsyncContextManager[Mapping[str, Any]]]:
    """A lifespan for ``Starlette(lifespan=…)`` or ``FastAPI(lifespan=…)``.

    ``connect``: a client, or a function that opens one for the lifespan. ``inner``: the
    application's own lifespan, around which the instance is not registered. ``address`` and
    ``options``: those of ``quorate.asgi.register``.

    While no server of Quorate answers the application works all the same, and is registered
    later.
    """

    listing = Listing(service, address, options)

    @asynccontextmanager
    async def registered(app: Any) -> AsyncIterator[Mapping[str, Any]]:
        async with connect() if callable(connect) else nullcontext(connect) as client:
            around = inner(app) if inner is not None else nullcontext()
            async with around as state:
                await listing.start_lifespan(client)
                try:
                    with _noting_calls(app):
                        yield {"quorate": client, **(state or {})}
                finally:
                    await listing.stop_lifespan()

    return registered


@contextmanager
def _noting_calls(app: Any) -> Iterator[None]:
    """The drain must see the requests, and Starlette accepts no middleware once it has started."""
    stack = getattr(app, "middleware_stack", None)
    if stack is None:
        yield
        return

    async def noting(scope: Any, receive: Any, send: Any) -> None:
        _draining.note_call()
        await stack(scope, receive, closing_in_drain(scope, send))

    # Instrumentations walk the stack by this attribute.
    noting.app = stack  # type: ignore[attr-defined]
    app.middleware_stack = noting
    try:
        yield
    finally:
        app.middleware_stack = stack
