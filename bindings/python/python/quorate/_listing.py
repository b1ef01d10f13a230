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
from typing import Any

from quorate import _draining, _quorate, _servers, _serving
from quorate._base import BaseClient
from quorate._errors import ClosedError, NotFoundError
from quorate._handles import registration_request
from quorate._logging import notices
from quorate._sync import Client
from quorate._threads import check_on_thread

#: Seconds after which a worker registers even if it does not seem ready: the address may be a proxy's.
_READY_TIMEOUT = 2.0
#: Seconds for which a worker's start waits for its registration.
_START_TIMEOUT = 1.0


class Listing:
    """The arguments of an integration, and this process's record."""

    def __init__(self, service: str, address: str | int, options: Mapping[str, Any]) -> None:
        self.service = service
        self.address = _quorate.bare_address(str(address))
        self.options = dict(options)
        self.check = self.options.pop("check", None)
        self.check_interval = self.options.pop("check_interval", 3.0)
        # A wrong option fails when the application is created, not when its workers start.
        bound = inspect.signature(Client.register).bind(None, service, address, **self.options)
        bound.apply_defaults()
        self.defaults = bound.kwargs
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
            _draining.worker().remove(record.serving, is_exiting)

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
            await asyncio.to_thread(record.attempted.wait, _START_TIMEOUT)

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
        self.serving = _quorate.Serving()
        self._has_check_raised = False
        self.is_ready = False
        self.attempted = threading.Event()

    def start(self, is_asgi: bool) -> None:
        server = _servers.current()
        signals = set(server.signals)
        # ASGI servers stop gracefully on Ctrl-C. A KeyboardInterrupt need not end the program.
        if is_asgi and signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
            signals.add(signal.SIGINT)
        _draining.worker().add(self.serving, signals)
        # An ASGI server opens its port after the lifespan's startup.
        ready = (lambda: _serving.is_listening(self._listing.address)) if is_asgi else server.has_set_handlers
        threading.Thread(target=self._run, args=(ready,), name="quorate-register", daemon=True).start()

    def _is_wanted(self) -> bool:
        # A greenlet survives a fork, after which the worker is another.
        return self.serving in _draining.worker().registrations

    def _run(self, is_ready: Callable[[], bool]) -> None:
        deadline = time.monotonic() + _READY_TIMEOUT
        while self._is_wanted() and not (self.is_ready or is_ready()):
            is_late = time.monotonic() >= deadline
            if is_late and self._is_server():
                break
            time.sleep(0.2 if is_late else 0.02)
        try:
            if self._is_wanted():
                self._register()
        except (ClosedError, NotFoundError):
            # The worker is stopping.
            pass
        except Exception as error:
            if self._is_wanted():
                notices.error("%s is not registered as %r: %s", self._listing.address, self._listing.service, error)
                self.serving.leave(False).wait()
        finally:
            self.attempted.set()

    def _register(self) -> None:
        listing = self._listing
        # The core replaces a wildcard host in this id too.
        options = {**listing.defaults, "id": f"{listing.address}#{os.getpid()}", **listing.options}
        del options["keep"]
        if listing.check and options["status"] == "up" and not self._is_healthy():
            options["status"] = "down"
        _draining.worker().poll()
        request = registration_request(listing.service, listing.address, **options)
        listed = self._client._core.register(request, None, self.serving).wait()
        if listed and listing.check:
            check_on_thread(listed.checks(listing.check_interval), self._is_healthy)

    def _is_healthy(self) -> object:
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
        return result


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
