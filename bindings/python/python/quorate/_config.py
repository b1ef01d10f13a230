"""Live configuration, for both clients.

A thread takes each candidate snapshot from the core, decodes and validates it, and publishes it. A read is therefore
one dictionary lookup, and updates do not depend on any event loop.
"""

from __future__ import annotations

import inspect
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

from quorate import _exit, _quorate, _testing, _uwsgi
from quorate._errors import ClosedError, FailedPreconditionError, ForkedClientError, QuorateError
from quorate._logging import notices
from quorate._snapshot import ConfigSnapshot, decode_json
from quorate._values import ConfigFreshness, ConfigRejection, Duration

Validator = Callable[[ConfigSnapshot], object]
#: Seconds for which the first read in a forked child waits for current values, before it returns the parent's.
_RELOAD_TIMEOUT = 2.0


class Updater:
    """Accepts or rejects the candidates of one configuration."""

    #: The last accepted snapshot.
    snapshot: ConfigSnapshot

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
        #: Also keeps the client open.
        self._open = partial(_quorate.Config, core, prefix, document, json, validator is not None, timeout)
        self._validator = validator
        self.accepted: _quorate.Candidate | None = None
        #: The exception behind the latest rejection.
        self._cause: Exception | None = None
        self._is_stopped = False
        self._pid = os.getpid()
        self._reopening: dict[int, threading.RLock] = {}
        self.native = self._open()

    def here(self) -> _quorate.Config:
        """This process's subscription. That of a forked child starts with its parent's last values."""
        pid = os.getpid()
        if self._pid != pid and not self._is_stopped:
            with self._reopening.setdefault(pid, threading.RLock()):
                if self._pid != pid:
                    self.native, self.accepted = self._open(), None
                    self.native.accept(self.snapshot)
                    self._start().wait(_RELOAD_TIMEOUT)
                    self._pid = pid
        return self.native

    def close(self) -> None:
        """``stop``, at the program's request, which may come from an exception on its way out."""
        with suppress(ForkedClientError):
            self.native.note_exit_code(_exit.code_of(sys.exc_info()[1]))
        self.stop()

    def stop(self) -> None:
        self._is_stopped = True
        with suppress(ForkedClientError):
            self.native.close()

    @contextmanager
    def loading(self) -> Iterator[None]:
        """Surrounds the wait for the first good snapshot, and then starts the thread."""
        try:
            yield
            if not _uwsgi.is_master():
                self._start()
        except BaseException as error:
            self.stop()
            cause, self._cause = self._cause, None
            if isinstance(error, FailedPreconditionError):
                raise error from cause
            raise

    def _start(self) -> threading.Event:
        """Starts the thread. The event is set after its first attempt to get values."""
        attempted = threading.Event()
        threading.Thread(target=self._follow, args=(self.native, attempted), name="quorate-config", daemon=True).start()
        return attempted

    def _follow(self, native: _quorate.Config, attempted: threading.Event) -> None:
        try:
            while True:
                try:
                    self.consider(native.next_candidate().wait())
                    attempted.set()
                except (ClosedError, ForkedClientError):
                    return
                except QuorateError:
                    # Only before a child's first good snapshot. `freshness` or `rejection` has the reason.
                    attempted.set()
                    time.sleep(0.5)
        except BaseException as error:
            notices.error("configuration %s stopped updating (%s); open it again", native.prefix, type(error).__name__)
            raise
        finally:
            # If the thread is killed, the values must not go on looking live.
            with suppress(ForkedClientError):
                native.close()

    def consider(self, candidate: _quorate.Candidate) -> None:
        try:
            snapshot = self._decode(candidate)
            self._validate(snapshot)
        except Exception as error:
            self._cause = error
            self.native.reject(f"{type(error).__name__}: {error}")
        else:
            self.accepted, self._cause, self.snapshot = candidate, None, snapshot
            self.native.accept(snapshot)

    def _decode(self, candidate: _quorate.Candidate) -> ConfigSnapshot:
        """Unchanged values are taken from the current snapshot."""
        current = self.native.current()
        decode: Callable[[bytes], Any] = decode_json if self.native.json else bytes
        entries = candidate.entries(self.accepted)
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
        self._updater = updater
        self._native = updater.native
        #: With its trailing ``/``.
        self.prefix = self._native.prefix
        # At exit, closing the client stops it.
        weakref.finalize(self, updater.stop).atexit = False
        _testing.track(self)

    def get(self, key: str, default: Any = None) -> Any:
        """The current value of a key relative to the prefix, from memory."""
        return self.snapshot().get(key, default)

    def __getitem__(self, key: str) -> Any:
        return self.snapshot()[key]

    def __contains__(self, key: object) -> bool:
        return key in self.snapshot()

    def snapshot(self) -> ConfigSnapshot:
        """All current values, from memory. Use one snapshot to read keys that belong together."""
        try:
            return self._native.current()
        except ForkedClientError:
            with suppress(ClosedError):
                self._native = self._updater.here()
            return self._updater.snapshot

    @property
    def freshness(self) -> ConfigFreshness:
        """How current the values are."""
        return self._updater.here().freshness()

    @property
    def rejection(self) -> ConfigRejection | None:
        """Why the newest values are not in force; ``None`` once later ones are accepted."""
        return self._updater.here().rejection()
