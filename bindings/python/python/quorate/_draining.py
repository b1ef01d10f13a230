"""The end of a web server's worker: it leaves the registry, drains, and only then lets the server see the signal."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable, Iterable

from quorate import _exit, _quorate, _servers

#: Seconds between two looks for a signal.
_POLL = 0.1
#: Seconds without a call that end the drain. The registry may delay a push to the callers for this long.
_QUIET = 1.0
#: Calls by address and health probes never stop.
_MAX_DRAIN = 3.0
#: After a signal to the whole process group, the parent's own follows within this time. uvicorn's polls every 0.5 s.
_PARENT_DELAY = 1.5

#: Leaves the registry. The argument says whether to hand the address over to a successor.
Leave = Callable[[bool], None]

_last_call = float("-inf")


def note_call(*_: object, **__: object) -> None:
    global _last_call
    _last_call = time.monotonic()


class Worker:
    """The registrations of one process, and a thread that watches for signals while there are any."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        #: Never held while waiting.
        self._lock = threading.RLock()
        self._registrations: list[Leave] = []
        self._intercepted: set[int] = set()
        #: The signals held back, each with whether the parent sent it.
        self._received: list[tuple[int, bool]] = []
        self._is_watching = False
        _exit.before_closing.append(self._at_exit)

    def add(self, leave: Leave, signals: Iterable[int]) -> None:
        with self._lock:
            self._registrations.append(leave)
            self._intercepted.update(signals)
            self.poll()
            was_watching, self._is_watching = self._is_watching, True
        if not was_watching:
            threading.Thread(target=self._watch, name="quorate-signals", daemon=True).start()

    def remove(self, leave: Leave) -> None:
        with self._lock:
            if leave in self._registrations:
                self._registrations.remove(leave)
            if not self._registrations:
                self._restore()

    def poll(self) -> None:
        """Also intercepts the signals for which the server has installed a handler meanwhile."""
        with self._lock:
            for number in sorted(self._intercepted):
                _quorate.intercept_signal(number)
                self._take(number)

    def is_replaced(self) -> bool:
        self.poll()
        return _servers.current().is_replacing(self._sent_by_parent())

    def _take(self, number: int) -> None:
        if (sender := _quorate.take_signal(number)) is not None:
            self._received.append((number, sender == _servers.current().parent))

    def _sent_by_parent(self) -> set[int]:
        # Ctrl-C reaches the whole process group, and the kernel may merge it with the parent's SIGINT.
        return {number for number, is_from_parent in self._received if is_from_parent or number == signal.SIGINT}

    def _restore(self) -> None:
        with self._lock:
            while self._intercepted:
                number = self._intercepted.pop()
                _quorate.restore_signal(number)
                self._take(number)

    def _watch(self) -> None:
        while not self._received:
            time.sleep(_POLL)
            # A greenlet survives a fork.
            if os.getpid() != self._pid:
                return
            with self._lock:
                self.poll()
                if not self._intercepted and not self._received:
                    self._is_watching = False
                    return
        try:
            self._drain()
        finally:
            self._forward()

    def _drain(self) -> None:
        server = _servers.current()
        if server.parent is not None and not self._sent_by_parent():
            self._wait(lambda: bool(self._sent_by_parent()), _PARENT_DELAY)
        if not self._leave():
            self._wait(lambda: time.monotonic() - _last_call >= _QUIET and not server.would_abort_request(), _MAX_DRAIN)

    def _wait(self, is_done: Callable[[], bool], timeout: float) -> None:
        deadline = time.monotonic() + timeout
        # A second Ctrl-C means "now".
        while time.monotonic() < deadline and self._received.count((signal.SIGINT, False)) < 2:
            time.sleep(_POLL)
            self.poll()
            if is_done():
                return

    def _leave(self) -> bool:
        """Returns whether the address was handed over."""
        hand_over = self.is_replaced()
        for leave in self._registrations.copy():
            leave(hand_over)
        return hand_over

    def _forward(self) -> None:
        with self._lock:
            self._restore()
            self._registrations.clear()
            received, self._received, self._is_watching = self._received, [], False
        for number in _servers.current().to_forward(list(dict(received))):
            _exit.before_signal(number)
            os.kill(self._pid, number)

    def _at_exit(self) -> None:
        if os.getpid() == self._pid and self._registrations:
            self._leave()
            self._restore()


#: By process id.
_workers: dict[int, Worker] = {}


def worker() -> Worker:
    return _workers.get(os.getpid()) or _workers.setdefault(os.getpid(), Worker())
