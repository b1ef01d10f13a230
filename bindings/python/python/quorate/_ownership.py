"""Keeps handles alive, so that the garbage collector releases nothing. One made with ``keep=False`` is
released with its last reference, and a warning."""

from __future__ import annotations

import sys
import warnings
from contextlib import suppress
from typing import Any, ClassVar, Generic, Protocol, TypeVar

from quorate import _quorate
from quorate._errors import FailedPreconditionError, ForkedClientError


class DroppedHandleWarning(RuntimeWarning):
    """Something held, such as a lock, claim, lease or registration, was released because the program
    passed ``keep=False`` and lost its last reference to the handle."""


class _Native(Protocol):
    def is_active(self) -> bool: ...


class Handle:
    """Warns when it is garbage-collected while it still holds something."""

    #: What the garbage collection did, for the warning.
    _consequence: ClassVar[str]
    _native: _Native
    _warns = False

    def _keep(self) -> None:
        """A guard's part of ``hand_over``."""

    # The default argument survives interpreter shutdown, which clears the module's globals.
    def __del__(self, is_finalizing: Any = sys.is_finalizing) -> None:
        if self._warns and not is_finalizing() and self._native.is_active():
            warnings.warn(
                f"{self._consequence} because its handle was garbage-collected; "
                "use a 'with' block, keep the handle in a variable until you release it, or remove keep=False",
                DroppedHandleWarning,
                stacklevel=2,
            )


H = TypeVar("H", bound=Handle)


class _Kept:
    """The handles that are kept. Those that have ended are removed whenever the
    table has doubled, so it has at most twice the peak number of active handles, plus one."""

    def __init__(self) -> None:
        #: With the client, which must stay open to release the handle at exit.
        self._handles: dict[Handle, _quorate.Core] = {}
        self._prune_at = 0

    def add(self, handle: Handle, core: _quorate.Core) -> None:
        if len(self._handles) >= self._prune_at:
            for other in self._handles.copy():
                if not other._native.is_active():
                    self._handles.pop(other, None)
            self._prune_at = 2 * len(self._handles)
        self._handles[handle] = core


_kept = _Kept()


def hand_over(handle: H, core: _quorate.Core, keep: bool) -> H:
    """Prepares a new handle for the program."""
    handle._warns = not keep
    if keep:
        handle._keep()
        _kept.add(handle, core)
    return handle


class _Guard(Protocol):
    token: int
    _guard: _quorate.Guard


G = TypeVar("G", bound=_Guard)
#: A lock object keeps so many lost guards, so that their ``release()`` reports the loss.
_MAX_LOST = 1000


class Acquisitions(Generic[G]):
    """The guards that one lock object has returned and that are not released yet. There can be
    several: readers, permits, or a lost lock and its successor."""

    def __init__(self, name: str) -> None:
        self._name = name
        #: Each with the id of its thread or task, oldest first.
        self._guards: dict[G, int] = {}
        #: The guards of the open ``with`` blocks, oldest first, with their thread or task.
        self._blocks: dict[G, int] = {}

    def enter_block(self, guard: G, owner: int) -> None:
        self._blocks[guard] = owner

    def leave_block(self, owner: int) -> G:
        """The guard of the owner's innermost block."""
        for guard, entered_by in reversed(self._blocks.copy().items()):
            if entered_by == owner:
                del self._blocks[guard]
                return guard
        # Left by another thread or task than the one that entered, as test fixtures are.
        return self._blocks.popitem()[0]

    def add(self, guard: G, owner: int) -> None:
        lost = [other for other, _ in self._unreleased() if not other._guard.is_active()]
        for other in lost[:-_MAX_LOST]:
            self._guards.pop(other, None)
        self._guards[guard] = owner

    def to_release(self, owner: int) -> G:
        """The owner's newest guard, or else the oldest of all: never the lock of a successor."""
        guards = sorted(self._unreleased(), key=lambda entry: entry[0].token)
        if not guards:
            for inherited in self._guards.copy():
                inherited._guard.is_released()  # Raises ForkedClientError.
            raise FailedPreconditionError(
                f'lock "{self._name}" is not held through this object; call its acquire() before release()'
            )
        own = [guard for guard, acquirer in guards if acquirer == owner]
        return own[-1] if own else guards[0][0]

    def _unreleased(self) -> list[tuple[G, int]]:
        found = []
        # A copy: other threads may add guards meanwhile.
        for guard, owner in self._guards.copy().items():
            # A parent's guard does not count in a forked child.
            with suppress(ForkedClientError):
                if guard._guard.is_released():
                    self._guards.pop(guard, None)
                else:
                    found.append((guard, owner))
        return found
