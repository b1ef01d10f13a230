"""Prints the cost of following a service, which loses or gains an instance 30 times a second.

The service has no policy, and the reader no disk cache unless the row says so. With --beside-etcd, only the
comparisons with etcd run, and with --disk only those of the disk cache.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import quorate

ROUNDS, CHANGES, RATE = 5, 40, 30
HERE = Path(__file__).parent
READERS = {"Python": [sys.executable, HERE / "reader.py"], "Node.js": ["node", HERE / "reader.mjs"]}
etcd = quorate.Client(os.environ["ETCD_ENDPOINT"])


class Subject:
    """A service of its own, and a process that reads it."""

    def __init__(self, stack, language, how, size, has_disk=False):
        self.how, self.name, self.count = how, f"{language}-{how}-{size}-{has_disk}", 0
        cache = stack.enter_context(tempfile.TemporaryDirectory()) if has_disk else "off"
        # A session has at most 10,000 instances.
        self.clients = [stack.enter_context(quorate.Client()) for _ in range(3)]
        self.removals = [self.add() for _ in range(size)]
        command = [*READERS[language], how, self.name]
        self.reader = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=os.environ | {"QUORATE_CACHE_DIR": cache},
        )
        stack.callback(self.reader.kill)

    def add(self):
        self.count += 1
        address = f"10.0.{self.count // 250}.{self.count % 250}:8080"
        labels = {"zone": "eu-1", "version": "1.2", "metadata": {"at": str(time.monotonic())}}
        if self.how != "etcd":
            return self.clients[self.count % 3].register(self.name, address, **labels).deregister
        etcd.put(f"{self.name}/{address}", json.dumps({"address": address, "weight": 100, **labels}))
        return lambda: etcd.delete(f"{self.name}/{address}")

    def ask(self):
        """The reader's CPU time in microseconds, and the delays of the new instances since the last call."""
        print(file=self.reader.stdin, flush=True)
        return json.loads(self.reader.stdout.readline())

    def round(self):
        before, _ = self.ask()
        if self.how in ("discover", "shared"):
            return self.ask()[0] - before, 0
        for change in range(CHANGES):
            self.removals.append(self.add()) if change % 2 else self.removals.pop(0)()
            time.sleep(1 / RATE)
        after, delays = self.ask()
        assert delays or self.how in ("pick", "hash"), f"{self.name} saw no change"
        return (after - before) / CHANGES, 1000 * statistics.median(delays or [0])


def compare(language, rows, *sides):
    with ExitStack() as stack:
        subjects = [Subject(stack, language, *side) for side in sides]
        # The first round warms up.
        _, *rounds = ([subject.round() for subject in subjects] for _ in range(1 + ROUNDS))
    for figure, (row, unit) in enumerate(zip(rows, ["µs", "ms"], strict=False)):
        ours, peer = (statistics.median(one[side][figure] for one in rounds) for side in (0, 1))
        print(json.dumps({"row": f"{row}: {language}", "ours": ours, "peer": peer, "unit": unit}))


for language in READERS if "--disk" not in sys.argv else ():
    rows = "CPU per change of 2,000 watched instances, beside etcd", "from a registration to its event, beside etcd"
    compare(language, rows, ("watch", 2000), ("etcd", 2000))
for size in (2000, 20000) if "--beside-etcd" not in sys.argv else ():
    row = f"CPU per change of {size:,} instances with the disk cache, beside none"
    compare("Python", [row], ("pick", size, True), ("pick", size))
if not sys.argv[1:]:
    for language in READERS:
        compare(language, ["cached discover(), 2,000 instances beside 100"], ("discover", 2000), ("discover", 100))
        for how, name in ("pick", "picks only"), ("hash", "picks by key"), ("watch", "events only"):
            compare(language, [f"CPU per change with {name}, 20,000 beside 2,000"], (how, 20000), (how, 2000))
    compare("Node.js", ["shared discover(), 2,000 instances beside 100"], ("shared", 2000), ("shared", 100))
