"""gRPC channels that call a service by name, for generated stubs. Needs ``grpcio``.

    stub = ShopStub(quorate.grpc.Channel(client, "shop"))

Each call is picked as ``POST /package.Service/Method``, follows the service's policy, and reports its outcome.
"""

from __future__ import annotations

import asyncio
import inspect
import time
import weakref
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

import grpc
from grpc import ChannelConnectivity, aio

from quorate import _grpc_async, _grpc_sync
from quorate._async import AsyncClient
from quorate._grpc_interceptors import Interceptors
from quorate._grpc_pool import POLL, Pool
from quorate._grpc_rpc import Method, Rpc, Target
from quorate._http import RETRIES
from quorate._sync import Client
from quorate._values import Labels

__all__ = ["AsyncChannel", "Channel"]

_Options = Sequence[tuple[str, Any]]


def _connector(
    api: Any,
    name: str,
    credentials: grpc.ChannelCredentials | None,
    options: _Options | None,
    compression: grpc.Compression | None,
) -> Callable[[str], Any]:
    own = dict(options or ())
    defaults = {
        "grpc.default_authority": own.get("grpc.ssl_target_name_override", name),
        # With grpcio's two minutes, an instance that restarts at its address would get no calls for that long.
        "grpc.max_reconnect_backoff_ms": 1000,
    }
    # OpenTelemetry's instrumentation would add a second span, and turn a stream into a generator without a status.
    connect = inspect.unwrap(api.insecure_channel if credentials is None else api.secure_channel)
    arguments = () if credentials is None else (credentials,)
    return lambda target: connect(target, *arguments, options=list((defaults | own).items()), compression=compression)


def _kind(kind: str) -> Callable[..., Any]:
    def multi_callable(
        self: Channel | AsyncChannel,
        method: str,
        request_serializer: Callable[[Any], bytes] | None = None,
        response_deserializer: Callable[[bytes], Any] | None = None,
        _registered_method: bool | None = False,
    ) -> Any:
        return self._multi_callable(Method(kind, method, request_serializer, response_deserializer))

    return multi_callable


class _Kinds:
    unary_unary = _kind("unary_unary")
    unary_stream = _kind("unary_stream")
    stream_unary = _kind("stream_unary")
    stream_stream = _kind("stream_stream")


class Channel(_Kinds, grpc.Channel):
    """A blocking channel to ``service``. Add interceptors with ``grpc.intercept_channel``.

    ``credentials``, ``options``, ``compression``: grpcio's, for the connection to each instance. Without credentials,
    it has no TLS. The authority, which certificates must have, is the service's name or ``grpc.default_authority``.
    ``idempotent``: whether calls may run twice; or a function of ``/package.Service/Method``.
    ``retries``: the number of other instances that a call may be sent to, unless the policy sets ``attempts``.
    ``labels``: for the policy's routes; or a function of the method.
    ``hedge``: also send a late unary call with the label ``quorate.safe_to_race`` to another instance, unless the
    policy sets ``hedge``.
    """

    def __init__(
        self,
        client: Client,
        service: str,
        credentials: grpc.ChannelCredentials | None = None,
        options: _Options | None = None,
        compression: grpc.Compression | None = None,
        *,
        idempotent: bool | Callable[[str], bool] = False,
        retries: int = RETRIES,
        labels: Labels | Callable[[str], Labels] | None = None,
        hedge: bool = False,
    ) -> None:
        handle = client.service(service)
        connect = _connector(grpc, handle.name, credentials, options, compression)
        self._pool = Pool(
            handle,
            lambda target: _grpc_sync.BlockingConnection(connect(target)),
            partial(_grpc_sync.spawn, _grpc_sync.sweep),
        )
        self._target = Target(client, service, self._pool, retries, idempotent, labels, bool(hedge))
        self._subscriptions: dict[object, object] = {}
        weakref.finalize(self, self._pool.abandon)

    def _multi_callable(self, method: Method) -> Any:
        return _grpc_sync.MULTI_CALLABLES[method.kind](self, self._target, method)

    def subscribe(self, callback: Callable[[ChannelConnectivity], None], try_to_connect: bool = False) -> None:
        """The channel is ``READY`` while any instance is connected."""
        self._subscriptions[callback] = subscription = object()

        def follow() -> None:
            last = None
            while self._subscriptions.get(callback) is subscription:
                if (state := self._pool.state(try_to_connect)) is not last:
                    callback(last := state)
                time.sleep(POLL)

        _grpc_sync.spawn(follow)

    def unsubscribe(self, callback: Callable[[ChannelConnectivity], None]) -> None:
        self._subscriptions.pop(callback, None)

    def close(self) -> None:
        """Cancels the calls in flight."""
        self._subscriptions.clear()
        for connection in self._pool.close():
            connection.close()

    def __enter__(self) -> Channel:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncChannel(_Kinds, aio.Channel):
    """As ``Channel``, for asyncio. ``interceptors`` run once for each call, before its pick."""

    def __init__(
        self,
        client: AsyncClient,
        service: str,
        credentials: grpc.ChannelCredentials | None = None,
        options: _Options | None = None,
        compression: grpc.Compression | None = None,
        interceptors: Sequence[aio.ClientInterceptor] | None = None,
        *,
        idempotent: bool | Callable[[str], bool] = False,
        retries: int = RETRIES,
        labels: Labels | Callable[[str], Labels] | None = None,
        hedge: bool = False,
    ) -> None:
        handle = client.service(service)
        connect = _connector(aio, handle.name, credentials, options, compression)
        self._pool = Pool(
            handle,
            lambda target: _grpc_async.AsyncConnection(connect(target)),
            lambda pool: asyncio.ensure_future(_grpc_async.sweep(pool)),
        )
        self._target = Target(client, service, self._pool, retries, idempotent, labels, bool(hedge))
        self._interceptors = Interceptors(interceptors) if interceptors else None
        self._drivers: dict[asyncio.Task[None], _grpc_async.Driver] = {}
        self._is_closing = self._tries_to_connect = False
        weakref.finalize(self, self._pool.abandon)

    def _multi_callable(self, method: Method) -> Any:
        begin = partial(self._interceptors.call, self._begin) if self._interceptors else self._begin
        return _grpc_async.MULTI_CALLABLES[method.kind](begin, method)

    def _begin(self, method: Method, request: Any = None, **options: Any) -> Any:
        if self._is_closing:
            raise aio.UsageError("Channel is closed.")
        request = options.pop("request_iterator", request)
        driver = _grpc_async.Driver(Rpc(self._target, method, **options), request)
        self._drivers[driver.task] = driver
        driver.task.add_done_callback(self._drivers.pop)
        return _grpc_async.CALLS[method.kind](driver)

    def get_state(self, try_to_connect: bool = False) -> ChannelConnectivity:
        """The channel is ``READY`` while any instance is connected."""
        self._tries_to_connect |= try_to_connect
        return self._pool.state(self._tries_to_connect)

    async def wait_for_state_change(self, last_observed_state: ChannelConnectivity) -> None:
        while self.get_state() is last_observed_state:
            await asyncio.sleep(POLL)

    async def channel_ready(self) -> None:
        while (state := self.get_state(try_to_connect=True)) is not ChannelConnectivity.READY:
            if state is ChannelConnectivity.SHUTDOWN:
                raise aio.UsageError("Channel is closed.")
            await self.wait_for_state_change(state)

    async def close(self, grace: float | None = None) -> None:
        """Cancels the calls that are still in flight after ``grace`` seconds."""
        self._is_closing = True
        if grace and self._drivers:
            await asyncio.wait(list(self._drivers), timeout=grace)
        tasks = [task for task, driver in self._drivers.items() if driver.cancel()]
        for connection in self._pool.close():
            await connection.channel.close(None)
        if self._interceptors:
            await self._interceptors.channel.close(None)
        if self._pool.sweeper and self._pool.sweeper.cancel():
            tasks.append(self._pool.sweeper)
        await asyncio.gather(*tasks, return_exceptions=True)

    async def __aenter__(self) -> AsyncChannel:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
