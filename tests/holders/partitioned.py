"""Scenarios for `partitions.run`. Their seeds are P0, P1 and so on, and partition_judge.py has their rules."""

import math
import random
import signal
import time
from dataclasses import dataclass
from functools import partial

from judge import RECOVERY, parse
from loop_judge import SLACK
from loops import LANGUAGES, Fleet, disturb_servers, note_all, play, wait
from outages import Outage
from partition_judge import Group
from runner import send
from scenario import GROUP, TTL
from servers import temporary_servers

PREFIX = "P"
#: Each story is a method of PartitionContest. Consecutive seeds take them in turn.
STORIES = ["join", "fail", "roll", "kill", "edit", "freeze", "restart", "slow", "cut", "stuck", "churn"]
#: The grace period of a worker with a stable name. A program can start again in this time.
GRACE = 8
#: Seconds for which even shares must last to count as settled.
QUIET = 1
#: Most lines have these events, and no story depends on them.
FREQUENT = ("step", "saving", "saved")


@dataclass(frozen=True)
class PartitionScenario:
    """A program gets each setting as an environment variable, such as HOLDER_COUNT."""

    seed: str
    story: str
    #: Of the programs, in turn.
    languages: tuple[str, ...] = ()
    #: Of the workers, in turn.
    weights: tuple[int, ...] = (100,)
    workers: int = 2
    #: With 0, the group has names.
    count: int = 0
    #: With 0, the workers have no stable names.
    grace: int = 0
    ttl: int = TTL
    handover_timeout: int = 30
    #: Seconds that the function goes on after it was asked to stop.
    work: float = 0
    #: Whether it also goes on after a loss.
    stubborn: bool = False
    outage: Outage | None = None


def draw_outage(cluster):
    shared = random.Random(f"partition outage {cluster}")
    kinds = ["all-down", "all-down", "all-frozen", "quorum-lost", "leader-killed", "leader-frozen", "members-roll"]
    kind = shared.choice(kinds + [None] * 6)
    seconds = shared.choice([3, 3, 12, 12, 90]) if kind in kinds[:4] else 0
    return kind and Outage(kind, seconds, round(shared.uniform(0, 6), 2))


def draw(number):
    outage, own = draw_outage(number // GROUP), random.Random(f"partition {number}")
    pick, story = own.choice, STORIES[number % len(STORIES)]
    # A long TTL separates a release from an expiry, even on a loaded machine.
    ttl = TTL if story in ("kill", "freeze", "cut", "stuck", "churn") else pick([TTL, 10]) if outage else 10
    settings = {
        "languages": tuple(own.sample(LANGUAGES, len(LANGUAGES))),
        "weights": pick([(100,), (100,), (100, 200, 50)]),
        "workers": pick([2, 3]),
        "count": 0 if story == "edit" else pick([0, 2, 7, 12] if story in ("roll", "churn") else [0, 7, 12]),
        "grace": GRACE if story == "restart" else 0 if story == "roll" else pick([0, 0, GRACE]),
        "work": pick([0, 0, 0.5]),
        "stubborn": pick([False, True]),
    }
    if story == "slow":
        settings |= {"work": ttl + 1.5}
    elif story == "stuck":
        # The work lasts so long that the next owner must not wait for it.
        settings |= {"handover_timeout": 2, "work": 2 + ttl + RECOVERY + 2}
    return PartitionScenario(f"{PREFIX}{number}", story, ttl=ttl, outage=outage, **settings)


class PartitionContest(Fleet):
    SOURCE = "owner"

    def __init__(self, scenario, servers, members, options):
        super().__init__(scenario, servers, members, options)
        self.reader, self.rest, self.group = servers.enter_context(self.steps.open()), "", Group(scenario, [])
        #: The number of each program's worker. A program that starts again under a stable name has the same.
        self.numbers = {}

    def record(self):
        """Reads only the new lines, since every story asks many times a second."""
        text, newline, self.rest = (self.rest + self.reader.read()).rpartition("\n")
        if lines := [line for line in parse(text + newline) if line.event not in FREQUENT]:
            self.group = Group(self.scenario, sorted(self.group.lines + lines, key=lambda line: line.time))
        return self.group

    def start_worker(self, endpoints=None, replacing=None):
        name, language = self.next_program()
        number = self.numbers[name] = self.numbers.get(replacing, len(set(self.numbers.values())))
        worker, weight = f"w{number}", self.scenario.weights[number % len(self.scenario.weights)]
        self.serving.append(name)
        self.note(name, "start", f"{worker} {weight}")
        self.start_program(name, language, endpoints, worker=worker, weight=weight, edit="")

    def kill_worker(self, name):
        self.serving.remove(name)
        self.note(name, "kill")
        send([self.alive[name]], signal.SIGKILL)

    def pick_worker(self):
        """Often the oldest, which plans for the others."""
        return self.random.choice(self.serving[:1] + self.serving)

    def wait_for_servers(self, seconds, condition=lambda: False):
        """Like `wait`, but the time counts from the end of the last trouble."""
        began = time.monotonic()

        def is_over():
            return time.monotonic() > max([began] + [healed for _, healed in self.record().troubles]) + seconds

        yield from wait(math.inf, lambda: condition() or is_over())

    def change_names(self, action, *names):
        name, language = self.next_program()
        self.start_program(name, language, worker="editor", weight=100, edit=action, names=" ".join(names))
        yield from self.wait_for_servers(6 * RECOVERY, lambda: name not in self.alive)

    def settle(self):
        """Waits for even shares, but no longer than they may take. The judge decides whether they are even."""
        yield from self.until_ready()
        scenario, at = self.scenario, None

        def is_quiet():
            nonlocal at
            # The latest lines may still be on their way to the file, so the judge gets an earlier time.
            at = time.monotonic() - QUIET / 2
            return all(map(self.record().is_even, (math.inf, at, at - QUIET / 2)))

        # A worker may first finish its own work, and then wait for another's.
        yield from self.wait_for_servers(scenario.ttl + scenario.grace + 2 * scenario.work + RECOVERY + QUIET, is_quiet)
        self.note("all", "settled", at=at)

    def join(self):
        for _ in range(2):
            self.start_worker()
            yield from self.settle()

    def fail(self):
        names = self.random.sample(sorted(self.record().names(math.inf)), 3)
        orders = [
            self.directory / f"{order}.{name}" for order, name in zip(("fail", "fail", "return"), names, strict=True)
        ]
        for order in orders:
            order.touch()
        yield from wait(4)
        for order in orders:
            order.unlink()
        # The last backoff.
        yield from wait(4)

    def roll(self):
        for name in list(self.serving):
            self.start_worker()
            yield from self.settle() if self.random.random() < 0.5 else self.until_ready()
            yield from self.stop_workers(name)
            yield from self.settle()

    def restart(self):
        for name in list(self.serving):
            how = self.random.choice(["stop", "stop", "stand by", "kill"])
            if how == "stop":
                yield from self.stop_workers(name)
            elif how == "kill":
                self.kill_worker(name)
            self.start_worker(replacing=name)
            if how == "stand by":
                yield from self.settle()
                yield from self.stop_workers(name)
            yield from self.settle()
        yield from self.stop_workers(self.pick_worker())

    def kill(self):
        for _ in range(2):
            self.kill_worker(self.pick_worker())
            yield from self.settle()
            self.start_worker()
            yield from self.settle()

    def silence(self, name, event, programs):
        # With a join, the silence comes in the middle of handovers.
        if self.random.random() < 0.5:
            self.start_worker()
            yield from wait(self.random.uniform(0, 1))
        self.note(name, event)
        send(programs, signal.SIGSTOP)
        yield from wait(self.random.choice([1, TTL, TTL + 1.5, TTL + self.scenario.grace + RECOVERY + 2]))
        send(programs, signal.SIGCONT)
        self.note(name, "heal")

    def freeze(self):
        name = self.pick_worker()
        yield from self.silence(name, "freeze", [self.alive[name]])

    def cut(self):
        yield from self.silence(self.serving[0], "cut", self.proxies)

    def slow(self):
        self.start_worker()
        yield from self.settle()
        yield from self.stop_workers(self.pick_worker())

    stuck = slow

    def edit(self):
        removed = self.random.sample(sorted(self.record().names(math.inf)), 3)
        for action, names in ("add", ["x", "y", "z"]), ("remove", removed), ("add", removed[:2]):
            yield from self.change_names(action, *names)
            yield from self.settle()
        # The name may be back before its owner has returned.
        yield from self.change_names("remove", "x")
        yield from self.change_names("add", "x")

    def churn(self):
        """Changes that do not wait for each other."""
        for _ in range(4):
            name = self.pick_worker()
            self.start_worker()
            yield from wait(self.random.uniform(0, 1))
            if self.random.random() < 0.5:
                self.kill_worker(name)
            else:
                yield from self.stop_workers(name)
            yield from self.until_ready()

    def begin(self):
        if not self.scenario.count:
            yield from self.change_names("add", *"abcdefg")
        for number in range(self.scenario.workers):
            self.start_worker(self.start_proxies() if self.scenario.story == "cut" and not number else None)
        # The first worker takes every partition, and slow handovers would only delay the story.
        (hurry := self.directory / "hurry").touch()
        yield from self.settle()
        hurry.unlink()

    def play(self, servers_are_well):
        yield from getattr(self, self.scenario.story)()
        yield from wait(math.inf, servers_are_well)
        if troubles := self.record().troubles:
            # Shares can look even while a lease from before the trouble has yet to expire.
            yield from wait(max(healed for _, healed in troubles) + self.scenario.ttl + SLACK - time.monotonic())
        yield from self.settle()
        (self.directory / "hurry").touch()
        yield from self.stop_workers(*self.serving)
        self.note("all", "over")


def interrupt_servers(outage, members, note):
    yield from wait(outage.at)
    if not outage.seconds:
        return (yield from disturb_servers(outage.kind, members, note))
    victims = members[1:] if outage.kind == "quorum-lost" else members
    note("servers", "fault", outage.kind)
    for member in victims:
        member.pause() if outage.kind == "all-frozen" else member.kill()
    yield from wait(outage.seconds)
    for member in victims:
        send([member], signal.SIGCONT) if outage.kind == "all-frozen" else member.start()
    for member in members:
        member.wait()
    note("servers", "heal")


def execute(scenarios, options):
    with temporary_servers() as servers:
        members = servers.cluster("serve", 3, binary=[options.build / "target/debug/quorate"])
        contests = [PartitionContest(scenario, servers, members, options) for scenario in scenarios]
        play(contests, [contest.begin() for contest in contests])
        outage = scenarios[0].outage
        fault = interrupt_servers(outage, members, partial(note_all, contests)) if outage else wait(0)
        play(contests, [fault, *(contest.play(lambda: fault.gi_frame is None) for contest in contests)])
