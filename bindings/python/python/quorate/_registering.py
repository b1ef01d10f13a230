"""What the adapters of web frameworks share: how a worker process registers itself."""

from __future__ import annotations

import inspect
import os
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from types import FrameType
from typing import Any

#: Seconds a server has to accept connections before it is registered anyway.
LISTENING_WITHIN = 5.0


def check(register: Callable[..., Any], options: Mapping[str, Any]) -> None:
    """Raises ``TypeError`` for an option that ``register`` does not have: when the application is
    made, not when its workers start."""
    inspect.signature(register).bind(None, "service", "address", **options)


def worker_id(address: str) -> str:
    """Workers that share an address are instances of their own. If the address has a wildcard
    host, the core replaces it in this id too."""
    return f"{address}#{os.getpid()}"


def pauses() -> Iterator[float]:
    """Seconds between attempts, without end."""
    pause = 0.5
    while True:
        yield pause
        pause = min(pause * 2, 10.0)


class DeferredSignal:
    """Keeps a termination signal from its previous handler until the instance is deregistered.

    Web servers close their port on the signal, and run their shutdown hooks only after the last
    request. Has no effect outside the main thread, or if the signal is ignored or handled in C.
    """

    def __init__(self, number: int, deregister: Callable[[DeferredSignal], object]) -> None:
        """``deregister`` runs in the signal handler. It starts the deregistration, which ends with
        ``forward`` or ``resend``."""
        self._number = number
        self._deregister = deregister
        self._pid = os.getpid()
        self._previous = signal.getsignal(number)
        self._received = False
        self._deregistered = False
        unknown = (None, signal.SIG_IGN, signal.default_int_handler)
        if self._previous not in unknown:
            _set_handler(number, self._handle)

    def forward(self, frame: FrameType | None = None) -> None:
        """Runs the previous handler. Main thread only."""
        self._deregistered = True
        if callable(self._previous):
            self._previous(self._number, frame)
        else:
            signal.signal(self._number, signal.SIG_DFL)
            self.resend()

    def resend(self) -> None:
        """Has the main thread run the previous handler. Any thread."""
        self._deregistered = True
        os.kill(os.getpid(), self._number)

    def restore(self) -> None:
        """Puts the previous handler back, unless a later one has replaced this one."""
        self._deregistered = True
        if signal.getsignal(self._number) == self._handle:
            _set_handler(self._number, self._previous)

    def _handle(self, number: int, frame: FrameType | None) -> None:
        # A worker may get SIGTERM from both its supervisor and its master, but a second Ctrl-C
        # means "now".
        urgent = self._received and number == signal.SIGINT
        if self._deregistered or urgent or os.getpid() != self._pid:
            self.forward(frame)
        elif not self._received:
            self._received = True
            self._deregister(self)


def _set_handler(number: int, handler: Any) -> None:
    # Raised outside the main thread.
    with suppress(ValueError):
        signal.signal(number, handler)
