"""Live configuration, for both clients.

A thread takes each candidate snapshot from the core, decodes and validates it, and publishes it. A read is therefore
one dictionary lookup, and updates do not depend on any event loop.
"""

from __future__ import annotations

import inspect
import threading
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from quorate import _loop, _quorate
from quorate._async_handles import AsyncStream, _AsyncHeld
from quorate._errors import FailedPreconditionError, ForkedClientError, QuorateError
from quorate._snapshot import ConfigSnapshot, decode_json
from quorate._sync_handles import Stream, _Held
from quorate._values import ConfigFreshness, ConfigRejection, Duration

Validator = Callable[[ConfigSnapshot], object]


class Updater:
    """Accepts or rejects the candidates of one configuration."""

    def __init__(
        self,
        core: _quorate.Core,
        prefix: str,
        document: bool,
        json: bool,
        validator: Validator | None,
        timeout: Duration | None,
    ) -> None:
        if validator is not None and (not callable(validator) or inspect.iscoroutinefunction(validator)):
            raise TypeError("the validator must be a plain function that takes a snapshot")
        #: Keeps the client open.
        self._core = core
        self._validator = validator
        self._accepted: _quorate.Candidate | None = None
        #: The exception behind the latest rejection.
        self._cause: Exception | None = None
        self.native = _quorate.Config(core, prefix, document, json, validator is not None, timeout)

    def load(self) -> Updater:
        """Waits for the first good snapshot, and starts the thread."""
        with self._loading():
            while self._accepted is None:
                self._consider(self.native.next_candidate().wait())
            self.native.saved().wait()
        return self

    async def load_async(self) -> Updater:
        """``load``, for asyncio."""
        with self._loading():
            while self._accepted is None:
                self._consider(await _loop.run(self.native.next_candidate()))
            await _loop.run(self.native.saved())
        return self

    def stop(self) -> None:
        with suppress(ForkedClientError):
            self.native.close()

    @contextmanager
    def _loading(self) -> Iterator[None]:
        try:
            yield
            threading.Thread(target=self._follow, name="quorate-config", daemon=True).start()
        except BaseException as error:
            self.stop()
            cause, self._cause = self._cause, None
            if isinstance(error, FailedPreconditionError):
                raise error from cause
            raise

    def _follow(self) -> None:
        try:
            # Only a close or a fork fails it.
            with suppress(QuorateError):
                while True:
                    self._consider(self.native.next_candidate().wait())
        finally:
            # If the thread is killed, the values must not go on looking live.
            self.stop()

    def _consider(self, candidate: _quorate.Candidate) -> None:
        try:
            snapshot = self._decode(candidate)
            self._validate(snapshot)
        except Exception as error:
            self._cause = error
            self.native.reject(f"{type(error).__name__}: {error}")
        else:
            self._accepted, self._cause = candidate, None
            self.native.accept(snapshot)

    def _decode(self, candidate: _quorate.Candidate) -> ConfigSnapshot:
        """Unchanged values are taken from the current snapshot."""
        current = self.native.current()
        decode: Callable[[bytes], Any] = decode_json if self.native.json else bytes
        entries = candidate.entries(self._accepted)
        values = {key: current[key] if value is None else decode(value) for key, value in entries}
        return ConfigSnapshot(values, candidate.revision)

    def _validate(self, snapshot: ConfigSnapshot) -> None:
        verdict = None if self._validator is None else self._validator(snapshot)
        if verdict is False:
            raise ValueError("the validator returned False")
        if inspect.isawaitable(verdict):
            raise TypeError("the validator must not return an awaitable")


class _BaseConfig:
    # Two reads may see different snapshots, so iterate over ``snapshot()``.
    __iter__ = None

    def __init__(self, updater: Updater) -> None:
        self._native = updater.native
        #: With its trailing ``/``.
        self.prefix = self._native.prefix
        # At exit, closing the client stops it.
        weakref.finalize(self, updater.stop).atexit = False

    def get(self, key: str, default: Any = None) -> Any:
        """The current value of a key relative to the prefix, from memory."""
        return self._native.current().get(key, default)

    def __getitem__(self, key: str) -> Any:
        return self._native.current()[key]

    def __contains__(self, key: object) -> bool:
        return key in self._native.current()

    def snapshot(self) -> ConfigSnapshot:
        """All current values, from memory. Use one snapshot to read keys that belong together."""
        return self._native.current()

    @property
    def freshness(self) -> ConfigFreshness:
        """How current the values are."""
        return self._native.freshness()

    @property
    def rejection(self) -> ConfigRejection | None:
        """Why the newest values are not in force; ``None`` once later ones are accepted."""
        return self._native.rejection()


class Config(_BaseConfig, _Held):
    """The keys under a prefix, kept up to date until it is closed or garbage-collected. Thread-safe."""

    def changes(self) -> Stream[ConfigSnapshot]:
        """The current snapshot, then each later one. A slow reader skips to the newest."""
        return _Changes(self)

    def close(self) -> None:
        """Stops the updates and ends ``changes()``. Reads return the last values."""
        self._native.close()

    _give_up = close


class AsyncConfig(_BaseConfig, _AsyncHeld):
    """A ``Config`` for asyncio. Reads are not awaited."""

    def changes(self) -> AsyncStream[ConfigSnapshot]:
        """See ``Config.changes``."""
        return _AsyncChanges(self)

    async def close(self) -> None:
        """See ``Config.close``."""
        self._native.close()

    _give_up = close


class _Cursor:
    """A stream's position. The core only signals a change, and two signals can lead to the same snapshot."""

    def __init__(self, config: _BaseConfig) -> None:
        self._config = config
        self._last: ConfigSnapshot | None = None

    def advance(self) -> ConfigSnapshot | None:
        """The current snapshot, unless it was returned before."""
        previous, self._last = self._last, self._config.snapshot()
        return None if self._last is previous else self._last


class _Changes(Stream[Any]):
    def __init__(self, config: Config) -> None:
        super().__init__(config._native.changes())
        self._cursor = _Cursor(config)

    def __next__(self) -> ConfigSnapshot:
        while True:
            super().__next__()
            if (snapshot := self._cursor.advance()) is not None:
                return snapshot


class _AsyncChanges(AsyncStream[Any]):
    def __init__(self, config: AsyncConfig) -> None:
        super().__init__(config._native.changes())
        self._cursor = _Cursor(config)

    async def __anext__(self) -> ConfigSnapshot:
        while True:
            await super().__anext__()
            if (snapshot := self._cursor.advance()) is not None:
                return snapshot
