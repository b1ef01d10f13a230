"""What a client hands out to be held: locks, leadership, leases, registrations."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress
from types import TracebackType

from quorate import _loop, _quorate
from quorate._async_held import _AsyncHeld, _AsyncRenewed
from quorate._errors import ForkedClientError
from quorate._handles import Leased, Registered, registration_request
from quorate._limits import HoldLimits, start_limits
from quorate._ownership import Acquisitions, hand_over
from quorate._tasks import AsyncGuarded, Entering, check_in_task, task_id
from quorate._values import Duration, HasId, InstanceStatus, LeaseInfo, PutResult, RemovalReason, TxnResult


class _AsyncFenced(AsyncGuarded):
    """Offers fenced writes."""

    async def _give_up(self) -> None:
        await _loop.run(self._guard.unlock())

    async def put(
        self,
        key: str | bytes,
        value: str | bytes,
        *,
        lease: HasId | int | None = None,
        previous: bool = False,
    ) -> PutResult:
        """Writes a key if the server finds that this is still held. Otherwise it writes nothing and
        raises ``LockLostError``."""
        return await _loop.run(self._guard.put(key, value, lease, previous))

    async def txn(
        self,
        when: Iterable[_quorate.Compare] = (),
        then: Iterable[_quorate.Op] = (),
        otherwise: Iterable[_quorate.Op] = (),
    ) -> TxnResult:
        """Runs a transaction if the server finds that this is still held. Otherwise it runs neither
        branch and raises ``LockLostError``."""
        return await _loop.run(self._guard.txn(list(when), list(then), list(otherwise)))


class AsyncWork(_AsyncFenced):
    """A claim, run or participant. Its ``async with`` block completes it, unless an exception ends the
    block, which releases it.

    With asyncio, a cancellation releases it too.
    """

    #: Limits the completion at the end of a block.
    _timeout: Duration | None = None
    _completes = True

    async def _end_block(self, error: BaseException | None) -> None:
        if error is not None:
            return await super()._end_block(error)
        # Other failures are raised, because a completion does not continue in the background.
        with suppress(ForkedClientError):
            if not self._guard.is_released():
                await _loop.run(self._guard.finish(self._timeout))


class AsyncLockGuard(_AsyncFenced):
    """A held lock, permit or barrier, renewed in the background."""

    _consequence = "the lock was released"
    _kind = "lock"

    def __init__(self, guard: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self.name = guard.name

    async def unlock(self) -> None:
        """Releases the lock; the next in line has it when this returns. Does nothing the second
        time. Raises ``LockLostError`` if it was lost before."""
        await self._give_up()


class AsyncLock:
    """A lock or a semaphore's permit to be acquired: ``async with client.lock("name") as guard:``.
    The block is never entered without it; if it was lost meanwhile, leaving the block raises ``LockLostError``.

    With asyncio, the loss also cancels the block's task.
    """

    def __init__(
        self,
        core: _quorate.Core,
        name: str,
        request: Callable[[_quorate.Limits], _quorate.Operation[_quorate.Guard]],
        cancel_on_loss: bool,
        limits: HoldLimits | None = None,
    ) -> None:
        self._core = core
        self._request = request
        self._limits = limits
        self._cancel_on_loss = cancel_on_loss
        self._acquisitions: Acquisitions[AsyncLockGuard] = Acquisitions(name)
        self.name = name

    async def acquire(self, *, keep: bool = True) -> AsyncLockGuard:
        """Waits for the lock, first come, first served. Raises ``QuorateTimeoutError``.

        It is held until it is released, or the client is closed.
        ``keep=False``: end it when its last reference goes.
        """
        held = await _loop.run(self._request(start_limits(self._limits, check_in_task)))
        guard = AsyncLockGuard(held, self._cancel_on_loss)
        self._acquisitions.add(guard, task_id())
        return hand_over(guard, self._core, keep)

    async def release(self) -> None:
        """Releases the lock that this object acquired. Raises ``LockLostError`` if it was lost
        before, and ``FailedPreconditionError`` if it is not held."""
        await self._acquisitions.to_release(task_id()).unlock()

    async def __aenter__(self) -> AsyncLockGuard:
        guard = await self.acquire()
        self._acquisitions.enter_block(guard, task_id())
        return await guard.__aenter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        guard = self._acquisitions.leave_block(task_id())
        await guard.__aexit__(kind, error, traceback)


class AsyncLeadership(_AsyncFenced):
    """Leadership, renewed in the background."""

    _consequence = "the leadership was resigned"
    _kind = "leadership of"

    def __init__(self, core: _quorate.Core, leadership: _quorate.Guard, cancel_on_loss: bool) -> None:
        super().__init__(leadership, cancel_on_loss)
        self._core = core
        self.name = leadership.name

    def register(
        self,
        service: str,
        address: str | int,
        *,
        id: str | None = None,
        weight: int | str = 100,
        zone: str = "",
        version: str = "",
        metadata: Mapping[str, str] | None = None,
        status: InstanceStatus = "up",
        ttl: Duration = 10.0,
        keep: bool = True,
    ) -> Entering[AsyncRegistration]:
        """Like the client's ``register``, but the instance is listed only while this leadership is
        held, with the token in its metadata as ``quorate.leader.token``. Raises ``LockLostError``."""
        instance = service, address, id, weight, zone, version, metadata, status, ttl

        async def make() -> AsyncRegistration:
            registered = await _loop.run(self._core.register(registration_request(*instance), self._guard, None))
            return hand_over(AsyncRegistration(registered), self._core, keep)

        return Entering(make)

    async def proclaim(self, value: str | bytes) -> None:
        """Changes what others see of the leader. Raises ``LockLostError``."""
        await _loop.run(self._guard.proclaim(value))

    async def resign(self) -> None:
        """Gives leadership up; the next in line leads when this returns. Does nothing the second
        time. Raises ``LockLostError`` if it was lost before."""
        await self._give_up()


class AsyncLease(Leased, _AsyncRenewed):
    """A lease, renewed in the background; keys put with it are deleted when it ends."""

    async def revoke(self) -> None:
        """Ends it now. Does nothing the second time. Raises ``SessionExpiredError`` if it had
        ended before."""
        await _loop.run(self._lease.revoke())

    async def time_to_live(self) -> LeaseInfo | None:
        """What is left of it; ``None`` if it has ended."""
        return await _loop.run(self._core.lease_time_to_live(self.id))

    _give_up = revoke


class AsyncRegistration(Registered, _AsyncHeld):
    """A registered instance. It stays registered, through broken connections and restarted
    servers, until it is deregistered or its client is closed."""

    async def wait_evicted(self, timeout: Duration | None = None) -> RemovalReason | None:
        """Waits until somebody else removes or replaces it, and says why; ``None`` when the seconds
        are up or it was deregistered."""
        return self.evicted if await _loop.run(self._registration.wait_evicted(timeout)) else None

    async def update(
        self,
        *,
        status: InstanceStatus | None = None,
        weight: int | str | None = None,
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        """Changes what is given; ``metadata`` replaces all of it."""
        changed = None if metadata is None else dict(metadata)
        await _loop.run(self._registration.update(status, weight, changed))

    def check(self, healthy: Callable[[], Awaitable[bool]], *, interval: Duration = 3.0) -> None:
        """Runs ``healthy()`` in the background, now and every ``interval`` seconds, for as long as the
        instance is registered, in the place of any check before. ``True`` makes the instance up.
        ``False``, an exception, or no answer within the interval (at least 2 s) make one down that
        is up. One that is draining stays so. A blocking client calls it on a thread, and overtakes a
        call that hangs after about 10 s.

        With asyncio, it is awaited in a task.
        """
        check_in_task(self._registration.checks(interval), healthy)

    async def deregister(self) -> None:
        """Removes the instance; does nothing the second time."""
        await _loop.run(self._registration.deregister())

    _give_up = deregister
