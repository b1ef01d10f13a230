"""The end of the process: open clients are closed, within a bound."""

from __future__ import annotations

import atexit
import os
import signal
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from types import FrameType
from typing import NoReturn

from quorate import _logging, _quorate, _uwsgi

#: Run before the clients close.
before_closing: list[Callable[[], None]] = []
_TERMINATING = signal.SIGHUP, signal.SIGINT, signal.SIGTERM
_imported_by = os.getpid()
#: The exit codes of a Celery worker that is recycled, and of one that gets a terminating signal.
_CELERY_STOPS = 155, *(number - 256 for number in _TERMINATING)


def code_of(error: BaseException | None) -> int:
    """The exit code that an exception stands for. Ctrl-C and the cancellation of a task are orderly."""
    if not isinstance(error, SystemExit):
        return int(isinstance(error, Exception))
    if not isinstance(error.code, int):
        return int(error.code is not None)
    return 0 if error.code in _CELERY_STOPS else error.code & 0xFF


def close_on_sigterm() -> None:
    """From now on SIGTERM first closes all open clients, within a second, which deregisters their
    instances. Then it does what it did before: it ends the process, or calls the earlier handler.

    A process that ends releases its locks at once. A container's first process ends with code 143.
    If the process continues, its guards signal their loss, and stay held until their work ends.

    Call it in the main thread. A handler that is set later takes its place, as that of
    ``asyncio``'s ``add_signal_handler`` does.
    """
    before = signal.getsignal(signal.SIGTERM)

    def handle(number: int, frame: FrameType | None) -> None:
        _quorate.note_exit_code(128 + number)
        if callable(before) or before is signal.SIG_IGN:
            if _quorate.close_all():
                hook_os_exit()
            if callable(before):
                before(number, frame)
        elif os.getpid() == 1:
            _end_with(os._exit, 128 + number)
        else:
            signal.signal(number, signal.SIG_DFL)
            _end_with(os.kill, os.getpid(), number)

    signal.signal(signal.SIGTERM, handle)


def before_signal(number: int, *, ends_init: bool = False) -> None:
    """Closes the clients and ends the process, if a signal that it is about to send itself would end it.
    ``ends_init``: also a container's first process, whose unhandled signals the kernel drops."""
    ends = number in _TERMINATING and _quorate.is_unhandled(number)
    if ends and number not in signal.pthread_sigmask(signal.SIG_BLOCK, ()):
        _quorate.note_exit_code(128 + number)
        if os.getpid() != 1:
            _end_with(os.kill, os.getpid(), number)
        elif ends_init:
            _end_with(os._exit, 128 + number)


def install_hooks() -> None:
    """Covers the orderly exits that skip ``atexit``."""
    _hook_raise_signal()
    if _is_child():
        hook_os_exit()


@cache
def _hook_raise_signal() -> None:
    """After a graceful shutdown, uvicorn ends by raising SIGTERM again."""
    original = signal.raise_signal

    def raise_signal(number: int, /) -> None:
        try:
            before_signal(number)
        finally:
            original(number)

    signal.raise_signal = raise_signal


@cache
def hook_os_exit() -> None:
    """The children of multiprocessing, Celery and socketserver end by ``os._exit``. The finalizers
    of multiprocessing are no substitute: they run while threads still work, and never in Celery."""
    original = os._exit

    def _exit(status: int) -> NoReturn:
        try:
            _quorate.note_exit_code(code_of(SystemExit(status)))
            _end_with(original, status)
        finally:
            original(status)

    # Keeps it picklable by name.
    _exit.__module__, _exit.__qualname__ = "os", "_exit"
    os._exit = _exit


def _is_child() -> bool:
    pools = (sys.modules.get(name) for name in ("multiprocessing.process", "billiard.process"))
    return os.getpid() != _imported_by or any(
        getattr(pool.current_process(), "_parent_pid", None) for pool in pools if pool
    )


def _after_hooks(close: Callable[[], object]) -> None:
    try:
        for hook in before_closing:
            hook()
    finally:
        close()


def _end_with(end: Callable[..., object], *arguments: int) -> None:
    """Releases everything, and calls the built-in function ``end`` before any other thread can run."""
    _after_hooks(lambda: _quorate.end_with(end, arguments))


@atexit.register
def _end() -> None:
    if _uwsgi.api():
        # This runs inside exit(). Another signal would call that again, on one of our threads.
        with suppress(ValueError):
            for number in _TERMINATING:
                signal.signal(number, signal.SIG_IGN)
    # Python keeps an uncaught exception, but not the code of `sys.exit`. An interactive session outlives its exceptions.
    if not hasattr(sys, "ps1"):
        _quorate.note_exit_code(code_of(getattr(sys, "last_value", None)))
    _after_hooks(_quorate.begin_exit)
    _logging.join(0.2)


# uWSGI finalizes Python neither in its master nor in a worker that it stops during a request.
if _uwsgi.api():
    _quorate.close_at_c_exit()
