"""The bases of all that is held until the end of a block, and the signal of its loss."""

from __future__ import annotations

from types import TracebackType
from typing import TypeVar

from quorate import _loop
from quorate._errors import QuorateError
from quorate._handles import Renewed, not_given_up
from quorate._values import Duration

Self = TypeVar("Self", bound="_AsyncHeld")


class AsyncLostSignal:
    """Tells of a loss, as an ``Event`` of the standard library would."""

    def __init__(self, handle: Renewed) -> None:
        self._handle = handle

    def is_set(self) -> bool:
        return self._handle.is_lost

    async def wait(self, timeout: Duration | None = None) -> bool:
        """Waits until it is lost; ``False`` when the seconds are up or it was given up."""
        return await _loop.run(self._handle._losable.wait_lost(timeout))


class _AsyncHeld:
    """Something that is held until it is given up; as a context manager, until the end of its
    block."""

    async def _give_up(self) -> None:
        raise NotImplementedError

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._end_block(error)

    async def _end_block(self, error: BaseException | None) -> None:
        try:
            await self._give_up()
        except QuorateError as failure:
            not_given_up(failure, error)


class _AsyncRenewed(Renewed, _AsyncHeld):
    @property
    def lost(self) -> AsyncLostSignal:
        """Set when it is lost."""
        return AsyncLostSignal(self)
