"""Hosts with their own addresses behind the chaos test's router, their volumes, and a shared clock and names."""

import contextlib
import ctypes
import os
import shutil
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from servers import DIES_WITH_PARENT, ROOT, run

CHAOS = ROOT / "tests/tests/chaos"
#: No packet leaves these namespaces, and no process outlasts them.
UNSHARE = ["unshare", "--user", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"]
#: The check's own host. Its packets always pass.
OPERATOR = "10.0.0.100"
ADDRESSES = [f"10.0.0.{number}" for number in range(1, 25)]
#: An address without a host, and the host nearest to it. A resolver sorts a name's nearest address first.
SILENT, BESIDE_SILENT = "10.0.0.25", ADDRESSES[-1]
VOLUME_SIZE = "size=16g"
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


def mount_volume(directory: Path) -> None:
    directory.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"{VOLUME_SIZE},mode=700", "volume", directory)


@contextlib.contextmanager
def free_space(volume: Path, size: int) -> Iterator[None]:
    """Leaves so many bytes of a volume free."""
    # A volume cannot shrink below its content, which may be growing. A file takes the margin.
    margin, filler = 8 << 20, volume / "filler"
    remount = "mount", "--options-mode=ignore", volume.absolute(), "-o"
    run(*remount, f"remount,size={shutil.disk_usage(volume).used + max(size, margin)}")
    with filler.open("wb", buffering=0) as file:
        file.write(bytes(max(0, shutil.disk_usage(volume).free - size)))
    yield
    run(*remount, f"remount,{VOLUME_SIZE}")
    filler.unlink()


@contextlib.contextmanager
def name(text: str, addresses: list[str]) -> Iterator[None]:
    Path("hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{address} {text}\n" for address in addresses))
    run("mount", "--bind", "hosts", "/etc/hosts")
    yield
    run("umount", "--lazy", "/etc/hosts")


class Hosts:
    def __init__(self, seed):
        command = [sys.executable, CHAOS / "router.py", str(seed), OPERATOR, *ADDRESSES]
        self.router = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.paths = dict(zip(ADDRESSES, self.router.stdout.readline().split(), strict=True))
        paths = self.paths | {OPERATOR: "/proc/self/ns/net"}
        self.namespaces = {host: os.open(path, os.O_RDONLY) for host, path in paths.items()}
        self.unused, self.days = ADDRESSES[:-1], 0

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

    def cut(self, host, others=ADDRESSES, loss=1, delay=0):
        for other in others:
            for pair in (host, other), (other, host):
                print(*pair, loss, delay, file=self.router.stdin, flush=True)

    @contextlib.contextmanager
    def firewall(self, host: str, direction: str, port: int, how: str) -> Iterator[None]:
        """Blocks a host's `input` or `output` to a port, also on open connections."""
        verdict = {"drop": "drop", "reject": "reject with tcp reset"}[how]
        chain = f"type filter hook {direction} priority 0; ip saddr != {OPERATOR} tcp dport {port} {verdict};"
        run(*self.launcher(host), "nft", f"table ip fault {{ chain rules {{ {chain} }}; }}")
        yield
        run(*self.launcher(host), "nft", "delete table ip fault")

    def heal(self):
        print("heal", file=self.router.stdin, flush=True)

    def advance(self, days):
        self.days += days
        with open(os.environ["CLOCK_STEP_FILE"], "r+b") as clock:
            clock.write(struct.pack("q", self.days * 86400))
