"""SIGTERM and Ctrl-C stop every ``run``, unless the program handles the signal itself."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from functools import wraps
from typing import Any

from quorate import _exit, _green, _quorate
from quorate._deferred import socket
from quorate._scope import POLL_INTERVAL

#: Seconds for which uvicorn keeps its port after a registered worker's stop. Callers learn the next owners meanwhile.
_NOTICE = 1.0
#: The runners of this process, and whether each is on the main thread. Only that thread can set handlers.
_runners: dict[_quorate.Runner, bool] = {}
#: By signal: our handler, and the earlier one.
_replaced: dict[int, tuple[Any, Any]] = {}
#: The signal that is stopping the runners.
_received: list[int] = []
#: The latest exception of one of the program's handlers.
_raised: list[BaseException] = []
#: The socket to which Python writes the number of each signal.
_wakeup: list[socket.socket] = []


def _is_unhandled(number: int) -> bool:
    handler = signal.getsignal(number)
    # `asyncio.run` stands in for Python's handler of Ctrl-C.
    is_asyncios = getattr(getattr(handler, "func", None), "__module__", None) == "asyncio.runners"
    return is_asyncios or handler is signal.default_int_handler or _quorate.is_unhandled(number)


def _handle(number: int, _: object) -> None:
    if _received:
        signal.signal(number, signal.SIG_DFL)
        _exit.before_signal(number, ends_init=True)
    _received.append(number)
    _quorate.note_exit_code(128 + number)
    _stop_all()


def _stop_all() -> None:
    for runner in _runners.copy():
        runner.stop()


def other_threads_work() -> bool:
    """Whether a ``run`` on another thread still has jobs in hand, which the signal must not end."""
    _stop_all()
    return not all(_runners.copy().values())


def send_signal(number: int) -> None:
    while other_threads_work():
        time.sleep(POLL_INTERVAL)
    _exit.before_signal(number, ends_init=True)
    signal.raise_signal(number)


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def _replace(number: int, handler: Any) -> None:
    # An embedded interpreter may allow no handlers.
    with suppress(ValueError):
        _replaced[number] = handler, signal.signal(number, handler)


def follow_handlers() -> None:
    """A handler borrows the main thread from its job. Its ``sys.exit(0)`` must not pass for that job's success."""
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGQUIT) if _is_main_thread() else ():
        if callable(handler := signal.getsignal(number)) and handler is not _replaced.get(number, [None])[0]:
            _replace(number, _followed(handler))


def _followed(handler: Callable[..., object]) -> Callable[..., object]:
    @wraps(handler)
    def handle(*arguments: object) -> None:
        try:
            handler(*arguments)
        except BaseException as error:
            _raised[:] = [error]
            raise

    return handle


def is_interruption(error: BaseException | None) -> bool:
    """Whether an exception was thrown into a job, by a signal handler or by the end of its greenlet."""
    return error is not None and (error in _raised or type(error).__name__ in ("GreenletExit", "GeneratorExit"))


def _restore() -> None:
    for number, (ours, earlier) in _replaced.items():
        if signal.getsignal(number) is ours:
            signal.signal(number, earlier)
    for state in (_replaced, _received, _raised):
        state.clear()


def _forget() -> None:
    _runners.clear()
    _restore()
    if _wakeup:
        _wakeup.clear()
        signal.set_wakeup_fd(-1)


# A job's child process must end at a signal as usual.
os.register_at_fork(after_in_child=_forget)


@contextmanager
def _stopped_by_wakeup() -> Iterator[None]:
    """Python runs no handler while the main thread's job is in C code. A thread stops the runners meanwhile."""

    def read() -> None:
        while numbers := reader.recv(64):
            if any(signal.getsignal(number) is _handle for number in numbers):
                _stop_all()

    reader, writer = socket.socketpair()
    reader.setblocking(True)
    writer.setblocking(False)
    with reader, writer:
        (thread := threading.Thread(target=read, name="quorate-signals", daemon=True)).start()
        if (earlier := signal.set_wakeup_fd(writer.fileno())) != -1:
            signal.set_wakeup_fd(earlier)
        _wakeup.extend([writer] if earlier == -1 else [])
        try:
            yield
        finally:
            if writer in _wakeup:
                _wakeup.clear()
                signal.set_wakeup_fd(-1)
            # In a forked child, the thread and the socket are the parent's.
            if thread.is_alive():
                writer.shutdown(socket.SHUT_WR)
                thread.join()


@contextmanager
def stopped_by_signals(
    runner: _quorate.Runner, afterwards: Callable[[int], object] | None, *, blocks: bool = False
) -> Iterator[list[int]]:
    """If a signal arrives, it is in the result at the end, and ``afterwards`` gets it once the earlier handlers are
    back. ``blocks``: jobs run on the calling thread."""
    is_main = _runners[runner] = _is_main_thread()
    received: list[int] = []
    try:
        for number in filter(_is_unhandled, (signal.SIGINT, signal.SIGTERM) if is_main else ()):
            _replace(number, _handle)
        if _received:
            runner.stop()
        with _stopped_by_wakeup() if blocks and is_main and _replaced and not _green.current_hub() else nullcontext():
            yield received
    finally:
        received += _received if is_main else []
        if _runners.pop(runner, False) and not any(_runners.copy().values()):
            _restore()
            if received and afterwards:
                afterwards(received[0])


@contextmanager
def stopped_before_uvicorn(runner: _quorate.Runner) -> Iterator[None]:
    """At SIGTERM, uvicorn closes its port at once, but ends the lifespan only after its last request. A worker that
    stopped only then would own partitions that no call can reach."""
    earlier = signal.getsignal(signal.SIGTERM)
    is_uvicorns = str(getattr(earlier, "__module__", "")).startswith("uvicorn.")
    if not (is_uvicorns and callable(earlier) and threading.current_thread() is threading.main_thread()):
        yield
        return

    # The next group recognizes it by the module's name too.
    @wraps(earlier)
    def handle(number: int, _: object) -> None:
        runner.stop()
        threading.Timer(_NOTICE, earlier, (number, None)).start()

    signal.signal(signal.SIGTERM, handle)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGTERM) is handle:
            signal.signal(signal.SIGTERM, earlier)
