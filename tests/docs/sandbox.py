"""A directory, free ports and a shell for examples; closing it kills every process they started."""

import contextlib
import os
import re
import select
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

import servers
from pages import ROOT

BINARY = Path(servers.QUORATE).resolve()
#: Seconds that one block may take.
TIMEOUT = 60
PORT = re.compile(r"(?:(?:127|10)\.0\.0\.\d+|0\.0\.0\.0|localhost):(\d{4,5})\b")
DEFAULTS = {
    "QUORATE_LISTEN_CLIENT": "127.0.0.1:2379",
    "QUORATE_LISTEN_PEER": "127.0.0.1:2380",
    "QUORATE_ENDPOINTS": "127.0.0.1:2379",
}

# Wrappers supply the default addresses. Exported variables would override a configuration file,
# and etcdctl rejects a variable together with its flag.
QUORATE = """#!/bin/sh
case "$*" in *--config*) ;; *)
  export QUORATE_LISTEN_CLIENT="${QUORATE_LISTEN_CLIENT-127.0.0.1:2379}"
  export QUORATE_LISTEN_PEER="${QUORATE_LISTEN_PEER-127.0.0.1:2380}"
esac
export QUORATE_ENDPOINTS="${QUORATE_ENDPOINTS-127.0.0.1:2379}"
"""
ETCDCTL = """#!/bin/sh
case "$*" in *--endpoints*) ;; *)
  export ETCDCTL_ENDPOINTS="${ETCDCTL_ENDPOINTS-127.0.0.1:2379}"
esac
"""
# The trap ends a block at its first failing command, and unlike `set -e` it keeps the shell.
PRELUDE = f"""
trap 'return 2>/dev/null' ERR
ready() {{ {shlex.join([sys.executable, "-S", servers.__file__])} "$@"; }}
"""


class Addresses:
    def __init__(self, code: str) -> None:
        """Reserves a port for each one that `code` names."""
        # A socket that is bound but not listening keeps the kernel from giving its port away,
        # while a server with SO_REUSEADDR can still listen on it.
        shown = sorted({"2379", "2380", *PORT.findall(code)}, key=int)
        self.reserved = [socket.socket() for _ in shown]
        for reserved in self.reserved:
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("", 0))
        # In the same order, so that output sorted by address keeps its order.
        free = sorted(reserved.getsockname()[1] for reserved in self.reserved)
        self.ports = dict(zip(shown, map(str, free), strict=True))

    def localize(self, text: str) -> str:
        """Replaces the addresses that a page shows with the reserved ones."""
        text = re.sub(r"\b10\.0\.0\.(?=\d)", "127.10.0.", text)
        return re.sub(r"\b\d+\b", lambda number: self.ports.get(number[0], number[0]), text)

    def read(self, path: Path) -> str:
        """An output file, with the addresses that the page shows."""
        shown = {free: port for port, free in self.ports.items()}
        text = path.read_text(errors="replace").replace("127.10.0.", "10.0.0.")
        return re.sub(r"\b\d+\b", lambda number: shown.get(number[0], number[0]), text)

    def close(self) -> None:
        for reserved in self.reserved:
            reserved.close()


def _checkout_environment(directory: Path, addresses: Addresses) -> dict[str, str]:
    """Makes the checkout's programs and SDKs available below `directory`, and returns the shell's variables."""
    tools = directory / "bin"
    tools.mkdir()
    for name, script, program in [
        ("quorate", QUORATE, BINARY),
        ("etcdctl", ETCDCTL, ROOT / ".venv/etcdctl"),
    ]:
        (tools / name).write_text(f'{addresses.localize(script)}exec "{program}" "$@"\n')
        (tools / name).chmod(0o755)
    environment = {
        name: value
        for name, value in os.environ.items()
        if not re.match(r"QUORATE_|ETCD|.*_proxy$", name, re.IGNORECASE)
    }
    environment["QUORATE_CACHE_DIR"] = "off"
    environment["PATH"] = f"{tools}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    (directory / "node_modules").mkdir()
    for package in [ROOT / "bindings/node", *ROOT.glob("bindings/node/node_modules/*")]:
        name = "quorate" if package == ROOT / "bindings/node" else package.name
        (directory / "node_modules" / name).symlink_to(package)
    # The package quorate-server, laid out as by `pip install --target`.
    site = directory / "site"
    (site / "bin").mkdir(parents=True)
    (site / "bin/quorate").symlink_to(BINARY)
    (site / "quorate_server").symlink_to(ROOT / "packages/python/quorate_server")
    (site / "quorate_server.dist-info").mkdir()
    environment["PYTHONPATH"] = os.pathsep.join(filter(None, [str(site), os.environ.get("PYTHONPATH")]))
    return environment


class Sandbox:
    def __init__(self, directory: Path, addresses: Addresses, user: dict[str, str] | None = None) -> None:
        """With `user`, the shell has that environment, and none of the checkout's programs and SDKs."""
        self.directory = directory
        self.addresses = addresses
        self.work = directory / "work"
        self.work.mkdir()
        self.blocks = 0

        if user is None:
            environment = _checkout_environment(directory, addresses)
        else:
            # A wrapper would not do: activating a virtual environment puts its `quorate` first on the PATH.
            environment = user | {name: addresses.localize(address) for name, address in DEFAULTS.items()}
        self.shell = subprocess.Popen(
            ["bash"],
            cwd=self.work,
            env=environment | servers.SMALL_LOG,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            bufsize=0,
            start_new_session=True,
        )

    def run(self, code: str) -> tuple[int, str]:
        """Runs commands in the shell, and returns their exit status and output."""
        assert self.shell.stdin and self.shell.stdout
        self.blocks += 1
        script = self.directory / f"{self.blocks}.sh"
        output = script.with_suffix(".out")
        script.write_text(PRELUDE + self.addresses.localize(code) + "\n")
        self.shell.stdin.write(f". '{script}' </dev/null >'{output}' 2>&1; echo $?\n".encode())
        finished = select.select([self.shell.stdout], [], [], TIMEOUT)[0]
        status = self.shell.stdout.readline() if finished else b""
        assert status, f"the shell timed out or exited in:\n{code}\n{self.addresses.read(output)}"
        return int(status), self.addresses.read(output)

    def close(self) -> None:
        # By session, because a command may have a process group of its own.
        while processes := self._processes():
            for process in processes:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process, signal.SIGKILL)
        self.shell.communicate()
        self.addresses.close()
        shutil.rmtree(self.work)

    def _processes(self) -> list[int]:
        """The live processes of the shell's session."""
        found = []
        for process in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                stat = Path("/proc", process, "stat").read_bytes()
                fields = stat.rpartition(b")")[2].split()
                state, session, threads = fields[0], int(fields[3]), int(fields[17])
                # The main thread is a zombie while the others still exit, and hold the sockets.
                if session == self.shell.pid and (state != b"Z" or threads > 1):
                    found.append(int(process))
        return found
