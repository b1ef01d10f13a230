"""What the handles of both clients have in common: all that never waits, and how a failure to give
something up is taken at the end of its block."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import ClassVar, Protocol

from quorate import _quorate, _testing
from quorate._errors import (
    ClosedError,
    ForkedClientError,
    LockLostError,
    QuorateError,
    QuorateTimeoutError,
    UnavailableError,
)
from quorate._logging import logger
from quorate._ownership import Handle
from quorate._scope import Scope, after
from quorate._values import Duration, InstanceStatus, RemovalReason


class Losable(Protocol):
    def is_active(self) -> bool: ...
    def is_lost(self) -> bool: ...
    def wait_lost(self, timeout: Duration | None) -> _quorate.Operation[bool]: ...


class Renewed(Handle):
    """Renewed in the background; lost if that fails."""

    def __init__(self, losable: Losable) -> None:
        self._native = self._losable = losable

    @property
    def is_lost(self) -> bool:
        """Whether it is lost, without having been given up here. It reads a clock that counts
        suspend. ``False`` is a snapshot, not a promise."""
        return self._losable.is_lost()


class Fenced(Renewed):
    """Held with a fencing token."""

    _scope: Scope | None = None
    #: Whether a block that succeeds completes its work, so that nobody repeats it.
    _completes: ClassVar[bool] = False

    def __init__(self, guard: _quorate.Guard) -> None:
        super().__init__(guard)
        self._guard = guard
        #: The key that stands for this holder.
        self.key = guard.key
        #: The fencing token: greater than that of every earlier holder. What is written under a
        #: lock should carry it, since ``is_lost`` may be late.
        self.token = guard.token
        _testing.track(self)

    def _keep(self) -> None:
        self._guard.set_collectable()

    def _job_context(self) -> AbstractContextManager[None]:
        """What ``run`` calls its job in."""
        return nullcontext()

    def _begin_block(self, *, is_async: bool) -> None:
        with suppress(ForkedClientError):
            self._scope = Scope(self._guard, is_async=is_async)

    def _leftover(self, error: BaseException | None) -> Callable[[], bool] | None:
        """Ends the block. If work has outlived it, returns a function that tells whether the guard must stay held."""
        scope, self._scope = self._scope, None
        if scope is None or not (is_busy := scope.close(error))():
            return None
        return None if error is None and self._completes and self._guard.is_active() else is_busy

    def _releases_later(self, error: BaseException | None) -> bool:
        """Whether work has outlived the block. It then sees a loss, and the guard is released after it."""
        if not (is_busy := self._leftover(error)):
            return False
        with suppress(ForkedClientError):
            was_lost = self.is_lost
            self._guard.interrupt()
            after(is_busy, self._guard.unlock)
            if was_lost and error is None:
                raise LockLostError(f"the guard with the key {self.key!r} was lost before its block ended")
        return True


class Leased(Renewed):
    """A lease."""

    _consequence = "the lease was revoked, and its keys deleted,"

    def __init__(self, core: _quorate.Core, lease: _quorate.Lease) -> None:
        super().__init__(lease)
        self._core = core
        self._lease = lease
        self.id = lease.id
        #: Seconds, as granted.
        self.ttl = lease.ttl


class Registered(Handle):
    """A registered instance."""

    _consequence = "the instance was deregistered"

    def __init__(self, registration: _quorate.Registration) -> None:
        self._native = self._registration = registration
        self.id = registration.id
        self.namespace = registration.namespace
        self.service = registration.service
        self.address = registration.address
        _testing.track(self)
        if registration.warning is not None:
            warnings.warn(registration.warning, RuntimeWarning, stacklevel=3)

    @property
    def revision(self) -> int:
        """Of the record, as the server last said; 0 once deregistered."""
        return self._registration.revision()

    @property
    def evicted(self) -> RemovalReason | None:
        """Why somebody else removed it, or ``replaced`` if its id was registered again. Only one
        that another program has replaced is put back, when that one has gone."""
        return self._registration.evicted()


def registration_request(
    service: str,
    address: str | int,
    id: str | None,
    weight: int | str,
    zone: str,
    version: str,
    metadata: Mapping[str, str] | None,
    status: InstanceStatus,
    ttl: Duration,
) -> _quorate.RegistrationRequest:
    text = str(address) if isinstance(address, int) else address
    return _quorate.RegistrationRequest(service, text, id, weight, zone, version, dict(metadata or {}), status, ttl)


def not_given_up(failure: QuorateError, error: BaseException | None) -> None:
    """A block that ended with ``error``, if any, could not give up what it held: raises what its
    program has to know."""
    match failure:
        case ForkedClientError() | ClosedError():
            # It is the parent's; or the process is exiting, which has released it.
            pass
        case UnavailableError() | QuorateTimeoutError():
            logger.warning("%s; releasing it in the background", failure)
        case _ if error is None:
            raise failure
        case _:
            # What happened in the block matters more.
            pass
