"""A throwaway Quorate server for tests.

PYTEST_DONT_REWRITE: without this word, pytest warns if the package is imported before pytest starts.
"""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import tempfile
import time
from importlib import metadata
from pathlib import Path

__all__ = ["Server", "ServerStartError", "binary_path"]

_PACKAGE = Path(__file__).parent


class ServerStartError(RuntimeError):
    """The server did not become ready. The message ends with its log."""


def binary_path() -> Path:
    """The `quorate` binary of this package, whether or not its directory is on the PATH."""
    recorded = [Path(str(file.locate())) for file in metadata.files("quorate-server") or () if file.name == "quorate"]
    # `pip install --target` moves the binary after it has recorded the path.
    for path in (_PACKAGE.parent / "bin/quorate", *recorded):
        if path.is_file():
            return path.resolve()
    raise FileNotFoundError("the quorate binary of quorate-server is missing; install that wheel again")


class Server:
    """A single-member server on free loopback ports, with an empty temporary data directory.

    The constructor returns when the server is ready. `stop()`, or the end of a `with` block, kills the server and
    removes its data. So does the end of this process, even by SIGKILL.

    `flags` are added to `quorate serve`. `QUORATE_*` variables are ignored, so that a test cannot join a real cluster.
    Raises `ServerStartError` if the server exits, or is not ready within `timeout` seconds.
    """

    endpoint: str
    """The client address, as `HOST:PORT`."""
    pid: int
    """The server's process ID, for tests that pause or kill it."""

    def __init__(self, *flags: str, timeout: float = 30) -> None:
        if not all(isinstance(flag, str) for flag in flags):
            raise TypeError(f"pass each flag as a string, as in Server('--quota', '1MiB'), not {flags!r}")
        if not timeout > 0:
            raise ValueError(f"timeout must be a positive number of seconds, not {timeout!r}")
        binary = binary_path()
        directory = Path(tempfile.mkdtemp(prefix="quorate-"))
        ready_file = directory / "ready.json"
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(("QUORATE_", "NOTIFY_"))}
        # Variables, so that a flag overrides them.
        defaults = {
            "QUORATE_DATA_DIR": str(directory / "data"),
            "QUORATE_LISTEN_CLIENT": "127.0.0.1:0",
            "QUORATE_LISTEN_PEER": "127.0.0.1:0",
        }
        command = [str(binary), "serve", "--ready-file", str(ready_file), *flags]
        self._final_log = ""
        # Open until stop(). It outlasts the directory, which goes as soon as the server exits.
        self._log = (directory / "server.log").open("a+b", buffering=0)
        self._supervisor = subprocess.Popen(
            ["/bin/sh", str(_PACKAGE / "supervise.sh"), str(directory), *command],
            env=inherited | defaults,
            stdin=subprocess.PIPE,
            stdout=self._log,
            stderr=self._log,
            bufsize=0,
            # Out of reach of a signal to the tests' process group, which would leave the directory behind.
            start_new_session=True,
        )
        _running.add(self)
        try:
            self._wait_until_ready(ready_file, timeout)
        except BaseException:
            self.stop()
            raise

    def _wait_until_ready(self, ready_file: Path, timeout: float) -> None:
        deadline = time.monotonic() + timeout
        while True:
            with contextlib.suppress(FileNotFoundError):
                ready = json.loads(ready_file.read_bytes())
                self.endpoint, self.pid = ready["client"][0], ready["pid"]
                _endpoints.add(self.endpoint)
                return
            if (status := self._supervisor.poll()) is not None:
                raise ServerStartError(f"quorate serve exited with status {status}:\n{self.log()}")
            if time.monotonic() > deadline:
                raise ServerStartError(f"quorate serve was not ready within the timeout of {timeout} s:\n{self.log()}")
            time.sleep(0.005)

    def log(self) -> str:
        """The last 64 KiB of the server's log. It stays available after `stop()`."""
        if self._log.closed:
            return self._final_log
        start = max(0, os.fstat(self._log.fileno()).st_size - 65536)
        return os.pread(self._log.fileno(), 65536, start).decode(errors="replace")

    def stop(self) -> None:
        """Kills the server and removes its data. Does nothing the second time, or in a forked child."""
        if self not in _running:
            return
        _running.remove(self)
        self._supervisor.communicate(b"\n")
        self._final_log = self.log()
        self._log.close()

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()


_running: set[Server] = set()
#: The addresses of all throwaway servers, whose clients a sandbox leaves alone.
_endpoints: set[str] = set()


def _disown_servers() -> None:
    """Closes a forked child's copies of the pipes, which would keep the servers running after the parent's death."""
    for server in _running:
        assert server._supervisor.stdin
        server._supervisor.stdin.close()
    _running.clear()


os.register_at_fork(after_in_child=_disown_servers)
