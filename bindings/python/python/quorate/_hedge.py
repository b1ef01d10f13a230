"""Runs a call beside its hedged copy: the rule for the winner, the race on asyncio, and the bound on threads."""

from __future__ import annotations

import asyncio
import contextvars
import os
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Generic, Protocol, TypeVar

from quorate._http import Verdict


class Attempt(Protocol):
    verdict: Verdict

    def fail(self, error: BaseException, outcome: None) -> None: ...


R = TypeVar("R")
A = TypeVar("A", bound=Attempt)
A_co = TypeVar("A_co", bound=Attempt, covariant=True)


class Exchange(Protocol[A_co]):
    def hedge(self) -> A_co | None: ...


#: Sends an attempt and its retries. Returns the response with the attempt that got it.
Send = Callable[[A], Awaitable[tuple[R, A]]]

#: The threads that a process spends on hedging. A blocking call that finds none free is not hedged.
MAX_THREADS = 256

_threads: set[object] = set()
os.register_at_fork(after_in_child=_threads.clear)

#: The event loop keeps only weak references, and a loser outlives its request.
_tasks: set[asyncio.Task[None]] = set()


def try_spawn(function: Callable[[], object]) -> bool:
    """Runs ``function`` in a new thread with the current context, and returns whether a thread was available."""

    def run() -> None:
        try:
            function()
        finally:
            _threads.discard(thread)

    thread = threading.Thread(target=contextvars.copy_context().run, args=(run,), name="quorate-hedge", daemon=True)
    _threads.add(thread)
    if len(_threads) <= MAX_THREADS:
        # No thread starts at the system's limit, or during the interpreter's exit.
        with suppress(RuntimeError):
            thread.start()
            return True
    _threads.discard(thread)
    return False


class Rivals:
    """The running attempts of one call, for any thread. The first good response wins, or else the last result."""

    def __init__(self) -> None:
        self.over = threading.Event()
        self._lock = threading.Lock()
        self._running: dict[object, Callable[[], object]] = {}

    def enter(self, attempt: object, cancel: Callable[[], object]) -> bool:
        """Returns false if the call is over. ``cancel`` must not wait for the attempt to end."""
        with self._lock:
            if is_open := not self.over.is_set():
                self._running[attempt] = cancel
            return is_open

    def is_late(self, delay: float) -> bool:
        """Blocks for up to ``delay`` seconds."""
        return not self.over.wait(delay)

    def decides(self, attempt: object, is_good: bool) -> bool:
        """Notes that an attempt has ended. If its result is the call's, cancels the other and returns true."""
        with self._lock:
            self._running.pop(attempt, None)
            if self.over.is_set() or (self._running and not is_good):
                return False
            self.over.set()
        self.end()
        return True

    def end(self) -> None:
        """Cancels the attempts that are still running."""
        with self._lock:
            self.over.set()
            running, self._running = self._running, {}
        for cancel in running.values():
            cancel()


class Race(Generic[R]):
    """Runs each attempt in a task. The winner does not wait for the loser to end."""

    def __init__(self, close: Callable[[R], Awaitable[object]]) -> None:
        """``close`` frees the connection of a response that has lost."""
        self._close = close
        self._result: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self._rivals = Rivals()
        self._queued: set[object] = set()

    async def run(self, exchange: Exchange[A], delay: float, first: A, send: Send[A, R]) -> R:
        try:
            self._start(send, first)
            await asyncio.wait([self._result], timeout=delay)
            if not self._result.done() and (copy := exchange.hedge()):
                self._start(send, copy)
            return await self._result
        except asyncio.CancelledError:
            # The response may have arrived just before the cancellation.
            if not self._result.cancel() and not self._result.cancelled() and not self._result.exception():
                await self._close(self._result.result())
            raise
        finally:
            self._rivals.end()

    def enter_queue(self) -> None:
        """Puts off the current attempt's cancellation until ``leave_queue``, for a pool that would lose a slot."""
        self._queued.add(asyncio.current_task())

    def leave_queue(self) -> None:
        if (task := asyncio.current_task()) in self._queued:
            self._queued.remove(task)
            if self._rivals.over.is_set():
                raise asyncio.CancelledError

    def _start(self, send: Send[A, R], attempt: A) -> None:
        def ended(task: asyncio.Task[None]) -> None:
            _tasks.discard(task)
            if task.cancelled():
                # It may not have started.
                attempt.fail(asyncio.CancelledError(), None)
                if self._decides(attempt, False):
                    self._result.cancel()

        task = asyncio.ensure_future(self._send(send, attempt))
        self._rivals.enter(attempt, lambda: task in self._queued or task.cancel())
        _tasks.add(task)
        task.add_done_callback(ended)

    async def _send(self, send: Send[A, R], attempt: A) -> None:
        try:
            response, last = await send(attempt)
        except Exception as error:  # noqa: BLE001 - the caller gets it, unless the other attempt decides.
            if self._decides(attempt, False):
                self._result.set_exception(error)
            return
        if self._decides(attempt, last.verdict.is_good):
            self._result.set_result(response)
        else:
            await self._close(response)

    def _decides(self, attempt: Attempt, is_good: bool) -> bool:
        # The caller's cancellation reaches the future before it ends the race.
        return self._rivals.decides(attempt, is_good) and not self._result.done()
