"""Runs a Rust test binary, and stops it when one of its tests takes too long. The Makefile sets it as cargo's runner.

Usage: time_limit.py PROGRAM [ARGUMENT...]

TEST_TIMEOUT is the limit in seconds, for each test and for a program that reports none. When the program ends, for
whatever reason, all processes that it has left are killed. With TEST_TIMES=1, libtest prints each test's duration.
SKIP_UNITS_OF names crates whose unit tests have run already. Excluding them in cargo would change the features.
"""

import contextlib
import ctypes
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

DEFAULT_TIMEOUT = 600
TIMED_OUT = 124
PR_SET_CHILD_SUBREAPER = 36

# With several threads, libtest first names a test after it has run for a minute. With one, it names it at its start.
SLOW = re.compile(rb"test (.+) has been running for over (\d+) seconds")
NAMED = re.compile(rb"test (.+?) \.\.\. (ok|FAILED|ignored)?")


class Progress:
    """The tests that are known to run, from libtest's output."""

    def __init__(self) -> None:
        self.started: dict[bytes, float] = {}
        self.last_change = time.monotonic()
        self.line = b""

    def read(self, output: bytes) -> None:
        *ended, rest = output.split(b"\n")
        for piece in ended:
            self.extend_line(piece)
            self.line = b""
        self.extend_line(rest)

    def extend_line(self, piece: bytes) -> None:
        self.line += piece
        now = time.monotonic()
        if slow := SLOW.match(self.line):
            self.started.setdefault(slow[1], now - int(slow[2]))
        elif named := NAMED.match(self.line):
            self.last_change = now
            if named[2]:
                self.started.pop(named[1], None)
            elif named.end() == len(self.line):
                # One thread: the previous test has ended, even if its own output has displaced its result.
                self.started = {named[1]: now}

    def overdue(self, timeout: float) -> list[str]:
        """What has exceeded the limit."""
        limit = time.monotonic() - timeout
        tests = [f"test {name.decode()}" for name, start in self.started.items() if start < limit]
        return tests or (["the program"] if self.last_change < limit and not self.started else [])


def children() -> list[int]:
    found = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError, IndexError):
            if int(stat.read_bytes().rpartition(b")")[2].split()[1]) == os.getpid():
                found.append(int(stat.parent.name))
    return found


def kill_descendants() -> None:
    """The children of a killed process become ours, so this reaches other process groups and sessions too."""
    while pids := children():
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.01)


def reap(program: int, statuses: queue.SimpleQueue[int]) -> None:
    """Reaps adopted processes too, as init would: tests wait for them to disappear."""
    with contextlib.suppress(ChildProcessError):
        while True:
            pid, status = os.wait()
            if pid == program:
                statuses.put(os.waitstatus_to_exitcode(status))


def relay(pipe: int, progress: Progress, lock: threading.Lock) -> None:
    while output := os.read(pipe, 1 << 16):
        with lock:
            progress.read(output)
        sys.stdout.buffer.write(output)
        sys.stdout.buffer.flush()


def main() -> int:
    timeout = float(os.environ.get("TEST_TIMEOUT") or DEFAULT_TIMEOUT)
    package = os.environ.get("CARGO_PKG_NAME", "")
    is_unit_test = Path(sys.argv[1]).name.startswith(package.replace("-", "_") + "-")
    if is_unit_test and package in os.environ.get("SKIP_UNITS_OF", "").split():
        return 0
    # The terse format does not name the tests that have ended.
    command = [argument for argument in sys.argv[1:] if argument not in ("-q", "--quiet")]
    # Only on request, because the option is unstable. Cargo keeps test programs in deps/.
    if os.environ.get("TEST_TIMES") == "1" and Path(command[0]).parent.name == "deps":
        command += ["-Zunstable-options", "--report-time"]
        os.environ["RUSTC_BOOTSTRAP"] = "1"
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1), 0, 0, 0)
    for stop in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda number, _: sys.exit(128 + number))

    program = subprocess.Popen(command, stdout=subprocess.PIPE)
    assert program.stdout
    progress, lock = Progress(), threading.Lock()
    statuses: queue.SimpleQueue[int] = queue.SimpleQueue()
    threading.Thread(target=reap, args=(program.pid, statuses), daemon=True).start()
    output = threading.Thread(target=relay, args=(program.stdout.fileno(), progress, lock), daemon=True)
    output.start()
    try:
        while True:
            with contextlib.suppress(queue.Empty):
                status = statuses.get(timeout=0.25)
                if status < 0:
                    print(f"\n{command[0]} was killed by signal {-status}", file=sys.stderr)
                return status if status >= 0 else 128 - status
            with lock:
                overdue = progress.overdue(timeout)
            for what in overdue:
                print(f"\nTIMED OUT: {what} ran for over {timeout:g} s (TEST_TIMEOUT) in {command[0]}", file=sys.stderr)
            if overdue:
                return TIMED_OUT
    finally:
        kill_descendants()
        output.join(10)


if __name__ == "__main__":
    sys.exit(main())
