"""Judges a scenario of partitioned.py by its file of steps alone. The lines have the form that judge.py describes.

A turn is one call of the function. A checkpoint is TOKEN.STEP, so a later one is greater.

    begin NAME TOKEN CHECKPOINT  the function has begun, with this checkpoint or `none`
    step, lost                   as in judge.py
    stopping                     the function has seen the request to stop
    saving CHECKPOINT            it is about to save; `saved CHECKPOINT` or `refused CODE` follows
    done, failed, ready, quit    as in loop_judge.py
    add NAMES, remove NAMES      a program is about to change the set; `added NAMES` or `removed NAMES` follows

The runner writes `start WORKER WEIGHT`, `settled` when the shares have had their time to become even, and the other
lines of loop_judge.py. Programs with the same WORKER have the same stable name.
"""

import itertools
import math
from collections import Counter
from fractions import Fraction
from math import inf

from judge import RECOVERY, overlap, parse, select, time_of
from loop_judge import CLOCKS, SILENCES, SLACK, Record, Turn, worker_rules

#: Seconds before a partition starts again after its function has first failed, or has returned unasked.
BACKOFF, RESTART = 0.25, 1
#: Seconds from a function's look at its guard to the line of its step.
LOOK = 0.25


def position(checkpoint):
    return () if checkpoint == "none" else tuple(map(int, checkpoint.split(".")))


class Tenure(Turn):
    def __init__(self, lines):
        super().__init__(lines)
        self.subject, token, self.received = self.begin.detail.split()
        self.token, self.asked, self.lost = int(token), time_of(lines, "stopping"), time_of(lines, "lost")
        self.ended = self.end.time if self.end else inf
        self.ends_unasked = bool(self.end) and min(self.asked, self.lost) == inf


class Group(Record):
    def __init__(self, scenario, lines):
        super().__init__(scenario, lines, Tenure)
        self.edits = select(lines, "add", "added", "remove", "removed")

    def edits_of(self, name, *events):
        return [line for line in select(self.edits, *events) if name in line.detail.split()]

    def names(self, at):
        names = set(map(str, range(self.scenario.count)))
        for line in select(self.edits, "added", "remove"):
            if line.time < at:
                (names.update if line.event == "added" else names.difference_update)(line.detail.split())
        return names

    def worker(self, program):
        return self.starts[program].detail.split()[0]

    def serves(self, program, at):
        left = self.time(program, "stop", "kill", "exit")
        return self.starts[program].time < at and (left == inf or at < left)

    def quotas(self, at):
        """Each worker's exact share of the partitions."""
        weights = dict(start.detail.split() for name, start in self.starts.items() if self.serves(name, at))
        total, count = sum(map(int, weights.values())), len(self.names(at))
        return {worker: Fraction(count * int(weight), total) for worker, weight in weights.items()}

    def owners(self, at):
        """The turns at work that nobody has asked to stop."""
        turns = [turn for turn in self.turns if turn.begin.time < at <= min(turn.asked, turn.lost, turn.ended)]
        return [turn for turn in turns if self.serves(turn.program, at)]

    def is_even(self, at):
        owners = self.owners(at)
        shares = Counter(self.worker(turn.program) for turn in owners)
        return sorted(turn.subject for turn in owners) == sorted(self.names(at)) and all(
            abs(shares[worker] - quota) < 1 for worker, quota in self.quotas(at).items()
        )

    def is_calm(self, start, end):
        """Whether every program that is alive has had the servers' answers, and has had time to recover before."""
        return not select(self.troubles_in(start - self.scenario.grace - RECOVERY, end), "fault", *SILENCES)

    def overdue_at(self, turn):
        """The earliest end of the turn's handover timeout. The request came after the function's previous look."""
        looks = [line.time for line in select(turn.lines, "begin", "step") if line.time < turn.asked]
        return looks[-1] - LOOK + self.scenario.handover_timeout if turn.asked < inf else inf

    def silenced_at(self, turn):
        """A silence excuses only a turn that ends soon after it. Any other has kept its guard, or must be told."""
        ttl, work = self.scenario.ttl, self.scenario.work
        silences = select(self.troubles_in(turn.begin.time, turn.last.time, turn.program), *SILENCES)
        ends = [line.time for line in silences if turn.last.time < self.healing(line) + ttl + work + RECOVERY]
        return min(ends, default=inf)

    def protected(self, turn):
        excused = min(self.silenced_at(turn), self.overdue_at(turn) + self.scenario.ttl)
        return [line for line in select(turn.lines, "begin", "step", "done", "failed") if line.time < excused]

    def is_troubled(self, turn, line):
        """Whether a trouble or the handover timeout explains this loss or refusal."""
        return self.overdue_at(turn) < line.time or self.troubles_in(line.time - RECOVERY, line.time, turn.program)


def token_faults(group, turns):
    # A worker that was frozen may begin a turn which it has got long before.
    fresh = [turn for turn in turns if group.silenced_at(turn) > turn.begin.time]
    pairs = [(first, second) for first, second in itertools.pairwise(fresh) if first.token >= second.token]
    pairs += [(first, second) for first, second in itertools.combinations(turns, 2) if first.token == second.token]
    return [turn.begin for pair in pairs for turn in pair]


def lost_checkpoints(group, turns):
    """The order is that of the tokens, so a save that succeeds after the next turn has begun is found too."""
    for turn in turns:
        # A removal deletes what was saved before it, and until the name is back.
        removals = [line for line in group.edits_of(turn.subject, "remove") if line.time < turn.begin.time]
        returns = group.edits_of(turn.subject, "added")
        since = min((line.time for line in returns if line.time > removals[-1].time), default=inf) if removals else 0
        saved = [
            answer
            for other in turns
            if other.token < turn.token
            for saving, answer in itertools.pairwise(select(other.lines, "saving", "saved", "refused"))
            if answer.event == "saved" and saving.time > since
        ]
        if saved and position(turn.received) < position(
            (latest := max(saved, key=lambda line: position(line.detail))).detail
        ):
            yield from (latest, turn.begin)


def false_checkpoints(group, turns):
    """Checkpoints that nobody has saved for this partition, or that a removal must have deleted."""
    for turn in turns:
        edits = [line for line in group.edits_of(turn.subject, "add") if line.time < turn.begin.time]
        since = edits[-1].time if edits and group.silenced_at(turn) > turn.begin.time else 0
        saved = [
            saving.detail
            for other in turns
            for saving, answer in itertools.pairwise([*select(other.lines, "saving", "saved", "refused"), None])
            if saving.event == "saving" and not (answer and answer.event == "saved" and answer.time < since)
        ]
        if turn.received not in ["none", *saved]:
            yield turn.begin


def restart_delays(turns):
    """Each turn that has ended unasked, with the next turn if there is one, and the seconds between them."""
    failures = 0
    for turn, following in itertools.pairwise([*turns, None]):
        failures = failures + 1 if turn.end and not turn.is_done else 0
        if turn.ends_unasked:
            yield turn, following, min(BACKOFF * 2 ** (failures - 1), 30) if failures else RESTART


def hasty_restarts(group, turns):
    for turn, following, delay in restart_delays(turns):
        # Backoffs have jitter.
        is_hasty = following and following.begin.time < turn.ended + delay / 2 - CLOCKS
        if is_hasty and following.program == turn.program and group.is_calm(0, following.begin.time):
            yield from (turn.end, following.begin)


def pauses(group, name, end):
    """The lines around each time in which nobody has worked on a partition for longer than its causes permit."""
    scenario, turns = group.scenario, group.subjects.get(name, [])
    expiry = scenario.ttl + scenario.grace + scenario.work
    #: Each cause of a pause, with the time until which it lasts.
    causes = [(turn.ended, turn.ended + delay) for turn, _, delay in restart_delays(turns)]
    causes += [(turn.lost, turn.lost + scenario.ttl) for turn in turns if group.overdue_at(turn) < turn.lost < inf]
    for line, healed in group.troubles:
        # Others take over from a worker that stays silent.
        spans = [(line.time, healed)] if line.program in ("servers", "all") else [(line.time,) * 2, (healed,) * 2]
        causes += [(start, until + expiry) for start, until in spans]
    for stop in select(group.lines, "stop") * bool(scenario.grace):
        causes.append((stop.time, min(group.time(stop.program, "exit"), stop.time + expiry) + scenario.grace))
    for line in group.edits_of(name, "remove"):
        returns = [other.time for other in group.edits_of(name, "added") if other.time > line.time]
        causes.append((line.time, min(returns, default=inf)))
    first = [*select(group.lines, "settled"), end][0]
    since = max([first, *group.edits_of(name, "added")[:1]])
    signs = [line for turn in turns for line in select(turn.lines, "begin", "step") if line.time < turn.lost]
    causes.sort()
    for before, after in itertools.pairwise([since, *sorted(line for line in signs if since < line < end), end]):
        deadline = before.time + RECOVERY
        for start, until in causes:
            if start < deadline:
                deadline = max(deadline, until + RECOVERY)
        if after.time > deadline:
            yield from (before, after._replace(detail=f"({name}) {after.detail}"))


def most_that_can_stay(shares, quotas):
    """Of the partitions that workers have, the most that they can keep with even shares."""
    floors = {worker: math.floor(quota) for worker, quota in quotas.items()}
    takers = [worker for worker, quota in quotas.items() if floors[worker] < min(quota, shares[worker])]
    spare = sum(quotas.values()) - sum(floors.values())
    return sum(min(shares[worker], floor) for worker, floor in floors.items()) + min(spare, len(takers))


def single_changes(group):
    """The calm periods between even shares with at most one change, and the lines of that change.

    A restart under a stable name is one change if it ends within the grace period.
    """
    for first, second in itertools.pairwise(line.time for line in select(group.lines, "settled")):
        lines = select(group.lines, "start", "stop", "kill", "add", "remove")
        changes = [line for line in lines if first < line.time < second]
        is_restart = (
            [line.event for line in changes] in (["stop", "start"], ["kill", "start"])
            and len({group.worker(line.program) for line in changes}) == 1
            and group.time(changes[1].program, "ready") < changes[0].time + group.scenario.grace - 2 * SLACK
        )
        if (
            (len(changes) < 2 or is_restart)
            and group.is_calm(first, second)
            and all(map(group.is_even, (first, second)))
        ):
            yield first, second, changes


def needless_stops(group):
    for first, second, changes in single_changes(group):
        after = {turn.subject: turn for turn in group.owners(second)}
        before = [turn for turn in group.owners(first) if turn.subject in after]
        stopped = [
            turn
            for turn in before
            if group.worker(turn.program) != group.worker(after[turn.subject].program)
            or turn is not after[turn.subject]
            and not turn.ends_unasked
            and group.serves(turn.program, second)
        ]
        shares = Counter(group.worker(turn.program) for turn in before)
        if len(before) - len(stopped) < most_that_can_stay(shares, group.quotas(second)):
            yield from (*changes, *(line for turn in stopped for line in (turn.last, after[turn.subject].begin)))


def broken_reservations(group):
    """Turns of other workers on the partitions that wait for a stable name."""
    for first, _, changes in single_changes(group):
        for left in select(changes, "stop", "kill"):
            for turn in (turn for turn in group.owners(first) if turn.program == left.program):
                for other in group.subjects[turn.subject]:
                    is_early = left.time < other.begin.time < left.time + group.scenario.grace - SLACK
                    if is_early and group.worker(other.program) != group.worker(left.program):
                        yield from (left, other.begin)


def judge(scenario, text):
    """Returns the rules that were broken, each with the lines that show it."""
    lines = parse(text)
    over = select(lines, "over")[0]
    group = Group(scenario, lines[: lines.index(over)])
    settled, turns = select(group.lines, "settled") or [over], group.turns
    names = group.names(0).union(*(line.detail.split() for line in select(group.edits, "added")))

    def per_partition(rule):
        return [line for turns in group.subjects.values() for line in rule(group, turns)]

    verdicts = worker_rules(group) | {
        "steps interleave": per_partition(lambda _, turns: overlap(map(group.protected, turns), 1)),
        "a token does not grow": per_partition(token_faults),
        "a checkpoint goes back": per_partition(lost_checkpoints),
        "a checkpoint is not the partition's": per_partition(false_checkpoints),
        "a partition is not worked on": [line for name in names for line in pauses(group, name, settled[-1])],
        "the shares are not even": [line for line in settled if not group.is_even(line.time)],
        "partitions stop without need": list(needless_stops(group)),
        "a stable name loses its partitions": list(broken_reservations(group)),
        "a partition starts again too soon": per_partition(hasty_restarts),
        "work is interrupted without a fault": [
            line for turn in turns for line in select(turn.lines, "lost") if not group.is_troubled(turn, line)
        ],
        "a save fails without a fault": [
            line
            for turn in turns
            for line in select(turn.lines, "refused")
            if line.time < turn.lost and not group.is_troubled(turn, line) and turn.subject in group.names(line.time)
        ],
        "a handover outlasts its timeout": [
            step
            for turn in turns
            for step in select(turn.lines, "step")[-1:]
            if min(step.time, turn.lost) > turn.asked + scenario.handover_timeout + SLACK
            and group.is_calm(turn.asked, step.time)
        ],
        "nothing has run": [] if turns else [over],
    }
    return {rule: sorted(set(evidence)) for rule, evidence in verdicts.items() if evidence}
