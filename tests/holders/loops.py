"""Scenarios for `queue.run` and `schedule.run`. Their seeds are L0, L1 and so on, and loop_judge.py has their rules."""

import dataclasses
import math
import random
import signal
import time
from dataclasses import dataclass
from functools import partial

from judge import RECOVERY, parse, select
from loop_judge import SLACK, Record
from runner import PROGRAMS, Contest, observe, schedule_fault, send
from scenario import FAULT_AT, FAULTS, GROUP, TTL
from servers import TIMEOUT, temporary_servers

PREFIX = "L"
LANGUAGES = ["python", "asyncio", "node", "c"]
#: Each story is a method of LoopContest. Consecutive seeds take them in turn.
STORIES = [
    ("queue", "healthy"),
    ("schedule", "roll"),
    ("queue", "poison"),
    ("schedule", "kill"),
    ("queue", "fail"),
    ("schedule", "deploy"),
    ("queue", "roll"),
    ("schedule", "healthy"),
    ("queue", "kill"),
    ("schedule", "freeze"),
    ("schedule", "gap"),
    ("queue", "freeze"),
    ("schedule", "cut"),
    ("queue", "cut"),
    ("schedule", "fail"),
    ("schedule", "gap"),
    ("schedule", "healthy"),
]
#: Schedules, with the seconds of each minute that they name.
WHENS = {"2s": range(0, 60, 2), "*/3 * * * * *": range(0, 60, 3)}
NEW_WHEN = "1-59/2 * * * * *", range(1, 60, 2)
#: The schedule "burst" has these seconds of each CYCLE. The story begins with one, so its last time stays the latest.
BURST, CYCLE = (1, 3, 5), 30
#: Seconds for the programs to start before the first burst.
STARTUP = 8
#: The seconds that a story lasts at least, and those between two puts.
LENGTH, PACE = 6, 0.25
#: Seconds of the fault "all-frozen", which outlasts a request's timeout.
LONG_OUTAGE = 12


@dataclass(frozen=True)
class LoopScenario:
    """A program gets each setting as an environment variable, such as HOLDER_LOOP."""

    seed: str
    loop: str
    story: str
    #: Of the first workers, and then of their successors in turn. The last is also the producer's.
    languages: tuple[str, ...] = ()
    workers: int = 2
    fault: str | None = None
    ttl: int = TTL
    #: Seconds of each turn.
    work: float = 0.5
    #: Whether the work goes on after a loss.
    stubborn: bool = False
    concurrency: int = 1
    max_deliveries: int = 10
    when: str = ""
    grace: int = 300
    overlap: bool = False


def draw(number):
    fault = random.Random(f"loop fault {number // GROUP}").choice([*FAULTS, "members-roll", "all-frozen", *[None] * 5])
    pick = random.Random(f"loop {number}").choice
    loop, story = STORIES[number % len(STORIES)]
    settings = {
        "languages": tuple(pick(LANGUAGES) for _ in range(4)),
        # A long TTL separates a release from an expiry, even on a loaded machine.
        "ttl": TTL if fault or story in ("kill", "freeze", "cut", "poison") else 10,
        "stubborn": pick([False, True]),
    }
    if loop == "schedule":
        when = "burst" if story == "gap" else pick([*WHENS, *["burst"] * 2 * bool(fault and story != "deploy")])
        settings |= {"when": when, "workers": pick([2, 3]), "work": pick([0.25, 0.25, 1, 3.5])}
        settings |= {"grace": pick([0, 300, 300]), "overlap": pick([False, False, True])}
    elif story == "poison":
        # So few deliveries that its neighbours would use them up too. An outage may take one more.
        settings |= {"workers": pick([1, 2]), "concurrency": 4, "max_deliveries": 4 if fault else 3}
    else:
        concurrency = pick([1, 4])
        settings |= {"concurrency": concurrency, "work": 0.25 * concurrency}
    return LoopScenario(f"{PREFIX}{number}", loop, story, fault=fault, **settings)


def wait(seconds, condition=lambda: False):
    """A story is a generator, so that all stories of a cluster go on at once."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline and not condition():
        yield


class Fleet(Contest):
    """Workers that a story starts and stops. Their source is programs/SOURCE in each language."""

    SOURCE = "worker"

    def __init__(self, scenario, servers, members, options):
        super().__init__(scenario, servers, members, options)
        self.random, self.count = random.Random(scenario.seed), 0
        #: The programs that are alive, and the workers among them that nobody has stopped.
        self.alive, self.serving = {}, []

    def start_program(self, name, language, endpoints=None, **settings):
        build = self.options.build
        command = {
            "node": ["node", PROGRAMS / f"{self.SOURCE}.cjs", build / "bindings/node"],
            "c": [self.options.directory / self.SOURCE],
        }.get(language, [build / ".venv/bin/python", PROGRAMS / f"{self.SOURCE}.py"])
        settings = dataclasses.asdict(self.scenario) | {"language": language} | settings
        self.alive[name] = self.spawn(name, command, self.environment(name, settings, endpoints or self.endpoints))

    def next_program(self):
        """Returns a new name, and its language."""
        language = self.scenario.languages[self.count % len(self.scenario.languages)]
        self.count += 1
        return f"{language}{self.count}", language

    def supervise(self):
        for name, program in list(self.alive.items()):
            if (code := program.process.poll()) is not None:
                self.note(name, "exit", code)
                del self.alive[name]
                if name in self.serving:
                    self.serving.remove(name)
                    self.start_worker()

    def until_ready(self):
        def are_ready():
            return {line.program for line in select(self.record().lines, "ready")} >= set(self.serving)

        yield from wait(TIMEOUT, are_ready)
        # `run` has yet to set its signal handlers.
        yield from wait(SLACK)

    def stop_workers(self, *names):
        for name in names:
            self.serving.remove(name)
            self.note(name, "stop")
            send([self.alive[name]], signal.SIGTERM)
        yield from wait(TIMEOUT, lambda: self.alive.keys().isdisjoint(names))


class LoopContest(Fleet):
    def __init__(self, scenario, servers, members, options, phase):
        super().__init__(scenario, servers, members, options)
        self.when, self.seconds = scenario.when, WHENS.get(scenario.when, [])
        if scenario.when == "burst":
            self.seconds = [second for second in range(60) if (second - phase) % CYCLE in BURST]
            self.when = f"{','.join(map(str, self.seconds))} * * * * *"
        self.note("all", "clock", time.time() - time.monotonic())
        for _ in range(scenario.workers):
            # In the story "cut", each worker has proxies of its own.
            self.start_worker(self.start_proxies() if scenario.story == "cut" else None)

    def start_worker(self, endpoints=None):
        name, language = self.next_program()
        self.serving.append(name)
        self.note(name, "start", ",".join(map(str, self.seconds)))
        self.start_program(name, language, endpoints, when=self.when)

    def record(self):
        return Record(self.scenario, parse(self.steps.read_text()))

    def until_at_work(self):
        """Returns a worker, if possible one with a turn in hand."""

        def at_work():
            return [turn.program for turn in self.record().turns if not turn.end and turn.program in self.serving]

        yield from wait(self.random.uniform(0.5, 2))
        yield from wait(4, at_work)
        return [*self.serving, *at_work()][-1]

    def healthy(self):
        yield

    def poison(self):
        def is_spent():
            return len(select(self.record().lines, "kill")) >= self.scenario.max_deliveries

        yield from wait(self.scenario.max_deliveries * (TTL + RECOVERY), is_spent)

    def fail(self):
        yield from wait(1)
        (self.directory / "failing").touch()
        yield from wait(6)
        (self.directory / "failing").unlink()

    def kill(self):
        for _ in range(2):
            name = yield from self.until_at_work()
            self.note(name, "kill")
            send([self.alive[name]], signal.SIGKILL)

    def freeze(self, event="freeze"):
        name = yield from self.until_at_work()
        first = len(self.members) * self.serving.index(name)
        programs = self.proxies[first : first + len(self.members)] or [self.alive[name]]
        self.note(name, event)
        send(programs, signal.SIGSTOP)
        yield from wait(self.random.choice([1, TTL + 1.5, TTL + 4]))
        send(programs, signal.SIGCONT)
        self.note(name, "heal")

    def cut(self):
        yield from self.freeze("cut")

    def roll(self):
        for name in list(self.serving):
            self.start_worker()
            yield from self.until_ready()
            yield from wait(2, lambda name=name: any(t.program == name and not t.end for t in self.record().turns))
            yield from self.stop_workers(name)

    def deploy(self):
        yield from wait(2)
        self.when, self.seconds = NEW_WHEN
        yield from self.roll()
        yield from wait(LENGTH)

    def gap(self):
        """No replica is there for the burst's last two times."""
        began = time.monotonic()
        yield from wait(BURST[0] + 0.5)
        yield from self.stop_workers(*self.serving)
        yield from wait(began + BURST[-1] + 2 - time.monotonic())
        for _ in range(self.scenario.workers):
            self.start_worker()
        yield from self.until_ready()
        yield from wait(3 * SLACK)

    def start_producer(self):
        values = [f"item{number}" for number in range(round(LENGTH / PACE))]
        items = [f"{value} {self.random.choice([0, 0, 0, 0.3, 1, 2.5])}" for value in values]
        if self.scenario.story == "poison":
            items.insert(4, "poison 0")
        self.start_program("producer", self.scenario.languages[-1], items=" ".join(items), pace=PACE)

    def play(self, servers_are_well):
        scenario, began = self.scenario, time.monotonic()
        if scenario.loop == "queue":
            self.start_producer()
        yield from getattr(self, scenario.story)()
        yield from wait(TIMEOUT, servers_are_well)
        yield from wait(began + LENGTH - time.monotonic())
        if scenario.loop == "queue":
            yield from wait(TIMEOUT, lambda: "producer" not in self.alive and not self.record().open_items())
        if scenario.ttl == TTL:
            # Leases expire, and interrupted work starts again.
            yield from wait(TTL + RECOVERY + 2 * SLACK + scenario.work)
        yield from self.until_ready()
        yield from self.stop_workers(*self.serving)
        if scenario.loop == "queue":
            self.start_program("auditor", "python")
            yield from wait(TIMEOUT, lambda: "auditor" not in self.alive)
        self.note("all", "over")


def disturb_servers(fault, members, note):
    began = time.monotonic()
    if fault in FAULTS:
        for at, action in schedule_fault(fault, members, note):
            yield from wait(began + at + FAULT_AT - time.monotonic())
            action()
    elif fault == "all-frozen":
        yield from wait(2 * FAULT_AT)
        note("servers", "fault", fault)
        send(members, signal.SIGSTOP)
        yield from wait(LONG_OUTAGE)
        send(members, signal.SIGCONT)
        note("servers", "heal")
    elif fault:
        for member in members:
            yield from wait(FAULT_AT)
            note("servers", "fault", fault)
            member.stop()
            member.start().wait()
            note("servers", "heal")


def note_all(contests, *line, at=None):
    for contest in contests:
        contest.note(*line, at=at)


def play(contests, stories):
    while stories := [story for story in stories if next(story, "ended") != "ended"]:
        observe(time.monotonic() + 0.05, partial(note_all, contests))
        for contest in contests:
            contest.supervise()


def execute(scenarios, options):
    with temporary_servers() as servers:
        members = servers.cluster("serve", 3, binary=[options.build / "target/debug/quorate"])
        phase = math.ceil(time.time()) + STARTUP
        contests = [LoopContest(scenario, servers, members, options, phase) for scenario in scenarios]
        play(contests, [contest.until_ready() for contest in contests])
        if any(scenario.when == "burst" for scenario in scenarios):
            play(contests, [wait((phase - time.time()) % CYCLE)])
        fault = disturb_servers(scenarios[0].fault, members, partial(note_all, contests))
        play(contests, [fault, *(contest.play(lambda: fault.gi_frame is None) for contest in contests)])
