"""Barriers and double barriers."""

from __future__ import annotations

from quorate import _loop, _quorate
from quorate._async_handles import AsyncLockGuard, AsyncWork
from quorate._ownership import hand_over
from quorate._tasks import Entering
from quorate._values import Duration


class _AsyncBarrierGuard(AsyncLockGuard):
    _consequence = "the barrier was removed"
    _kind = "barrier"


class AsyncBarrier:
    """Programs wait at a barrier while it is set or held."""

    def __init__(self, core: _quorate.Core, name: str) -> None:
        self._core = core
        self._barrier = _quorate.Barrier(core, name)
        self.name = name

    def hold(self, *, ttl: Duration = 10.0, cancel_on_loss: bool = True, keep: bool = True) -> Entering[AsyncLockGuard]:
        """Sets the barrier until the guard is released, or for ``ttl`` seconds after this program dies. Raises
        ``ConflictError`` if it is set or held. ``keep=False``: end it when its last reference goes.

        With asyncio, await it, or enter it with ``async with``. ``cancel_on_loss``: cancel the block's task when the
        hold is lost.
        """

        async def make() -> AsyncLockGuard:
            guard = _AsyncBarrierGuard(await _loop.run(self._barrier.hold(ttl)), cancel_on_loss)
            return hand_over(guard, self._core, keep)

        return Entering(make)

    async def set(self) -> None:
        """Sets the barrier until it is removed. Raises ``ConflictError`` if it is held."""
        await _loop.run(self._barrier.set())

    async def remove(self) -> bool:
        """Lets all waiters pass; returns whether the barrier was set or held."""
        return await _loop.run(self._barrier.remove())

    async def wait(self, timeout: Duration | None = None) -> None:
        """Waits until the barrier is neither set nor held. Raises ``QuorateTimeoutError``, or ``ConflictError`` if its
        key holds data."""
        await _loop.run(self._barrier.wait(timeout))


class AsyncParticipant(AsyncWork):
    """A member of a double barrier's round. At the end of an ``async with`` block it leaves together with the others.
    If an exception ends the block, it leaves without waiting for them."""

    _consequence = "the participant left its double barrier"
    _kind = "participation in double barrier"

    def __init__(self, guard: _quorate.Guard, timeout: Duration | None, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self._timeout = timeout
        self.name = guard.name

    async def leave(self, timeout: Duration | None = None) -> None:
        """Leaves, and waits until all participants of the round have left or died. After ``QuorateTimeoutError`` it
        has left too. Raises ``LockLostError`` if it was lost before."""
        await _loop.run(self._guard.finish(timeout))

    async def release(self) -> None:
        """Leaves without waiting for the others."""
        await self._give_up()


class AsyncDoubleBarrier:
    """A fixed number of participants start together and end together, round after round."""

    def __init__(self, core: _quorate.Core, name: str, count: int, ttl: Duration, timeout: Duration | None) -> None:
        self._core = core
        self._barrier = _quorate.DoubleBarrier(core, name, count, ttl, timeout)
        self._timeout = timeout
        self.name = name

    def enter(self, *, cancel_on_loss: bool = True, keep: bool = True) -> Entering[AsyncParticipant]:
        """Waits until the round is complete: ``async with barrier.enter():``. Raises ``QuorateTimeoutError``, or
        ``ConflictError`` if a participant has another count. ``keep=False``: end it when its last reference goes.

        With asyncio, await it, or enter it with ``async with``. ``cancel_on_loss``: cancel the block's task when the
        participation is lost.
        """

        async def make() -> AsyncParticipant:
            participant = AsyncParticipant(await _loop.run(self._barrier.enter()), self._timeout, cancel_on_loss)
            return hand_over(participant, self._core, keep)

        return Entering(make)
