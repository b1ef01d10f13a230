"""Hosts with their own addresses behind the chaos test's router, and a wall clock that all of them share."""

import ctypes
import os
import socket
import struct
import subprocess
import sys

from servers import DIES_WITH_PARENT, ROOT, run

CHAOS = ROOT / "tests/tests/chaos"
#: No packet leaves these namespaces, and no process outlasts them.
UNSHARE = ["unshare", "--user", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"]
#: The check's own host. Its packets always pass.
OPERATOR = "10.0.0.100"
ADDRESSES = [f"10.0.0.{number}" for number in range(1, 25)]
LIBC = ctypes.CDLL(None, use_errno=True)


def are_possible():
    return run(*UNSHARE, sys.executable, CHAOS / "router.py", 0, OPERATOR, check=False).returncode == 0


def run_inside(directory, *arguments, **options):
    """Runs Python in new namespaces, where it can create `Hosts`."""
    library, clock = directory / "preload.so", directory / "clock"
    run("cc", "-shared", "-fPIC", "-O1", "-o", library, CHAOS / "preload.c", "-ldl")
    clock.write_bytes(bytes(8))
    env = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    env |= {"LD_PRELOAD": str(library), "CLOCK_STEP_FILE": str(clock), "PYTHONPATH": os.pathsep.join(sys.path)}
    command = [*DIES_WITH_PARENT, *UNSHARE, sys.executable, "-u", *arguments]
    return subprocess.run(command, cwd=directory, env=env, **options)


class Hosts:
    def __init__(self, seed):
        command = [sys.executable, CHAOS / "router.py", str(seed), OPERATOR, *ADDRESSES]
        self.router = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.paths = dict(zip(ADDRESSES, self.router.stdout.readline().split(), strict=True))
        paths = self.paths | {OPERATOR: "/proc/self/ns/net"}
        self.namespaces = {host: os.open(path, os.O_RDONLY) for host, path in paths.items()}
        self.unused, self.days = list(ADDRESSES), 0

    def new(self):
        return self.unused.pop(0)

    def launcher(self, host):
        return ["nsenter", f"--net={self.paths[host]}"]

    def enter(self, host):
        if LIBC.setns(self.namespaces[host], 0):
            raise OSError(ctypes.get_errno(), "setns")

    def socket(self, host, kind=socket.SOCK_STREAM):
        """A socket of that host."""
        self.enter(host)
        made = socket.socket(type=kind)
        self.enter(OPERATOR)
        return made

    def cut(self, host, others=ADDRESSES, loss=1):
        for other in others:
            print(f"{host} {other} {loss} 0\n{other} {host} {loss} 0", file=self.router.stdin, flush=True)

    def heal(self):
        print("heal", file=self.router.stdin, flush=True)

    def advance(self, days):
        self.days += days
        with open(os.environ["CLOCK_STEP_FILE"], "r+b") as clock:
            clock.write(struct.pack("q", self.days * 86400))
