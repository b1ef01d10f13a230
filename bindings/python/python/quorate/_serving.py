"""Finds the processes that serve an application: not a master that preloads it, a reloader, or a script."""

from __future__ import annotations

import _socket
import importlib
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress

from quorate import _servers, _uwsgi
from quorate._logging import notices

#: Seconds after the import in which an unrecognized server is expected to open its port.
_LISTEN_TIMEOUT = 60.0


def when_serving(address: str, start: Callable[[], None]) -> None:
    """Calls ``start`` in this process or its children, when they begin to serve."""
    if _uwsgi.api():
        _in_uwsgi_workers(start)
        return
    importer = os.getpid()

    def await_port() -> None:
        arguments = address, start, os.getpid(), _is_under_gunicorn()
        threading.Thread(target=_await_port, args=arguments, name="quorate-listening", daemon=True).start()

    def after_fork() -> None:
        # A gunicorn with other internals has forked a worker.
        if not _in_gunicorn_worker(start) and _is_gunicorn_master() and os.getppid() == importer:
            await_port()

    os.register_at_fork(after_in_child=after_fork)
    if not _in_gunicorn_worker(start) and not _is_gunicorn_master():
        await_port()


def _in_uwsgi_workers(start: Callable[[], None]) -> None:
    uwsgi = _uwsgi.api()
    if not uwsgi.has_threads:
        notices.error("uWSGI does not run background threads, so the application may not register; set enable-threads")
    if uwsgi.worker_id():
        start()
        return
    hooks = [getattr(uwsgi, "post_fork_hook", None)]
    # Imported later, it would replace this hook. Without a master, it raises a plain Exception.
    with suppress(Exception):
        importlib.import_module("uwsgidecorators")
        hooks.append(uwsgi.post_fork_hook)

    def after_fork() -> None:
        for hook in filter(None, dict.fromkeys(hooks)):
            hook()
        # Mules and spoolers have the id 0.
        if uwsgi.worker_id():
            start()

    uwsgi.post_fork_hook = after_fork


def _in_gunicorn_worker(start: Callable[[], None]) -> bool:
    server = _servers.current()
    if not isinstance(server, _servers.Gunicorn) or not hasattr(server.worker, "run"):
        return False
    serve = server.worker.run

    # By then the worker has dropped its privileges, applied gevent's patches and loaded the application.
    def run() -> None:
        start()
        serve()

    server.worker.run = run
    return True


def _is_under_gunicorn() -> bool:
    return os.environ.get("SERVER_SOFTWARE", "").startswith("gunicorn")


def _is_gunicorn_master() -> bool:
    """Also its child, until that has become a worker and handles SIGABRT."""
    return _is_under_gunicorn() and not callable(signal.getsignal(signal.SIGABRT))


def _is_werkzeug_reloader() -> bool:
    """Flask's debug mode opens the port in a parent, which only restarts the child that serves."""
    return os.environ.get("WERKZEUG_RUN_MAIN") != "true" and any(
        frame.f_globals.get("__name__") == "werkzeug.serving" and frame.f_locals.get("use_reloader")
        for top in sys._current_frames().values()
        for frame, _ in traceback.walk_stack(top)
    )


def _await_port(address: str, start: Callable[[], None], pid: int, was_under_gunicorn: bool) -> None:
    deadline = time.monotonic() + _LISTEN_TIMEOUT
    # A greenlet survives a fork, and a program may start gunicorn after creating its application.
    while time.monotonic() < deadline and os.getpid() == pid and _is_under_gunicorn() == was_under_gunicorn:
        if not _is_gunicorn_master() and is_listening(address):
            if not _is_werkzeug_reloader():
                start()
            return
        time.sleep(0.1)


def is_listening(address: str | None = None) -> bool:
    """Whether this process listens on the address's port, or without one, on any socket."""
    with suppress(OSError):
        for descriptor in os.listdir("/dev/fd"):
            name = _listener_name(int(descriptor))
            port = str(name[1]) if isinstance(name, tuple) else None
            if name is not None and (address is None or port == address.rpartition(":")[2]):
                return True
    return False


def _listener_name(descriptor: int) -> object:
    with suppress(OSError):
        # Declared non-blocking, so that Python leaves the descriptor's mode alone.
        borrowed = _socket.socket(-1, _socket.SOCK_STREAM | getattr(_socket, "SOCK_NONBLOCK", 0), 0, descriptor)
        try:
            if borrowed.getsockopt(_socket.SOL_SOCKET, _socket.SO_ACCEPTCONN):
                return borrowed.getsockname()
        finally:
            borrowed.detach()
    return None
