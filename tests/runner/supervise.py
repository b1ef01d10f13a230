"""usage: supervise.py [--sweep] COMMAND...

Runs a command. On SIGTERM, or if the parent dies, it ends all that the command has started, in any process group or
session. With --sweep it also does so when the command has ended. Every recipe and every part runs under it.
"""

import contextlib
import ctypes
import os
import signal
import sys
import time

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
#: Seconds between SIGTERM and SIGKILL.
GRACE = 5


def descendants() -> list[int]:
    children: dict[int, list[int]] = {}
    for pid in filter(str.isdigit, os.listdir("/proc") if sys.platform == "linux" else []):
        with contextlib.suppress(OSError, IndexError), open(f"/proc/{pid}/stat", "rb") as stat:
            children.setdefault(int(stat.read().rpartition(b")")[2].split()[1]), []).append(int(pid))
    found = children.pop(os.getpid(), [])
    for parent in found:
        found += children.pop(parent, [])
    return found


def send(number: int, pids: list[int]) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def sweep(grace: float) -> None:
    """Returns when no child is left. An orphan becomes a child, and its CPU time is added to ours when it is reaped."""
    deadline = time.monotonic() + grace
    with contextlib.suppress(ChildProcessError):
        while True:
            if not os.waitpid(-1, os.WNOHANG)[0]:
                if time.monotonic() >= deadline:
                    send(signal.SIGKILL, descendants())
                time.sleep(0.01)


def main(arguments: list[str]) -> int:
    def stop(number: int, _: object) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, stops)
        send(signal.SIGTERM, descendants() or [child])
        sweep(GRACE)
        sys.exit(128 + number)

    stops, command = [signal.SIGTERM, signal.SIGHUP], arguments[arguments[0] == "--sweep" :]
    if sys.platform == "linux":
        for option, value in (PR_SET_CHILD_SUBREAPER, 1), (PR_SET_PDEATHSIG, signal.SIGTERM):
            ctypes.CDLL(None).prctl(option, ctypes.c_ulong(value), 0, 0, 0)
    # A terminal sends SIGINT to the command too, which decides how to end.
    signal.signal(signal.SIGINT, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_BLOCK, stops)
    child = os.posix_spawnp(command[0], command, os.environ, setsigmask=[], setsigdef=[signal.SIGPIPE, signal.SIGXFSZ])
    for number in stops:
        # As under nohup.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, stop)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, stops)
    # Orphans are reaped as init would: tests wait for them to disappear.
    while (ended := os.wait())[0] != child:
        pass
    if arguments[0] == "--sweep":
        sweep(0)
    code = os.waitstatus_to_exitcode(ended[1])
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
