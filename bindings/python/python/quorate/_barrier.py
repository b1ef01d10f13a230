"""Barriers and double barriers, for both clients."""

from __future__ import annotations

from quorate import _loop, _quorate
from quorate._async_handles import AsyncLockGuard, AsyncWork, Entering
from quorate._ownership import hand_over
from quorate._sync_handles import LockGuard, Work
from quorate._values import Duration


class _BarrierGuard(LockGuard):
    _consequence = "the barrier was removed"


class _AsyncBarrierGuard(AsyncLockGuard):
    _consequence = _BarrierGuard._consequence
    _kind = "barrier"


class _BaseBarrier:
    def __init__(self, core: _quorate.Core, name: str) -> None:
        self._core = core
        self._barrier = _quorate.Barrier(core, name)
        self.name = name


class Barrier(_BaseBarrier):
    """Programs wait at a barrier while it is set or held."""

    def hold(self, *, ttl: Duration = 10.0, keep: bool = True) -> LockGuard:
        """Sets the barrier until the guard is released, or for ``ttl`` seconds after this program dies. Raises
        ``ConflictError`` if it is set or held. ``keep=False``: end it when its last reference goes."""
        return hand_over(_BarrierGuard(self._barrier.hold(ttl).wait()), self._core, keep)

    def set(self) -> None:
        """Sets the barrier until it is removed. Raises ``ConflictError`` if it is held."""
        self._barrier.set().wait()

    def remove(self) -> bool:
        """Lets all waiters pass; returns whether the barrier was set or held."""
        return self._barrier.remove().wait()

    def wait(self, timeout: Duration | None = None) -> None:
        """Waits until the barrier is neither set nor held. Raises ``QuorateTimeoutError``, or ``ConflictError`` if its
        key holds data."""
        self._barrier.wait(timeout).wait()


class AsyncBarrier(_BaseBarrier):
    """A ``Barrier`` for asyncio."""

    def hold(self, *, ttl: Duration = 10.0, cancel_on_loss: bool = True, keep: bool = True) -> Entering[AsyncLockGuard]:
        """See ``Barrier.hold``. Await it, or enter it with ``async with``. ``cancel_on_loss``: cancel the block's task
        when the hold is lost."""

        async def make() -> AsyncLockGuard:
            guard = _AsyncBarrierGuard(await _loop.run(self._barrier.hold(ttl)), cancel_on_loss)
            return hand_over(guard, self._core, keep)

        return Entering(make)

    async def set(self) -> None:
        """See ``Barrier.set``."""
        await _loop.run(self._barrier.set())

    async def remove(self) -> bool:
        """See ``Barrier.remove``."""
        return await _loop.run(self._barrier.remove())

    async def wait(self, timeout: Duration | None = None) -> None:
        """See ``Barrier.wait``."""
        await _loop.run(self._barrier.wait(timeout))


class Participant(Work):
    """A member of a double barrier's round. At the end of a ``with`` block it leaves together with the others. If an
    exception ends the block, it leaves without waiting for them."""

    _consequence = "the participant left its double barrier"

    def __init__(self, guard: _quorate.Guard, timeout: Duration | None) -> None:
        super().__init__(guard)
        self._timeout = timeout
        self.name = guard.name

    def leave(self, timeout: Duration | None = None) -> None:
        """Leaves, and waits until all participants of the round have left or died. After ``QuorateTimeoutError`` it
        has left too. Raises ``LockLostError`` if it was lost before."""
        self._guard.finish(timeout).wait()

    def release(self) -> None:
        """Leaves without waiting for the others."""
        self._give_up()


class AsyncParticipant(AsyncWork):
    """A ``Participant`` for asyncio."""

    _consequence = Participant._consequence
    _kind = "participation in double barrier"

    def __init__(self, guard: _quorate.Guard, timeout: Duration | None, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self._timeout = timeout
        self.name = guard.name

    async def leave(self, timeout: Duration | None = None) -> None:
        """See ``Participant.leave``."""
        await _loop.run(self._guard.finish(timeout))

    async def release(self) -> None:
        """See ``Participant.release``."""
        await self._give_up()


class _BaseDoubleBarrier:
    def __init__(self, core: _quorate.Core, name: str, count: int, ttl: Duration, timeout: Duration | None) -> None:
        self._core = core
        self._barrier = _quorate.DoubleBarrier(core, name, count, ttl, timeout)
        self._timeout = timeout
        self.name = name


class DoubleBarrier(_BaseDoubleBarrier):
    """A fixed number of participants start together and end together, round after round."""

    def enter(self, *, keep: bool = True) -> Participant:
        """Waits until the round is complete: ``with barrier.enter():``. Raises ``QuorateTimeoutError``, or
        ``ConflictError`` if a participant has another count. ``keep=False``: end it when its last reference goes."""
        participant = Participant(self._barrier.enter().wait(), self._timeout)
        return hand_over(participant, self._core, keep)


class AsyncDoubleBarrier(_BaseDoubleBarrier):
    """A ``DoubleBarrier`` for asyncio."""

    def enter(self, *, cancel_on_loss: bool = True, keep: bool = True) -> Entering[AsyncParticipant]:
        """See ``DoubleBarrier.enter``. Await it, or enter it with ``async with``. ``cancel_on_loss``: cancel the
        block's task when the participation is lost."""

        async def make() -> AsyncParticipant:
            participant = AsyncParticipant(await _loop.run(self._barrier.enter()), self._timeout, cancel_on_loss)
            return hand_over(participant, self._core, keep)

        return Entering(make)
