"""Elections, and the loop that runs a job whenever this program leads, for both clients."""

from __future__ import annotations

import traceback
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from quorate import _loop, _quorate
from quorate._async_handles import AsyncLeadership, AsyncStream, Entering, check_in_task
from quorate._errors import CancelledError, LockLostError
from quorate._jobs import await_job, call_job, code_behind, printable
from quorate._limits import HoldLimits, start_limits
from quorate._ownership import call_site, hand_over
from quorate._sync_handles import Leadership, Stream, check_on_thread
from quorate._values import Duration, Leader

T = TypeVar("T")


class _Turn:
    """Surrounds a leadership's block. It swallows the loss, but not an error that ends ``run``."""

    def __init__(self, turns: _quorate.Turns) -> None:
        self._turns = turns
        self.failure: Exception | None = None

    def continues(self, fence: _quorate.Fence, error: Exception | None = None) -> _quorate.Operation[bool]:
        self.failure, code = error, code_behind(error)
        text = repr(error) if code or error is None else "".join(traceback.format_exception(error))
        return self._turns.continues(fence, None if error is None else (code, printable(text)))

    def __enter__(self) -> _Turn:
        return self

    def __exit__(self, kind: object, error: BaseException | None, _: object) -> bool:
        return isinstance(error, LockLostError) and error is not self.failure


class _BaseElection:
    def __init__(self, core: _quorate.Core, name: str, ttl: Duration, limits: HoldLimits | None = None) -> None:
        self._core = core
        self._ttl = ttl
        self._limits = limits
        self._is_cancelled = False
        #: Those of each call of ``run`` or ``campaign`` in progress.
        self._running: set[_quorate.Limits] = set()
        self.name = name

    def cancel(self) -> None:
        """Makes every ``run`` and ``campaign`` of this object raise ``quorate.CancelledError``, also later ones, and
        leaves the client open. The job of a ``run`` first sees a loss, and no other leader starts until it has ended.
        This never waits, so any thread and a signal handler can call it."""
        self._is_cancelled = True
        for limits in self._running.copy():
            limits.stop()

    @contextmanager
    def _cancellable(self, limits: _quorate.Limits) -> Iterator[_quorate.Limits]:
        self._running.add(limits)
        try:
            if self._is_cancelled:
                raise CancelledError(f'election "{self.name}" was cancelled')
            yield limits
        finally:
            self._running.discard(limits)


class Election(_BaseElection):
    """One leader at a time, known to all who ask."""

    def campaign(self, value: str | bytes, *, timeout: Duration | None = None, keep: bool = True) -> Leadership:
        """Waits to become the leader, in the order of arrival; others then see ``value``.

        ``timeout``: seconds to wait; 0 tries once.
        ``keep=False``: end it when its last reference goes.
        """
        with self._cancellable(start_limits(self._limits, check_on_thread)) as limits:
            leadership = self._core.campaign(self.name, value, self._ttl, timeout, limits).wait()
            return hand_over(Leadership(self._core, leadership), self._core, call_site(), keep)

    def run(self, job: Callable[[Leadership], T], *, value: str | bytes = "") -> T:
        """Calls ``job(leadership)`` whenever this program becomes the leader, also after outages.

        A thread cannot be interrupted, so ``job`` must return once ``leadership.lost`` is set, or let a fenced write's
        error escape. No other leader starts before that. If it returns while leading, or raises for another reason
        than an outage, this resigns and does the same.
        Raises ``ClosedError`` once the client is closed, and ``CancelledError`` after ``cancel()``.
        """
        with self._cancellable(start_limits(self._limits, check_on_thread)) as limits:
            turns = self._core.turns(self.name, value, self._ttl, limits)
            while True:
                leadership = hand_over(Leadership(self._core, turns.next().wait()), self._core, call_site(), False)
                with _Turn(turns) as turn, leadership:
                    try:
                        result: T = call_job(job, leadership)
                    except Exception as error:
                        if turn.continues(leadership._fence, error).wait():
                            raise LockLostError("the turn has ended") from error
                        raise
                    if not turn.continues(leadership._fence).wait():
                        return result

    def leader(self) -> Leader | None:
        """Who leads now."""
        return self._core.leader(self.name).wait()

    def observe(self) -> Stream[Leader]:
        """The leader there is, then every new leader and every new value."""
        return Stream(self._core.observe(self.name))


class AsyncElection(_BaseElection):
    """One leader at a time, known to all who ask."""

    def campaign(
        self, value: str | bytes, *, timeout: Duration | None = None, cancel_on_loss: bool = True, keep: bool = True
    ) -> Entering[AsyncLeadership]:
        """Waits to become the leader, in the order of arrival; others then see ``value``. Await
        it, or enter it with ``async with``: if leadership is lost meanwhile, the block's task is
        cancelled, and leaving it raises ``LockLostError``.

        ``timeout``: seconds to wait; 0 tries once.
        ``keep=False``: end it when its last reference goes.
        """
        site = call_site()

        async def make() -> AsyncLeadership:
            with self._cancellable(start_limits(self._limits, check_in_task)) as limits:
                held = await _loop.run(self._core.campaign(self.name, value, self._ttl, timeout, limits))
                return hand_over(AsyncLeadership(self._core, held, cancel_on_loss), self._core, site, keep)

        return Entering(make)

    async def run(self, job: Callable[[AsyncLeadership], Awaitable[T]], *, value: str | bytes = "") -> T:
        """See ``Election.run``. A loss cancels ``job``. The next campaign begins once the job has ended, and so have
        the threads and child processes that it was awaiting."""
        with self._cancellable(start_limits(self._limits, check_in_task)) as limits:
            turns = self._core.turns(self.name, value, self._ttl, limits)
            while True:
                leadership = AsyncLeadership(self._core, await _loop.run(turns.next()), True)
                with _Turn(turns) as turn:
                    async with leadership:
                        try:
                            result: T = await await_job(job, leadership)
                        except Exception as error:
                            if await _loop.run(turn.continues(leadership._fence, error)):
                                raise LockLostError("the turn has ended") from error
                            raise
                        if not await _loop.run(turn.continues(leadership._fence)):
                            return result

    async def leader(self) -> Leader | None:
        """Who leads now."""
        return await _loop.run(self._core.leader(self.name))

    def observe(self) -> AsyncStream[Leader]:
        """The leader there is, then every new leader and every new value."""
        return AsyncStream(self._core.observe(self.name))
