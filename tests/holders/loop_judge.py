"""Judges a scenario of loops.py by its file of steps alone. The lines have the form that judge.py describes.

A turn is one call of the function. Its subject is an item's value, or a scheduled time in Unix seconds.

    begin SUBJECT, step, lost  as in judge.py
    done, failed               the function is about to return, or to fail by its own fault
    ready, quit OUTCOME        the program is about to call `run`, or that has returned
    put VALUE DELAY            the producer is about to put an item; `accepted` or `refused` follows
    dead VALUE                 at the end, the auditor has found this dead letter

The runner writes `clock OFFSET` (of the wall clock), `start SECONDS` (of each minute, in the worker's schedule), `stop`
(SIGTERM), `kill`, `exit CODE`, and the `freeze`, `cut`, `fault`, `heal` and `over` of judge.py.
"""

import itertools
import math
from collections import defaultdict
from math import inf
from typing import NamedTuple

from judge import RECOVERY, Line, overlap, parse, select, time_of

#: Seconds for a worker to act, such as to record the end of a turn, or to begin a time that is due.
SLACK = 1.5
#: Seconds by which two clocks of one host may differ.
CLOCKS = 0.02
#: With any grace period, a replica may run a time that it has waited for so many seconds late.
PUNCTUAL = 10
#: The SDKs' default.
RETRY_DELAY = 1
SILENCES = ("freeze", "cut")


class Turn:
    def __init__(self, lines):
        self.lines, self.begin, self.last = lines, lines[0], lines[-1]
        self.program, self.subject = self.begin.program, self.begin.detail
        self.end = next(iter(select(lines, "done", "failed")), None)
        self.is_done, self.is_lost = bool(select(lines, "done")), bool(select(lines, "lost"))


class Trouble(NamedTuple):
    line: Line
    healed: float


class Record:
    """The lines of a scenario, as turns and troubles."""

    def __init__(self, scenario, lines, turn_type=Turn):
        self.scenario, self.lines = scenario, lines
        turns, self.subjects, self.events = defaultdict(list), defaultdict(list), defaultdict(list)
        for line in lines:
            (self.events[line.program] if line.turn == "0" else turns[line.program, line.turn]).append(line)
        self.turns = [turn_type(turn) for turn in turns.values()]
        for turn in self.turns:
            self.subjects[turn.subject].append(turn)
        self.starts = {line.program: line for line in select(lines, "start")}
        self.troubles = [Trouble(line, self.healing(line)) for line in select(lines, "kill", "fault", *SILENCES)]

    def healing(self, trouble):
        later = [line for line in self.events[trouble.program] if line.time > trouble.time]
        return trouble.time if trouble.event == "kill" else time_of(later, "heal")

    def time(self, program, *events):
        return min(time_of(self.events[program], event) for event in events)

    def troubles_in(self, start, end, program=None):
        """The troubles of the servers, the machine and `program` (by default, any), until a TTL after a repair."""
        return [
            line
            for line, healed in self.troubles
            if (not program or line.program in (program, "servers", "all"))
            and line.time < end
            and start < healed + self.scenario.ttl
        ]

    def is_disturbed(self, turn):
        return bool(self.troubles_in(turn.begin.time, turn.last.time + SLACK, turn.program))

    def silenced_at(self, turn):
        """When the turn's worker was first frozen or cut off, after which the turn may go on without its guard."""
        troubles = self.troubles_in(turn.begin.time, turn.last.time, turn.program)
        return min((line.time for line in select(troubles, *SILENCES)), default=inf)

    def open_items(self):
        accepted = [line for line in select(self.lines, "accepted") if line.detail != "poison"]
        return [line for line in accepted if not any(turn.is_done for turn in self.subjects.get(line.detail, []))]


def repetitions(record, completes):
    for turns in record.subjects.values():
        for first, second in itertools.combinations(turns, 2):
            # A worker that was frozen may begin a turn which it has got long before.
            is_stale = record.silenced_at(second) < second.begin.time
            if completes(first) and not record.is_disturbed(first) and not is_stale:
                yield from (first.end, second.begin)


def overlaps(record, groups, limit=1):
    def protected(turn):
        silenced = record.silenced_at(turn)
        return [step for step in select(turn.lines, "step") if step.time < silenced]

    return [line for turns in groups for line in overlap(map(protected, turns), limit)]


def slow_stops(record):
    for stop in select(record.lines, "stop"):
        name, deadline = stop.program, stop.time + record.scenario.work + RECOVERY
        is_troubled = record.troubles_in(stop.time, deadline, name)
        late = [turn.begin for turn in record.turns if turn.program == name and turn.begin.time > stop.time + SLACK]
        if (
            record.time(name, "quit", "kill") == inf
            or not is_troubled
            and (late or record.time(name, "exit") > deadline)
        ):
            yield from (stop, *late)


def worker_rules(record):
    return {
        "work is interrupted without a fault": [
            line
            for turn in record.turns
            if (turn.is_lost or not turn.end) and not record.is_disturbed(turn)
            for line in (turn.begin, turn.last)
        ],
        "a worker does not stop in order": list(slow_stops(record)),
        "a program has ended": [
            line
            for line in select(record.lines, "quit", "exit")
            if (line.event == "quit" and line.detail != "ok")
            or line.program in record.starts
            and line.time < record.time(line.program, "stop", "kill")
            or line.program not in record.starts
            and line.detail not in ("ok", "0")
        ],
    }


def deliveries(record):
    """Each turn of a queue, with the line that it has waited from, and the least and the most seconds of that wait."""
    for put in select(record.lines, "put"):
        value, delay = put.detail.split()
        turns = record.subjects.get(value, [])
        if turns:
            yield turns[0], put, float(delay), float(delay)
        for count, (turn, retry) in enumerate(itertools.pairwise(turns)):
            if turn.end and not turn.is_done and not record.is_disturbed(turn):
                yield retry, turn.end, RETRY_DELAY * 2**count / 2, RETRY_DELAY * 2**count


def is_idle(record, start, end):
    """Whether the workers have paused for long. An item may wait while they are busy with others."""
    begun = [turn.begin.time for turn in record.turns if start < turn.begin.time < end]
    return any(later - earlier > RECOVERY for earlier, later in itertools.pairwise([start, *begun, end]))


def queue_rules(record):
    scenario, lines = record.scenario, record.lines
    poison, dead = record.subjects.get("poison", []), select(lines, "dead")
    is_set_aside = len(poison) <= scenario.max_deliveries and any(line.detail == "poison" for line in dead)
    by_worker = [[turn for turn in record.turns if turn.program == name] for name in record.starts]
    waits = list(deliveries(record))
    return {
        "an item is lost": record.open_items(),
        "a put fails without a fault": [
            line for line in select(lines, "refused") if not record.troubles_in(line.time - RECOVERY, line.time)
        ],
        "an item is done twice": list(repetitions(record, lambda turn: turn.is_done)),
        "work on one item overlaps": overlaps(record, record.subjects.values()),
        "a worker exceeds its concurrency": overlaps(record, by_worker, scenario.concurrency),
        "an item comes early": [
            line
            for turn, since, least, _ in waits
            if turn.begin.time < since.time + least - CLOCKS
            for line in (since, turn.begin)
        ],
        "an item is held up": [
            line
            for turn, since, _, most in waits
            if is_idle(record, since.time + most, turn.begin.time) and not record.troubles_in(0, turn.begin.time)
            for line in (since, turn.begin)
        ],
        "a good item is a dead letter": [line for line in dead if line.detail != "poison"],
        "the poison is not set aside": [] if is_set_aside else [turn.begin for turn in poison],
    }


class Timeline:
    """The times of a scenario's schedules, on the monotonic clock, and when a replica could run them."""

    def __init__(self, record):
        self.record, self.scenario = record, record.scenario
        self.offset = float(select(record.lines, "clock")[0].detail)
        #: The workers of each schedule, the oldest schedule first.
        self.schedules = defaultdict(list)
        for name, start in record.starts.items():
            self.schedules[start.detail].append(name)

    def times(self, schedule):
        """From the scenario's start until after its end."""
        lines, seconds = self.record.lines, set(map(int, schedule.split(",")))
        span = range(math.floor(lines[0].time + self.offset), math.ceil(lines[-1].time + self.offset) + 120)
        return [time - self.offset for time in span if time % 60 in seconds]

    def time_of(self, turn):
        return int(turn.subject) - self.offset

    def schedule_of(self, turn):
        return self.record.starts[turn.program].detail

    def period_in_force(self, schedule):
        """When the schedule is in force for certain. After a trouble, that is open while both have replicas."""
        record, (old, *new) = self.record, self.schedules
        since = min(record.time(name, "ready") for name in self.schedules[schedule]) + SLACK
        if schedule != old:
            gone = max(record.time(name, "exit") for name in self.schedules[old])
            is_troubled = record.troubles_in(0, gone + SLACK)
            recovered = max([gone] + [healed for line, healed in record.troubles if line.time < gone + SLACK])
            return max(since, recovered + (self.scenario.ttl + RECOVERY if is_troubled else SLACK)), inf
        rival = record.starts[self.schedules[new[0]][0]].time if new else inf
        return since, max(rival, min((line.time for line, _ in record.troubles), default=inf))

    def could_run(self, schedule, start, end):
        """Whether a replica has had nothing in its way for this whole time."""
        record, ttl = self.record, self.scenario.ttl
        # Any replica's trouble counts, since it may hold a run that it has not begun.
        return (
            end < self.period_in_force(schedule)[1]
            and any(
                record.time(name, "ready") + SLACK < start and end < record.time(name, "stop", "kill", "exit")
                for name in self.schedules[schedule]
            )
            and not any(line.time < end and start < healed + ttl + RECOVERY for line, healed in record.troubles)
            and (self.scenario.overlap or not any(t.begin.time < end and start < t.last.time for t in record.turns))
        )

    def skipped(self):
        begun = {round(self.time_of(turn), 3) for turn in self.record.turns}
        for schedule in self.schedules:
            since = self.period_in_force(schedule)[0]
            for time, following in itertools.pairwise(self.times(schedule)):
                if time < since or round(time, 3) in begun:
                    continue
                # Either a replica has waited for the time, or has found it the latest within the grace period.
                last = min(following, time + self.scenario.grace) - SLACK
                chances = [(time - SLACK, time + SLACK)]
                chances += [(time + n / 4, time + n / 4 + SLACK) for n in range(math.ceil(4 * (last - time)))]
                if any(self.could_run(schedule, *chance) for chance in chances):
                    yield Line(time, "all", "0", "due", str(round(time + self.offset)))

    def has_come(self, turn):
        """After a trouble, a replica of the new schedule may take over a run of the old one."""
        schedules = self.schedules if self.record.troubles_in(0, turn.begin.time) else [self.schedule_of(turn)]
        is_named = str(int(turn.subject) % 60) in ",".join(schedules).split(",")
        return is_named and turn.begin.time > self.time_of(turn) - CLOCKS

    def is_too_late(self, turn):
        """For a time's first turn."""
        record, time, grace = self.record, self.time_of(turn), self.scenario.grace
        following = next(other for other in self.times(self.schedule_of(turn)) if other > time + 0.5)
        deadline = min(following, time + max(grace, PUNCTUAL)) + SLACK
        # A trouble may have come between the claim and the turn.
        if any(time - SLACK < line.time < deadline for line, _ in record.troubles):
            return False
        return turn.begin.time > deadline or record.starts[turn.program].time > time + grace

    def out_of_force(self):
        """Turns of the new schedule while a replica of the old one serves."""
        record, old = self.record, next(iter(self.schedules))
        stopped = max(record.time(name, "stop") for name in self.schedules[old])
        early = [turn.begin for turn in record.turns if self.schedule_of(turn) != old and turn.begin.time < stopped]
        return [line for line in early if not record.troubles_in(0, line.time)]


def schedule_rules(record):
    scenario, timeline, times = record.scenario, Timeline(record), record.subjects.values()
    # Without a grace period, only a replica that has seen the run takes over.
    takes_over = scenario.grace or not any(line.program in ("servers", "all") for line, _ in record.troubles)
    return {
        "a time is done twice": list(repetitions(record, lambda turn: turn.end)),
        "runs overlap": overlaps(record, times if scenario.overlap else [record.turns]),
        "a time is skipped": list(timeline.skipped()),
        "an interrupted run is not taken over": [
            turns[-1].begin for turns in times if takes_over and not any(turn.end for turn in turns)
        ],
        "a run is early, or not in its schedule": [turn.begin for turn in record.turns if not timeline.has_come(turn)],
        "a missed time runs too late": [turns[0].begin for turns in times if timeline.is_too_late(turns[0])],
        "two schedules run at once": timeline.out_of_force(),
    }


def judge(scenario, text):
    """Returns the rules that were broken, each with the lines that show it."""
    lines = parse(text)
    over = select(lines, "over")[0]
    record = Record(scenario, lines[: lines.index(over)])
    verdicts = worker_rules(record) | (queue_rules if scenario.loop == "queue" else schedule_rules)(record)
    verdicts["nothing has run"] = [] if record.turns else [over]
    return {rule: sorted(set(evidence)) for rule, evidence in verdicts.items() if evidence}
