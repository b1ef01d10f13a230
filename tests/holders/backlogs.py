"""Scenarios in which workers drain a backlog at a limit, while their server is restarted, restored or replaced.

The lines: `put VALUE DELAY`, then `accepted VALUE` or `refused VALUE CODE`; `begin VALUE`, `done VALUE`, and
`acked VALUE` once the server has confirmed that; `left COUNT`, the items in the queue at the end.
"""

import collections
import contextlib
import json
import random
import signal
import time
from dataclasses import dataclass

from judge import parse, select
from runner import PROGRAMS, Contest, send
from scenario import GROUP
from servers import TIMEOUT, TimedOut, run, temporary_servers, until

PREFIX = "Q"
LIMITS = ("none", "quota", "leases", "store")
COPIES = ("none", "restart", "restore", "promotion", "restore")
FLAGS = {"leases": ["--max-leases", "8"], "store": ["--quota", "8MiB"]}


@dataclass(frozen=True)
class BacklogScenario:
    seed: str
    limit: str
    copy: str
    items: int
    lanes: tuple[int, ...]
    kills: bool


def draw(number):
    rng, cluster = random.Random(f"{PREFIX}{number}"), number // GROUP
    lanes = tuple(rng.choice([1, 4, 16]) for _ in range(rng.randint(1, 2)))
    limit, copy = LIMITS[cluster % len(LIMITS)], COPIES[cluster % len(COPIES)]
    return BacklogScenario(f"{PREFIX}{number}", limit, copy, rng.randint(20, 50), lanes, rng.random() < 0.3)


def judge(scenario, text):
    lines = parse(text)

    def values(event):
        return [line.detail.split()[0] for line in select(lines, event)]

    due = {line.detail.split()[0]: line.time + float(line.detail.split()[1]) for line in select(lines, "put")}
    verdicts = {
        "an item was lost": sorted(set(values("accepted")) - set(values("done"))),
        "an item was acknowledged twice": [
            value for value, count in collections.Counter(values("acked")).items() if count > 1
        ],
        "a refused item was delivered": sorted(set(values("refused")) & set(values("begin"))),
        "an item came early": [line for line in select(lines, "begin") if line.time < due[line.detail] - 0.002],
        "the queue did not drain": [left for left in values("left")[-1:] or ["unknown"] if left != "0"],
        "the quota refused nothing": ["no put failed"] * (scenario.limit == "quota" and not values("refused")),
    }
    return {rule: found for rule, found in verdicts.items() if found}


class Backlog(Contest):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.name, self.workers = f"{self.scenario.seed}/jobs", []

    def program(self, name, **settings):
        command = [self.options.build / ".venv/bin/python", PROGRAMS / "backlog.py"]
        return self.spawn(name, command, self.environment(name, settings, self.endpoints))

    def produce(self):
        rng = random.Random(self.scenario.seed)
        items = [(f"item{number}", rng.choice([0, 0, 0, 2, 8])) for number in range(self.scenario.items)]
        return self.program("producer", items=json.dumps(items))

    def add_worker(self, lanes):
        self.workers.append(self.program(f"worker{time.monotonic_ns()}", lanes=lanes))

    def is_drained(self, server):
        status = json.loads(server.quorate("queue", "status", self.name, "--output", "json").stdout)
        return not (status["ready"] or status["claimed"] or status["delayed"])


def exhaust(server, limit):
    """Uses up a limit of the whole server."""
    if limit == "leases":
        until("no lease is left", lambda: server.http("/v3/lease/grant", '{"TTL": 3600}')[0] != 200)
    for number in range(100 * (limit == "store")):
        if server.quorate("put", f"filler/{number}", "-", stdin="x" * 2**20, check=False).returncode:
            break


def replace(servers, server, copy, flags):
    """Returns the server that has taken this one's address. Nothing is written meanwhile."""
    binary, data = server.command[0], server.data
    if copy == "restore":
        snapshot, data = servers.directory / "backup.db", servers.directory / "restored"
        server.quorate("snapshot", "save", snapshot)
        run(binary, "snapshot", "restore", snapshot, "--data-dir", data)
    elif copy == "promotion":
        standby = servers.start("serve", binary=[binary])
        run(binary, "mirror", "--from", server.client, "--to", standby.client, "--once")
    server.kill()
    if copy == "restart":
        # A server whose store is full does not count as healthy.
        return server.start().wait(quorum=False)
    if copy == "promotion":
        standby.quorate("standby", "promote", "--yes")
        standby.stop()
        successor = standby
    else:
        successor = servers.member("serve", *flags, binary=[binary], data=data)
    successor.command = [str(part).replace(successor.client, server.client) for part in successor.command]
    successor.client, successor.url = server.client, server.url
    return successor.start().wait(quorum=False)


def execute(scenarios, options):
    limit, copy = scenarios[0].limit, scenarios[0].copy
    with temporary_servers() as servers:
        flags = FLAGS.get(limit, [])
        server = servers.start("serve", *flags, binary=[options.build / "target/debug/quorate"])
        backlogs = [Backlog(scenario, servers, [server], options) for scenario in scenarios]
        for seed in (scenario.seed for scenario in scenarios if limit == "quota"):
            server.quorate("quota", "set", "namespace", seed.lower(), "--stored-bytes=10KiB", f"--prefixes={seed}/")
        for producer in [backlog.produce() for backlog in backlogs]:
            assert producer.process.wait(TIMEOUT) == 0, producer.output()
        exhaust(server, limit)
        for backlog in backlogs:
            for lanes in backlog.scenario.lanes:
                backlog.add_worker(lanes)
        for backlog in backlogs:
            backlog.wait_for("begin", 3)
            if backlog.scenario.kills:
                backlog.workers.pop().kill()
                backlog.add_worker(4)
        if copy != "none":
            workers = [worker for backlog in backlogs for worker in backlog.workers]
            send(workers, signal.SIGSTOP)
            # A restore would forget an acknowledgement that is still on its way.
            time.sleep(0.5)
            server = replace(servers, server, copy, flags)
            send(workers, signal.SIGCONT)
        for backlog in backlogs:
            with contextlib.suppress(TimedOut):
                until("the queue is empty", lambda backlog=backlog: backlog.is_drained(server), max_pause=0.5)
            backlog.program("auditor").process.wait(TIMEOUT)
