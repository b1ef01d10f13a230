"""Tracks the work that an ``async with`` block hands to threads, because cancelling a task does not stop its thread."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

from quorate._deferred import asyncio, futures

#: The blocks around the running task, also those in which it was created.
_blocks: ContextVar[tuple[ThreadCalls, ...]] = ContextVar("quorate_blocks", default=())


class ThreadCalls:
    """The unfinished calls of ``asyncio.to_thread`` and ``run_in_executor`` in one block."""

    def __init__(self) -> None:
        self.is_open = True
        #: Each call's end in its thread, with the future that the program awaits.
        self._calls: dict[futures.Future[None], asyncio.Future[Any]] = {}
        _blocks.set((*_open_blocks(), self))
        _track(asyncio.get_running_loop())

    def add(self, end: futures.Future[None], awaited: asyncio.Future[Any]) -> None:
        self._calls[end] = awaited
        end.add_done_callback(self._calls.pop)

    def close(self, has_failed: bool) -> list[futures.Future[None]]:
        """Returns the calls that outlive the block. Of a block that has succeeded, only cancelled calls count: it has
        left the others running on purpose."""
        self.is_open = False
        return [end for end, awaited in self._calls.copy().items() if has_failed or awaited.cancelled()]


def after(calls: list[futures.Future[None]], action: Callable[[], object]) -> None:
    """Calls ``action`` on any thread once all calls have ended, also if their event loop is gone by then."""
    if unfinished := [call for call in calls if not call.done()]:
        unfinished[-1].add_done_callback(lambda _: after(unfinished, action))
    else:
        action()


def _open_blocks() -> list[ThreadCalls]:
    return [block for block in _blocks.get() if block.is_open]


def _track(loop: Any) -> None:
    """Wraps this loop's ``run_in_executor``, for which asyncio has no hook."""
    if hasattr(loop, "_quorate_tracks_threads"):
        return

    def run_in_executor(executor: futures.Executor | None, func: Callable[..., object], *args: object) -> Any:
        blocks = _open_blocks()
        # Another kind of executor may have to pickle the function.
        if not blocks or not isinstance(executor, futures.ThreadPoolExecutor | None):
            return original(executor, func, *args)
        end: futures.Future[None] = futures.Future()

        def call() -> object:
            if not end.set_running_or_notify_cancel():
                return None
            try:
                return func(*args)
            finally:
                end.set_result(None)

        awaited = original(executor, call)
        # This only affects a call that has not started.
        awaited.add_done_callback(lambda _: end.cancel())
        for block in blocks:
            block.add(end, awaited)
        return awaited

    original = loop.run_in_executor
    with suppress(AttributeError):
        loop.run_in_executor, loop._quorate_tracks_threads = run_in_executor, True
