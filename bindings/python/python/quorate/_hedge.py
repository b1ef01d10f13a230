"""Runs an asynchronous request beside its hedged copy."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from quorate._exchange import Attempt, Exchange

R = TypeVar("R")

#: Sends an attempt and its retries. Returns the response with the attempt that got it.
Send = Callable[[Attempt], Awaitable[tuple[R, Attempt]]]

#: The event loop keeps only weak references, and a loser outlives its request.
_tasks: set[asyncio.Task[None]] = set()


class Race(Generic[R]):
    """The first good response wins, or else the last result. The winner does not wait for the loser to end."""

    def __init__(self, close: Callable[[R], Awaitable[object]]) -> None:
        """``close`` frees the connection of a response that has lost."""
        self._close = close
        self._result: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self._running: dict[Attempt, asyncio.Task[None]] = {}
        self._queued: set[object] = set()
        self._is_over = False

    async def run(self, exchange: Exchange, delay: float, first: Attempt, send: Send[R]) -> R:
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
            self._is_over = True
            for task in self._running.values():
                if task not in self._queued:
                    task.cancel()

    def enter_queue(self) -> None:
        """Puts off the current attempt's cancellation until ``leave_queue``, for a pool that would lose a slot."""
        self._queued.add(asyncio.current_task())

    def leave_queue(self) -> None:
        if (task := asyncio.current_task()) in self._queued:
            self._queued.remove(task)
            if self._is_over:
                raise asyncio.CancelledError

    def _start(self, send: Send[R], attempt: Attempt) -> None:
        def ended(task: asyncio.Task[None]) -> None:
            _tasks.discard(task)
            if task.cancelled():
                # It may not have started.
                attempt.fail(asyncio.CancelledError(), None)
                if self._decides(attempt, False):
                    self._result.cancel()

        task = self._running[attempt] = asyncio.ensure_future(self._send(send, attempt))
        _tasks.add(task)
        task.add_done_callback(ended)

    async def _send(self, send: Send[R], attempt: Attempt) -> None:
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
        """Notes that an attempt has ended, and returns whether its result is the request's."""
        self._running.pop(attempt, None)
        return not self._result.done() and (is_good or not self._running)
