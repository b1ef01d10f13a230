"""APScheduler 3 on several replicas: ``scheduler.add_executor(quorate.apscheduler.Executor(client, "shop"))``.

Every replica keeps its own clock and job store. For each time, one runs the job under ``once``, and the others wait in
order to take over.
"""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime, timezone
from functools import lru_cache, partial
from inspect import ismethod
from itertools import count
from typing import Any

from apscheduler import events  # type: ignore[import-untyped]
from apscheduler.executors import base  # type: ignore[import-untyped]
from apscheduler.executors.asyncio import run_coroutine_job  # type: ignore[import-untyped]
from apscheduler.triggers import combining, cron, date, interval  # type: ignore[import-untyped]
from apscheduler.util import iscoroutinefunction_partial  # type: ignore[import-untyped]

from quorate import _loop, _quorate
from quorate._async import AsyncClient
from quorate._async_once import AsyncRun
from quorate._errors import CancelledError, InvalidArgumentError, QuorateError, QuorateTimeoutError
from quorate._handles import Fenced
from quorate._jobs import summary
from quorate._sync import Client
from quorate._sync_once import Run
from quorate._values import Duration

__all__ = ["Executor"]

_EPOCH = datetime.fromtimestamp(0, timezone.utc)
#: APScheduler's default id, a random UUID.
_RANDOM_ID = re.compile("[0-9a-f]{12}4[0-9a-f]{3}[89ab][0-9a-f]{15}")
#: Seconds between attempts in an outage.
_PAUSE = 1.0


class Executor(base.BaseExecutor):  # type: ignore[misc]
    """Runs each scheduled time of a job on one of all replicas: a coroutine on the event loop of an
    ``AsyncIOScheduler``, and any other function on one of ``max_workers`` threads.

    ``name``: the same on all replicas, and different for each application.
    ``ttl``: seconds after which another replica takes over from one that died.
    """

    def __init__(self, client: Client | AsyncClient, name: str, *, ttl: Duration = 60.0, max_workers: int = 10) -> None:
        super().__init__()
        self._core, self._name, self._ttl, self._max_workers = client._core, name, ttl, max_workers
        self._stopping = threading.Event()
        self._waits: set[_quorate.Limits] = set()
        self._tasks: set[asyncio.Future[Any]] = set()
        #: Numbers this replica's runs of one name and time, as when two jobs without ids share a function.
        self._numbers = lru_cache(10_000)(lambda name, time: count(1))
        #: The id of each function's unnamed interval job.
        self._intervals: dict[str, str] = {}
        self._pool = ThreadPoolExecutor(max_workers, "quorate-apscheduler")
        # An exit joins the pool's threads before `atexit`, and must not wait for another replica's run.
        threading._register_atexit(self._stop_waiting)  # type: ignore[attr-defined]

    def start(self, scheduler: Any, alias: str) -> None:
        super().start(scheduler, alias)
        if self._stopping.is_set():
            self._stopping.clear()
            self._pool = ThreadPoolExecutor(self._max_workers, "quorate-apscheduler")

        def check(*jobs: Any) -> None:
            for job in jobs:
                if job and job.executor == alias:
                    self._check(job)

        check(*scheduler.get_jobs())
        # The scheduler logs a listener's error, so that a later job does not fail only at its time.
        scheduler.add_listener(lambda event: check(scheduler.get_job(event.job_id)), events.EVENT_JOB_ADDED)

    def shutdown(self, wait: bool = True) -> None:
        self._stop_waiting()
        for task in self._tasks.copy():
            task.cancel()
        self._pool.shutdown(wait)

    def _stop_waiting(self) -> None:
        self._stopping.set()
        for limits in self._waits.copy():
            limits.stop()

    def _check(self, job: Any) -> str:
        """Returns the job's name in Quorate."""
        is_named = not _RANDOM_ID.fullmatch(job.id)
        if not is_named and (job.args or job.kwargs or not job.func_ref or ismethod(job.func)):
            problem = "its function alone does not identify it; give it an id"
        elif not is_named and isinstance(job.trigger, interval.IntervalTrigger) and self._is_second_interval(job):
            problem = "another interval job has the same function; give each an id"
        elif iscoroutinefunction_partial(job.func) and not getattr(self._scheduler, "_eventloop", None):
            problem = "a coroutine needs an AsyncIOScheduler"
        elif not (problem := _problem_of(job.trigger)):
            return f"{self._name}/{job.id if is_named else job.func_ref}"
        raise InvalidArgumentError(f"the job {job.name!r} cannot run once among replicas: {problem}")

    def _is_second_interval(self, job: Any) -> bool:
        """A replica that starts between the times of two such jobs cannot tell which of them has run in that period."""
        first = self._intervals.get(job.func_ref, job.id)
        if first != job.id and self._scheduler.get_job(first):
            return True
        self._intervals[job.func_ref] = job.id
        return False

    def _do_submit_job(self, job: Any, run_times: list[datetime]) -> None:
        def report(future: Any) -> None:
            self._tasks.discard(future)
            if future.cancelled():
                self._run_job_success(job.id, [])
            elif error := future.exception():
                self._run_job_error(job.id, error, error.__traceback__)
            else:
                self._run_job_success(job.id, future.result())

        name = self._check(job)
        if iscoroutinefunction_partial(job.func):
            self._tasks.add(task := self._scheduler._eventloop.create_task(self._run_async(job, name, run_times)))
            task.add_done_callback(report)
        else:
            self._pool.submit(self._run, job, name, run_times).add_done_callback(report)

    def _run(self, job: Any, name: str, run_times: list[datetime]) -> list[Any]:
        results: list[Any] = []
        for time, once in self._due(job, name, run_times, results):
            guard = None
            for attempt in count():
                with self._waiting(job) as limits:
                    if attempt == 0:
                        # A shutdown lets submitted jobs run, so it cannot cancel this attempt, which does not wait.
                        guard = once(0).acquire(_quorate.Limits(None)).wait()
                    elif not self._stopping.is_set():
                        guard = once(None).acquire(limits).wait()
                    break
                self._stopping.wait(_PAUSE if attempt else 0)
            if guard:
                with self._recording(job), Run(guard) as run:
                    results += base.run_job(_Punctual(job), job._jobstore_alias, [time], self._logger.name)
                    _note(run, results[-1].exception)
        return results

    async def _run_async(self, job: Any, name: str, run_times: list[datetime]) -> list[Any]:
        results: list[Any] = []
        task = asyncio.current_task()
        for time, once in self._due(job, name, run_times, results):
            while True:
                with self._waiting(job) as limits:
                    guard = await _loop.run(once(None).acquire(limits))
                    break
                await asyncio.sleep(_PAUSE)
            if guard:
                with self._recording(job):
                    async with AsyncRun(guard, True) as run:
                        arguments = _Punctual(job), job._jobstore_alias, [time], self._logger.name
                        results += await run_coroutine_job(*arguments)
                        error = results[-1].exception
                        # A cancelled task's run passes to another replica. Python 3.10 cannot tell who raised this.
                        if isinstance(error, asyncio.CancelledError) and getattr(task, "cancelling", lambda: True)():
                            raise error
                        _note(run, error)
        return results

    def _due(
        self, job: Any, name: str, run_times: list[datetime], results: list[Any]
    ) -> Iterator[tuple[datetime, Callable[[float | None], _quorate.Once]]]:
        """Lateness counts before the wait for another replica, since a takeover is always late."""
        for time in run_times:
            late = datetime.now(timezone.utc) - time
            if job.misfire_grace_time is not None and late.total_seconds() > job.misfire_grace_time:
                self._logger.warning('Run time of job "%s" was missed by %s', job, late)
                results.append(events.JobExecutionEvent(events.EVENT_JOB_MISSED, job.id, job._jobstore_alias, time))
                continue
            shared = time.astimezone(timezone.utc)
            if isinstance(job.trigger, interval.IntervalTrigger):
                # Each replica counts from its own start, but fires once in every period since 1970.
                shared -= (shared - _EPOCH) % job.trigger.interval
            suffix = f"#{number}" if (number := next(self._numbers(name, shared))) > 1 else ""
            yield time, partial(_quorate.Once, self._core, name + suffix, shared, self._ttl)

    @contextmanager
    def _waiting(self, job: Any) -> Iterator[_quorate.Limits]:
        """Surrounds one attempt to acquire a run, and swallows a shutdown, a timeout or an outage."""
        self._waits.add(limits := _quorate.Limits(None))
        try:
            yield limits
        except (CancelledError, QuorateTimeoutError):
            pass
        except QuorateError as error:
            if not error.retryable:
                raise
            self._logger.warning('Job "%s" is waiting for Quorate: %s', job, error)
        finally:
            self._waits.discard(limits)

    @contextmanager
    def _recording(self, job: Any) -> Iterator[None]:
        try:
            yield
        except QuorateError as error:
            self._logger.warning('Job "%s" may be repeated by another replica: %s', job, error)


class _Punctual:
    """A job whose lateness has been checked."""

    misfire_grace_time = None

    def __init__(self, job: Any) -> None:
        self._job = job

    def __getattr__(self, name: str) -> Any:
        return getattr(self._job, name)

    def __str__(self) -> str:
        return str(self._job)


def _note(run: Fenced, error: BaseException | None) -> None:
    """A failed job counts as done."""
    if error is not None:
        run._guard.set_error(summary(error))


def _problem_of(trigger: Any, is_part: bool = False) -> str:
    if getattr(trigger, "jitter", None):
        return "jitter gives each replica another time; remove it"
    if isinstance(trigger, combining.BaseCombiningTrigger):
        return max((_problem_of(part, True) for part in trigger.triggers), default="")
    if isinstance(trigger, cron.CronTrigger | date.DateTrigger):
        return ""
    if isinstance(trigger, interval.IntervalTrigger) and not is_part:
        return ""
    return f"the trigger {trigger} may give each replica other times; use cron, date, or an interval on its own"
