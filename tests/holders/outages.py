"""Scenarios in which the servers are away for a while, at any moment of a turn, and nobody touches the programs."""

import dataclasses
import random
import signal
import time
from collections import defaultdict
from dataclasses import dataclass

from judge import RECOVERY, overlap, parse, select, time_of
from runner import PROGRAMS, Contest, send
from scenario import GROUP
from servers import run, temporary_servers

#: The SDKs' default.
TTL = 10
#: Of every wait that has one. It is longer than two of the outages, and shorter than the third.
TIMEOUT = 60
OUTAGES = [3, 12, 90]
#: The recipes for which a language has a scoped guard.
RECIPES = {
    "lock": ["python", "asyncio", "node"],
    "run": ["python", "asyncio", "node", "c"],
    "claim": ["python", "asyncio", "node"],
    "once": ["python", "asyncio", "node", "c"],
    "barrier": ["python", "asyncio"],
}
#: Seconds for every program to reach a server. A first claim fails if it reaches none.
STARTUP = 2
#: Enough for two consumers with the shortest turns.
ITEMS = 400


@dataclass(frozen=True)
class Outage:
    kind: str
    seconds: int
    #: Seconds after all programs have started.
    at: float


@dataclass(frozen=True)
class OutageScenario:
    seed: int
    outage: Outage
    recipe: str
    languages: tuple[str, ...]
    #: Seconds of each turn.
    turn: float
    #: If not 0, seconds of the first program's first turn, which outlasts the outage and the TTL after it.
    long_turn: float
    #: Whether a leader also takes a lock or lease with a shorter TTL.
    inner: bool

    @property
    def programs(self):
        return ["first", *(f"rival{number}" for number in range(1, len(self.languages)))]


def has_outage(seed):
    return seed // GROUP % 5 < 2


def draw(seed):
    shared, own = random.Random(f"outage {seed // GROUP}"), random.Random(seed)
    kind = shared.choice(["all-down", "all-down", "all-frozen", "quorum-lost"])
    outage = Outage(kind, shared.choice(OUTAGES), round(shared.uniform(0, 3), 2))
    # Each group has every recipe.
    recipe = list(RECIPES)[seed % len(RECIPES)]
    languages = tuple(own.choice(RECIPES[recipe]) for _ in range(3 if recipe == "barrier" else 2))
    long_turn = own.choice([0, outage.seconds + 2 * TTL + 5])
    inner = recipe == "run" and own.choice([False, True])
    return OutageScenario(seed, outage, recipe, languages, own.choice([0.3, 1, 2.5]), long_turn, inner)


def works_again(lines, program):
    """Whether the program has begun a turn after the outage, or has found a run done."""
    healed = time_of([line for line in lines if line.program == "servers"], "heal")
    return any(line.program == program and line.time > healed for line in select(lines, "begin", "found-done"))


def left_early(turns):
    """The lines that show a participant at work after another one of its round has left with success."""
    for turn in turns:
        for left in (line for line in select(turn, "end") if line.detail == "ok"):
            for other in turns:
                if other[0].time < time_of(turn, "done") and select(other, "step")[-1:] > [left]:
                    return [left, select(other, "step")[-1]]
    return []


def judge(scenario, text):
    """Returns the rules that were broken, each with the lines that show it. Nothing excuses an overlap here."""
    lines = parse(text)
    over = select(lines, "over")[0]
    lines = lines[: lines.index(over)]
    by_turn, by_subject = defaultdict(list), defaultdict(list)
    for line in select(lines, "begin", "step", "done", "end"):
        by_turn[line.program, line.turn].append(line)
    for turn in by_turn.values():
        # Different items and scheduled times have different keys, and are worked on at once.
        subject = {"claim": turn[0].detail, "once": turn[0].detail, "barrier": turn[0].program}.get(scenario.recipe)
        by_subject[subject].append(select(turn, "step"))
    has_timeout = scenario.recipe != "claim"
    verdicts = {
        "steps interleave": [line for turns in by_subject.values() for line in overlap(turns, 1)],
        "a round ends early": left_early(list(by_turn.values())) if scenario.recipe == "barrier" else [],
        "a wait gives up early": [
            line for line in select(lines, "gave-up") if not has_timeout or float(line.detail) < TIMEOUT - 1
        ][:3],
        "a program has crashed": select(lines, "crash"),
        "a program does not work again": [
            over._replace(program=program) for program in scenario.programs if not works_again(lines, program)
        ],
    }
    return {rule: evidence for rule, evidence in verdicts.items() if evidence}


class OutageContest(Contest):
    def start_program(self, name):
        scenario, build = self.scenario, self.options.build
        language = scenario.languages[scenario.programs.index(name)]
        command = {
            "node": ["node", PROGRAMS / "guides.cjs", build / "bindings/node"],
            "c": [self.options.directory / "guides"],
        }.get(language, [build / ".venv/bin/python", PROGRAMS / "guides.py"])
        settings = dataclasses.asdict(scenario) | {"language": language, "timeout": TIMEOUT}
        settings |= {"programs": len(scenario.programs), "long_turn": scenario.long_turn * (name == "first")}
        self.spawn(name, command, self.environment(name, settings, self.endpoints))

    def start_first(self):
        if self.scenario.recipe == "claim":
            put = self.members[0].command[0], "queue", "put", self.name, "--lines", "--endpoints", self.endpoints[0]
            run(*put, stdin="item\n" * ITEMS)
        self.start_program("first")

    def start_rivals(self):
        if self.scenario.recipe != "barrier":
            self.wait_for("step")
        for name in self.scenario.programs[1:]:
            self.start_program(name)

    def has_recovered(self):
        lines = parse(self.steps.read_text())
        return all(works_again(lines, program) for program in self.scenario.programs)


def execute(scenarios, options):
    outage = scenarios[0].outage
    with temporary_servers() as servers:
        members = servers.cluster("serve", 3, binary=[options.build / "target/debug/quorate"])
        contests = [OutageContest(scenario, servers, members, options) for scenario in scenarios]
        # Claims first, so that filling its queue uses up no other program's long turn.
        for contest in sorted(contests, key=lambda contest: contest.scenario.recipe != "claim"):
            contest.start_first()
        for contest in contests:
            contest.start_rivals()
        for contest in contests:
            contest.wait_for("ready", len(contest.scenario.programs))
            contest.wait_for("step")
        time.sleep(STARTUP + outage.at)

        victims = members[1:] if outage.kind == "quorum-lost" else members
        for contest in contests:
            contest.note("servers", "fault", outage.kind)
        for member in victims:
            member.pause() if outage.kind == "all-frozen" else member.kill()
        time.sleep(outage.seconds)
        for member in victims:
            send([member], signal.SIGCONT) if outage.kind == "all-frozen" else member.start()
        for member in members:
            member.wait()
        for contest in contests:
            contest.note("servers", "heal")

        # The long turn ends, and then a lease from before the outage may still have to expire.
        deadline = time.monotonic() + 2 * TTL + 5 + TTL + RECOVERY
        while time.monotonic() < deadline and not all(contest.has_recovered() for contest in contests):
            time.sleep(0.5)
        for contest in contests:
            contest.note("all", "over")
