"""Waiting in a process that gevent or eventlet has monkey-patched.

All greenlets of a thread share it, so a call that blocked the thread would stop them all. Instead,
the operation runs on the client's threads, and the greenlet yields until its hub (the library's
event loop) sees the descriptor of ``Completions`` become readable.
"""

from __future__ import annotations

import importlib
import itertools
import os
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, TypeVar

from quorate import _quorate
from quorate._errors import ForkedClientError

T = TypeVar("T")
Callback = Callable[[], object]


class Hub(ABC):
    """The event loop of the current thread, with one interface for both libraries."""

    def __init__(self, library: Any, hub: Any) -> None:
        self._library = library
        self._hub = hub

    @abstractmethod
    def is_running(self) -> bool:
        """Whether the caller is the hub itself, as a signal handler usually is."""

    @abstractmethod
    def event(self) -> tuple[Callback, Callback]:
        """A one-time event, as the functions that set it and that wait for it."""

    @abstractmethod
    def add_reader(self, fd: int, callback: Callback, *, daemon: bool = False) -> Callback:
        """Calls ``callback`` in the hub while ``fd`` is readable; returns the function that stops
        this. A ``daemon`` reader does not keep the hub running."""

    @abstractmethod
    def spawn(self, function: Callback) -> None:
        """Runs ``function`` in a new greenlet, without yielding."""

    def can_yield(self) -> bool:
        """False in the hub, and in a signal handler that has interrupted a greenlet as it yields."""
        return not self.is_running() and self._library.getcurrent() not in _yielding

    def _yield(self, wait: Callback) -> None:
        # eventlet loses an event's wake-up if the greenlet yields again while it starts to wait.
        current = self._library.getcurrent()
        try:
            _yielding.add(current)
            wait()
        finally:
            _yielding.discard(current)

    def wait_readable(self, fd: int) -> None:
        """Yields until ``fd`` is readable, without keeping the hub running."""
        wake, wait = self.event()
        remove = self.add_reader(fd, wake, daemon=True)
        try:
            self._yield(wait)
        finally:
            remove()

    def wait(self, operation: _quorate.Operation[T]) -> T:
        """Yields until the operation is done. A ``Timeout`` or ``kill`` cancels it."""
        key = os.getpid(), self._hub
        ticket = next(_tickets)
        wake, wait = self.event()
        waiters = _waiters.get(key)
        try:
            if waiters is None or not waiters.join(ticket, wake):
                waiters = _waiters[key] = _Waiters(self, key, {ticket: wake})
            operation.start(waiters.completions, ticket)
            self._yield(wait)
            # Taken only now, so that a cancelled wait neither loses an item nor keeps a lock.
            return operation.result()
        except BaseException:
            if key[0] == os.getpid():
                operation.cancel()
            raise
        finally:
            if waiters is not None:
                waiters.leave(ticket)


class _Waiters:
    """The waiting greenlets of one hub. They share a descriptor, which is closed with the last.

    A signal handler can make a call of its own between any two lines here.
    """

    def __init__(self, hub: Hub, key: tuple[int, object], wake: dict[int, Callback]) -> None:
        self.completions = _quorate.Completions()
        self.wake = wake
        self._key = key
        self._is_retired = False
        # An iterator, so that it is called once.
        self._close = iter([hub.add_reader(self.completions.fileno(), self._deliver)])

    def join(self, ticket: int, wake: Callback) -> bool:
        """False if the descriptor is closed or about to be."""
        self.wake[ticket] = wake
        if self._is_retired:
            self.leave(ticket)
            return False
        return True

    def leave(self, ticket: int) -> None:
        self.wake.pop(ticket, None)
        if self.wake:
            return
        self._is_retired = True
        if _waiters.get(self._key) is self:
            _waiters.pop(self._key, None)
        # A greenlet that has joined meanwhile closes it later.
        if not self.wake:
            for close in self._close:
                close()

    def _deliver(self) -> None:
        try:
            finished = self.completions.finished()
        except ForkedClientError:
            # Greenlets survive a fork. In the child, each gets this error from its operation.
            finished = list(self.wake)
        for ticket in finished:
            if (wake := self.wake.get(ticket)) is not None:
                wake()


#: By process id and hub.
_waiters: dict[tuple[int, object], _Waiters] = {}
_tickets = itertools.count()
#: The greenlets that are waiting for an event of `Hub.event`.
_yielding: set[object] = set()


class _Gevent(Hub):
    def is_running(self) -> bool:
        return self._library.getcurrent() is self._hub

    def event(self) -> tuple[Callback, Callback]:
        # In Python 3.10, every import_module takes a lock, which a signal handler's call would take again.
        event = (sys.modules.get("gevent.event") or importlib.import_module("gevent.event")).Event()
        return event.set, event.wait

    def add_reader(self, fd: int, callback: Callback, *, daemon: bool = False) -> Callback:
        read = 1
        watcher = self._hub.loop.io(fd, read, ref=not daemon)
        watcher.start(callback)

        def remove() -> None:
            watcher.stop()
            watcher.close()

        return remove

    def spawn(self, function: Callback) -> None:
        self._library.spawn_raw(function)


class _Eventlet(Hub):
    def is_running(self) -> bool:
        return self._library.getcurrent() is self._hub.greenlet

    def event(self) -> tuple[Callback, Callback]:
        event = self._library.Event()
        return lambda: event.ready() or event.send(), event.wait

    def add_reader(self, fd: int, callback: Callback, *, daemon: bool = False) -> Callback:
        hub = self._hub
        # Removes the listeners of a closed socket that had this number.
        hub.mark_as_reopened(fd)
        listener = hub.add(hub.READ, fd, lambda _: callback(), lambda _: None, None)
        return lambda: hub.remove(listener)

    def spawn(self, function: Callback) -> None:
        self._library.spawn_n(function)


def patched_hub(module: str) -> Hub | None:
    """The current thread's hub, if its library has patched ``socket`` or ``threading``."""
    # Another thread may be importing the library, so the functions may not exist yet.
    patched = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
    if patched is not None and patched(module):
        gevent = sys.modules["gevent"]
        return _Gevent(gevent, gevent.get_hub())
    patched = getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None)
    if patched is not None and patched("thread" if module == "threading" else module):
        eventlet = sys.modules["eventlet"]
        return _Eventlet(eventlet, eventlet.hubs.get_hub())
    return None


def current_hub() -> Hub | None:
    """The hub that a waiting call yields to, or ``None`` if the call has to block."""
    if "greenlet" not in sys.modules:
        return None
    hub = patched_hub("socket") or patched_hub("threading")
    return hub if hub is not None and hub.can_yield() else None
