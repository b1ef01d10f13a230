"""Elections, and the loop that runs a job whenever this program leads."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar, cast

from quorate import _loop, _quorate
from quorate._async_handles import AsyncLeadership
from quorate._errors import CancelledError
from quorate._limits import HoldLimits, start_limits
from quorate._ownership import hand_over
from quorate._runner import Tasks
from quorate._tasks import AsyncStream, Entering, check_in_task
from quorate._values import Duration, Leader

T = TypeVar("T")


class AsyncElection:
    """One leader at a time, known to all who ask."""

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

    def campaign(
        self, value: str | bytes, *, timeout: Duration | None = None, cancel_on_loss: bool = True, keep: bool = True
    ) -> Entering[AsyncLeadership]:
        """Waits to become the leader, in the order of arrival; others then see ``value``.

        ``timeout``: seconds to wait; 0 tries once.
        ``keep=False``: end it when its last reference goes.

        With asyncio, await it, or enter it with ``async with``: if leadership is lost meanwhile, the block's task is
        cancelled, and leaving it raises ``LockLostError``.
        """

        async def make() -> AsyncLeadership:
            with self._cancellable(start_limits(self._limits, check_in_task)) as limits:
                held = await _loop.run(self._core.campaign(self.name, value, self._ttl, timeout, limits))
                return hand_over(AsyncLeadership(self._core, held, cancel_on_loss), self._core, keep)

        return Entering(make)

    async def run(self, job: Callable[[AsyncLeadership], Awaitable[T]], *, value: str | bytes = "") -> T:
        """Calls ``job(leadership)`` whenever this program becomes the leader, also after outages.

        A thread cannot be interrupted, so a blocking ``job`` must return once ``leadership.lost`` is set, or let a
        fenced write's error escape. No other leader starts before the job has ended. If it returns while leading, or
        raises for another reason than an outage, this resigns and does the same.
        Raises ``ClosedError`` once the client is closed, and ``CancelledError`` after ``cancel()``. SIGTERM and Ctrl-C
        stop it as they do ``Queue.run``, and then have their usual effect.

        With asyncio, a loss cancels ``job``. The next campaign begins once the job has ended, and so have the threads
        and child processes that it was awaiting.
        """
        with self._cancellable(start_limits(self._limits, check_in_task)) as limits:
            runner = self._core.leader_runner(self.name, value, self._ttl, limits)
            loop = Tasks(runner, lambda guard, _: AsyncLeadership(self._core, guard, cancel_on_loss=True), job)
            return cast(T, await loop.lead())

    async def leader(self) -> Leader | None:
        """Who leads now."""
        return await _loop.run(self._core.leader(self.name))

    def observe(self) -> AsyncStream[Leader]:
        """The leader there is, then every new leader and every new value."""
        return AsyncStream(self._core.observe(self.name))
