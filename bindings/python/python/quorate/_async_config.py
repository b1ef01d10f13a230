"""The calls of a live configuration that wait."""

from __future__ import annotations

from typing import Any

from quorate import _loop
from quorate._async_held import _AsyncHeld
from quorate._config import Updater, _BaseConfig
from quorate._snapshot import ConfigSnapshot
from quorate._tasks import AsyncStream
from quorate._values import Duration


async def load(updater: Updater) -> AsyncConfig:
    """Waits for the first good snapshot."""
    with updater.loading():
        while updater.accepted is None:
            updater.consider(await _loop.run(updater.native.next_candidate()))
        await _loop.run(updater.native.saved())
    return AsyncConfig(updater)


class AsyncConfig(_BaseConfig, _AsyncHeld):
    """The keys under a prefix, kept up to date until it is closed or garbage-collected. Thread-safe.

    With asyncio, reads are not awaited.
    """

    def changes(self) -> AsyncStream[ConfigSnapshot]:
        """The current snapshot, then each later one. A slow reader skips to the newest."""
        return _AsyncChanges(self)

    async def close(self) -> None:
        """Stops the updates and ends ``changes()``. Reads return the last values."""
        self._updater.close()

    _give_up = close


class _AsyncChanges(AsyncStream[Any]):
    """The core only signals a change, and two signals can lead to the same snapshot."""

    def __init__(self, config: AsyncConfig) -> None:
        super().__init__(config._updater.here().changes())
        self._config = config
        self._last: ConfigSnapshot | None = None

    async def next(self, timeout: Duration | None = None) -> ConfigSnapshot | None:
        while await super().next(timeout) is not None:
            previous, self._last = self._last, self._config.snapshot()
            if self._last is not previous:
                return self._last
        return None
