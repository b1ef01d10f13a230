"""The end of a web server's worker: it leaves the registry, drains, and only then lets the server see the signal."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Iterable
from contextlib import suppress

from quorate import _exit, _quorate, _servers
from quorate._errors import QuorateError

#: Seconds between two looks for a signal.
_POLL = 0.1
#: After a signal to the whole process group, the parent's own follows within this time. uvicorn's polls every 0.5 s.
_PARENT_DELAY = 1.5

_last_call = float("-inf")
#: An item for each WSGI call that is running.
calls: list[None] = []
is_draining = False


def note_call(*_: object, **__: object) -> None:
    global _last_call
    _last_call = time.monotonic()


class Worker:
    """The registrations of one process, and a thread that watches for signals while there are any."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        #: Never held while waiting.
        self._lock = threading.RLock()
        self.registrations: list[_quorate.Serving] = []
        self._intercepted: set[int] = set()
        #: The signals held back, each with whether the parent sent it.
        self._received: list[tuple[int, bool]] = []
        self._is_watching = False
        _exit.before_closing.append(self._at_exit)
        _servers.current().delay_stop(lambda: bool(self.registrations))

    def add(self, serving: _quorate.Serving, signals: Iterable[int]) -> None:
        with self._lock:
            self.registrations.append(serving)
            self._intercepted.update(signals)
            self.poll()
            was_watching, self._is_watching = self._is_watching, True
        if not was_watching:
            threading.Thread(target=self._watch, name="quorate-signals", daemon=True).start()

    def remove(self, serving: _quorate.Serving, is_exiting: bool) -> None:
        """Deregisters without draining. ``is_exiting``: the server ends this worker, and may replace it."""
        if serving in self.registrations:
            with suppress(QuorateError):
                serving.leave(is_exiting and self._is_replaced()).wait()
        with self._lock:
            self.registrations = [other for other in self.registrations if other is not serving]
            if not self.registrations:
                self._restore()

    def poll(self) -> None:
        """Also intercepts the signals for which the server has installed a handler meanwhile."""
        with self._lock:
            for number in sorted(self._intercepted):
                _quorate.intercept_signal(number)
                self._take(number)

    def _is_replaced(self) -> bool | None:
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
        global is_draining
        while not self._received and not _servers.current().is_asked_to_stop():
            time.sleep(_POLL)
            # A greenlet survives a fork.
            if os.getpid() != self._pid:
                return
            with self._lock:
                self.poll()
                if not self._intercepted and not self._received:
                    self._is_watching = False
                    return
        is_draining = True
        try:
            with suppress(QuorateError):
                self._drain()
        finally:
            self._forward()
            is_draining = False

    def _drain(self) -> None:
        server = _servers.current()
        deadline = time.monotonic() + _PARENT_DELAY
        while (
            server.parent and time.monotonic() < deadline and not (self._sent_by_parent() or server.is_asked_to_stop())
        ):
            time.sleep(_POLL)
            self.poll()
        is_replaced, draining = self._is_replaced(), self.registrations
        while draining:
            is_fatal = any(_quorate.is_unhandled(number) for number, _ in self._received)
            traffic = time.monotonic() - _last_call, server.would_abort_request() or (is_fatal and bool(calls))
            draining = [serving for serving in draining if not serving.drain(is_replaced, *traffic).wait()]
            self.poll()
            # A second Ctrl-C means "now".
            if self._received.count((signal.SIGINT, False)) > 1:
                return
            if is_fatal and not draining:
                # The server still has to send the last response.
                time.sleep(_POLL)

    def _forward(self) -> None:
        with self._lock:
            self._restore()
            self.registrations.clear()
            received, self._received, self._is_watching = self._received, [], False
        for number in _servers.current().to_forward(list(dict(received))):
            _exit.before_signal(number, ends_init=True)
            os.kill(self._pid, number)

    def _at_exit(self) -> None:
        if os.getpid() == self._pid:
            for serving in self.registrations:
                self.remove(serving, is_exiting=True)


#: By process id.
_workers: dict[int, Worker] = {}


def worker() -> Worker:
    return _workers.get(os.getpid()) or _workers.setdefault(os.getpid(), Worker())
