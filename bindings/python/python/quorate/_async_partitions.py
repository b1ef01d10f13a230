"""Work that is divided among the live workers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext
from functools import partial
from typing import TypeVar

from quorate import _loop, _quorate
from quorate._async_handles import AsyncWork
from quorate._handles import registration_request
from quorate._limits import HoldLimits, start_limits
from quorate._runner import Tasks
from quorate._stopping import stopped_before_uvicorn
from quorate._tasks import check_in_task
from quorate._values import Duration, InstanceStatus

Group = TypeVar("Group", bound="AsyncPartitions")


class AsyncPartition(AsyncWork):
    """A partition that this worker owns. It has a fencing token, reports its loss and offers fenced writes."""

    # The next owner repeats nothing, so it can wait for work that has outlived the function.
    _completes = False
    _kind = "partition"

    def __init__(self, guard: _quorate.Guard, tenure: _quorate.Tenure, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self._tenure = tenure

    @property
    def name(self) -> str:
        """The partition's name. In a group with a count, that is its index as text."""
        return self._guard.name

    @property
    def index(self) -> int | None:
        """From 0 to ``count - 1``; ``None`` in a group of names."""
        return self._tenure.index

    @property
    def checkpoint(self) -> bytes | None:
        """The value that this or an earlier owner has last saved, from memory."""
        return self._tenure.checkpoint()

    @property
    def stopping(self) -> bool:
        """Whether the function should return: a handover is requested, the run is stopped, or the guard is lost.
        Unless it is lost, ``save`` and fenced writes still work."""
        return self._tenure.is_stopping()

    async def save(self, value: str | bytes) -> None:
        """Writes the checkpoint, of at most 16 KiB, if this worker still owns the partition. Otherwise it raises
        ``LockLostError``."""
        await _loop.run(self._tenure.save(value))

    async def wait_stopping(self, timeout: Duration | None = None) -> bool:
        """Waits until ``stopping`` is true; ``False`` when the seconds are up."""
        return await _loop.run(self._tenure.wait_stopping(timeout))


def _flat(names: Iterable[str | Iterable[str]]) -> list[str]:
    return [name for given in names for name in ([given] if isinstance(given, str) else given)]


class AsyncPartitions:
    """A group of partitions, each of which one live worker owns."""

    def __init__(self, core: _quorate.Core, name: str, group: _quorate.Partitions, limits: HoldLimits | None) -> None:
        self._core = core
        self._group = group
        self._limits = limits
        self._instance: _quorate.RegistrationRequest | None = None
        self.name = name

    def register(
        self: Group,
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
    ) -> Group:
        """Makes each later ``run`` register this instance while it lasts, and returns this object. A pick of the
        service with a key then goes to the owner of ``partition_of(key)``. The options are the client's."""
        self._instance = registration_request(service, address, id, weight, zone, version, metadata, status, ttl)
        return self

    def partition_of(self, key: int | str | bytes) -> str:
        """The name of the partition that ``pick(service, hash=key)`` reaches. In a group of names, that is the key.

        As in ``pick``, an ``int`` is the hash itself. Pass ``str(number)`` to match a label or a header.
        """
        return self._group.partition_of(key)

    def stop(self) -> None:
        """Makes every ``run`` of this object hand its partitions over and return, also a later one. This never waits,
        so any thread and a signal handler can call it."""
        self._group.stop()

    async def run(self, job: Callable[[AsyncPartition], object], *, cancel_on_loss: bool = True) -> None:
        """Joins the group as one worker, and calls ``job(partition)`` for each partition that it owns, through any
        outage. The job works until ``partition.stopping``; the next owner starts when it has returned. A blocking job
        has a thread of its own.

        An exception is logged, and only that partition starts again, after a backoff. A job that returns unasked
        starts again after a second. This ends as ``Queue.run`` does: after ``stop()``, SIGTERM or Ctrl-C, or with
        ``ClosedError``. Raises ``ConflictError`` if the group has another count.

        With asyncio, each job is a task, which a handover does not cancel. See also ``AsyncQueue.run``.
        """
        runner = self._group.runner(start_limits(self._limits, check_in_task), self._instance)
        with stopped_before_uvicorn(runner) if self._instance else nullcontext():
            await Tasks(runner, partial(AsyncPartition, cancel_on_loss=cancel_on_loss), job).run()

    async def add(self, *names: str | Iterable[str]) -> None:
        """Adds partitions to a group without a count, all or none. Names that it has already are ignored."""
        await _loop.run(self._group.add(_flat(names)))

    async def remove(self, *names: str | Iterable[str]) -> None:
        """Removes partitions and their checkpoints, all or none. Their jobs see ``stopping``."""
        await _loop.run(self._group.remove(_flat(names)))
