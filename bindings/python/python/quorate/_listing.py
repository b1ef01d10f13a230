"""The registration of a web application, which all integrations share. Each worker process has its own record."""

from __future__ import annotations

import asyncio
import inspect
import os
import signal
import threading
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any, cast

from quorate import _draining, _quorate, _servers, _serving
from quorate._backoff import pauses
from quorate._base import BaseClient
from quorate._errors import ClosedError, QuorateError
from quorate._logging import notices
from quorate._sync import Client
from quorate._sync_handles import Registration

#: Seconds after which a worker registers even if it does not seem ready: the address may be a proxy's.
_READY_TIMEOUT = 2.0
#: Seconds for which a worker's start or stop waits for a registration in flight.
_IN_FLIGHT_TIMEOUT = 1.0


class Listing:
    """The arguments of an integration, and this process's record."""

    def __init__(self, service: str, address: str | int, options: Mapping[str, Any]) -> None:
        self.service = service
        self.address = _quorate.bare_address(str(address))
        self.options = dict(options)
        self.check = self.options.pop("check", None)
        self.check_interval = self.options.pop("check_interval", 3.0)
        # A wrong option fails when the application is created, not when its workers start.
        inspect.signature(Client.register).bind(None, service, address, **self.options)
        if self.check is not None and not callable(self.check):
            raise TypeError("check must be a function that returns whether the application is healthy")
        #: The application's event loop, for an async check.
        self.loop: asyncio.AbstractEventLoop | None = None
        #: By process id.
        self._records: dict[int, _Record] = {}
        self._was_called = False

    def start(
        self, client: BaseClient, *, is_asgi: bool = False, is_server: Callable[[], bool] = lambda: True
    ) -> _Record:
        """Registers this process in the background, unless it has started to. ``is_server``: whether it may register
        without listening on the address's port."""
        new = _Record(self, client, is_server)
        record = self._records.setdefault(os.getpid(), new)
        if record is new:
            record.start(is_asgi)
        return record

    def stop(self, *, is_exiting: bool) -> None:
        """``is_exiting``: the server ends this worker, and may replace it."""
        if record := self._records.pop(os.getpid(), None):
            worker = _draining.worker()
            record.leave(is_exiting and worker.is_replaced())
            worker.remove(record.leave)

    def note_call(self, client: BaseClient, port: object) -> None:
        """The first request registers a server that was not recognized. A framework's test client differs in that the
        process does not listen on the request's ``port``; ``None`` stands for any."""
        _draining.note_call()
        if not self._was_called:
            self._was_called = True
            with suppress(RuntimeError):
                self.loop = self.loop or asyncio.get_running_loop()
            if _serving.is_listening(None if port is None else str(port)):
                self.start(client).is_ready = True

    async def start_lifespan(self, client: BaseClient, is_server: Callable[[], bool] = lambda: True) -> None:
        with suppress(RuntimeError):
            self.loop = asyncio.get_running_loop()
        record = self.start(client, is_asgi=True, is_server=is_server)
        # uvicorn stops a worker as soon as its successor's startup is complete.
        if isinstance(_servers.current(), _servers.Uvicorn) and _serving.is_listening():
            record.is_ready = True
            await asyncio.to_thread(record.attempted.wait, _IN_FLIGHT_TIMEOUT)

    async def stop_lifespan(self) -> None:
        if self.loop is None:
            self.stop(is_exiting=True)
        else:
            await asyncio.to_thread(self.stop, is_exiting=True)


class _Record:
    def __init__(self, listing: Listing, client: BaseClient, is_server: Callable[[], bool]) -> None:
        self._is_server = is_server
        self._listing = listing
        self._client = client
        self._pid = os.getpid()
        self._registration: Registration | None = None
        self._is_leaving = False
        self._has_check_raised = False
        self.is_ready = False
        self.attempted = threading.Event()

    def start(self, is_asgi: bool) -> None:
        server = _servers.current()
        signals = set(server.signals)
        # ASGI servers stop gracefully on Ctrl-C. A KeyboardInterrupt need not end the program.
        if is_asgi and signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
            signals.add(signal.SIGINT)
        _draining.worker().add(self.leave, signals)
        # An ASGI server opens its port after the lifespan's startup.
        ready = (lambda: _serving.is_listening(self._listing.address)) if is_asgi else server.has_set_handlers
        threading.Thread(target=self._run, args=(ready,), name="quorate-register", daemon=True).start()

    def leave(self, hand_over: bool) -> None:
        self._is_leaving = True
        # The registry may already have a record whose registration has not returned yet.
        self.attempted.wait(_IN_FLIGHT_TIMEOUT)
        if self._registration is not None:
            with suppress(QuorateError):
                self._registration._registration.leave(hand_over).wait()

    def _is_wanted(self) -> bool:
        # A greenlet survives a fork.
        return not self._is_leaving and os.getpid() == self._pid

    def _run(self, is_ready: Callable[[], bool]) -> None:
        deadline = time.monotonic() + _READY_TIMEOUT
        while self._is_wanted() and not (self.is_ready or is_ready()):
            is_late = time.monotonic() >= deadline
            if is_late and self._is_server():
                break
            time.sleep(0.2 if is_late else 0.02)
        try:
            self._keep_trying()
        except ClosedError:
            pass
        except Exception as error:
            notices.error("%s is not registered as %r: %s", self._listing.address, self._listing.service, error)
        finally:
            self.attempted.set()

    def _keep_trying(self) -> None:
        names = self._listing.address, self._listing.service
        has_warned = False
        for pause in pauses():
            if not self._is_wanted():
                return
            try:
                self._register()
                break
            except QuorateError as error:
                if not error.retryable:
                    raise
                # The core reports an outage itself.
                if not has_warned and self._client.connection_state == "connected":
                    has_warned = True
                    notices.warning("%s is not registered as %r yet, retrying: %s", *names, error)
            time.sleep(pause)
        if has_warned and self._registration:
            notices.warning("%s is registered as %r", *names)

    def _register(self) -> None:
        listing = self._listing
        # The core replaces a wildcard host in this id too.
        options = {"id": f"{listing.address}#{self._pid}", "status": "up", **listing.options}
        if listing.check and options["status"] == "up" and not self._is_healthy():
            options["status"] = "down"
        if self._is_leaving:
            return
        _draining.worker().poll()
        # This thread may block, and the method needs only what both clients have.
        registration = Client.register(cast(Client, self._client), listing.service, listing.address, **options)
        try:
            if listing.check:
                registration.check(self._is_healthy, interval=listing.check_interval)
        except Exception:
            registration.deregister()
            raise
        self._registration = registration
        if self._is_leaving:
            registration._registration.leave(_draining.worker().is_replaced()).wait()

    def _is_healthy(self) -> bool:
        try:
            result = self._listing.check()
            if inspect.isawaitable(result):
                loop, check = self._listing.loop, _awaited(result)
                result = asyncio.run_coroutine_threadsafe(check, loop).result() if loop else asyncio.run(check)
        except Exception:
            if not self._has_check_raised and self._is_wanted():
                notices.exception("the health check of %r raised an exception, so it is down", self._listing.service)
            self._has_check_raised = True
            return False
        self._has_check_raised = False
        return bool(result)


async def _awaited(result: Awaitable[object]) -> object:
    return await result


class Wrapper:
    """An application that registers itself. It has the attributes of the application that it wraps."""

    _app: Any
    _client: BaseClient
    _listing: Listing

    def __init__(self, app: Any, client: BaseClient, listing: Listing) -> None:
        if not isinstance(client, BaseClient):
            raise TypeError("client must be a quorate.Client or quorate.AsyncClient")
        vars(self).update(_app=app, _client=client, _listing=listing)

    def __setattr__(self, name: str, value: Any) -> None:
        try:
            setattr(self._app, name, value)
        except AttributeError:
            # A method, such as Flask's `wsgi_app`, takes no attributes.
            vars(self)[name] = value

    def __delattr__(self, name: str) -> None:
        if name in vars(self):
            del vars(self)[name]
        else:
            delattr(self._app, name)

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_app"), name)
