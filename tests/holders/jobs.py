"""Scenarios in which a job misbehaves, or the cluster is switched over. Their seeds are J0, J1 and so on.

job_judge.py has their rules. The first worker's next job misbehaves when it reads an order, one byte, from a pipe.
"""

import itertools
import json
import os
import random
import signal
import time
from dataclasses import dataclass
from functools import partial

from job_judge import MOST_ABANDONED, JobRecord, unfinished
from judge import RECOVERY, parse, select
from loop_judge import SLACK
from loops import LANGUAGES, Fleet, note_all, play, wait
from runner import send
from scenario import GROUP, TTL
from servers import TIMEOUT, run, temporary_servers

PREFIX = "J"
LOOPS = ["queue", "schedule", "partitions", "election"]
#: Consecutive seeds take these in turn. Each fifth cluster has the story "switch" instead.
STORIES = ["exit", "hang", "block", "outlast", "late", "die", "pile", "fail", "hang-and-stop", "handler", "block"]
#: The stories in which the first worker gets SIGTERM while its job misbehaves.
STOPS = ("block", "outlast", "hang-and-stop", "handler")
#: Seconds of the longest hold, and of a job that outlasts both a stop and the TTL after it.
MAX_HOLD, LONG = 2, TTL + 2


@dataclass(frozen=True)
class JobScenario:
    """A program gets each setting as an environment variable, such as HOLDER_LOOP."""

    seed: str
    story: str
    loop: str
    #: Of the first worker, and of the next.
    languages: tuple[str, ...] = ()
    #: The misbehaviour; see job_judge.py. "work" and "block" last for `seconds`.
    act: str = "work"
    seconds: float = LONG
    #: The number of jobs that misbehave.
    orders: int = 1
    #: Whether a second worker starts when the first job misbehaves.
    rival: bool = False
    #: Whether each worker also runs a schedule of its own, on another thread or task.
    side: bool = False
    ttl: int = TTL
    max_hold: int = 0
    #: A queue's concurrency, or the number of partitions.
    concurrency: int = 1
    #: With 1, a failed item becomes a dead letter, which shows its last error.
    max_deliveries: int = 10
    #: Seconds between the demotion and the promotion.
    pause: int = 0


def draw(number):
    cluster, pick = number // GROUP, random.Random(f"job {number}").choice
    story = "switch" if cluster % 5 == 4 else STORIES[number % len(STORIES)]
    languages = {"exit": LANGUAGES[:2], "handler": LANGUAGES[:3], "block": ["python", *LANGUAGES]}.get(story, LANGUAGES)
    loops = {"exit": LOOPS[:3], "pile": ["queue", "partitions"], "switch": [LOOPS[number % len(LOOPS)]]}
    loop = pick(loops.get(story, ["queue", *LOOPS]))
    settings = {
        "languages": (pick(languages), pick(LANGUAGES)),
        "rival": story in STOPS or pick([False, False, True]),
        "side": pick([False, True]),
        "concurrency": pick([1, 3]) if loop in ("queue", "partitions") else 1,
        "max_deliveries": pick([1, 10]),
    }
    # A long TTL separates a release from an expiry, even on a loaded machine.
    ttl, max_hold = pick([TTL, 10]), pick([0, 0, 60])
    settings |= {
        "exit": {"act": pick(["exit-0", "exit-2"]), "max_hold": max_hold},
        "fail": {"act": "fail", "max_hold": max_hold},
        "die": {"act": "die", "max_deliveries": 10},
        "handler": {"side": False, "max_deliveries": 10, "max_hold": max_hold},
        "outlast": {"ttl": ttl, "max_hold": max_hold},
        "block": {"act": "block", "side": True, "ttl": ttl, "max_hold": max_hold},
        "late": {"max_hold": MAX_HOLD, "seconds": MAX_HOLD + pick([1, LONG])},
        "hang": {"act": "hang", "max_hold": MAX_HOLD},
        "hang-and-stop": {"act": "hang", "max_hold": MAX_HOLD},
        "pile": {"act": "hang", "max_hold": MAX_HOLD, "orders": MOST_ABANDONED + pick([0, 1, 1]), "concurrency": 9}
        | {"rival": False, "side": False, "max_deliveries": 10},
        "switch": {"seconds": 2, "side": True, "max_deliveries": 10}
        | {"pause": random.Random(f"job pause {cluster}").choice([TTL, 3 * TTL])},
    }[story]
    return JobScenario(f"{PREFIX}{number}", story, loop, **settings)


class Site:
    """A primary, and its standby if there is one. Each has one member, because no member fails here."""

    def __init__(self, servers, build, has_standby):
        self.binary = build / "target/debug/quorate"
        self.members = [servers.start("serve", binary=[self.binary]) for _ in range(1 + has_standby)]
        self.primary, self.backups = self.members[0].client, [member.client for member in self.members[1:]]
        if has_standby:
            self.mirror("--once")

    def command(self, *arguments, **options):
        return run(self.binary, *arguments, "--endpoints", self.primary, **options)

    def mirror(self, mode):
        return run(self.binary, "mirror", "--from", self.primary, "--to", self.backups[0], mode).stdout

    def switch_over(self, pause, note):
        """The procedure of docs/operations/standby.md."""
        note("servers", "fault", "switch-over")
        self.command("standby", "demote")
        yield
        revision = self.mirror("--once").split()[-1]
        self.mirror("--verify")
        yield from wait(pause)
        self.primary = self.backups[0]
        self.command("standby", "promote", "--at-revision", revision)
        note("servers", "heal")


class JobContest(Fleet):
    SOURCE = "unruly"

    def __init__(self, scenario, servers, site, options):
        super().__init__(scenario, servers, site.members[:1], options)
        self.site, self.items, self.is_fed = site, itertools.count(), scenario.loop == "queue"
        self.pipe = servers.directory / f"{scenario.seed}.orders"
        os.mkfifo(self.pipe)
        self.orders = servers.enter_context(self.pipe.open("r+b", buffering=0))
        self.first = self.start_worker()

    def environment(self, program, settings, endpoints):
        backups = {"QUORATE_BACKUP_ENDPOINTS": ",".join(self.site.backups)} if self.site.backups else {}
        return super().environment(program, settings, endpoints) | backups

    def start_worker(self):
        name, language = self.next_program()
        self.serving.append(name)
        self.note(name, "start", language)
        is_first = self.count == 1
        exits_in_handler = is_first and self.scenario.story == "handler"
        self.start_program(
            name, language, pipe=self.pipe if is_first else os.devnull, exits_in_handler=exits_in_handler
        )
        return name

    def record(self):
        return JobRecord(self.scenario, parse(self.steps.read_text()))

    def until(self, seconds, condition):
        """Reads the steps only four times a second, to leave the processor to the programs."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and not condition(self.record()):
            yield from wait(0.25)

    def put(self, count):
        items = [f"item{number}" for number in itertools.islice(self.items, count)]
        if self.site.command("queue", "put", self.name, "--lines", stdin="\n".join(items), check=False).returncode == 0:
            for item in items:
                self.note("all", "accepted", item)

    def feed(self):
        while self.is_fed:
            self.put(2)
            yield from wait(1)

    def prepare(self):
        def works(record):
            return {turn.is_side for turn in record.turns} == {False, self.scenario.side}

        yield from self.until(TIMEOUT, lambda record: select(record.lines, "ready"))
        if self.is_fed:
            self.put(1)
        yield from self.until(2 * RECOVERY, works)

    def misbehave(self):
        self.orders.write(b"!" * self.scenario.orders)
        if self.is_fed:
            self.put(self.scenario.orders)
        yield from self.until(2 * RECOVERY, lambda record: select(record.lines, "act"))
        if self.scenario.story in STOPS:
            self.stop_worker(self.first)
        if self.scenario.rival:
            self.start_worker()

    def stop_worker(self, name):
        if name in self.serving:
            self.serving.remove(name)
            self.note(name, "stop")
            send([self.alive[name]], signal.SIGTERM)

    def settle(self):
        """Waits for all that the rules promise, but not much longer than they allow."""
        scenario = self.scenario
        rounds = -(-scenario.orders // scenario.concurrency)
        patience = rounds * (max(LONG, scenario.seconds) + RECOVERY) + scenario.pause + scenario.ttl + RECOVERY
        yield from self.until(patience, lambda record: record.has_recovered())
        self.is_fed = False
        yield from self.until(scenario.ttl + RECOVERY, lambda record: not unfinished(record))
        yield from self.until_ready()

    def finish(self):
        for name in list(self.serving):
            self.stop_worker(name)
        # Only a C worker waits for an abandoned job, so only its jobs read this file.
        yield from wait(SLACK, lambda: not self.alive)
        (self.directory / "release").touch()
        yield from wait(2 * RECOVERY, lambda: not self.alive)
        self.audit()
        self.note("all", "over")

    def audit(self):
        def note(*words):
            self.note("all", "record", " ".join(map(str, words)))

        if self.scenario.loop == "queue":
            # Release 0.5.0 leaves the last error out of its JSON.
            for row in self.site.command("queue", "dead-letters", self.name).stdout.splitlines()[1:]:
                _name, _priority, _deliveries, value, *error = row.split()
                note(value, "failed", *error)
        elif self.scenario.loop == "schedule":
            status = self.site.command("schedule", "status", self.name, "--runs", 1000, "--output", "json")
            for past in json.loads(status.stdout)["runs"]:
                note(past["scheduled_at_ms"], past["outcome"], *(past.get("error") or "").split())
        for log in self.directory.glob("*.log"):
            if "standby" in log.read_text(errors="replace"):
                self.note(log.stem, "logged", "standby")

    def play(self):
        yield from self.misbehave()
        yield from self.settle()
        yield from self.finish()


def switch_over(site, contests):
    """Begins while each scenario has a job in hand."""
    for contest in contests:
        yield from contest.until(2 * RECOVERY, lambda record: select(record.lines, "act"))
    yield from site.switch_over(contests[0].scenario.pause, partial(note_all, contests))


def execute(scenarios, options):
    with temporary_servers() as servers:
        site = Site(servers, options.build, has_standby=scenarios[0].story == "switch")
        contests = [JobContest(scenario, servers, site, options) for scenario in scenarios]
        play(contests, [contest.prepare() for contest in contests])
        stories = [story for contest in contests for story in (contest.play(), contest.feed())]
        play(contests, stories + [switch_over(site, contests) for _ in site.backups])
