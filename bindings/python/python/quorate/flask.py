"""Flask applications that register themselves. Needs the extra ``flask``.

    registration = quorate.flask.Registration(
        app, lambda: quorate.Client("127.0.0.1:2379"), "shop", 8080
    )

and in ``gunicorn.conf.py``

    from quorate.flask import post_worker_init, worker_exit

Nothing happens when the application is imported: with ``--preload`` that is not in a worker yet.
Each worker registers itself once, when it starts, and deregisters on SIGTERM, before it stops
accepting connections. Under another server call ``registration.start()`` in the main thread of the
process that serves. In views the worker's client is ``registration.client``, or
``current_app.extensions["quorate"].client``.
"""

from __future__ import annotations

import _thread
import os
import signal
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import flask

from quorate._errors import QuorateError
from quorate._logging import logger
from quorate._registering import DeferredSignal, check, pauses, worker_id
from quorate._sync import Client
from quorate._sync_handles import Registration as Registered

__all__ = ["Registration", "post_worker_init", "worker_exit"]


class Registration:
    """That of the process that serves. What a forked child inherits of it is forgotten there."""

    def __init__(
        self,
        app: flask.Flask | None,
        connect: Callable[[], Client],
        service: str,
        address: str | int,
        **options: Any,
    ) -> None:
        """``connect``: opens the worker's client. ``address`` and ``options``: those of
        ``Client.register``, so a port alone will do;
        ``id`` is by default different for each worker, because they share an address."""
        check(Client.register, options)
        self.service = service
        self.address = str(address)
        self._connect = connect
        self._options = options
        self._worker: _Worker | None = None
        self._opening: dict[int, threading.Lock] = {}
        if app is not None:
            app.extensions["quorate"] = self
        _declared.add(self)

    @property
    def client(self) -> Client:
        """The client of this process, opened at first use."""
        return self._here().client

    def start(self) -> None:
        """Registers this process, in the background: while no server of Quorate answers the
        application works all the same, and is registered later. Does nothing the second time."""
        self._here().start(self.service, self.address, self._options)

    def stop(self) -> None:
        """Deregisters this process, if it was registered, and closes its client."""
        if self._worker is not None and self._worker.pid == os.getpid():
            self._worker.stop()
            self._worker = None

    def _here(self) -> _Worker:
        # Created in the worker, so that it is a gevent lock if the worker was patched after the fork.
        with self._opening.setdefault(os.getpid(), threading.Lock()):
            worker = self._worker
            if worker is None or worker.pid != os.getpid():
                worker = self._worker = _Worker(self._connect())
            return worker


_declared: weakref.WeakSet[Registration] = weakref.WeakSet()


class _Worker:
    """What belongs to one process."""

    def __init__(self, client: Client) -> None:
        self.pid = os.getpid()
        self.client = client
        self._stopping = threading.Event()
        self._thread: threading.Thread | None = None
        #: Kept, because losing the last reference deregisters.
        self._registered: Registered | None = None
        self._sigterm: DeferredSignal | None = None

    def start(self, service: str, address: str, options: dict[str, Any]) -> None:
        if self._thread is None:
            options = {"id": worker_id(address), **options}
            self._thread = threading.Thread(
                target=self._register,
                args=(service, address, options),
                name="quorate-register",
                daemon=True,
            )
            # Not a `Thread`, whose start blocks: gevent forbids that in a signal handler.
            self._sigterm = DeferredSignal(
                signal.SIGTERM, lambda deferred: _thread.start_new_thread(self._leave, (deferred,))
            )
            self._thread.start()

    def _leave(self, deferred: DeferredSignal) -> None:
        """Deregisters, but keeps the client open for the requests in flight."""
        try:
            self._stopping.set()
            # The server may already have an instance whose registration has not returned yet.
            self._join()
            self._deregister()
        finally:
            deferred.resend()

    def _deregister(self) -> None:
        if self._registered is not None:
            # The client completes it in the background, or the TTL does.
            with suppress(QuorateError):
                self._registered.deregister()

    def _register(self, service: str, address: str, options: dict[str, Any]) -> None:
        for pause in pauses():
            if self._stopping.is_set():
                return
            try:
                self._registered = self.client.register(service, address, **options)
                if self._stopping.is_set():
                    self._deregister()
                return
            except QuorateError as error:
                if self._stopping.is_set():
                    return
                if not error.retryable:
                    logger.error("%s is not registered as %s: %s", address, service, error)
                    return
                logger.warning("%s is not registered as %s yet: %s", address, service, error)
            self._stopping.wait(pause)

    def stop(self) -> None:
        self._stopping.set()
        # Deregisters.
        self.client.close()
        if self._sigterm is not None:
            self._sigterm.restore()
        self._join()

    def _join(self) -> None:
        """Waits for the registering thread, but briefly: without a server it blocks until the request timeout."""
        if self._thread is not None and self._thread.is_alive():
            self._thread.join(1.0)


def post_worker_init(worker: object) -> None:
    """Hook of gunicorn: registers what was declared in this worker."""
    for registration in _declared:
        registration.start()
    # gunicorn keeps SIGTERM from interrupting system calls, which a new handler undoes.
    signal.siginterrupt(signal.SIGTERM, False)


def worker_exit(server: object, worker: object) -> None:
    """Hook of gunicorn: deregisters it."""
    for registration in _declared:
        registration.stop()
