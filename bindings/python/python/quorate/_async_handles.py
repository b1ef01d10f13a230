"""What the client for asyncio hands out, to be read from or held: streams, locks, registrations."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from types import TracebackType
from typing import Any, ClassVar, Generic, TypeVar

from quorate import _loop, _quorate
from quorate._deferred import asyncio
from quorate._errors import ForkedClientError, LockLostError, QuorateError, QuorateTimeoutError
from quorate._handles import Fenced, Leased, Losable, Registered, Renewed, not_given_up, registering
from quorate._limits import HoldLimits, start_limits
from quorate._logging import logger
from quorate._ownership import Acquisitions, hand_over
from quorate._values import (
    Duration,
    HasId,
    InstanceStatus,
    LeaseInfo,
    PutResult,
    RemovalReason,
    TxnResult,
    WatchBatch,
)

T = TypeVar("T")
Self = TypeVar("Self", bound="_AsyncHeld")
Held = TypeVar("Held", bound="_AsyncHeld")
Guard = TypeVar("Guard", bound="AsyncFenced")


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
        try:
            self._stream.close()
        except ForkedClientError:
            pass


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


class AsyncLostSignal:
    """Tells of a loss, as an ``asyncio.Event`` would."""

    def __init__(self, handle: Renewed) -> None:
        self._handle = handle

    def is_set(self) -> bool:
        return self._handle.is_lost

    async def wait(self, timeout: Duration | None = None) -> bool:
        """Waits until it is lost; ``False`` when the seconds are up or it was given up."""
        return await _loop.run(self._handle._losable.wait_lost(timeout))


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
            try:
                await asyncio.sleep(0)
            except asyncio.CancelledError:
                pass
        if sys.version_info >= (3, 11):
            self._task.uncancel()
        return self._cancel_requests() <= self._cancelling


class _AsyncHeld:
    """Something that is held until it is given up; as a context manager, until the end of its
    block."""

    async def _give_up(self) -> None:
        raise NotImplementedError

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._end_block(error)

    async def _end_block(self, error: BaseException | None) -> None:
        try:
            await self._give_up()
        except QuorateError as failure:
            not_given_up(failure, error)


class _AsyncRenewed(Renewed, _AsyncHeld):
    @property
    def lost(self) -> AsyncLostSignal:
        """Set when it is lost."""
        return AsyncLostSignal(self)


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


class AsyncFenced(Fenced, _AsyncRenewed):
    """Guards a block, and offers fenced writes."""

    #: The guard's kind, for errors.
    _kind: ClassVar[str]
    _watch: _LossWatch | None = None

    def __init__(self, guard: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(guard)
        self._cancel_on_loss = cancel_on_loss

    def _lost_error(self) -> QuorateError:
        return LockLostError(f'{self._kind} "{self._guard.name}" was lost; the block was cancelled')

    async def _give_up(self) -> None:
        await _loop.run(self._guard.unlock())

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

    async def put(
        self,
        key: str | bytes,
        value: str | bytes,
        *,
        lease: HasId | int | None = None,
        previous: bool = False,
    ) -> PutResult:
        """Writes a key if the server finds that this is still held. Otherwise it writes nothing and
        raises ``LockLostError``."""
        return await _loop.run(self._guard.put(key, value, lease, previous))

    async def txn(
        self,
        when: Iterable[_quorate.Compare] = (),
        then: Iterable[_quorate.Op] = (),
        otherwise: Iterable[_quorate.Op] = (),
    ) -> TxnResult:
        """Runs a transaction if the server finds that this is still held. Otherwise it runs neither
        branch and raises ``LockLostError``."""
        return await _loop.run(self._guard.txn(list(when), list(then), list(otherwise)))


class AsyncWork(AsyncFenced):
    """A claim, run or participant. Its ``async with`` block completes it, unless an exception or a
    cancellation ends the block, which releases it."""

    #: Limits the completion at the end of a block.
    _timeout: Duration | None = None
    _completes = True

    async def _end_block(self, error: BaseException | None) -> None:
        if error is not None:
            return await super()._end_block(error)
        # Other failures are raised, because a completion does not continue in the background.
        with suppress(ForkedClientError):
            if not self._guard.is_released():
                await _loop.run(self._guard.finish(self._timeout))


class AsyncLockGuard(AsyncFenced):
    """A held lock, permit or barrier, renewed in the background."""

    _consequence = "the lock was released"
    _kind = "lock"

    def __init__(self, guard: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self.name = guard.name

    async def unlock(self) -> None:
        """Releases the lock; the next in line has it when this returns. Does nothing the second
        time. Raises ``LockLostError`` if it was lost before."""
        await self._give_up()


class AsyncLock:
    """A lock or a semaphore's permit to be acquired: ``async with client.lock("name") as guard:``.
    The block is never entered without it. If it is lost meanwhile, the block's task is cancelled,
    and leaving the block raises ``LockLostError``."""

    def __init__(
        self,
        core: _quorate.Core,
        name: str,
        request: Callable[[_quorate.Limits], _quorate.Operation[_quorate.Guard]],
        cancel_on_loss: bool,
        limits: HoldLimits | None = None,
    ) -> None:
        self._core = core
        self._request = request
        self._limits = limits
        self._cancel_on_loss = cancel_on_loss
        self._acquisitions: Acquisitions[AsyncLockGuard] = Acquisitions(name)
        self.name = name

    async def acquire(self, *, keep: bool = True) -> AsyncLockGuard:
        """Waits for the lock, first come, first served. Raises ``QuorateTimeoutError``.

        It is held until it is released, or the client is closed.
        ``keep=False``: end it when its last reference goes.
        """
        held = await _loop.run(self._request(start_limits(self._limits, check_in_task)))
        guard = AsyncLockGuard(held, self._cancel_on_loss)
        self._acquisitions.add(guard, id(asyncio.current_task()))
        return hand_over(guard, self._core, keep)

    async def release(self) -> None:
        """Releases the lock that this object acquired. Raises ``LockLostError`` if it was lost
        before, and ``FailedPreconditionError`` if it is not held."""
        await self._acquisitions.to_release(id(asyncio.current_task())).unlock()

    async def __aenter__(self) -> AsyncLockGuard:
        guard = await self.acquire()
        self._acquisitions.enter_block(guard, id(asyncio.current_task()))
        return await guard.__aenter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        guard = self._acquisitions.leave_block(id(asyncio.current_task()))
        await guard.__aexit__(kind, error, traceback)


class AsyncLeadership(AsyncFenced):
    """Leadership, renewed in the background."""

    _consequence = "the leadership was resigned"
    _kind = "leadership of"

    def __init__(self, core: _quorate.Core, leadership: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(leadership, cancel_on_loss)
        self._core = core
        self.name = leadership.name

    def register(
        self,
        service: str,
        address: str | int,
        *,
        id: str | None = None,
        weight: int | str = 100,
        zone: str = "",
        version: str = "",
        metadata: Mapping[str, str] | None = None,
        status: InstanceStatus = "up",
        ttl: Duration = 10.0,
        keep: bool = True,
    ) -> Entering[AsyncRegistration]:
        """Like the client's ``register``, but the instance is listed only while this leadership is
        held, with the token in its metadata as ``quorate.leader.token``. Raises ``LockLostError``."""
        instance = service, address, id, weight, zone, version, metadata, status, ttl

        async def make() -> AsyncRegistration:
            registered = await _loop.run(registering(self._core, *instance, self._guard))
            return hand_over(AsyncRegistration(registered), self._core, keep)

        return Entering(make)

    async def proclaim(self, value: str | bytes) -> None:
        """Changes what others see of the leader. Raises ``LockLostError``."""
        await _loop.run(self._guard.proclaim(value))

    async def resign(self) -> None:
        """Gives leadership up; the next in line leads when this returns. Does nothing the second
        time. Raises ``LockLostError`` if it was lost before."""
        await self._give_up()


class AsyncLease(Leased, _AsyncRenewed):
    """A lease, renewed in the background; keys put with it are deleted when it ends."""

    async def revoke(self) -> None:
        """Ends it now. Does nothing the second time. Raises ``SessionExpiredError`` if it had
        ended before."""
        await _loop.run(self._lease.revoke())

    async def time_to_live(self) -> LeaseInfo | None:
        """What is left of it; ``None`` if it has ended."""
        return await _loop.run(self._core.lease_time_to_live(self.id))

    _give_up = revoke


class AsyncRegistration(Registered, _AsyncHeld):
    """A registered instance. It stays registered, through broken connections and restarted
    servers, until it is deregistered or its client is closed."""

    async def wait_evicted(self, timeout: Duration | None = None) -> RemovalReason | None:
        """Waits until somebody else removes or replaces it, and says why; ``None`` when the seconds
        are up or it was deregistered."""
        return self.evicted if await _loop.run(self._registration.wait_evicted(timeout)) else None

    async def update(
        self,
        *,
        status: InstanceStatus | None = None,
        weight: int | str | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Changes what is given; ``metadata`` replaces all of it."""
        changed = None if metadata is None else dict(metadata)
        await _loop.run(self._registration.update(status, weight, changed))

    def check(self, healthy: Callable[[], Awaitable[bool]], *, interval: Duration = 3.0) -> None:
        """Awaits ``healthy()`` in a task, now and every ``interval`` seconds, for as long as the
        instance is registered, in the place of any check before. ``True`` makes the instance up.
        ``False``, an exception, or no answer within the interval (at least 2 s) make one down that
        is up. One that is draining stays so."""
        check_in_task(self._registration.checks(interval), healthy)

    async def deregister(self) -> None:
        """Removes the instance; does nothing the second time."""
        await _loop.run(self._registration.deregister())

    _give_up = deregister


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
