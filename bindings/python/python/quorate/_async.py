"""The client. Ctrl-C interrupts every blocking call, and withdraws it.

With asyncio, cancelling a task withdraws what it awaits, except that a release goes on in the background.
The blocking forms of this and the other ``_async`` modules are generated: see ``generate_blocking.py``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import datetime, tzinfo
from functools import partial

from quorate import _loop, _quorate
from quorate._async_barrier import AsyncBarrier, AsyncDoubleBarrier
from quorate._async_config import AsyncConfig, load
from quorate._async_election import AsyncElection
from quorate._async_handles import AsyncLease, AsyncLock, AsyncLockGuard, AsyncRegistration
from quorate._async_once import AsyncOnce, AsyncRun
from quorate._async_partitions import AsyncPartitions
from quorate._async_queue import AsyncQueue
from quorate._async_schedule import AsyncSchedule
from quorate._base import BaseClient, SortBy, decided
from quorate._config import Updater, Validator
from quorate._handles import registration_request
from quorate._limits import HoldLimits, start_limits
from quorate._ownership import hand_over
from quorate._tasks import AsyncStream, AsyncWatch, Entering, check_in_task, watching
from quorate._values import (
    Duration,
    HasId,
    InstanceStatus,
    KeyValue,
    Labels,
    LeaseInfo,
    PutResult,
    RangeResult,
    ServerStatus,
    ServiceEvent,
    ServiceSummary,
    ServiceView,
    TxnResult,
)


class AsyncClient(BaseClient):
    """A connection to a Quorate cluster. Thread-safe.

    With asyncio, one client serves any number of event loops.
    """

    async def connected(self) -> None:
        """Waits until a server answers. No other call needs it."""
        await _loop.run(self._core.connected())

    async def close(self) -> None:
        """Ends everything this client does for the program: instances are deregistered, and
        iterators end. Afterwards every call raises ``ClosedError``.

        Every guard signals its loss. It passes on when its block ends or the program releases it; without
        a block, at the latest after its TTL.
        """
        await _loop.run(self._close())

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def server_status(self) -> tuple[ServerStatus, ...]:
        """Asks every server how it is."""
        return await _loop.run(self._core.server_status())

    # Discovery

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
        """Registers an instance; ready when a server has it.

        ``address``: ``host:port``, or a port alone. A missing or wildcard host becomes the local
        address of the connection to the server.
        ``id``: unique in the service; the address by default.
        ``weight``: share of calls relative to others, 0 to 65535.
        ``ttl``: seconds it stays when this program vanishes, 1 to 3600.
        ``keep=False``: end it when its last reference goes.

        With asyncio, await it, or enter it with ``async with``.
        """

        async def make() -> AsyncRegistration:
            request = registration_request(service, address, id, weight, zone, version, metadata, status, ttl)
            registration = AsyncRegistration(await _loop.run(self._core.register(request, None, None)))
            return hand_over(registration, self._core, keep)

        return Entering(make)

    async def discover(self, service: str, *, timeout: Duration | None = None) -> ServiceView:
        """The instances of a service, from memory if it is followed already.

        The first call waits for a server, ``timeout`` seconds, and at most ``request_timeout``;
        while none can be reached it answers from disk, or with the static instances: see
        ``freshness``.
        """
        return await _loop.run(self._core.discover(service, timeout))

    def watch_service(self, service: str) -> AsyncStream[ServiceEvent]:
        """Follows a service: a snapshot first, then what changes. One who reads slowly skips what
        happened in between and sees the result."""
        return AsyncStream(self._core.watch_service(service))

    async def list_services(self, namespace: str | None = None) -> tuple[ServiceSummary, ...]:
        """The services of a namespace, by name; of the client's own by default, ``"*"``: of all."""
        return await _loop.run(self._core.list_services(namespace))

    # Policies

    async def admit(
        self,
        service: str,
        *,
        caller: str | None = None,
        method: str | None = None,
        path: str | None = None,
        labels: Labels | None = None,
        headers: Labels | None = None,
        verified: bool = False,
    ) -> _quorate.Admission:
        """Checks an incoming call against the caller lists and limits of ``service``. Use the
        result in a ``with`` block, or ``release()`` it when the call ends.

        ``caller``: the calling service, as ``namespace/name``.
        ``verified``: that name comes from a verified client certificate, and not from a header.

        Decides from memory; only the first call may wait for the policy, at most
        ``request_timeout``. Raises ``PermissionDeniedError``, or ``ResourceExhaustedError`` with
        ``retry_after``.

        With asyncio, that is ``with await client.admit(...)``.
        """
        call = service, caller, method, path, labels, headers, verified
        admission = self._core.try_admit(*call)
        if admission is None:
            await _loop.run(self._core.policy_known(service))
            admission = self._core.try_admit(*call)
        return decided(admission, service)

    # Locks, elections, leases

    def lock(
        self,
        name: str,
        *,
        ttl: Duration = 10.0,
        timeout: Duration | None = None,
        cancel_on_loss: bool = True,
        shared: bool = False,
        limits: HoldLimits | None = None,
    ) -> AsyncLock:
        """A lock, which outlives a program that vanishes by ``ttl`` seconds. ``timeout``: seconds
        to wait; 0 tries once. ``shared``: a read lock, held together with other shared holders.

        With asyncio, ``cancel_on_loss`` cancels the block's task when the lock is lost.
        """
        request = partial(self._core.lock, name, ttl, timeout, shared)
        return AsyncLock(self._core, name, request, cancel_on_loss, limits)

    def try_lock(
        self,
        name: str,
        *,
        ttl: Duration = 10.0,
        cancel_on_loss: bool = True,
        keep: bool = True,
        shared: bool = False,
        limits: HoldLimits | None = None,
    ) -> Entering[AsyncLockGuard]:
        """Takes the lock if nobody holds it and nobody waits for it, or raises ``ConflictError``. ``keep=False``: end
        it when its last reference goes. ``shared``: a read lock, which other shared holders do not block.

        With asyncio, await it, or enter it with ``async with``.
        """

        async def make() -> AsyncLockGuard:
            started = start_limits(limits, check_in_task)
            guard = await _loop.run(self._core.try_lock(name, ttl, shared, started))
            return hand_over(AsyncLockGuard(guard, cancel_on_loss), self._core, keep)

        return Entering(make)

    def semaphore(
        self,
        name: str,
        limit: int,
        *,
        ttl: Duration = 10.0,
        timeout: Duration | None = None,
        cancel_on_loss: bool = True,
        limits: HoldLimits | None = None,
    ) -> AsyncLock:
        """A lock with up to ``limit`` holders, admitted in the order of arrival. Acquiring it raises
        ``ConflictError`` while it is in use with another limit."""
        request = partial(self._core.semaphore, name, limit, ttl, timeout)
        return AsyncLock(self._core, name, request, cancel_on_loss, limits)

    def election(
        self, name: str, *, ttl: Duration = 10.0, limits: HoldLimits | None = None
    ) -> AsyncElection:
        """An election, in which leadership outlives a program that vanishes by ``ttl`` seconds."""
        return AsyncElection(self._core, name, ttl, limits)

    def lease(self, ttl: Duration, *, keep: bool = True) -> Entering[AsyncLease]:
        """Takes a lease of so many seconds, and renews it. ``keep=False``: end it when its last reference goes.

        With asyncio, await it, or enter it with ``async with``.
        """

        async def make() -> AsyncLease:
            lease = AsyncLease(self._core, await _loop.run(self._core.lease(ttl)))
            return hand_over(lease, self._core, keep)

        return Entering(make)

    async def lease_time_to_live(self, lease: HasId | int) -> LeaseInfo | None:
        """What is left of a lease, also of another program's; ``None`` if there is none."""
        return await _loop.run(self._core.lease_time_to_live(lease))

    # Recipes

    def queue(
        self,
        name: str,
        *,
        priority: bool = False,
        ttl: Duration = 10.0,
        max_deliveries: int | None = None,
        opens_at_size: int | None = None,
        opens_on_item: str | None = None,
        opens_on_release: bool = False,
        limits: HoldLimits | None = None,
    ) -> AsyncQueue:
        """A work queue. Keep the object and share it: it reuses its leases.

        ``priority``: has no effect, since every queue takes priorities.
        ``ttl``: seconds after which the item of a consumer that died is delivered again.
        ``max_deliveries``: deliveries after which an item is set aside; 10 by default.
        ``opens_at_size``, ``opens_on_item``, ``opens_on_release``: deliver nothing until the queue
        has so many items, an item of this name is put, or ``release()`` is called.

        All but ``ttl`` and ``limits`` are stored on first use. An option that is left out follows
        the stored setting. Another ``max_deliveries`` replaces it, and other conditions make calls raise
        ``ConflictError``.
        """
        conditions = opens_at_size, opens_on_item, opens_on_release
        queue = _quorate.Queue(self._core, name, ttl, max_deliveries, *conditions)
        return AsyncQueue(self._core, name, queue, limits)

    async def queues(self, prefix: str = "") -> list[str]:
        """The names of the queues that have this prefix, and which the user may read."""
        return await _loop.run(self._core.queues(prefix))

    def barrier(self, name: str) -> AsyncBarrier:
        """A barrier, at which programs wait while it is set or held."""
        return AsyncBarrier(self._core, name)

    def double_barrier(
        self, name: str, count: int, *, ttl: Duration = 10.0, timeout: Duration | None = None
    ) -> AsyncDoubleBarrier:
        """A barrier that ``count`` participants enter together and leave together. ``timeout``:
        seconds to wait when entering, and again at the end of a block."""
        return AsyncDoubleBarrier(self._core, name, count, ttl, timeout)

    def schedule(
        self,
        name: str,
        when: Duration,
        zone: str | tzinfo = "UTC",
        *,
        grace: Duration | None = None,
        overlap: bool = False,
        ttl: Duration | None = None,
        limits: HoldLimits | None = None,
    ) -> AsyncSchedule:
        """A job whose scheduled times each run on one of all replicas: ``schedule(...).run(job)``.

        ``when``: a cron expression of five fields, or of six with seconds first; or a period, such
        as ``"15m"``, seconds or a ``timedelta``, which counts from 1970 on the zone's clock.
        ``zone``: a name such as ``"Europe/London"``, or a ``ZoneInfo``.
        ``grace``: of the times that no replica could run, the latest still runs if it is no older
        than so many seconds; 300 by default. 0 skips them all.
        ``overlap``: start a run while earlier ones go on. Otherwise such a time counts as missed.
        ``ttl``: seconds after which another replica takes over from one that died; 60 by default.
        """
        return AsyncSchedule(self._core, name, when, zone, grace, overlap, ttl, limits)

    def partitions(
        self,
        name: str,
        count: int | str | None = None,
        *,
        ttl: Duration = 10.0,
        weight: int | str = 100,
        worker: str | None = None,
        grace: Duration | None = None,
        handover_timeout: Duration | None = None,
        limits: HoldLimits | None = None,
    ) -> AsyncPartitions:
        """Work that is divided among the live workers, each part with one owner: ``partitions(...).run(job)``.

        ``count``: the number of partitions, 1 to 16,384. Without it, the group has the names given to ``add``.
        ``ttl``: seconds after which other workers take over from one that died.
        ``weight``: this worker's share relative to the others, 1 to 65535.
        ``worker``: a stable name, under which a restarted worker gets its partitions back.
        ``grace``: whole seconds for which they wait for it, unowned; 30 by default, 0 for none. Requires ``worker``.
        ``handover_timeout``: seconds after which a job that ignores ``stopping`` loses its guard. The next owner
        starts at the latest ``ttl`` seconds later.
        """
        group = _quorate.Partitions(self._core, name, count, ttl, weight, worker, grace, handover_timeout)
        return AsyncPartitions(self._core, name, group, limits)

    def once(
        self,
        name: str,
        scheduled: datetime | float,
        *,
        ttl: Duration = 10.0,
        timeout: Duration | None = None,
        limits: HoldLimits | None = None,
    ) -> AsyncOnce:
        """One scheduled time of a job that only one replica is to run; see ``run_once``."""
        return AsyncOnce(self._core, name, scheduled, ttl, timeout, limits)

    async def run_once(
        self,
        name: str,
        scheduled: datetime | float,
        job: Callable[[AsyncRun], object],
        *,
        ttl: Duration = 10.0,
        timeout: Duration | None = None,
        cancel_on_loss: bool = True,
        limits: HoldLimits | None = None,
    ) -> bool:
        """Calls ``job(run)`` unless a replica has completed the job for the time ``scheduled``, and
        returns whether it did. While another replica runs the job, it waits, at most ``timeout``
        seconds, and takes over if that replica fails or dies.

        ``scheduled``: the time in the schedule, not the current time, as a ``datetime`` with a time
        zone or as Unix seconds. Raises ``OutOfRangeError`` if it is older than the records.

        With asyncio, the result of ``job`` is awaited.
        """
        once = self.once(name, scheduled, ttl=ttl, timeout=timeout, limits=limits)
        return await once.run(job, cancel_on_loss=cancel_on_loss)

    def config(
        self,
        prefix: str,
        *,
        document: bool = False,
        json: bool = False,
        validator: Validator | None = None,
        timeout: Duration | None = None,
    ) -> Entering[AsyncConfig]:
        """Loads the keys under ``prefix`` and keeps them up to date in memory. It starts from the
        disk cache if no server is reachable.

        ``document``: read the configuration document ``NAME`` or ``NAMESPACE/NAME`` instead.
        ``json``: decode each value; otherwise values are ``bytes``.
        ``validator``: a plain function that gets each new snapshot, and rejects it by raising an
        exception or returning ``False``. The last good one then stays in force. After the first
        snapshot it runs on a background thread.
        ``timeout``: seconds to wait for the first snapshot; ``request_timeout`` by default.

        With asyncio, await it, or enter it with ``async with``.
        """

        async def make() -> AsyncConfig:
            return await load(Updater(self._core, prefix, document, json, validator, timeout))

        return Entering(make)

    # Keys

    async def put(
        self,
        key: str | bytes,
        value: str | bytes,
        *,
        lease: HasId | int | None = None,
        previous: bool = False,
    ) -> PutResult:
        """Writes a key. After ``UnavailableError`` and ``QuorateTimeoutError`` the write may
        still have taken effect if the message says so."""
        return await _loop.run(self._core.put(key, value, lease, previous))

    async def get(
        self, key: str | bytes, *, revision: int = 0, serializable: bool = False
    ) -> KeyValue | None:
        """Reads a key, as it is now or was at ``revision``. ``serializable``: whatever the asked
        server has, which may be stale."""
        return await _loop.run(self._core.get(key, revision, serializable))

    async def range(
        self,
        prefix: str | bytes | None = None,
        *,
        start: str | bytes | None = None,
        end: str | bytes | None = None,
        limit: int = 0,
        revision: int = 0,
        sort: SortBy = "key",
        descending: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        serializable: bool = False,
        max_create_revision: int = 0,
    ) -> RangeResult:
        """Reads all keys that begin with ``prefix``, or from ``start``, included, to ``end``,
        excluded. ``limit`` 0: all of them. ``max_create_revision``: only those created at that
        revision or before; 0: all."""
        op = _quorate.Op.range(
            prefix,
            start=start,
            end=end,
            limit=limit,
            revision=revision,
            sort=sort,
            descending=descending,
            keys_only=keys_only,
            count_only=count_only,
            serializable=serializable,
            max_create_revision=max_create_revision,
        )
        return await _loop.run(self._core.range(op))

    async def delete(self, key: str | bytes, *, prefix: bool = False) -> int:
        """Deletes a key, or all keys that begin with it; returns how many are gone."""
        return await _loop.run(self._core.delete(key, prefix))

    async def txn(
        self,
        when: Iterable[_quorate.Compare] = (),
        then: Iterable[_quorate.Op] = (),
        otherwise: Iterable[_quorate.Op] = (),
    ) -> TxnResult:
        """If all comparisons hold, does ``then``, otherwise ``otherwise``, as one revision."""
        return await _loop.run(self._core.txn(list(when), list(then), list(otherwise)))

    async def compact(self, revision: int) -> None:
        """Forgets all versions older than ``revision``."""
        await _loop.run(self._core.compact(revision))

    def watch(
        self,
        key: str | bytes,
        *,
        prefix: bool = False,
        start_revision: int | None = None,
        previous: bool = False,
    ) -> AsyncWatch:
        """Every change of a key, or of all keys that begin with it, in order and without gaps,
        from now or from ``start_revision`` on. Raises ``OutOfRangeError`` if the history it needs
        was compacted away.

        Without ``start_revision``, it is ready when a server has the watch. It then delivers every later write.

        With asyncio, await it, or enter it with ``async with``, to wait until it is ready.
        """
        stream = self._core.watch(key, prefix, start_revision or 0, previous)
        return watching(stream, None if start_revision else self._core)
