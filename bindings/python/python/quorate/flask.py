"""A Flask extension that registers when it is started. Needs the extra ``flask``.
``quorate.wsgi.register`` does the same without hooks.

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

import os
import threading
import weakref
from collections.abc import Callable
from typing import Any

import flask

from quorate import _draining, _quorate, _servers
from quorate._listing import Listing
from quorate._sync import Client

__all__ = ["Registration", "post_worker_init", "worker_exit"]


class Registration:
    """That of the process that serves. What a forked child inherits of it is forgotten there."""

    def __init__(
        self,
        app: flask.Flask | None,
        connect: Client | Callable[[], Client],
        service: str,
        address: str | int,
        **options: Any,
    ) -> None:
        """``connect``: a client, or a function that opens the worker's client. ``address`` and
        ``options``: those of ``quorate.wsgi.register``."""
        self._listing = Listing(service, address, options)
        self.service = service
        self.address = str(address)
        self._connect = connect
        #: Those that ``connect`` has opened, by process id.
        self._clients: dict[int, Client] = {}
        self._opening: dict[int, threading.Lock] = {}
        if app is not None:
            app.extensions["quorate"] = self
            flask.request_started.connect(_draining.note_call, app)
        _declared.add(self)

    @property
    def client(self) -> Client:
        """The client of this process, opened at first use."""
        if not callable(self._connect):
            return self._connect
        pid = os.getpid()
        # Created in the worker, so that it is a gevent lock if the worker was patched after the fork.
        with self._opening.setdefault(pid, threading.Lock()):
            if pid not in self._clients:
                self._clients[pid] = self._connect()
            return self._clients[pid]

    def start(self) -> None:
        """Registers this process, in the background: while no server of Quorate answers the
        application works all the same, and is registered later. Does nothing the second time."""
        # A program may assign these once it knows its port.
        self._listing.service = self.service
        self._listing.address = _quorate.bare_address(str(self.address))
        self._listing.start(self.client)

    def stop(self) -> None:
        """Deregisters this process, if it was registered, and closes the client that it opened."""
        self._listing.stop(is_exiting=False)
        if client := self._clients.pop(os.getpid(), None):
            client.close()


_declared: weakref.WeakSet[Registration] = weakref.WeakSet()


def post_worker_init(worker: object) -> None:
    """Hook of gunicorn: registers what was declared in this worker."""
    _servers.current(worker)
    for registration in _declared:
        registration.start()


def worker_exit(server: object, worker: object) -> None:
    """Hook of gunicorn: deregisters it."""
    for registration in _declared:
        registration._listing.stop(is_exiting=True)
        registration.stop()
