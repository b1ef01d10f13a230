"""Running a scheduled job on one of many replicas."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime

from quorate import _loop, _quorate
from quorate._async_handles import AsyncWork
from quorate._jobs import await_job
from quorate._limits import HoldLimits, start_limits
from quorate._ownership import hand_over
from quorate._tasks import check_in_task
from quorate._values import Duration


class AsyncRun(AsyncWork):
    """The right to run a job for one scheduled time. An ``async with`` block records it as done, unless an exception
    ends the block, which releases it."""

    _consequence = "the run was released to other replicas"
    _kind = "the run of"

    def __init__(self, guard: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self.name = guard.name

    async def done(self) -> None:
        """Records that the job has run. Raises ``LockLostError`` if the run was lost or released before."""
        await _loop.run(self._guard.finish(None))

    async def release(self) -> None:
        """Lets another replica run the job."""
        await self._give_up()


class AsyncOnce:
    """One scheduled time of a job."""

    def __init__(
        self,
        core: _quorate.Core,
        name: str,
        scheduled: datetime | float,
        ttl: Duration,
        timeout: Duration | None,
        limits: HoldLimits | None = None,
    ) -> None:
        self._core = core
        self._limits = limits
        self._once = _quorate.Once(core, name, scheduled, ttl, timeout)
        self.name = name

    async def acquire(self, *, cancel_on_loss: bool = True, keep: bool = True) -> AsyncRun | None:
        """The right to run the job, or ``None`` if it is done. Waits while another replica runs it. Raises
        ``QuorateTimeoutError``. ``keep=False``: end it when its last reference goes.

        With asyncio, ``cancel_on_loss`` cancels the task of the run's block when the run is lost.
        """
        guard = await _loop.run(self._once.acquire(start_limits(self._limits, check_in_task)))
        return None if guard is None else hand_over(AsyncRun(guard, cancel_on_loss), self._core, keep)

    async def run(self, job: Callable[[AsyncRun], object], *, cancel_on_loss: bool = True) -> bool:
        """Calls ``job(run)`` in the run's ``async with`` block, and returns ``True``; or ``False`` if the job is done.
        Raises ``LockLostError`` if the run was lost, or ``job`` released it.

        With asyncio, the result of ``job`` is awaited if it is awaitable.
        """
        run = await self.acquire(cancel_on_loss=cancel_on_loss)
        if run is None:
            return False
        async with run:
            await await_job(job, run)
        await run.done()  # The block has recorded the run, unless the job released it.
        return True
