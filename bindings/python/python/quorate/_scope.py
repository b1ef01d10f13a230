"""The work that a block hands to executors and child processes, which goes on when the block fails or is cancelled.

If the block's wait for such work was cancelled, the guard is held until the work ends. Anything else that a failed
block has started may serve the whole program, so it delays the release by at most a TTL, or a minute if that is less.
"""

from __future__ import annotations

import os
import sys
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from functools import cache, wraps
from importlib import import_module
from typing import Any, TypeAlias

from quorate import _exit, _quorate
from quorate._deferred import asyncio, futures, subprocess
from quorate._errors import ForkedClientError, QuorateError

#: Seconds.
POLL_INTERVAL, _MAX_GRACE = 0.02, 60
#: A call in an executor, or a process id.
_Work: TypeAlias = "futures.Future[Any] | int"
#: The blocks around the running code, also those in which its task was created.
_scopes: ContextVar[tuple[Scope, ...]] = ContextVar("quorate_scopes", default=())
#: The blocks that have started a child process. Not a ``WeakSet``, which cannot be copied while a thread adds to it.
_parents: weakref.WeakKeyDictionary[Scope, None] = weakref.WeakKeyDictionary()


class Scope:
    """The unfinished work of one block."""

    def __init__(self, guard: _quorate.Guard, *, is_async: bool) -> None:
        self.is_open, self.guard, self.is_held = True, guard, guard.is_active
        self._grace = min(guard.set_scoped(), _MAX_GRACE)
        #: Whether the wait for it was cancelled.
        self.work: dict[_Work, bool] = {}
        #: The latest cancelled wait for each process. It is a mere timeout unless it follows a loss or ends the block.
        self.waits: dict[_Work, tuple[asyncio.subprocess.Process, BaseException | None]] = {}
        _scopes.set((*_open_scopes(), self))
        _observe()
        if "multiprocessing.process" in sys.modules:
            _observe_multiprocessing()
        if is_async:
            _observe_asyncio()

    def forget(self, work: _Work) -> None:
        self.work.pop(work, None)
        self.waits.pop(work, None)

    def close(self, error: BaseException | None) -> Callable[[], bool]:
        """Returns a function that tells whether the guard must stay held."""
        self.is_open = False
        deadline = time.monotonic() + (self._grace if error is not None or not self.is_held() else 0)
        for pid, (process, cancellation) in self.waits.copy().items():
            if cancellation in (None, error) and _runs(pid):
                self.work[pid] = True
                # A child whose output nobody reads would never end.
                asyncio.gather(process.communicate(), return_exceptions=True)
        return lambda: any(
            (is_awaited or time.monotonic() < deadline) and _runs(work) for work, is_awaited in self.work.copy().items()
        )


def after(is_busy: Callable[[], bool], release: Callable[[], _quorate.Operation[Any]]) -> None:
    """Releases a guard on a thread, since the block's event loop may be gone by then."""

    def wait() -> None:
        while is_busy():
            time.sleep(POLL_INTERVAL)
        # A release that fails goes on in the background.
        with suppress(QuorateError):
            release().wait()

    # No thread starts during an exit, which releases the guard by itself.
    with suppress(RuntimeError):
        threading.Thread(target=wait, name="quorate-release", daemon=True).start()


def _open_scopes() -> list[Scope]:
    return [scope for scope in _scopes.get() if scope.is_open]


def _runs(work: _Work) -> bool:
    if not isinstance(work, int):
        return not work.done()
    try:
        # Neither reaps the process, whose exit code is the program's.
        if hasattr(os, "waitid"):
            return not os.waitid(os.P_PID, work, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        os.kill(work, 0)
    except OSError:
        return False
    return True


def _submitted(future: futures.Future[Any]) -> None:
    for scope in _open_scopes():
        scope.work[future] = False
        future.add_done_callback(scope.forget)


def _spawned(process: object) -> None:
    # A mock has no process id.
    if not isinstance(pid := getattr(process, "pid", None), int):
        return
    for scope in _open_scopes():
        for ended in [work for work in scope.work.copy() if isinstance(work, int) and not _runs(work)]:
            scope.forget(ended)
        scope.work[pid] = False
        _parents[scope] = None


def _spare_children() -> None:
    """A child works on when this process exits, so its guard is left to expire."""
    for scope in filter(None, (reference() for reference in _parents.keyrefs())):
        if any(isinstance(work, int) and _runs(work) for work in scope.work.copy()):
            with suppress(ForkedClientError):
                scope.guard.set_remote()


def _cancelled(future: futures.Future[Any]) -> None:
    for scope in _scopes.get():
        if future in scope.work:
            scope.work[future] = True


def _follow(kind: type, method: str, then: Callable[[Any], None]) -> None:
    """Calls ``then(self)`` after each call of a method: the standard library has no hooks for these."""

    @wraps(original := getattr(kind, method))
    def followed(self: Any, *args: Any, **kwargs: Any) -> Any:
        result = original(self, *args, **kwargs)
        then(self)
        return result

    # A test may have replaced the class with a mock.
    with suppress(AttributeError):
        setattr(kind, method, followed)


@cache
def _observe() -> None:
    _exit.before_closing.append(_spare_children)
    _follow(futures.Future, "__init__", _submitted)
    _follow(futures.Future, "cancel", _cancelled)
    _follow(subprocess.Popen, "__init__", _spawned)


@cache
def _observe_multiprocessing() -> None:
    _follow(import_module("multiprocessing.process").BaseProcess, "start", _spawned)


@cache
def _observe_asyncio() -> None:
    process_class: Any = asyncio.subprocess.Process
    # uvloop does not use Popen.
    _follow(process_class, "__init__", _spawned)

    def observed(original: Any) -> Any:
        @wraps(original)
        async def wait(self: Any, *args: Any, **kwargs: Any) -> Any:
            try:
                return await original(self, *args, **kwargs)
            except asyncio.CancelledError as cancellation:
                for scope in _open_scopes():
                    if self.pid in scope.work:
                        scope.waits[self.pid] = self, cancellation if scope.is_held() else None
                raise

        return wait

    process_class.wait, process_class.communicate = observed(process_class.wait), observed(process_class.communicate)
