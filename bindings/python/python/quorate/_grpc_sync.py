"""Runs an ``Rpc`` on grpcio's blocking channels."""

from __future__ import annotations

import contextvars
import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from types import TracebackType
from typing import TYPE_CHECKING, Any

import grpc
from grpc import ChannelConnectivity as State

from quorate import _quorate
from quorate._errors import QuorateError
from quorate._grpc_pool import SWEEP, Connection, Pool
from quorate._grpc_rpc import (
    CANCELLED,
    STATUS_LAG,
    TIMED_OUT,
    UNSERIALIZABLE,
    Method,
    Rpc,
    Status,
    Steps,
    Target,
)
from quorate._hedge import Rivals, try_spawn

if TYPE_CHECKING:
    _Future = grpc.Future[Any]
else:
    _Future = grpc.Future

#: Seconds after a subscription's end in which grpcio's polling thread may crash if the channel closes.
_LINGER = 0.3
_logger = logging.getLogger("quorate")


def spawn(function: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=function, args=arguments, name="quorate-grpc", daemon=True).start()


class BlockingConnection(Connection):
    """grpcio tells the state only to subscribers, at the cost of a thread. So a ready channel is not watched."""

    def __init__(self, channel: grpc.Channel) -> None:
        super().__init__(channel)
        self._lock = threading.Lock()
        self._state = State.IDLE
        self._is_watched = self._is_closed = False
        self._needed_at = 0.0

    def state(self, exact: bool) -> State:
        if exact or self._state is not State.READY:
            with self._lock:
                self._needed_at = time.monotonic()
                if not self._is_closed and (not self._is_watched or self._state is State.IDLE):
                    self.channel.unsubscribe(self._note)
                    self._is_watched, self._state = True, State.CONNECTING
                    self.channel.subscribe(self._note, try_to_connect=True)
        return self._state

    def _note(self, state: State) -> None:
        self._state = state
        if state is State.READY:
            self.connecting_since = None

    def rest(self) -> None:
        with self._lock:
            if self._is_watched and time.monotonic() - self._needed_at > SWEEP:
                self._is_watched = False
                self.channel.unsubscribe(self._note)

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            self.channel.unsubscribe(self._note)
        if self._is_watched:
            # No thread starts during the interpreter's exit.
            with suppress(RuntimeError):
                return self._close_later() if self.users else spawn(self._close_later)
        self.channel.close()

    def _close_later(self) -> None:
        time.sleep(max(self._needed_at + _LINGER - time.monotonic(), 0))
        self.channel.close()


def sweep(pool: Pool[BlockingConnection]) -> None:
    while True:
        time.sleep(SWEEP)
        removed, kept = pool.sweep()
        for connection in removed:
            connection.close()
        for connection in kept:
            connection.rest()
        if not kept:
            return


def _wait(steps: Steps[bool], step: float | _quorate.Operation[Any] | None = None) -> bool:
    """``step``: the one that the caller has already taken from ``steps``."""
    try:
        while True:
            try:
                if isinstance(step, _quorate.Operation):
                    step.wait()
                elif step:
                    time.sleep(step)
            except QuorateError as error:
                step = steps.throw(error)
            else:
                step = next(steps)
    except StopIteration as stop:
        return bool(stop.value)


def _status(call: Any) -> Status:
    return Status(call.code(), call.details() or "", call.initial_metadata(), call.trailing_metadata())


class _MultiCallable:
    def __init__(self, channel: object, target: Target, method: Method) -> None:
        # A stub keeps its channel from being collected.
        self._channel, self._target, self._method = channel, target, method

    def _rpc(self, *arguments: Any, **options: Any) -> Rpc:
        if self._target.pool.is_closed:
            raise ValueError("Cannot invoke RPC on closed channel!")
        return Rpc(self._target, self._method, *arguments, **options)

    def _begin(self, request: Any = None, *arguments: Any, **options: Any) -> Call:
        request = options.pop("request_iterator", request)
        rpc = self._rpc(*arguments, **options)
        if not rpc.streams_requests and (serialize := rpc.method.serializer):
            # The program may change the message as soon as this returns.
            try:
                request, rpc.method = serialize(request), rpc.method._replace(serializer=None)
            except Exception as error:
                raise _failure(rpc, UNSERIALIZABLE) from error
        driver = _Driver(rpc, request)
        driver.advance(None)
        if driver.error:
            raise driver.error
        return Call(driver)


class StreamResponse(_MultiCallable):
    __call__ = _MultiCallable._begin


class UnaryResponse(_MultiCallable):
    future = _MultiCallable._begin

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self.with_call(*arguments, **options)[0]

    def with_call(self, request: Any = None, *arguments: Any, **options: Any) -> tuple[Any, grpc.Call]:
        request = options.pop("request_iterator", request)
        rpc, status, delay = self._rpc(*arguments, **options), None, None
        try:
            while _wait(rpc.advance(status)):
                if (delay := rpc.take_hedge_delay()) is not None:
                    break
                invoke, options = rpc.start()
                try:
                    response, call = invoke.with_call(request, **options)
                except grpc.RpcError as error:
                    call = error
                status = _status(call)
        except BaseException:
            rpc.abandon()
            raise
        if delay is not None:
            return _hedged(rpc, request, delay)
        if rpc.status.code is grpc.StatusCode.OK:
            return response, call
        raise call if rpc.status is status else _failure(rpc, rpc.status)


#: Libraries such as google-api-core tell the kinds apart by grpcio's base classes.
MULTI_CALLABLES = {
    "unary_unary": type("UnaryUnary", (UnaryResponse, grpc.UnaryUnaryMultiCallable), {}),
    "unary_stream": type("UnaryStream", (StreamResponse, grpc.UnaryStreamMultiCallable), {}),
    "stream_unary": type("StreamUnary", (UnaryResponse, grpc.StreamUnaryMultiCallable), {}),
    "stream_stream": type("StreamStream", (StreamResponse, grpc.StreamStreamMultiCallable), {}),
}


def _hedged(rpc: Rpc, request: Any, delay: float) -> tuple[Any, grpc.Call]:
    call = Call(driver := _Driver(rpc, request))
    try:
        driver.race(delay, may_block=True)
        return call.result(), call
    finally:
        # After an interrupt.
        call.cancel()


def _failure(rpc: Rpc, status: Status) -> Call:
    driver = _Driver(rpc, None)
    driver.end(status)
    return Call(driver)


class _Driver:
    """Runs the attempts of a future or a stream. It does not refer to its ``Call``, so that dropping that cancels."""

    def __init__(self, rpc: Rpc, request: Any) -> None:
        self.rpc, self._request = rpc, request
        self._context = contextvars.copy_context()
        self.changed = threading.Condition()
        #: Held during a read, because grpcio can deliver the status before the last message.
        self.reading = threading.Lock()
        #: grpcio's call of the latest attempt.
        self.call: Any = None
        self.status: Status | None = None
        #: An exception that is not a status, such as for invalid metadata.
        self.error: Exception | None = None
        self.callbacks: list[Callable[[], object]] = []

    def advance(self, last: Status | None) -> None:
        """Never waits, because it runs in the program's thread or in grpcio's."""
        steps = self.rpc.advance(last)
        try:
            step = next(steps)
        except StopIteration as stop:
            goes_on = stop.value
            self._proceed(lambda: goes_on)
        except Exception as error:
            self._fail(error)
        else:
            spawn(self._proceed, lambda: _wait(steps, step))

    def _proceed(self, goes_on: Callable[[], bool]) -> None:
        try:
            if not goes_on():
                self.end(self.rpc.status)
                return
            if (delay := self.rpc.take_hedge_delay()) is not None:
                return self.race(delay, may_block=False)
            call = self._context.copy().run(self._send)
        except Exception as error:
            return self._fail(error)
        self.call = call
        self.notify()
        if self.rpc.is_cancelled:
            call.cancel()
        if self.rpc.streams_responses:
            spawn(self._follow, call)
        else:
            call.add_done_callback(lambda _: self.advance(_status(call)))

    def race(self, delay: float, may_block: bool) -> None:
        """Runs the first attempt and the copy in drivers of their own, and ends with the winner's status.
        ``may_block``: wait out ``delay`` in this thread, which saves a punctual call a thread."""
        rivals = Rivals()

        def enter(rpc: Rpc) -> _Driver | None:
            def ended() -> None:
                if rivals.decides(driver, rpc.verdict.is_good) and driver.status:
                    self.call, self.error = driver.call, driver.error
                    self.end(driver.status)

            driver = self._context.copy().run(_Driver, rpc, self._request)
            driver.callbacks.append(ended)
            if rivals.enter(driver, lambda: driver.end(CANCELLED)):
                return driver
            rpc.abandon()
            return None

        def hedge() -> None:
            if (may_block or rivals.is_late(delay)) and (copy := self.rpc.hedge()) and (driver := enter(copy)):
                driver.advance(None)

        with self.changed:
            if self.status:
                rivals.end()
            self.callbacks.insert(0, rivals.end)
        if first := enter(self.rpc):
            first._proceed(lambda: True)
        # In the program's thread, the exception of a signal handler would be taken for the copy's failure.
        if not may_block or rivals.is_late(delay):
            try_spawn(hedge)

    def _send(self) -> Any:
        invoke, options = self.rpc.start()
        return (invoke if self.rpc.streams_responses else invoke.future)(self._request, **options)

    def _fail(self, error: Exception) -> None:
        self.rpc.abandon()
        self.error = error
        self.end(Status(grpc.StatusCode.INTERNAL, repr(error)))

    def _follow(self, call: Any) -> None:
        """grpcio has no callback for a stream's headers."""
        limit = self.rpc.head_deadline.remaining()
        timer = threading.Timer(limit or 0, call.cancel)
        if limit:
            timer.daemon = True
            timer.start()
        call.initial_metadata()
        timer.cancel()
        self.rpc.head_at = time.monotonic()
        call.add_callback(self.notify)
        with self.changed:
            self.changed.wait_for(call.done)
        with self.reading:
            status = TIMED_OUT if call.cancelled() and not self.rpc.is_cancelled else _status(call)
        self.advance(status)

    def notify(self) -> None:
        with self.changed:
            self.changed.notify_all()

    def end(self, status: Status) -> bool:
        with self.changed:
            if self.status:
                return False
            self.status, callbacks, self.callbacks = status, self.callbacks, []
            self.rpc.is_cancelled |= status is CANCELLED
            self.changed.notify_all()
        if self.rpc.is_cancelled and self.call:
            self.call.cancel()
        for callback in callbacks:
            try:
                callback()
            except Exception:
                _logger.exception("a gRPC call's callback failed")
        return True

    def after(self, call: Any, timeout: float | None = None) -> Any:
        """Waits for an attempt other than ``call``; ``None`` if none follows."""
        with self.changed:
            self.changed.wait_for(lambda: self.call is not call or self.status, timeout)
            return None if self.call is call else self.call

    def wait(self, timeout: float | None = None) -> Status:
        with self.changed:
            if status := self.changed.wait_for(lambda: self.status, timeout):
                return status
        raise grpc.FutureTimeoutError


class Call(grpc.RpcError, grpc.Call, _Future):
    """As in grpcio, one object is the future, the iterator of responses and the error."""

    def __init__(self, driver: _Driver) -> None:
        self._driver, self.args = driver, ()

    def __del__(self) -> None:
        self.cancel()

    def __repr__(self) -> str:
        status = self._driver.status
        return f"<RPC {self._driver.rpc.method.path}: {f'{status.code}: {status.details}' if status else 'running'}>"

    __str__ = __repr__

    def __iter__(self) -> Call:
        return self

    def __next__(self) -> Any:
        driver, call = self._driver, None
        while call := driver.after(call):
            with driver.reading, suppress(grpc.RpcError, StopIteration):
                message = next(call)
                driver.rpc.has_message = True
                return message
            # grpcio runs no callback when a response cannot be deserialized.
            driver.notify()
        raise StopIteration if self.code() is grpc.StatusCode.OK else driver.error or self

    next = __next__

    def initial_metadata(self) -> Any:
        call = self._driver.after(None)
        while call and not call.initial_metadata() and not self._driver.rpc.has_message:
            call = self._driver.after(call, STATUS_LAG) or (call.done() and self._driver.after(call))
        return call.initial_metadata() if call else ()

    def trailing_metadata(self) -> Any:
        return self._driver.wait().trailing_metadata

    def code(self) -> grpc.StatusCode:
        return self._driver.wait().code

    def details(self) -> str:
        return self._driver.wait().details

    def debug_error_string(self) -> str:
        # After an error on this side, grpcio's own method never returns.
        return f"{self.code().name}:{self.details()}"

    def time_remaining(self) -> Any:
        return self._driver.rpc.time_remaining()

    def cancel(self) -> bool:
        return self._driver.end(CANCELLED)

    def cancelled(self) -> bool:
        return self._driver.status is CANCELLED

    def done(self) -> bool:
        return self._driver.status is not None

    def running(self) -> bool:
        return not self.done()

    is_active = running

    def result(self, timeout: float | None = None) -> Any:
        if error := self.exception(timeout):
            raise error
        return self._driver.call.result()

    def exception(self, timeout: float | None = None) -> Exception | None:
        if (status := self._driver.wait(timeout)) is CANCELLED:
            raise grpc.FutureCancelledError
        return None if status.code is grpc.StatusCode.OK else self._driver.error or self

    def traceback(self, timeout: float | None = None) -> TracebackType | None:
        try:
            self.result(timeout)
        except grpc.RpcError as error:
            return error.__traceback__
        return None

    def add_callback(self, callback: Callable[[], object]) -> bool:
        with self._driver.changed:
            if is_running := self.running():
                self._driver.callbacks.append(callback)
            return is_running

    def add_done_callback(self, fn: Callable[[Call], object]) -> None:
        if not self.add_callback(lambda: fn(self)):
            fn(self)
