"""The time from a lock's release, or its holder's death, until a waiter in another process holds it.

The peer is the same SDK with etcd as its server.
"""

import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import quorate
from rounds import compare
from servers import until

HERE = Path(__file__).parent
LOCKERS = {"Python": [sys.executable, HERE / "locker.py"], "Node.js": ["node", HERE / "locker.mjs"]}
TTL_SECONDS = 3
#: etcd starts a waiter's watch on a timer of 100 ms. This wait keeps that timer out of the result.
WAIT_SECONDS = 0.15


def send(locker, command):
    print(command, file=locker.stdin, flush=True)


def time_of(locker):
    return float(locker.stdout.readline())


class Lock:
    """A lock on one server, with a process that holds it and one that takes it next."""

    def __init__(self, stack, language, endpoint):
        self.stack, self.name = stack, f"handover-{language}"
        self.command = [*LOCKERS[language], endpoint, self.name, str(TTL_SECONDS)]
        self.client = stack.enter_context(quorate.Client(endpoint))
        self.holder, self.waiter = self.start(), self.start()
        send(self.holder, "lock")
        time_of(self.holder)

    def start(self):
        locker = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.stack.enter_context(locker)
        self.stack.callback(locker.kill)
        return locker

    def queue(self):
        send(self.waiter, "lock")
        until("the waiter has queued", lambda: self.client.range(f"{self.name}/").count == 2)
        time.sleep(WAIT_SECONDS)

    def release(self):
        self.queue()
        send(self.holder, "unlock")
        self.holder, self.waiter = self.waiter, self.holder
        return time_of(self.holder) - time_of(self.waiter)

    def kill(self):
        self.queue()
        killed = time.monotonic()
        self.holder.kill()
        self.holder, self.waiter = self.waiter, self.start()
        return time_of(self.holder) - killed


for language in LOCKERS:
    with ExitStack() as stack:
        ours, peer = (Lock(stack, language, os.environ[name]) for name in ("QUORATE_ENDPOINTS", "ETCD_ENDPOINT"))
        compare(f"lock handover after a release: {language}", ours.release, peer.release, "ms", rounds=31)
        if language == "Python":
            compare(f"lock handover after a kill: {language}", ours.kill, peer.kill, "ms", rounds=5)
