"""The parts of the asyncio client that only work with tasks. ``_threads.py`` has their blocking counterparts."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextlib import suppress
from functools import cached_property
from types import TracebackType
from typing import Any, ClassVar, Generic, TypeVar

from quorate import _loop, _quorate
from quorate._async_held import _AsyncHeld, _AsyncRenewed
from quorate._deferred import asyncio
from quorate._errors import ForkedClientError, LockLostError, QuorateError, QuorateTimeoutError
from quorate._handles import Fenced, Losable
from quorate._logging import logger
from quorate._values import (
    Duration,
    WatchBatch,
)

T = TypeVar("T")
Held = TypeVar("Held", bound=_AsyncHeld)
Guard = TypeVar("Guard", bound="AsyncGuarded")


class AsyncStream(Generic[T]):
    """An async iterator. It ends when it or its client is closed."""

    def __init__(self, stream: _quorate.Stream[T]) -> None:
        self._stream = stream
        #: What came at the moment its reader was cancelled: an item, or an error.
        self._unread: list[tuple[T | None, BaseException | None]] = []

    def __aiter__(self) -> AsyncStream[T]:
        return self

    async def __anext__(self) -> T:
        item = await self.next()
        if item is None:
            raise StopAsyncIteration
        return item

    async def next(self, timeout: Duration | None = None) -> T | None:
        """The next item, or ``None`` at the end. Raises ``QuorateTimeoutError`` after ``timeout``
        seconds; the stream stays open, and loses no item."""
        if not self._unread:
            return await _loop.run(self._stream.next(timeout), self._keep)
        item, error = self._unread.pop(0)
        if error is not None:
            raise error
        return item

    def _keep(self, item: T | None, error: BaseException | None) -> None:
        if not isinstance(error, QuorateTimeoutError):
            self._unread.append((item, error))

    async def close(self) -> None:
        """Ends it, also for a task that waits for the next item."""
        self._stream.close()

    async def __aenter__(self) -> AsyncStream[T]:
        return self

    async def __aexit__(self, *_: object) -> None:
        with suppress(ForkedClientError):
            self._stream.close()


class AsyncWatch(AsyncStream[WatchBatch]):
    """The changes of keys. ``await`` and ``async with`` wait until a server has the watch."""

    def __init__(self, stream: _quorate.Stream[WatchBatch], core: _quorate.Core | None) -> None:
        """``core`` is ``None`` for a watch with a start revision, which need not wait."""
        super().__init__(stream)
        self._core = core

    def __await__(self) -> Generator[Any, None, AsyncWatch]:
        return self.__aenter__().__await__()

    async def __aenter__(self) -> AsyncWatch:
        if self._core is not None:
            await _loop.run(self._core.watches_started())
            self._core = None
        return self


def watching(stream: _quorate.Stream[WatchBatch], core: _quorate.Core | None) -> AsyncWatch:
    """The result of ``AsyncClient.watch``."""
    return AsyncWatch(stream, core)


class _LossWatch:
    """Cancels the task that made it when something is lost, as ``asyncio.timeout`` does when the
    time is up."""

    def __init__(self, handle: Losable) -> None:
        task = asyncio.current_task()
        assert task is not None, "a context manager is entered by a task"
        self._task = task
        self._cancelling = self._cancel_requests()
        self._fired = False
        self._watching = asyncio.ensure_future(self._watch(handle))

    def _cancel_requests(self) -> int:
        return self._task.cancelling() if sys.version_info >= (3, 11) else 0

    async def _watch(self, handle: Losable) -> None:
        if await _loop.run(handle.wait_lost(None)):
            self._fired = True
            self._task.cancel()

    async def end(self, error: BaseException | None) -> bool:
        """Stops watching. Whether the loss, and nothing else, cancelled the task."""
        self._watching.cancel()
        if not self._fired:
            return False
        if not isinstance(error, asyncio.CancelledError):
            # The cancellation may be on its way still: let it arrive here.
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(0)
        if sys.version_info >= (3, 11):
            self._task.uncancel()
        return self._cancel_requests() <= self._cancelling


class Entering(Coroutine[Any, Any, Held], Generic[Held]):
    """To be awaited, run as a task, or entered with ``async with``."""

    def __init__(self, make: Callable[[], Awaitable[Held]]) -> None:
        self._make = make
        self._entered: Held | None = None

    def __await__(self) -> Generator[Any, None, Held]:
        return self._make().__await__()

    @cached_property
    def _steps(self) -> Generator[Any, None, Held]:
        return self.__await__()

    def send(self, value: None, /) -> Any:
        return self._steps.send(value)

    def throw(self, *error: Any) -> Any:
        return self._steps.throw(*error)

    def close(self) -> None:
        self._steps.close()

    async def __aenter__(self) -> Held:
        held = await self._make()
        self._entered = held
        return await held.__aenter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        held, self._entered = self._entered, None
        assert held is not None, "it is left only after it was entered"
        await held.__aexit__(kind, error, traceback)


class AsyncGuarded(Fenced, _AsyncRenewed):
    """Guards a block, whose task a loss may cancel."""

    #: The guard's kind, for errors.
    _kind: ClassVar[str]
    _watch: _LossWatch | None = None

    def __init__(self, guard: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(guard)
        self._cancel_on_loss = cancel_on_loss

    def _lost_error(self) -> QuorateError:
        return LockLostError(f'{self._kind} "{self._guard.name}" was lost; the block was cancelled')

    async def __aenter__(self: Guard) -> Guard:
        self._begin_block(is_async=True)
        if self._cancel_on_loss:
            self._watch = _LossWatch(self._guard)
        return self

    async def _was_cancelled_by_loss(self, error: BaseException | None) -> bool:
        watch, self._watch = self._watch, None
        return watch is not None and await watch.end(error)

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        is_lost = await self._was_cancelled_by_loss(error)
        if not self._releases_later(error):
            if is_lost:
                _loop.start(self._guard.unlock())
            else:
                await self._end_block(error)
        if is_lost and (error is None or isinstance(error, asyncio.CancelledError)):
            raise self._lost_error() from None


def task_id() -> int:
    return id(asyncio.current_task())


#: A loop does not keep its tasks alive.
_checking: set[asyncio.Task[None]] = set()


def check_in_task(checks: _quorate.Stream[_quorate.Check], healthy: Callable[[], object]) -> None:
    task = asyncio.create_task(_answer(AsyncStream(checks), healthy))
    _checking.add(task)
    task.add_done_callback(_checking.discard)


async def _answer(questions: AsyncStream[_quorate.Check], healthy: Callable[[], object]) -> None:
    # Only the end of the program, or a fork, fails it.
    with suppress(QuorateError):
        async for question in questions:
            # In a task of its own: if that is cancelled, the checks go on.
            (answer,) = await asyncio.gather(_within(question, healthy), return_exceptions=True)
            if isinstance(answer, BaseException):
                logger.error("a health check raised an exception", exc_info=answer)
            question.report(None if answer is None else answer is True)


async def _within(question: _quorate.Check, healthy: Callable[[], object]) -> bool | None:
    result = healthy()
    if inspect.isawaitable(result):
        result = await asyncio.wait_for(result, question.patience())
    return None if result is None else bool(result)
