"""Judges a scenario by its file of steps alone.

A line is `SECONDS PROGRAM TURN EVENT [DETAIL]`, on the monotonic clock. A turn is one hold of a guard.

    ready           the program is about to contend
    begin KEY       the block has begun
    step            one step of work
    wrote REVISION  a fenced write has succeeded
    lost            the program has seen the signal of a loss
    done            the work has ended, still inside the block
    end OUTCOME     the block has ended, with `ok` or an error's code
    quit OUTCOME    election.run has ended
    found-done      a scheduled time was done already
    gave-up SECONDS a wait has failed after this time
    crash ERROR     the program has met an error that it does not catch

The runner writes as turn 0 of a program, of `all` or of `servers`: `stop`, `freeze`, `cut`, `revoke` and `fault`
before the action, `heal` after a repair, and `over` at the end.
"""

from collections import defaultdict
from math import inf
from typing import NamedTuple

from scenario import DISTURBANCES, ORDERLY

#: Seconds beyond the TTL within which work must resume.
RECOVERY = 5
#: The recipes whose block ends by recording its work as done.
COMPLETING = ("claim", "once")


class Line(NamedTuple):
    time: float
    program: str
    turn: str
    event: str
    detail: str = ""

    def __str__(self):
        return f"{self.time:.3f} {' '.join(self[1:])}"


def select(lines, *events):
    return [line for line in lines if line.event in events]


def time_of(lines, event):
    return next((line.time for line in select(lines, event)), inf)


def parse(text):
    # The last line may be incomplete.
    rows = (row.split(maxsplit=4) for row in text.split("\n")[:-1])
    return sorted((Line(float(time), *rest) for time, *rest in rows), key=lambda line: line.time)


def overlap(sequences, limit, position=lambda line: line.time):
    """The first and last lines of more than `limit` sequences that interleave, if there are any."""
    active = []
    for lines in sorted(filter(None, sequences), key=lambda lines: position(lines[0])):
        active = [other for other in active if position(other[-1]) > position(lines[0])] + [lines]
        if len(active) > limit:
            return [line for other in active for line in (other[0], other[-1])]
    return []


def protected_steps(turn, actions, scenario):
    """The steps of a turn before its first excuse. A loss excuses only a bare guard."""
    steps, program, ttl = select(turn, "step"), turn[0].program, scenario.ttl
    lost = inf if (scenario.first if program == "first" else scenario.rival).is_scoped else time_of(turn, "lost")
    excuses = [inf]
    for action in select(actions, "fault", *DISTURBANCES):
        later = [line for line in actions if line.program == action.program and line.time > action.time]
        healed = action.time if action.event == "revoke" else time_of(later, "heal")
        if action.event == "fault":
            # The servers' fault has cut a holder off only if the holder lost its guard meanwhile.
            if action.time < lost < healed + ttl:
                excuses.append(lost)
        elif action.program in (program, "all") and turn[0].time < healed:
            excuses.append(action.time)
    if lost < inf:
        # Programs poll before each step, so the signal came after the last step but one.
        excuses.append(min([step.time for step in steps if step.time < lost][-2:], default=lost) + ttl)
    return [step for step in steps if step.time < min(excuses)]


def silent_loss(turn, turns, scenario):
    """Evidence that a guard ended under its block, and that the block then succeeded or was never notified."""
    steps, lost = select(turn, "step"), select(turn, "lost")
    successors = []
    if steps and scenario.limit == 1:
        successors = [other[0] for other in turns if turn[0].time < other[0].time < steps[-1].time][:1]
    succeeded = [line for line in select(turn, "end", "quit") if line.detail == "ok"]
    if succeeded and not lost and scenario.first.recipe in COMPLETING:
        # Nobody may repeat work that was completed.
        return [line for other in turns if other[0].time > turn[0].time for line in (succeeded[0], other[0])]
    if succeeded and (lost or successors):
        return lost + successors + succeeded[:1]
    if successors and not lost and steps[-1].time > successors[0].time + scenario.ttl + RECOVERY:
        return [*successors, steps[-1]]
    return []


def idleness(turns, since, over, limit, longest):
    """The lines around `longest` seconds after `since` in which fewer than `limit` programs worked under a guard."""
    steps = []
    for turn in turns:
        lost = time_of(turn, "lost")
        steps += [step for step in select(turn, "step") if since.time < step.time < lost]
    latest = {}
    for line in [*sorted(steps), over]:
        oldest = sorted([since] * limit + list(latest.values()))[-limit]
        if line.time - oldest.time > longest:
            return [oldest, line]
        latest[line.program] = line
    return []


def may_have_completed(turn):
    """Whether a claim or a run may be recorded as done, which leaves no work for a rival."""
    failures = ["lock_lost", "exit"] + ["closed"] * len(select(turn, "lost"))
    return select(turn, "done") and not any(line.detail in failures for line in select(turn, "end"))


def judge(scenario, text):
    """Returns the rules that were broken, each with the lines that show it."""
    lines = parse(text)
    over = select(lines, "over")[0]
    lines = lines[: lines.index(over)]
    actions, by_turn = select(lines, "stop", "fault", "heal", *DISTURBANCES), defaultdict(list)
    for line in lines:
        if line.turn != "0":
            by_turn[line.program, line.turn].append(line)
    turns, limit, ttl = list(by_turn.values()), scenario.limit, scenario.ttl
    stopped = {line.program: line.time for line in select(actions, "stop")}
    first_turns = [turn for turn in turns if turn[0].program == "first"]
    writes = [select(turn, "wrote") for turn in turns]
    verdicts = {
        "steps interleave": overlap([protected_steps(turn, actions, scenario) for turn in turns], limit),
        "turns of one program overlap": overlap([select(turn, "step") for turn in first_turns], 1),
        "fenced writes interleave": overlap(writes, limit, lambda line: int(line.detail)),
        "a loss is silent": [line for turn in turns for line in silent_loss(turn, turns, scenario)],
        "election.run has ended": [
            line
            for line in select(lines, "quit")
            if line.detail in ("unavailable", "timeout") or line.time < stopped.get(line.program, inf)
        ],
        "a program has crashed": select(lines, "crash"),
    }
    if not (scenario.first.recipe in COMPLETING and any(map(may_have_completed, turns))):
        verdicts["work does not resume"] = idleness(turns, actions[-1], over, limit, ttl + RECOVERY)
        if scenario.first.stop in ORDERLY and not scenario.fault:
            since = max(select(first_turns[0], "done") + actions)
            verdicts["the handover is slow"] = idleness(turns, since, over, limit, ttl / 2)
    return {rule: sorted(set(evidence)) for rule, evidence in verdicts.items() if evidence}
