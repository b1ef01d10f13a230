"""What the client that blocks hands out, to be read from or held: streams, locks, registrations."""

from __future__ import annotations

import inspect
import queue
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from types import TracebackType
from typing import Generic, TypeVar

from quorate import _quorate
from quorate._errors import ForkedClientError, QuorateError
from quorate._handles import Fenced, Leased, Registered, Renewed, not_given_up, registering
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
)

T = TypeVar("T")
Self = TypeVar("Self", bound="_Held")
Guard = TypeVar("Guard", bound="_Fenced")


class Stream(Generic[T]):
    """An iterator that waits for what comes next. It ends when it or its client is closed."""

    def __init__(self, stream: _quorate.Stream[T]) -> None:
        self._stream = stream

    def __iter__(self) -> Stream[T]:
        return self

    def __next__(self) -> T:
        item = self.next()
        if item is None:
            raise StopIteration
        return item

    def next(self, timeout: Duration | None = None) -> T | None:
        """The next item, or ``None`` at the end. Raises ``QuorateTimeoutError`` after ``timeout``
        seconds; the stream stays open, and loses no item."""
        return self._stream.next(timeout).wait()

    def close(self) -> None:
        """Ends it, also for a thread that waits for the next item."""
        self._stream.close()

    def __enter__(self) -> Stream[T]:
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.close()
        except ForkedClientError:
            pass


class LostSignal:
    """Tells of a loss, as a ``threading.Event`` would."""

    def __init__(self, handle: Renewed) -> None:
        self._handle = handle

    def is_set(self) -> bool:
        return self._handle.is_lost

    def wait(self, timeout: Duration | None = None) -> bool:
        """Waits until it is lost; ``False`` when the seconds are up or it was given up."""
        return self._handle._losable.wait_lost(timeout).wait()


class _Held:
    """Something that is held until it is given up; as a context manager, until the end of its
    block."""

    def _give_up(self) -> None:
        raise NotImplementedError

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._end_block(error)

    def _end_block(self, error: BaseException | None) -> None:
        try:
            self._give_up()
        except QuorateError as failure:
            not_given_up(failure, error)


class _Renewed(Renewed, _Held):
    @property
    def lost(self) -> LostSignal:
        """Set when it is lost."""
        return LostSignal(self)


class _Fenced(Fenced, _Renewed):
    """Offers fenced writes."""

    def __enter__(self: Guard) -> Guard:
        self._begin_block(is_async=False)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if not self._releases_later(error):
            self._end_block(error)

    def _give_up(self) -> None:
        self._guard.unlock().wait()

    def put(
        self,
        key: str | bytes,
        value: str | bytes,
        *,
        lease: HasId | int | None = None,
        previous: bool = False,
    ) -> PutResult:
        """Writes a key if the server finds that this is still held. Otherwise it writes nothing and
        raises ``LockLostError``."""
        return self._guard.put(key, value, lease, previous).wait()

    def txn(
        self,
        when: Iterable[_quorate.Compare] = (),
        then: Iterable[_quorate.Op] = (),
        otherwise: Iterable[_quorate.Op] = (),
    ) -> TxnResult:
        """Runs a transaction if the server finds that this is still held. Otherwise it runs neither
        branch and raises ``LockLostError``."""
        return self._guard.txn(list(when), list(then), list(otherwise)).wait()


class Work(_Fenced):
    """A claim, run or participant. Its ``with`` block completes it, unless an exception ends the
    block, which releases it."""

    #: Limits the completion at the end of a block.
    _timeout: Duration | None = None
    _completes = True

    def _end_block(self, error: BaseException | None) -> None:
        if error is not None:
            return super()._end_block(error)
        # Other failures are raised, because a completion does not continue in the background.
        with suppress(ForkedClientError):
            if not self._guard.is_released():
                self._guard.finish(self._timeout).wait()


class LockGuard(_Fenced):
    """A held lock, permit or barrier, renewed in the background."""

    _consequence = "the lock was released"

    def __init__(self, guard: _quorate.Guard) -> None:
        super().__init__(guard)
        self.name = guard.name

    def unlock(self) -> None:
        """Releases the lock; the next in line has it when this returns. Does nothing the second
        time. Raises ``LockLostError`` if it was lost before."""
        self._give_up()


class Lock:
    """A lock or a semaphore's permit to be acquired: ``with client.lock("name") as guard:``. The block
    is never entered without it; if it was lost meanwhile, leaving the block raises ``LockLostError``."""

    def __init__(
        self,
        core: _quorate.Core,
        name: str,
        request: Callable[[_quorate.Limits], _quorate.Operation[_quorate.Guard]],
        limits: HoldLimits | None = None,
    ) -> None:
        self._core = core
        self._request = request
        self._limits = limits
        self._acquisitions: Acquisitions[LockGuard] = Acquisitions(name)
        self.name = name

    def acquire(self, *, keep: bool = True) -> LockGuard:
        """Waits for the lock, first come, first served. Raises ``QuorateTimeoutError``.

        It is held until it is released, or the client is closed.
        ``keep=False``: end it when its last reference goes.
        """
        guard = LockGuard(self._request(start_limits(self._limits, check_on_thread)).wait())
        self._acquisitions.add(guard, threading.get_ident())
        return hand_over(guard, self._core, keep)

    def release(self) -> None:
        """Releases the lock that this object acquired. Raises ``LockLostError`` if it was lost
        before, and ``FailedPreconditionError`` if it is not held."""
        self._acquisitions.to_release(threading.get_ident()).unlock()

    def __enter__(self) -> LockGuard:
        guard = self.acquire()
        self._acquisitions.enter_block(guard, threading.get_ident())
        return guard.__enter__()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._acquisitions.leave_block(threading.get_ident()).__exit__(kind, error, traceback)


class Leadership(_Fenced):
    """Leadership, renewed in the background."""

    _consequence = "the leadership was resigned"

    def __init__(self, core: _quorate.Core, leadership: _quorate.Guard) -> None:
        super().__init__(leadership)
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
    ) -> Registration:
        """Like the client's ``register``, but the instance is listed only while this leadership is
        held, with the token in its metadata as ``quorate.leader.token``. Raises ``LockLostError``."""
        instance = service, address, id, weight, zone, version, metadata, status, ttl
        registration = Registration(registering(self._core, *instance, self._guard).wait())
        return hand_over(registration, self._core, keep)

    def proclaim(self, value: str | bytes) -> None:
        """Changes what others see of the leader. Raises ``LockLostError``."""
        self._guard.proclaim(value).wait()

    def resign(self) -> None:
        """Gives leadership up; the next in line leads when this returns. Does nothing the second
        time. Raises ``LockLostError`` if it was lost before."""
        self._give_up()


class Lease(Leased, _Renewed):
    """A lease, renewed in the background; keys put with it are deleted when it ends."""

    def revoke(self) -> None:
        """Ends it now. Does nothing the second time. Raises ``SessionExpiredError`` if it had
        ended before."""
        self._lease.revoke().wait()

    def time_to_live(self) -> LeaseInfo | None:
        """What is left of it; ``None`` if it has ended."""
        return self._core.lease_time_to_live(self.id).wait()

    _give_up = revoke


class Registration(Registered, _Held):
    """A registered instance. It stays registered, through broken connections and restarted
    servers, until it is deregistered or its client is closed."""

    def wait_evicted(self, timeout: Duration | None = None) -> RemovalReason | None:
        """Waits until somebody else removes or replaces it, and says why; ``None`` when the seconds
        are up or it was deregistered."""
        return self.evicted if self._registration.wait_evicted(timeout).wait() else None

    def update(
        self,
        *,
        status: InstanceStatus | None = None,
        weight: int | str | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Changes what is given; ``metadata`` replaces all of it."""
        changed = None if metadata is None else dict(metadata)
        self._registration.update(status, weight, changed).wait()

    def check(self, healthy: Callable[[], bool], *, interval: Duration = 3.0) -> None:
        """Calls ``healthy`` on a thread, now and every ``interval`` seconds, for as long as the
        instance is registered, in the place of any check before. ``True`` makes the instance up.
        ``False``, an exception, or no answer within the interval (at least 2 s) make one down that
        is up. One that is draining stays so. A call that hangs is overtaken after about 10 s."""
        check_on_thread(self._registration.checks(interval), healthy)

    def deregister(self) -> None:
        """Removes the instance; does nothing the second time."""
        self._registration.deregister().wait()

    _give_up = deregister


def check_on_thread(checks: _quorate.Stream[_quorate.Check], healthy: Callable[[], object]) -> None:
    """The calls stay on one thread, which may have its own connections, until one of them hangs."""
    questions: queue.Queue[_quorate.Check | None] = queue.Queue()
    idle = threading.Semaphore(0)

    def answer() -> None:
        # Only the end of the program, or a fork, fails it.
        with suppress(QuorateError):
            while question := questions.get():
                result = _result(healthy)
                idle.release()
                question.report(result)
        questions.put(None)

    def dispatch() -> None:
        # At the end of the program, no thread can start.
        with suppress(QuorateError, RuntimeError):
            for question in Stream(checks):
                if not idle.acquire(blocking=False):
                    threading.Thread(target=answer, name="quorate-check", daemon=True).start()
                questions.put(question)
        questions.put(None)

    threading.Thread(target=dispatch, name="quorate-check", daemon=True).start()


def _result(healthy: Callable[[], object]) -> bool | None:
    try:
        result = healthy()
        if inspect.isawaitable(result):
            raise TypeError("an async health check requires an AsyncClient")
        return None if result is None else bool(result)
    except Exception:
        logger.exception("a health check raised an exception")
        return False
