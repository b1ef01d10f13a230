"""The loop behind the ``run`` of a queue, a schedule and a group of partitions; see the core's runner.

Its lanes are threads or tasks. An open-ended runner has one lane, which starts a thread or task for each turn.
"""

from __future__ import annotations

import contextvars
import inspect
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Generic, NoReturn, TypeVar

from quorate import _exit, _loop, _quorate
from quorate._async_handles import AsyncWork
from quorate._deferred import asyncio
from quorate._errors import ForkedClientError, QuorateError
from quorate._handles import Fenced
from quorate._jobs import await_job, call_job, code_behind, printable, summary
from quorate._ownership import call_site, hand_over
from quorate._stopping import stopped_by_signals
from quorate._sync_handles import Work

Guard = TypeVar("Guard", bound=Fenced)
#: Seconds for which an event loop may outlive the ``run`` that a signal has stopped.
_LINGER = 1.0


class _Reported(Exception):
    """Ends the block of a job whose error is logged."""


class _Lanes(Generic[Guard]):
    def __init__(
        self,
        core: _quorate.Core,
        runner: _quorate.Runner,
        make: Callable[[_quorate.Guard, Any], Guard],
        job: Callable[[Guard], object],
    ) -> None:
        self._core, self._runner, self._make, self._job = core, runner, make, job
        if not callable(job):
            self._reject("the job must be a function; pass it without calling it")
        self._site = call_site()
        #: Whatever has ended a lane, other than a stop.
        self._errors: list[BaseException] = []

    def _reject(self, problem: str) -> NoReturn:
        # A traceback keeps the runner alive, and a group's runner would go on taking partitions.
        self._runner.stop()
        raise TypeError(problem)

    @contextmanager
    def _lane(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            self._errors.append(error)
            with suppress(ForkedClientError):
                self._runner.stop()

    @contextmanager
    def _turn(self, turn: _quorate.PendingTurn) -> Iterator[Guard]:
        guard = hand_over(self._make(*turn.deliver()), self._core, self._site, False)
        try:
            yield guard
        except _Reported:
            pass
        except QuorateError as error:
            self._runner.unconfirmed(guard._fence, str(error))

    def _failed(self, guard: Guard, error: BaseException) -> _quorate.Operation[None]:
        message = printable("".join(traceback.format_exception(error)).rstrip())
        return self._runner.failed(guard._fence, code_behind(error), message, summary(error))

    def _raise(self) -> None:
        if self._errors:
            raise self._errors[0]


W = TypeVar("W", bound=Work)
A = TypeVar("A", bound=AsyncWork)


class Threads(_Lanes[W]):
    def run(self) -> None:
        """The calling thread is one of the lanes."""
        if inspect.iscoroutinefunction(self._job):
            self._reject("an async job requires an AsyncClient")
        #: The other threads, until they end.
        self._threads: set[threading.Thread] = set()
        with stopped_by_signals(self._runner):
            with self._lane():
                for _ in range(1, self._runner.lanes()):
                    self._start(self._work)
                self._work()
            for thread in self._threads.copy():
                thread.join()
        self._raise()

    def _start(self, work: Callable[[], None]) -> None:
        def run() -> None:
            with self._lane():
                work()
            self._threads.discard(thread)

        thread = threading.Thread(None, contextvars.copy_context().run, "quorate-run", (run,), daemon=True)
        self._threads.add(thread)
        try:
            thread.start()
        finally:
            if not thread.is_alive():
                self._threads.discard(thread)

    def _work(self) -> None:
        while turn := self._runner.next().wait():
            if not self._runner.is_open_ended():
                self._call(self._job, turn)
                continue
            try:
                self._start(partial(self._call, self._job, turn))
            except RuntimeError as error:
                # The process has reached its limit of threads. Only this turn fails.
                self._call(partial(_fail, error), turn)

    def _call(self, job: Callable[[W], object], turn: _quorate.PendingTurn) -> None:
        with self._turn(turn) as guard, guard:
            try:
                call_job(job, guard)
            except Exception as error:
                self._failed(guard, error).wait()
                raise _Reported from None


def _fail(error: Exception, _: object) -> NoReturn:
    raise error


class Tasks(_Lanes[A]):
    async def run(self) -> None:
        lane = self._dispatch if self._runner.is_open_ended() else self._work
        with stopped_by_signals(self._runner, _pass_on):
            try:
                # A cancellation reaches every lane, and this waits for them all.
                await asyncio.gather(*(lane() for _ in range(self._runner.lanes())), return_exceptions=True)
            finally:
                self._runner.stop()
        self._raise()

    async def _work(self) -> None:
        with self._lane():
            while turn := await _loop.run(self._runner.next()):
                await self._call(turn)

    async def _dispatch(self) -> None:
        tasks: set[asyncio.Task[None]] = set()

        async def call(turn: _quorate.PendingTurn) -> None:
            with self._lane():
                await self._call(turn)

        with self._lane():
            try:
                while turn := await _loop.run(self._runner.next()):
                    tasks.add(task := asyncio.create_task(call(turn)))
                    task.add_done_callback(tasks.discard)
            except asyncio.CancelledError:
                for task in tasks:
                    task.cancel()
                raise
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _call(self, turn: _quorate.PendingTurn) -> None:
        with self._turn(turn) as guard:
            async with guard:
                try:
                    await await_job(self._job, guard)
                except (Exception, asyncio.CancelledError) as error:
                    if isinstance(error, asyncio.CancelledError) and _is_cancelling():
                        raise
                    await _loop.run(self._failed(guard, error))
                    raise _Reported from None


def _is_cancelling() -> bool:
    """False if the job has only awaited something that was cancelled. Python 3.10 cannot tell."""
    if sys.version_info >= (3, 11) and (task := asyncio.current_task()):
        return task.cancelling() > 0
    return True


def _pass_on(number: int) -> None:
    """A program that has other tasks beside ``run`` must still end at the signal."""

    def send() -> None:
        _exit.before_signal(number, ends_init=True)
        signal.raise_signal(number)

    with suppress(RuntimeError):
        asyncio.get_running_loop().call_later(_LINGER, send)
