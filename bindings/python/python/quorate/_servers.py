"""How a worker of each web server can tell its own replacement from a stop of the whole server.

No server says which it is, so this reads what their parent processes do. In doubt it is a stop.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import time
import traceback
from contextlib import suppress
from pathlib import Path
from types import FrameType
from typing import Any

from quorate import _uwsgi


class Server:
    """A process that holds its port by itself."""

    #: The signals that stop a worker.
    signals: tuple[int, ...] = (signal.SIGTERM,)
    #: The process that holds the port and replaces workers.
    parent: int | None = None

    def is_replacing(self, sent: set[int]) -> bool:
        """Whether the port outlives this worker, to which the parent has ``sent`` these signals."""
        return self.parent == os.getppid() and self._parent_continues(sent)

    def _parent_continues(self, sent: set[int]) -> bool:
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

    def _parent_continues(self, sent: set[int]) -> bool:
        return not sent


class Gunicorn(Server):
    """When it stops, the master closes its listening sockets before it signals the workers."""

    def __init__(self, worker: Any) -> None:
        self.worker = worker
        self.parent = worker.ppid
        self._sockets = {f"socket:[{os.fstat(each.fileno()).st_ino}]" for each in worker.sockets}

    def _parent_continues(self, sent: set[int]) -> bool:
        try:
            for descriptor in Path(f"/proc/{self.parent}/fd").iterdir():
                with suppress(FileNotFoundError):
                    if os.readlink(descriptor) in self._sockets:
                        return True
            return False
        except OSError:
            # The master runs as another user.
            worker = self.worker
            if sent:
                return self._has_new_workers()
            return bool(worker.alive or worker.aborted or worker.nr >= worker.max_requests)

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

    def _parent_continues(self, sent: set[int]) -> bool:
        if sent != {signal.SIGHUP}:
            return signal.SIGINT not in sent
        # A graceful stop sends SIGHUP too, but only then does the master leave its event loop to wait for the workers.
        time.sleep(0.1)
        with suppress(OSError):
            return Path(f"/proc/{self.parent}/wchan").read_text() not in (
                "do_wait",
                "kernel_wait4",
                "hrtimer_nanosleep",
            )
        return True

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


def current() -> Server:
    """The server that this process is a worker of. Only a call from the main thread can recognize it."""
    pid = os.getpid()
    if pid not in _recognized:
        if _uwsgi.api() and _uwsgi.api().worker_id():
            _recognized[pid] = Uwsgi()
        elif _caller("uvicorn.supervisors.multiprocess", "target"):
            _recognized[pid] = Uvicorn()
        elif frame := _caller("gunicorn.arbiter", "spawn_worker"):
            worker = frame.f_locals.get("worker")
            # A worker's own children have the same stack.
            if worker is not None and worker.ppid == os.getppid():
                _recognized[pid] = Gunicorn(worker)
    return _recognized.get(pid) or Server()


def _caller(module: str, function: str) -> FrameType | None:
    for frame, _ in traceback.walk_stack(sys._getframe()):
        if frame.f_code.co_name == function and frame.f_globals.get("__name__") == module:
            return frame
    return None
