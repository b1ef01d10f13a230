"""Elections, and the loop that runs a job whenever this program leads, for both clients."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TypeVar

from quorate import _loop, _quorate
from quorate._async_handles import AsyncLeadership, AsyncStream, Entering, check_in_task
from quorate._backoff import pauses
from quorate._deferred import asyncio, futures
from quorate._errors import CancelledError, LockLostError, QuorateError, QuorateTimeoutError, UnavailableError
from quorate._handles import Fenced
from quorate._jobs import await_job, call_job
from quorate._limits import HoldLimits, start_limits
from quorate._logging import notices
from quorate._ownership import call_site, hand_over
from quorate._sync_handles import Leadership, Stream, check_on_thread
from quorate._values import Duration, Leader

T = TypeVar("T")

#: Seconds after which a wait for the last turn's threads is reported.
_THREAD_NOTICE = 10


def _is_outage(error: BaseException | None, depth: int = 4) -> bool:
    """Also looks at the causes of an error, and into a ``TaskGroup``'s."""
    if error is None or depth == 0:
        return False
    group = getattr(error, "exceptions", None)
    if isinstance(group, tuple):
        return all(_is_outage(member, depth - 1) for member in group)
    return isinstance(error, UnavailableError | QuorateTimeoutError) or _is_outage(error.__cause__, depth - 1)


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

    def _ends_only_the_turn(self, leadership: Fenced, error: Exception) -> bool:
        """Whether a job's error comes from the loss of its leadership or from an outage."""
        if leadership.is_lost:
            if not isinstance(error, QuorateError):
                notices.exception("the leader of %r failed after its loss", self.name)
            return True
        if _is_outage(error) and leadership._fence.has_met_outage():
            notices.warning("the leader of %r met an outage, and campaigns again: %s", self.name, error)
            return True
        return False


class Election(_BaseElection):
    """One leader at a time, known to all who ask."""

    def campaign(self, value: str | bytes, *, timeout: Duration | None = None, keep: bool = False) -> Leadership:
        """Waits to become the leader, in the order of arrival; others then see ``value``.

        ``timeout``: seconds to wait; 0 tries once.
        ``keep``: lead without a variable, until ``resign()`` or the client is closed.
        """
        with self._cancellable(start_limits(self._limits, check_on_thread)) as limits:
            return self._campaign(value, limits, timeout, keep)

    def _campaign(
        self, value: str | bytes, limits: _quorate.Limits, timeout: Duration | None = None, keep: bool = False
    ) -> Leadership:
        operation = self._core.campaign(self.name, value, self._ttl, timeout, limits)
        return hand_over(Leadership(self._core, operation.wait()), self._core, call_site(), keep)

    def run(self, job: Callable[[Leadership], T], *, value: str | bytes = "") -> T:
        """Calls ``job(leadership)`` whenever this program becomes the leader, also after outages.

        A thread cannot be interrupted, so ``job`` must return once ``leadership.lost`` is set, or let a fenced write's
        error escape. The next campaign begins only then. If it returns while leading, or raises for another reason
        than an outage, this resigns and does the same.
        Raises ``ClosedError`` once the client is closed, and ``CancelledError`` after ``cancel()``.
        """
        with self._cancellable(start_limits(self._limits, check_on_thread)) as limits:
            while True:
                leadership, failure = self._campaign_through_outages(value, limits), None
                try:
                    with leadership:
                        try:
                            result: T = call_job(job, leadership)
                        except Exception as error:
                            if isinstance(error, LockLostError):
                                # It may concern another lock. An empty fenced write tells.
                                with suppress(QuorateError):
                                    leadership.txn()
                                    failure = error
                            elif self._ends_only_the_turn(leadership, error):
                                continue
                            raise
                        if not leadership.is_lost:
                            return result
                except LockLostError as error:
                    if error is failure:
                        raise

    def _campaign_through_outages(self, value: str | bytes, limits: _quorate.Limits) -> Leadership:
        delays = pauses()
        while True:
            try:
                return self._campaign(value, limits)
            except QuorateError as error:
                if not error.retryable:
                    raise
            time.sleep(next(delays))

    def leader(self) -> Leader | None:
        """Who leads now."""
        return self._core.leader(self.name).wait()

    def observe(self) -> Stream[Leader]:
        """The leader there is, then every new leader and every new value."""
        return Stream(self._core.observe(self.name))


class AsyncElection(_BaseElection):
    """One leader at a time, known to all who ask."""

    #: The calls in threads that have outlived the last turn.
    _late_calls: tuple[futures.Future[None], ...] = ()

    def campaign(
        self, value: str | bytes, *, timeout: Duration | None = None, cancel_on_loss: bool = True, keep: bool = False
    ) -> Entering[AsyncLeadership]:
        """Waits to become the leader, in the order of arrival; others then see ``value``. Await
        it, or enter it with ``async with``: if leadership is lost meanwhile, the block's task is
        cancelled, and leaving it raises ``LockLostError``.

        ``timeout``: seconds to wait; 0 tries once.
        ``keep``: lead without a variable, until ``resign()`` or the client is closed.
        """
        site = call_site()

        async def make() -> AsyncLeadership:
            with self._cancellable(start_limits(self._limits, check_in_task)) as limits:
                return hand_over(await self._campaign(value, limits, timeout, cancel_on_loss), self._core, site, keep)

        return Entering(make)

    async def _campaign(
        self, value: str | bytes, limits: _quorate.Limits, timeout: Duration | None = None, cancel_on_loss: bool = True
    ) -> AsyncLeadership:
        operation = self._core.campaign(self.name, value, self._ttl, timeout, limits)
        return AsyncLeadership(self._core, await _loop.run(operation), cancel_on_loss)

    async def run(self, job: Callable[[AsyncLeadership], Awaitable[T]], *, value: str | bytes = "") -> T:
        """See ``Election.run``. A loss cancels ``job``. The next campaign begins once the job has ended, and so have
        its calls of ``asyncio.to_thread``."""
        with self._cancellable(start_limits(self._limits, check_in_task)) as limits:
            while True:
                await self._await_late_calls()
                leadership, failure = await self._campaign_through_outages(value, limits), None
                try:
                    async with leadership:
                        try:
                            result: T = await await_job(job, leadership)
                        except Exception as error:
                            if isinstance(error, LockLostError):
                                # It may concern another lock. An empty fenced write tells.
                                with suppress(QuorateError):
                                    await leadership.txn()
                                    failure = error
                            elif self._ends_only_the_turn(leadership, error):
                                # Only a block that fails waits for all of its threads.
                                raise LockLostError("the turn has ended") from error
                            raise
                        if not leadership.is_lost:
                            return result
                except LockLostError as error:
                    if error is failure:
                        raise
                finally:
                    self._late_calls = leadership._late_calls

    async def _await_late_calls(self) -> None:
        calls = {asyncio.wrap_future(call) for call in self._late_calls}
        if calls and (await asyncio.wait(calls, timeout=_THREAD_NOTICE))[1]:
            notices.warning("election %r waits for a thread of its last turn; make it return on a loss", self.name)
            await asyncio.wait(calls)

    async def _campaign_through_outages(self, value: str | bytes, limits: _quorate.Limits) -> AsyncLeadership:
        delays = pauses()
        while True:
            try:
                return await self._campaign(value, limits)
            except QuorateError as error:
                if not error.retryable:
                    raise
            await asyncio.sleep(next(delays))

    async def leader(self) -> Leader | None:
        """Who leads now."""
        return await _loop.run(self._core.leader(self.name))

    def observe(self) -> AsyncStream[Leader]:
        """The leader there is, then every new leader and every new value."""
        return AsyncStream(self._core.observe(self.name))
