"""Runs a program's asyncio interceptors once for each call, before its pick.

``grpc.aio`` has no ``intercept_channel``. So they go on a channel that never connects, because its last interceptor
makes the call elsewhere.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from contextvars import ContextVar
from typing import Any

from grpc import aio

from quorate._grpc_rpc import Method

#: An interceptor is not told the method's serializers.
_current: ContextVar[tuple[Callable[..., Any], Method]] = ContextVar("quorate.grpc_method")


async def _divert(_self: object, _continuation: object, details: Any, request: Any) -> Any:
    begin, method = _current.get()
    path = details.method.decode() if isinstance(details.method, bytes) else details.method
    options = {name: getattr(details, name) for name in ("timeout", "metadata", "credentials", "wait_for_ready")}
    return begin(method._replace(path=path), request, **options)


# grpcio uses each interceptor for one kind of call only.
_LAST = [
    type("Divert", (kind,), dict.fromkeys(kind.__abstractmethods__, _divert))()
    for kind in (
        aio.UnaryUnaryClientInterceptor,
        aio.UnaryStreamClientInterceptor,
        aio.StreamUnaryClientInterceptor,
        aio.StreamStreamClientInterceptor,
    )
]


class Interceptors:
    def __init__(self, interceptors: Sequence[aio.ClientInterceptor]) -> None:
        # Without instrumentation, because each attempt has a span.
        self.channel = inspect.unwrap(aio.insecure_channel)("unix:/dev/null", interceptors=[*interceptors, *_LAST])

    def call(self, begin: Callable[..., Any], method: Method, *arguments: Any, **options: Any) -> Any:
        token = _current.set((begin, method))
        try:
            return getattr(self.channel, method.kind)(method.path)(*arguments, **options)
        finally:
            _current.reset(token)
