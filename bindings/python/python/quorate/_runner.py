"""The lanes of every ``run``, as threads or tasks. The core's runner starts them, and decides what a job's end does."""

from __future__ import annotations

import contextvars
import inspect
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Generic, NoReturn, TypeVar

from quorate import _loop, _quorate, _stopping
from quorate._deferred import asyncio
from quorate._errors import CancelledError, ForkedClientError, QuorateError
from quorate._handles import Fenced
from quorate._jobs import await_job, call_job, code_behind, printable, summary
from quorate._scope import POLL_INTERVAL, after
from quorate._tasks import AsyncGuarded

Guard = TypeVar("Guard", bound=Fenced)
AsyncGuard = TypeVar("AsyncGuard", bound=AsyncGuarded)
Completion = Callable[[], "_quorate.Operation[_quorate.PendingTurn | None]"]
#: Seconds for which an event loop may outlive the ``run`` that a signal has stopped.
_LINGER = 1.0
_NO_FAILURE = 0, "", ""


def _described(error: BaseException) -> tuple[int, str, str]:
    return code_behind(error), summary(error), printable("".join(traceback.format_exception(error)))


class _Lanes(Generic[Guard]):
    def __init__(
        self, runner: _quorate.Runner, make: Callable[[_quorate.Guard, Any], Guard], job: Callable[[Guard], object]
    ) -> None:
        self._runner, self._make, self._job = runner, make, job
        if not callable(job):
            self._reject("the job must be a function; pass it without calling it")
        #: The exceptions that have cut ``run`` short.
        self._errors: list[BaseException] = []
        self._last: tuple[object, BaseException | None] = None, None

    def _result(self) -> object:
        """Returns or raises as the leader's job did that has concluded the loop."""
        result, error = self._last
        if error is not None:
            raise error
        return result

    def _reject(self, problem: str) -> NoReturn:
        # A traceback keeps the runner alive, and a group's runner would go on taking partitions.
        self._runner.stop()
        raise TypeError(problem)

    @contextmanager
    def _stopping_at_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException as error:
            self._errors.append(error)
            with suppress(ForkedClientError):
                self._runner.stop()

    def _end(
        self, guard: Guard, result: object, error: BaseException | None, is_cut_short: bool
    ) -> tuple[Callable[[], bool], Completion]:
        """Returns whether work still outlives the job, and the call that completes the job afterwards."""
        try:
            if not guard.is_lost:
                self._last = result, error
        except ForkedClientError as forked:
            raise error or forked from None
        if is_cut_short and error is not None:
            self._errors.append(error)
            self._runner.stop()
            outcome = "cancelled", _NO_FAILURE
        elif error is None or (isinstance(error, SystemExit) and error.code in (None, 0)):
            error, outcome = None, ("returned", _NO_FAILURE)
        else:
            outcome = "failed", _described(error)
        complete = partial(guard._guard.complete, *outcome)
        if is_busy := guard._leftover(error):
            guard._guard.interrupt()
            if is_cut_short:
                after(is_busy, complete)
                raise self._errors[0]
        return is_busy or bool, complete


class Threads(_Lanes[Guard]):
    def run(self, after_signal: Callable[[int], object] | None = None) -> None:
        if inspect.iscoroutinefunction(self._job):
            self._reject("an async job requires an AsyncClient")
        is_serial = self._runner.is_serial()
        with _stopping.stopped_by_signals(self._runner, after_signal, blocks=is_serial), self._stopping_at_error():
            while not self._errors and (turn := self._runner.next().wait()):
                (self._work if is_serial else self._start)(turn)
        if self._errors:
            if not is_serial:
                # The other threads finish their jobs first.
                with suppress(QuorateError):
                    self._runner.next().wait()
            raise self._errors[0]

    def lead(self) -> object:
        """``run``, for an election. A signal has its usual effect afterwards."""
        self.run(_stopping.send_signal)
        return self._result()

    def _start(self, turn: _quorate.PendingTurn) -> None:
        lane = self._stopping_at_error()(self._work)
        try:
            threading.Thread(None, contextvars.copy_context().run, "quorate-run", (lane, turn), daemon=True).start()
        except RuntimeError as error:
            turn.deliver()[0].complete("not_started", _described(error)).wait()

    def _work(self, turn: _quorate.PendingTurn | None) -> None:
        while turn and not turn.drop_if_stale():
            guard = self._make(*turn.deliver())
            result, error = None, None
            try:
                _stopping.follow_handlers()
                guard._begin_block(is_async=False)
                with guard._job_context():
                    result = call_job(self._job, guard)
            except BaseException as raised:
                error = raised
            is_busy, complete = self._end(guard, result, error, _stopping.is_interruption(error))
            while is_busy():
                time.sleep(POLL_INTERVAL)
            turn = complete().wait()


class Tasks(_Lanes[AsyncGuard]):
    async def run(self) -> None:
        lanes: set[asyncio.Task[None]] = set()
        with _stopping.stopped_by_signals(self._runner, _pass_on) as signals, self._stopping_at_error():
            try:
                while turn := await _loop.run(self._runner.next()):
                    lanes.add(lane := asyncio.create_task(self._work(turn)))
                    lane.add_done_callback(lanes.discard)
            except asyncio.CancelledError:
                self._runner.stop()
                for lane in lanes:
                    lane.cancel()
                await asyncio.gather(*lanes, return_exceptions=True)
                raise
        if self._errors:
            if signals and isinstance(self._errors[0], CancelledError):
                # A leader has no result, and its error would cancel the loops beside it. The signal ends the process.
                await asyncio.Event().wait()
            raise self._errors[0]

    async def lead(self) -> object:
        """``run``, for an election."""
        await self.run()
        return self._result()

    async def _work(self, turn: _quorate.PendingTurn | None) -> None:
        with self._stopping_at_error():
            while turn and not turn.drop_if_stale():
                guard = await self._make(*turn.deliver()).__aenter__()
                result, error = None, None
                try:
                    _stopping.follow_handlers()
                    with guard._job_context():
                        result = await await_job(self._job, guard)
                except BaseException as raised:
                    error = raised
                if await guard._was_cancelled_by_loss(error) and isinstance(error, asyncio.CancelledError):
                    error = guard._lost_error()
                is_cut_short = _stopping.is_interruption(error) or _is_cancellation(error)
                is_busy, complete = self._end(guard, result, error, is_cut_short)
                try:
                    while is_busy():
                        await asyncio.sleep(POLL_INTERVAL)
                except asyncio.CancelledError:
                    after(is_busy, complete)
                    raise
                turn = await _loop.run(complete())


def _is_cancellation(error: BaseException | None) -> bool:
    """False if the job has only awaited something that was cancelled. Python 3.10 cannot tell."""
    if sys.version_info >= (3, 11) and (task := asyncio.current_task()) and not task.cancelling():
        return False
    return isinstance(error, asyncio.CancelledError)


def _pass_on(number: int) -> None:
    """A program that has other tasks beside ``run`` must still end at the signal."""
    then = _pass_on if _stopping.other_threads_work() else _stopping.send_signal
    with suppress(RuntimeError):
        asyncio.get_running_loop().call_later(_LINGER, then, number)
