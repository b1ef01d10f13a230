"""The limits that replace a holder that hangs."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from quorate import _quorate
from quorate._values import Duration


@dataclass(frozen=True, kw_only=True)
class HoldLimits:
    """Ends a lock, permit, leadership, claim or run although its process is alive. The guard signals its loss. The
    next holder starts when the guard is released, and at the latest a TTL after the signal."""

    #: Seconds from the grant until the guard ends.
    max_hold: Duration | None = None
    #: Called before waiting, and then repeatedly: on a thread by a ``Client``, and on the event loop by an
    #: ``AsyncClient``. ``False``, an exception, or no result within the interval (at least 2 s) end the guard. A waiter
    #: leaves the wait queue until the check passes again.
    healthy: Callable[[], bool | Awaitable[bool]] | None = None
    #: Seconds from a result of ``healthy`` to its next call.
    interval: Duration = 3.0

    def __post_init__(self) -> None:
        if self.healthy is not None and not callable(self.healthy):
            raise TypeError("the health check must be a function; pass it without calling it")


def start_limits(
    limits: HoldLimits | None, run_checks: Callable[[_quorate.Stream[_quorate.Check], Callable[[], object]], None]
) -> _quorate.Limits:
    """The limits of one acquisition, whose health checks are passed to ``run_checks``."""
    if limits is None:
        return _quorate.Limits(None)
    if not isinstance(limits, HoldLimits):
        raise TypeError(f"limits must be a quorate.HoldLimits, not {type(limits).__name__}")
    native = _quorate.Limits(limits.max_hold)
    if limits.healthy is not None:
        run_checks(native.checks(limits.interval), limits.healthy)
    return native
