"""Scheduled jobs."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timezone, tzinfo
from functools import partial

from quorate import _quorate
from quorate._async_handles import AsyncWork
from quorate._errors import InvalidArgumentError
from quorate._limits import HoldLimits, start_limits
from quorate._runner import Tasks
from quorate._tasks import check_in_task
from quorate._values import Duration


class AsyncScheduledRun(AsyncWork):
    """The run of one scheduled time. It has a fencing token, reports its loss and offers fenced writes."""

    _kind = "the run of"

    def __init__(self, guard: _quorate.Guard, time: float, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self._time = time

    @property
    def name(self) -> str:
        return self._guard.name

    @property
    def scheduled(self) -> datetime:
        """The time that this run is for, in UTC. It is the same on every replica."""
        return datetime.fromtimestamp(self._time, timezone.utc)


def _zone_name(zone: str | tzinfo) -> str:
    name = "UTC" if zone is timezone.utc else getattr(zone, "key", zone)
    if not isinstance(name, str):
        raise InvalidArgumentError(f"the zone must be a name such as 'Europe/London', or its ZoneInfo, not {zone!r}")
    return name


class AsyncSchedule:
    """A job whose scheduled times each run on one of all replicas."""

    def __init__(
        self,
        core: _quorate.Core,
        name: str,
        when: Duration,
        zone: str | tzinfo,
        grace: Duration | None,
        overlap: bool,
        ttl: Duration | None,
        limits: HoldLimits | None,
    ) -> None:
        self._limits = limits
        self._schedule = _quorate.Schedule(core, name, when, _zone_name(zone), grace, overlap, ttl)
        self.name = name

    def stop(self) -> None:
        """Makes every ``run`` of this object return once its runs are finished, also a later one. This never waits,
        so any thread and a signal handler can call it."""
        self._schedule.stop()

    async def run(self, job: Callable[[AsyncScheduledRun], object], *, cancel_on_loss: bool = True) -> None:
        """Calls ``job(run)`` for each time that falls to this replica, through any outage.

        An exception is logged and recorded, and that time is not repeated. A run that is lost, or fails in an outage,
        starts again. This ends as ``Queue.run`` does: after ``stop()``, SIGTERM or Ctrl-C, or with ``ClosedError``.

        With asyncio, jobs run as those of ``AsyncQueue.run`` do.
        """
        runner = self._schedule.runner(start_limits(self._limits, check_in_task))
        await Tasks(runner, partial(AsyncScheduledRun, cancel_on_loss=cancel_on_loss), job).run()
