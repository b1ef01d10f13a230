"""Judges a soak by its file `steps` alone. A line is `SECONDS PROGRAM TURN EVENT DETAIL`, as in holders/judge.py.

    put, get BEGAN KEY VALUE            an operation has succeeded; in place of a turn it has its tick
    call BEGAN PROVIDER                 the same
    error OPERATION ERROR               an operation has failed
    begin, saved SUBJECT TOKEN NUMBER   a turn has received or saved this checkpoint; a subject is `lock` or a partition
    step SUBJECT TOKEN                  one step of work
    failed ERROR                        a turn has ended with a loss or an error
    found KEY VALUE                     the key exists at the end
    crash REASON                        a process has ended by itself, or has met an unexpected error

The runner writes `start`, then `fault KIND` and `heal` for each fault, and `over`.
"""

import itertools
import os
import time
from collections import defaultdict

from judge import overlap, select

ROLES = "writer", "provider", "contender", "worker"
WRITERS, PROVIDERS, CONTENDERS, WORKERS = ([f"{role}-{n}" for n in (1, 2, 3)] for role in ROLES)
PARTITIONS = [f"partition-{index}" for index in range(6)]
#: Operations a second, of each program that makes them.
RATES = {"put": 10, "get": 10, "call": 20}


def note(program, turn, event, detail="", at=None):
    file = os.open("steps", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    os.write(file, f"{at or time.monotonic():.6f} {program} {turn} {event} {detail}\n".encode())
    os.close(file)


def idle(lines, since):
    """The programs and partitions that have completed no work that began after `since`."""
    seen = set()
    for line in lines:
        words = line.detail.split()
        if line.event in RATES and float(words[0]) > since:
            seen.add(words[1] if line.event == "call" else f"{line.program} {line.event}")
        elif line.event in ("step", "saved") and line.time > since:
            seen.add(line.program if line.event == "step" else words[0])
    operations = [f"{writer} {event}" for writer in WRITERS for event in ("put", "get")]
    return [name for name in operations + PROVIDERS + CONTENDERS + WORKERS + PARTITIONS if name not in seen]


def stalls(lines):
    marks = [index for index, line in enumerate(lines) if line.event in ("start", "fault", "heal", "over")]
    for first, last in itertools.pairwise(marks):
        if lines[first].event != "fault" and (names := idle(lines[first:last], lines[first].time)):
            yield lines[first]._replace(detail=f"and then no work of {', '.join(names)}")


def judge(lines):
    """Returns the rules that were broken, each with the lines that show it."""
    puts = {line.detail.split()[1]: line for line in select(lines, "put")}
    found = {line.detail for line in select(lines, "found")}
    stale, turns, saves, lost = [], defaultdict(lambda: defaultdict(list)), defaultdict(list), []
    for line in select(lines, "get"):
        began, key, value = line.detail.split()
        if key in puts and puts[key].time < float(began) and value != puts[key].detail.split()[2]:
            stale += [puts[key], line]
    for line in select(lines, "step"):
        turns[line.detail.split()[0]][line.program, line.turn].append(line)
    # By token, so that a save that succeeds after the next turn has begun is found too.
    for line in sorted(select(lines, "begin", "saved"), key=lambda line: int(line.detail.split()[1])):
        subject, _, position = line.detail.split()
        if line.event == "saved":
            saves[subject] = [int(position), line]
        elif saves[subject] and int(position) < saves[subject][0]:
            lost += [saves[subject][1], line]
    verdicts = {
        "an acknowledged write is lost": [line for line in puts.values() if line.detail.split(" ", 1)[1] not in found],
        "an acknowledged checkpoint is lost": lost,
        "a read is stale": stale,
        "work overlaps": [line for subject in turns.values() for line in overlap(subject.values(), 1)],
        "a token does not rise": [
            line
            for subject in turns.values()
            for pair in itertools.pairwise(steps[0] for steps in subject.values())
            if int(pair[0].detail.split()[1]) >= int(pair[1].detail.split()[1])
            for line in pair
        ],
        "a process has failed": select(lines, "crash"),
        "a load does not work again": list(stalls(lines)),
    }
    return {rule: evidence for rule, evidence in verdicts.items() if evidence}
