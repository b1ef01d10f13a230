"""The deadlines of a policy, and their enforcement on blocking clients.

The timeouts of httpx and requests apply to each read, so a body that arrives slowly never trips them. One thread per
process therefore shuts down the socket of a response that is still being read at its deadline.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass

from quorate._deferred import socket

EXPIRED = "the timeout of the service's policy expired"
#: Seconds by which an event loop's timer can be early. Also the shortest timeout, since 0 makes a socket non-blocking.
_RESOLUTION = 0.002
#: Bytes of a request's body between two checks of the deadline.
_PIECE = 64 * 1024


@dataclass(frozen=True, slots=True)
class Deadline:
    #: On the monotonic clock; ``None``: never.
    at: float | None

    @staticmethod
    def after(seconds: float | None) -> Deadline:
        return NEVER if seconds is None else Deadline(time.monotonic() + seconds)

    def remaining(self) -> float | None:
        return None if self.at is None else max(self.at - time.monotonic(), _RESOLUTION)

    def narrow(self, timeout: float | None) -> float | None:
        """The shorter of a timeout and the remaining time."""
        return min((limit for limit in (timeout, self.remaining()) if limit is not None), default=None)

    def expired(self) -> bool:
        return self.at is not None and time.monotonic() + _RESOLUTION >= self.at


NEVER = Deadline(None)


def send_until(deadline: Deadline, parts: Iterable[bytes], error: Callable[[], Exception]) -> Iterator[bytes]:
    """The parts of a request's body, in pieces; raises ``error()`` once the deadline has passed."""
    if deadline.at is None:
        yield from parts
        return
    for part in parts:
        for start in range(0, len(part), _PIECE):
            if deadline.expired():
                raise error()
            yield part[start : start + _PIECE]


def read_until(
    deadline: Deadline, parts: Iterable[bytes], connection: socket.socket | None, error: Callable[[], Exception]
) -> Iterator[bytes]:
    """The parts of a response's body; raises ``error()`` once the deadline has passed."""
    iterator = iter(parts)
    watchdog = _watchdogs.get(os.getpid()) or _watchdogs.setdefault(os.getpid(), _Watchdog())
    while True:
        # Watched only during a read: at the end of the body, the connection goes back to its pool.
        key = watchdog.watch(deadline.at, connection) if connection and deadline.at else None
        try:
            part = next(iterator, None)
        except Exception as cause:
            if deadline.expired():
                raise error() from cause
            raise
        finally:
            watchdog.forget(key)
        # Also at the end: to a body without a length, a shutdown looks like its end.
        if deadline.expired():
            raise error()
        if part is None:
            return
        yield part


class _Watchdog:
    """Its thread ends when it wakes up with nothing to watch."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._watched: dict[object, tuple[float, socket.socket]] = {}
        #: ``None`` while there is no thread.
        self._wakes_at: float | None = None

    def watch(self, at: float, connection: socket.socket) -> object:
        key = object()
        with self._changed:
            if self._wakes_at is None:
                threading.Thread(target=self._run, name="quorate-deadlines", daemon=True).start()
            self._watched[key] = at, connection
            if self._wakes_at is None or at < self._wakes_at:
                self._wakes_at = at
                self._changed.notify()
        return key

    def forget(self, key: object) -> None:
        with self._changed:
            self._watched.pop(key, None)

    def _run(self) -> None:
        with self._changed:
            while self._wakes_at is not None:
                self._changed.wait(self._wakes_at - time.monotonic())
                for key, (at, connection) in list(self._watched.items()):
                    if at <= time.monotonic():
                        del self._watched[key]
                        with suppress(OSError):
                            connection.shutdown(socket.SHUT_RDWR)
                self._wakes_at = min((at for at, _ in self._watched.values()), default=None)


#: By process id: a forked child has neither the thread nor a usable lock.
_watchdogs: dict[int, _Watchdog] = {}
