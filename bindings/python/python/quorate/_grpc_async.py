"""Runs an ``Rpc`` on grpcio's asyncio channels."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Generator
from contextlib import suppress
from functools import partial
from typing import Any

import grpc
from grpc import aio

from quorate import _loop, _quorate
from quorate._errors import QuorateError
from quorate._grpc_pool import SWEEP, Connection, Pool
from quorate._grpc_rpc import CANCELLED, STATUS_LAG, TIMED_OUT, Rpc, Status, Steps
from quorate._hedge import Race


class AsyncConnection(Connection):
    channel: aio.Channel

    def state(self, exact: bool) -> grpc.ChannelConnectivity:
        return self.channel.get_state(try_to_connect=True)


async def sweep(pool: Pool[AsyncConnection]) -> None:
    while True:
        await asyncio.sleep(SWEEP)
        removed, kept = pool.sweep()
        for connection in removed:
            await connection.channel.close(None)
        if not kept:
            return


async def _wait(steps: Steps[bool]) -> bool:
    try:
        step = next(steps)
        while True:
            try:
                await (_loop.run(step) if isinstance(step, _quorate.Operation) else asyncio.sleep(step))
            except QuorateError as error:
                step = steps.throw(error)
            else:
                step = next(steps)
    except StopIteration as stop:
        return bool(stop.value)


class Driver:
    """Runs a call's attempts. It does not refer to its ``Call``, so that dropping that cancels a stream."""

    #: grpcio's call of the latest attempt.
    call: Any = None
    response: Any = None
    status: Status | None = None
    #: An exception that is not a status, such as for invalid metadata.
    error: Exception | None = None
    #: grpcio's call that the policy's ``try_timeout`` has cancelled.
    expired: Any = None

    def __init__(self, rpc: Rpc, request: Any) -> None:
        self.rpc = rpc
        #: Held during a read, because grpcio can deliver the status before the last message.
        self.reading = asyncio.Lock()
        self._changed = asyncio.Event()
        self.task = asyncio.get_event_loop().create_task(self._run(request))

    async def _run(self, request: Any) -> None:
        status = None
        try:
            while await _wait(self.rpc.advance(status)):
                if (delay := self.rpc.take_hedge_delay()) is not None:
                    return await self._race(request, delay)
                invoke, options = self.rpc.start()
                self.call = invoke(request, **options)
                self._changed.set()
                status = await self._follow(self.call)
            self.status = self.status or self.rpc.status
        except Exception as error:
            self.error, self.status = error, Status(grpc.StatusCode.INTERNAL, repr(error))
        finally:
            self.rpc.abandon()
            self._end()

    async def _race(self, request: Any, delay: float) -> None:
        """Runs the first attempt and the copy in drivers of their own, and ends with the winner's status."""

        async def send(rpc: Rpc) -> tuple[Driver, Rpc]:
            driver = Driver(rpc, request)
            try:
                await driver.wait()
            finally:
                driver.cancel()
            return driver, rpc

        race: Race[Driver] = Race(Driver.wait)
        winner = await race.run(self.rpc, delay, self.rpc, send)
        self.call, self.response, self.error = winner.call, winner.response, winner.error
        self.status = self.status or winner.status

    async def _follow(self, call: Any) -> Status:
        if self.rpc.streams_responses:
            limit = self.rpc.head_deadline.remaining()
            timer = asyncio.get_running_loop().call_later(limit, self._expire) if limit else None
            await call.initial_metadata()
            if timer:
                timer.cancel()
            self.rpc.head_at = time.monotonic()
        else:
            with suppress(aio.AioRpcError):
                self.response = await call
        code = await call.code()
        async with self.reading:
            if call is self.expired:
                return TIMED_OUT
        metadata = await call.initial_metadata(), await call.trailing_metadata()
        return Status(code, await call.details() or "", *metadata, await call.debug_error_string())

    def _expire(self) -> None:
        if self.call.cancel():
            self.expired = self.call

    def _end(self) -> None:
        self.status = self.status or CANCELLED
        self._changed.set()
        if self.call:
            self.call.cancel()

    def cancel(self) -> bool:
        if self.status:
            return False
        self.rpc.is_cancelled = True
        self._end()
        return self.task.cancel()

    async def after(self, call: Any) -> Any:
        """Waits for an attempt other than ``call``; ``None`` if none follows."""
        while self.call is call and not self.status:
            self._changed.clear()
            await self._changed.wait()
        return None if self.call is call else self.call

    async def wait(self) -> Status:
        while not self.status:
            await self.after(self.call)
        return self.status

    async def raise_for_status(self) -> None:
        code, details, initial, trailing, debug = status = await self.wait()
        if status is CANCELLED:
            raise asyncio.CancelledError
        if code is not grpc.StatusCode.OK:
            raise self.error or aio.AioRpcError(code, aio.Metadata(*initial), aio.Metadata(*trailing), details, debug)


class Call:
    def __init__(self, driver: Driver) -> None:
        self._driver = driver

    def cancel(self) -> bool:
        return self._driver.cancel()

    def cancelled(self) -> bool:
        return self._driver.status is not None and self._driver.status.code is grpc.StatusCode.CANCELLED

    def done(self) -> bool:
        return self._driver.status is not None

    def time_remaining(self) -> float | None:
        return self._driver.rpc.time_remaining()

    def add_done_callback(self, callback: Callable[[Any], object]) -> None:
        if self.done():
            callback(self)
        else:
            self._driver.task.add_done_callback(lambda _: callback(self))

    async def initial_metadata(self) -> aio.Metadata:
        driver, call = self._driver, None
        while call := await driver.after(call):
            if (metadata := await call.initial_metadata()) or driver.rpc.has_message:
                return aio.Metadata(*metadata)
            await asyncio.wait([driver.task], timeout=STATUS_LAG)
            if not call.done():
                break
        return aio.Metadata()

    async def trailing_metadata(self) -> aio.Metadata:
        return aio.Metadata(*(await self._driver.wait()).trailing_metadata)

    async def code(self) -> grpc.StatusCode:
        return (await self._driver.wait()).code

    async def details(self) -> str:
        return (await self._driver.wait()).details

    async def debug_error_string(self) -> str:
        return (await self._driver.wait()).debug_error_string

    async def wait_for_connection(self) -> None:
        await self._on_attempt(lambda call: call.wait_for_connection())

    async def _on_attempt(self, step: Callable[[Any], Any]) -> Any:
        """Awaits ``step`` on each attempt until it succeeds. Otherwise raises the call's error, or returns ``EOF``."""
        driver, call = self._driver, None
        try:
            while call := await driver.after(call):
                try:
                    return await step(call)
                except (aio.AioRpcError, StopAsyncIteration):
                    pass
                except asyncio.CancelledError:
                    if call is not driver.expired:
                        raise
        except asyncio.CancelledError:
            self.cancel()
            raise
        await driver.raise_for_status()
        return aio.EOF


class _UnaryResponse(Call):
    def __await__(self) -> Generator[Any, None, Any]:
        try:
            yield from self._driver.task.__await__()
        except asyncio.CancelledError:
            self.cancel()
            raise
        yield from self._driver.raise_for_status().__await__()
        return self._driver.response


class _StreamResponse(Call):
    def __del__(self) -> None:
        if not self._driver.task.get_loop().is_closed():
            self.cancel()

    async def __aiter__(self) -> AsyncIterator[Any]:
        while (message := await self.read()) is not aio.EOF:
            yield message

    async def read(self) -> Any:
        return await self._on_attempt(self._read)

    async def _read(self, call: Any) -> Any:
        async with self._driver.reading:
            message = await anext(aiter(call))
            self._driver.rpc.has_message = True
            return message


class _StreamRequest(Call):
    #: grpcio reads this from the call that an interceptor returns.
    _done_writing_flag = False

    async def write(self, request: Any) -> None:
        await self._on_attempt(lambda call: call.write(request))

    async def done_writing(self) -> None:
        if call := await self._driver.after(None):
            await call.done_writing()


class UnaryUnaryCall(_UnaryResponse, aio.UnaryUnaryCall[Any, Any]): ...


class UnaryStreamCall(_StreamResponse, aio.UnaryStreamCall[Any, Any]): ...


class StreamUnaryCall(_StreamRequest, _UnaryResponse, aio.StreamUnaryCall[Any, Any]): ...


class StreamStreamCall(_StreamRequest, _StreamResponse, aio.StreamStreamCall[Any, Any]): ...


CALLS: dict[str, Callable[[Driver], Call]] = {
    "unary_unary": UnaryUnaryCall,
    "unary_stream": UnaryStreamCall,
    "stream_unary": StreamUnaryCall,
    "stream_stream": StreamStreamCall,
}
#: Libraries such as google-api-core tell the kinds apart by grpcio's base classes.
MULTI_CALLABLES = {
    "unary_unary": type("UnaryUnary", (partial, aio.UnaryUnaryMultiCallable), {}),
    "unary_stream": type("UnaryStream", (partial, aio.UnaryStreamMultiCallable), {}),
    "stream_unary": type("StreamUnary", (partial, aio.StreamUnaryMultiCallable), {}),
    "stream_stream": type("StreamStream", (partial, aio.StreamStreamMultiCallable), {}),
}
