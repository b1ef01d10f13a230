"""SIGTERM and Ctrl-C stop every ``run`` of a queue, schedule or group, unless the program handles the signal itself."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import wraps
from typing import Any

from quorate import _exit, _quorate

#: Seconds for which uvicorn keeps its port after a registered worker's stop. Callers learn the next owners meanwhile.
_NOTICE = 1.0
#: The runners of this process, and whether each is on the main thread. Only that thread can set handlers.
_runners: dict[_quorate.Runner, bool] = {}
#: The earlier handlers, by signal.
_replaced: dict[int, Any] = {}
#: The signal that is stopping the runners.
_received: list[int] = []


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
    for runner in _runners.copy():
        runner.stop()


def _restore() -> None:
    for number, handler in _replaced.items():
        if signal.getsignal(number) is _handle:
            signal.signal(number, handler)
    _replaced.clear()
    _received.clear()


def _forget() -> None:
    _runners.clear()
    _restore()


# A job's child process must end at a signal as usual.
os.register_at_fork(after_in_child=_forget)


@contextmanager
def stopped_by_signals(runner: _quorate.Runner, afterwards: Callable[[int], object] | None = None) -> Iterator[None]:
    """``afterwards`` gets the signal, if one has arrived, once the earlier handlers are back."""
    is_main = _runners[runner] = threading.current_thread() is threading.main_thread()
    try:
        for number in filter(_is_unhandled, (signal.SIGINT, signal.SIGTERM) if is_main else ()):
            # An embedded interpreter may allow no handlers.
            with suppress(ValueError):
                _replaced[number] = signal.signal(number, _handle)
        if _received:
            runner.stop()
        yield
    finally:
        if _runners.pop(runner, False) and not any(_runners.copy().values()):
            received = _received.copy()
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
