"""Prints the speed and the cost of partitions beside their goals. Each worker is a Python process with asyncio.

A partition is unowned from the return of one owner's function to the start of the next one's.
"""

import argparse
import contextlib
import re
import signal
import statistics
import sys
import time
from collections import Counter
from pathlib import Path

from servers import Program, temporary_servers, until

#: The SDKs' default.
TTL = 10
WORKER = Path(__file__).with_name("worker.py")
#: Seconds without a move after which a group counts as settled.
QUIET = 0.5
TIMEOUT = 600


class Group:
    """A new server with one group. The owners are known from the lines that the workers append to one log."""

    def __init__(self, servers, count):
        self.servers, self.count, self.server = servers, count, servers.start("serve")
        self.log = servers.directory / "workers.log"
        self.log.touch()
        self.reader, self.rest = servers.enter_context(self.log.open()), ""
        self.workers, self.ready, self.owners, self.ends = [], set(), {}, {}
        #: For each start of the function: its time, and the seconds since its partition's last function has returned.
        self.begins, self.gaps = [], []

    def read(self):
        *lines, self.rest = (self.rest + self.reader.read()).split("\n")
        # The other lines are the SDK's warnings.
        for found in filter(None, (re.fullmatch(r"([\d.]+) (\d+) (ready|begin|end) (\S+)", line) for line in lines)):
            at, pid, event, partition = float(found[1]), int(found[2]), found[3], found[4]
            if event == "ready":
                self.ready.add(pid)
            elif event == "begin":
                self.owners[partition] = pid
                self.begins.append(at)
                if partition in self.ends:
                    self.gaps.append(at - self.ends.pop(partition))
            elif self.owners.get(partition) == pid:
                del self.owners[partition]
                self.ends[partition] = at
        return self

    def prepare(self, count):
        """Starts processes that have yet to join, so that an interpreter's start is in no result."""
        command = [sys.executable, WORKER, self.server.client, "bench", self.count, TTL]
        workers = [self.servers.own(Program(command, self.log)).start() for _ in range(count)]
        until("the workers are ready", lambda: self.read().ready >= {one.process.pid for one in workers}, TIMEOUT)
        return workers

    def is_settled(self):
        shares = Counter(self.read().owners.values())
        shares = [shares[worker.process.pid] for worker in self.workers]
        return (
            sum(shares) == self.count and max(shares) - min(shares) <= 1 and time.monotonic() > self.begins[-1] + QUIET
        )

    def change(self, workers, number):
        """Signals workers to join or to end. Returns the moves, and the seconds of time and of the server's CPU."""
        self.begins, self.gaps, cpu, began = [], [], self.cpu(), time.monotonic()
        for worker in workers:
            (self.workers.append if number == signal.SIGUSR1 else self.workers.remove)(worker)
            worker.process.send_signal(number)
        until("the shares are even", self.is_settled, TIMEOUT)
        return len(self.begins), max(self.begins) - began, self.cpu() - cpu

    def join(self, count=1):
        return self.change(self.prepare(count), signal.SIGUSR1)

    def cpu(self):
        """Reads the clock that Linux's clock_getcpuclockid() names. The metric has steps of 10 ms."""
        return time.clock_gettime(~self.server.process.pid << 3 | 2)

    def metrics(self, *names):
        text = self.server.http("/metrics")[1]
        return [float(re.search(rf"^{name} (\S+)$", text, re.MULTILINE)[1]) for name in names]


@contextlib.contextmanager
def new_group(count):
    with temporary_servers() as servers:
        yield Group(servers, count)


def row(what, result, goal="", is_met=None):
    print(f"| {what} | {result} | {goal} | { {True: 'met', False: 'MISSED', None: ''}[is_met] } |", flush=True)


def handover(_rounds):
    with new_group(16) as group:
        group.join(3)
        gaps = []
        for _ in range(10):
            group.join()
            gaps += group.gaps
            group.change(group.workers[:1], signal.SIGTERM)
            gaps += group.gaps
    median = 1000 * statistics.median(gaps)
    result = f"{median:.1f} ms at the median, {1000 * max(gaps):.0f} ms at most"
    row(f"unowned in an orderly handover, {len(gaps)} times in a group of 16", result, "20 ms", median <= 20)


def kill(rounds):
    with new_group(256) as group:
        group.join(3)
        times = []
        for _ in range(rounds):
            # The newest worker has nearly all of its TTL left, and the oldest one plans for the others.
            for victim in -1, 0:
                group.join()
                times.append(group.change([group.workers[victim]], signal.SIGKILL)[1])
    row(
        f"unowned after `kill -9`, with a TTL of {TTL} s",
        f"{max(times):.2f} s at most",
        f"{TTL + 1} s",
        max(times) <= TTL + 1,
    )


def settling(count, rounds):
    """The most moves and the medians of an 11th worker's join, and the CPU time for the first 10."""
    results = []
    for _ in range(rounds):
        with new_group(count) as group:
            first = group.join(10)[2]
            results.append((*group.join(), statistics.median(group.gaps), first))
    moves, *others = zip(*results, strict=True)
    return max(moves), *map(statistics.median, others)


def join(rounds):
    moves, seconds, cpu, gap, first = settling(1000, rounds)
    what = "1,000 partitions on 10 workers, and an 11th joins"
    row(what, f"{moves} move, settled in {seconds:.2f} s", "91; 2 s", moves <= 91 and seconds <= 2)
    row("unowned in these handovers", f"{1000 * gap:.1f} ms at the median")
    moves, seconds, large_cpu, _, large_first = settling(10_000, rounds)
    row("the same with 10,000 partitions", f"{moves} move, settled in {seconds:.2f} s")
    for what, small, large in ("the 11th worker joins", cpu, large_cpu), ("the first 10 join", first, large_first):
        result = f"{large / small:.1f} times: {1000 * large:.0f} ms over {1000 * small:.0f} ms"
        row(f"the server's CPU with ten times the partitions, when {what}", result, "12 times", large <= 12 * small)


def idle(_rounds):
    names = "quorate_raft_last_log_index", "etcd_debugging_lease_renewed_total"
    with new_group(10_000) as group:
        group.join(100)
        # The last records of the rebalance.
        time.sleep(TTL / 2)
        before, cpu = group.metrics(*names), group.cpu()
        time.sleep(3 * TTL)
        writes, renewals = (now - then for now, then in zip(group.metrics(*names), before, strict=True))
        load = (group.cpu() - cpu) / (3 * TTL)
    each = renewals / 100 / 3
    result = f"{writes:.0f} Raft writes, {each:.1f} renewals per worker and TTL, {100 * load:.1f}% of a core"
    # A lease is renewed three times in its TTL.
    row(f"10,000 partitions on 100 workers, idle for {3 * TTL} s", result, "0; one lease each", not writes and each < 4)


PARTS = {part.__name__: part for part in (handover, kill, join, idle)}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="the parts to run (default: all)")
parser.add_argument("--rounds", type=int, default=3, help="of the parts kill and join (default: 3)")
options = parser.parse_args()
print("| partitions | result | goal | |\n|---|---|---|---|")
for name in options.only:
    PARTS[name](options.rounds)
