"""How a worker of each web server can tell its own replacement from a stop of the whole server.

No server says which it is, so this reads what their parent processes do. In doubt, the core decides by the registry.
docs/reference/host-integration.md lists each look at private state.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from quorate import _uwsgi


class Server:
    """A process that holds its port by itself."""

    #: The signals that stop a worker.
    signals: tuple[int, ...] = (signal.SIGTERM,)
    #: The process that holds the port and replaces workers.
    parent: int | None = None

    def is_replacing(self, sent: set[int]) -> bool | None:
        """Whether the port outlives this worker, to which the parent has ``sent`` these signals, if known."""
        return self.parent == os.getppid() and self._parent_continues(sent)

    def _parent_continues(self, sent: set[int]) -> bool | None:
        return False

    def _parent_awaits_workers(self) -> bool | None:
        """Whether the parent has left its event loop to wait for the workers' exits."""
        time.sleep(0.1)
        with suppress(OSError):
            call = Path(f"/proc/{self.parent}/wchan").read_text()
            if "poll" in call or call in ("do_wait", "kernel_wait4", "hrtimer_nanosleep"):
                return "poll" not in call
        return None

    def delay_stop(self, is_registered: Callable[[], bool]) -> None:
        """For a server that stops its workers without a signal."""

    def is_asked_to_stop(self) -> bool:
        return False

    def has_set_handlers(self) -> bool:
        return True

    def would_abort_request(self) -> bool:
        return False

    def to_forward(self, received: list[int]) -> list[int]:
        return received


class Uvicorn(Server):
    """With ``--workers``. At a reload, the parent signals a worker only after its successor has started."""

    def __init__(self) -> None:
        self.parent = os.getppid()

    def _parent_continues(self, sent: set[int]) -> bool | None:
        return not sent


class Hypercorn(Server):
    """The parent sets an event, which the workers poll. Only at a reload does it then join them."""

    def __init__(self, event: Any) -> None:
        self.parent = os.getppid()
        self._event, self._is_set = event, event.is_set

    def delay_stop(self, is_registered: Callable[[], bool]) -> None:
        self._event.is_set = lambda: self._is_set() and not is_registered()

    def is_asked_to_stop(self) -> bool:
        return bool(self._is_set())

    def _parent_continues(self, sent: set[int]) -> bool | None:
        return self._parent_awaits_workers() if self._is_set() else None


class Gunicorn(Server):
    """When it stops, the master closes its listening sockets before it signals the workers."""

    def __init__(self, worker: Any) -> None:
        self.worker = worker
        self.parent = worker.ppid
        self._sockets = {f"socket:[{os.fstat(each.fileno()).st_ino}]" for each in worker.sockets}

    def _parent_continues(self, sent: set[int]) -> bool | None:
        try:
            for descriptor in Path(f"/proc/{self.parent}/fd").iterdir():
                with suppress(FileNotFoundError):
                    if os.readlink(descriptor) in self._sockets:
                        return True
            return False
        except OSError:
            # The master runs as another user.
            worker = self.worker
            with suppress(AttributeError):
                if sent:
                    return self._has_new_workers()
                return bool(worker.alive or worker.aborted or worker.nr >= worker.max_requests)
            return None

    def _has_new_workers(self) -> bool:
        """At a reload, the master forks the new workers just before it signals the old ones."""
        started = []
        for path in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                fields = (path / "stat").read_bytes().rpartition(b")")[2].split()
                if int(fields[1]) == self.parent:
                    started.append(int(fields[19]) / os.sysconf("SC_CLK_TCK"))
        is_surplus = len(started) > self.worker.cfg.workers
        return is_surplus and time.clock_gettime(time.CLOCK_BOOTTIME) - max(started) < 2


class Uwsgi(Server):
    """The master stops workers with SIGINT, and reloads them with SIGTERM or SIGHUP."""

    signals = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)

    def __init__(self) -> None:
        self.parent = _uwsgi.api().masterpid() or None
        self._loader = threading.get_ident()

    def _parent_continues(self, sent: set[int]) -> bool | None:
        if sent != {signal.SIGHUP}:
            return signal.SIGINT not in sent
        # A graceful stop sends SIGHUP too.
        is_stopping = self._parent_awaits_workers()
        return None if is_stopping is None else not is_stopping

    def has_set_handlers(self) -> bool:
        # It does so when Python has returned from loading the application.
        return self._loader not in sys._current_frames()

    def would_abort_request(self) -> bool:
        uwsgi = _uwsgi.api()
        return uwsgi.workers()[uwsgi.worker_id() - 1]["status"] in ("busy", b"busy")

    def to_forward(self, received: list[int]) -> list[int]:
        # Its handlers call exit(), which must not run on two threads. SIGHUP is the lowest and the gentlest.
        return sorted(received)[-1:]


#: By process id.
_recognized: dict[int, Server] = {}


def current(gunicorn_worker: Any = None) -> Server:
    """The server that this process is a worker of. Without the worker that a hook got, only a call from the main thread
    can recognize gunicorn."""
    if os.getpid() not in _recognized:
        # A version with other internals stays unrecognized.
        with suppress(AttributeError, KeyError, TypeError):
            if server := _recognize(gunicorn_worker):
                _recognized[os.getpid()] = server
    return _recognized.get(os.getpid()) or Server()


def _recognize(worker: Any) -> Server | None:
    if _uwsgi.api():
        return Uwsgi() if _uwsgi.api().worker_id() else None
    if worker is None and "gunicorn.arbiter" in sys.modules:
        frames = (
            one
            for one, _ in traceback.walk_stack(sys._getframe())
            if one.f_globals.get("__name__") == "gunicorn.arbiter"
        )
        worker = next((one.f_locals["worker"] for one in frames if one.f_code.co_name == "spawn_worker"), None)
    # A worker's own children have the same stack and process object.
    if worker is not None:
        return Gunicorn(worker) if worker.ppid == os.getppid() else None
    processes = sys.modules["multiprocessing"]
    arguments = processes.current_process()._kwargs
    if processes.parent_process().pid != os.getppid():
        return None
    if type(arguments["config"]).__module__ == "hypercorn.config":
        return Hypercorn(arguments["shutdown_event"])
    return Uvicorn() if arguments["target"].__module__ == "uvicorn.supervisors.multiprocess" else None
