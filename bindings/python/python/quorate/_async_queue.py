"""Work queues and their claims."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import partial
from typing import Literal

from quorate import _loop, _quorate
from quorate._async_handles import AsyncWork
from quorate._context import continuing, current_traceparent
from quorate._errors import ForkedClientError
from quorate._jobs import summary
from quorate._limits import HoldLimits, start_limits
from quorate._ownership import hand_over
from quorate._runner import Tasks
from quorate._tasks import Entering, check_in_task
from quorate._values import Duration, NewItem, QueueItem, QueueStatus

ItemState = Literal["ready", "claimed", "delayed", "dead"]


class AsyncClaim(AsyncWork):
    """An item that no other consumer gets while the claim is held. An ``async with`` block acknowledges it, unless an
    exception ends the block, which releases it."""

    _consequence = "the item was returned to its queue"
    _kind = "the claim on an item of queue"

    def __init__(self, guard: _quorate.Guard, item: QueueItem, cancel_on_loss: bool) -> None:
        super().__init__(guard, cancel_on_loss)
        self._item = item

    def _job_context(self) -> AbstractContextManager[None]:
        return continuing(self.traceparent) if self.traceparent else nullcontext()

    @property
    def id(self) -> str:
        """The item's id."""
        return self._item.id

    @property
    def traceparent(self) -> str | None:
        """The W3C header of the trace in which the item was put. ``Queue.run`` continues that trace."""
        return self._item.traceparent

    @property
    def value(self) -> bytes:
        return self._item.value

    @property
    def name(self) -> str | None:
        """The name that the item was put with."""
        return self._item.name

    @property
    def priority(self) -> int:
        """Lower numbers come first."""
        return self._item.priority

    @property
    def deliveries(self) -> int:
        """How often the item was claimed, including this time."""
        return self._item.deliveries

    @property
    def last_error(self) -> str | None:
        """Why the item's last delivery has failed, if its consumer has said so or died."""
        return self._item.last_error

    def _prepare_release(self, delay: Duration | None, error: BaseException | str | None) -> None:
        if delay is not None:
            self._guard.set_delay(delay)
        if error is not None:
            self._guard.set_error(summary(error))

    def _releases_later(self, error: BaseException | None) -> bool:
        # Every block ends here, also one whose release is put off.
        with suppress(ForkedClientError):
            self._prepare_release(None, error)
        return super()._releases_later(error)

    async def ack(self) -> None:
        """Removes the item from the queue. Raises ``LockLostError`` if the claim was lost or released before. After
        ``UnavailableError`` or ``QuorateTimeoutError`` the outcome is unknown."""
        await _loop.run(self._guard.finish(None))

    async def release(self, *, delay: Duration | None = None, error: BaseException | str | None = None) -> None:
        """Returns the item to the front of the queue, or sets it aside if this was its last delivery.

        ``delay``: seconds until it is delivered again; under ``Queue.run``, the retry delay by default.
        ``error``: becomes its ``last_error``, as an exception that ends a block does.
        """
        self._prepare_release(delay, error)
        await self._give_up()

    async def reject(self, error: BaseException | str) -> None:
        """Sets the item aside as a dead letter now, because no retry can help."""
        self._prepare_release(None, error)
        self._guard.set_rejected()
        await self._give_up()

    async def postpone(self, delay: Duration) -> None:
        """Returns the item after ``delay`` seconds. This delivery does not count."""
        self._guard.set_delay(delay)
        self._guard.set_postponed()
        await self._give_up()


class AsyncQueue:
    """A work queue: each item is delivered until a consumer acknowledges it. Thread-safe."""

    def __init__(self, core: _quorate.Core, name: str, queue: _quorate.Queue, limits: HoldLimits | None = None) -> None:
        self._core = core
        self._limits = limits
        self._queue = queue
        self.name = name

    def stop(self) -> None:
        """Makes every ``run`` of this object return once its items are finished, also a later one. This never waits,
        so any thread and a signal handler can call it."""
        self._queue.stop()

    async def put(
        self,
        value: str | bytes,
        *,
        priority: int | None = None,
        name: str | None = None,
        idempotency_key: str | None = None,
        delay: Duration | None = None,
    ) -> str | None:
        """Adds an item, and returns its id. Returns ``None`` and adds nothing if ``idempotency_key`` was used recently.

        ``priority``: 0 to 65535; lower numbers come first.
        ``name``: for the consumer, and for ``opens_on_item``.
        ``delay``: seconds until it is delivered.
        """
        return await _loop.run(self._queue.put((value, priority, name, idempotency_key, delay, current_traceparent())))

    async def run(
        self,
        job: Callable[[AsyncClaim], object],
        *,
        concurrency: int = 1,
        retry_delay: Duration | None = None,
        max_retry_delay: Duration | None = None,
        cancel_on_loss: bool = True,
    ) -> None:
        """Calls ``job(claim)`` for each item, through any outage. Returning acknowledges the item, and so does
        ``sys.exit(0)``. Any other exception is logged and stored with the item, which is delivered again after a delay.

        ``concurrency``: items at once. A blocking client uses as many threads; with 1 and no longest hold, that is the
        calling thread.
        ``retry_delay``: seconds after the first failure, less a random part of up to half; 1 by default. It doubles
        with each delivery, up to ``max_retry_delay``, which is 300 by default.

        After ``stop()``, this finishes the items in hand and returns. On the main thread it does the same at SIGTERM
        or Ctrl-C, unless the program handles that signal; a second signal ends the process. Raises ``ClosedError``
        once the client is closed.

        With asyncio, jobs run as tasks, and their results are awaited. Cancelling this cancels them. If the event loop
        still runs a second after a signal has made this return, the signal has its usual effect. ``cancel_on_loss``:
        cancel a job when its claim is lost.
        """
        limits = start_limits(self._limits, check_in_task)
        runner = self._queue.runner(concurrency, retry_delay, max_retry_delay, limits)
        await Tasks(runner, partial(AsyncClaim, cancel_on_loss=cancel_on_loss), job).run()

    def claim(
        self, *, timeout: Duration | None = None, cancel_on_loss: bool = True, keep: bool = True
    ) -> Entering[AsyncClaim]:
        """Waits for the next item: ``async with queue.claim() as claim:``. Raises ``QuorateTimeoutError``.

        ``timeout``: seconds to wait; 0 tries once.
        ``keep=False``: end it when its last reference goes.

        With asyncio, await it, or enter it with ``async with``. ``cancel_on_loss``: cancel the block's task when the
        claim is lost.
        """

        async def make() -> AsyncClaim:
            pending = await _loop.run(self._queue.claim(timeout, start_limits(self._limits, check_in_task)))
            claim = AsyncClaim(*pending.deliver(), cancel_on_loss)
            return hand_over(claim, self._core, keep)

        return Entering(make)

    async def release(self) -> None:
        """Opens a conditional queue, whatever its conditions. Fails if the queue has none."""
        await _loop.run(self._queue.release())

    async def status(self) -> QueueStatus:
        """Counts the items and the waiting consumers."""
        return await _loop.run(self._queue.status())

    async def put_all(self, items: Iterable[str | bytes | NewItem]) -> list[str | None]:
        """Adds many items in order, in few requests. Returns for each what ``put`` would."""
        if isinstance(items, str | bytes):
            raise TypeError("put_all takes many items; pass a list, or use put")
        trace = current_traceparent()
        entries = [
            (item.value, item.priority, item.name, item.idempotency_key, item.delay, trace)
            if isinstance(item, NewItem)
            else (item, None, None, None, None, trace)
            for item in items
        ]
        return await _loop.run(self._queue.put_all(entries))

    async def items(self, state: ItemState = "ready", limit: int = 100) -> tuple[QueueItem, ...]:
        """The first ``limit`` items in a state; at most 1000."""
        return await _loop.run(self._queue.items(state, limit))

    async def retry(self, id: str) -> bool:
        """Makes a delayed item or a dead letter ready now. Returns whether the queue has the item."""
        return await _loop.run(self._queue.retry(id))

    async def remove(self, id: str) -> bool:
        """Deletes an item in any state. Returns whether the queue had it."""
        return await _loop.run(self._queue.remove(id))

    async def pause(self) -> None:
        """Delivers no item until ``resume``. Puts and running jobs go on."""
        await _loop.run(self._queue.pause())

    async def resume(self) -> None:
        """Ends a pause."""
        await _loop.run(self._queue.resume())

    async def dead_letters(self, limit: int = 100) -> tuple[QueueItem, ...]:
        """The first ``limit`` items that were set aside; at most 1000."""
        return await _loop.run(self._queue.items("dead", limit))

    async def requeue_dead_letters(self) -> int:
        """Makes the items that were set aside ready again, with no deliveries; returns how many."""
        return await _loop.run(self._queue.requeue_dead_letters())

    async def purge(self) -> int:
        """Deletes all items that are not claimed; returns how many."""
        return await _loop.run(self._queue.purge())

    async def reset(self) -> None:
        """Allows new settings. Items stay, and a closed queue stays closed."""
        await _loop.run(self._queue.reset())
