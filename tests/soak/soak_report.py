"""Measures the availability that the soak's programs saw, as Markdown."""

import bisect
import itertools
import math
from collections import Counter, defaultdict

from judge import select, time_of

from tests.soak.soak_judge import PARTITIONS, RATES, WRITERS

#: Seconds within which an operation is served on time, or an owner makes its next step.
PROMPT = 1
OPERATIONS = {"put": ("writes", WRITERS), "get": ("reads", WRITERS), "call": ("calls", ["caller"])}
GUARDS = {"lock": ("contender", ["lock"]), "partitions": ("worker", PARTITIONS)}
DEFINITIONS = f"""\
Operations start on a fixed schedule, even while earlier ones wait, and the programs repeat none. Their availability is
the share that succeeded within {PROMPT} s of the scheduled time. For the lock and the partitions, an attempt is one
owner's turn, which fails by a loss or an error. Their availability is the share of time with a working owner: a pause
of over {PROMPT} s between two steps counts in full. A gap is the time between two successes of one program, or two
steps on one lock or partition."""


def table(*rows):
    header, *body = (f"| {' | '.join(map(str, row))} |" for row in rows)
    return "\n".join([header, "|---" * len(rows[0]) + "|", *body])


def percent(share):
    return f"{math.floor(share * 100_000) / 1000:.3f}%"


def availability(lines):
    start, over = time_of(lines, "start"), time_of(lines, "over")
    successes, gaps, rows = defaultdict(list), {}, []
    for line in select(lines, "step", *RATES):
        if start < line.time < over:
            successes[line.detail.split()[0] if line.event == "step" else (line.program, line.event)].append(line.time)

    def measure_gaps(load, sources):
        """Each gap as its end and its length."""
        series = (itertools.pairwise([start, *successes[source], over]) for source in sources)
        gaps[load] = [(end, end - begin) for pairs in series for begin, end in pairs]
        return f"{max(length for _, length in gaps[load]):.1f} s"

    for event, (load, programs) in OPERATIONS.items():
        rate = RATES[event]
        ticks = range(math.ceil(start * rate), math.ceil(over * rate))
        # A read is due half a tick after a write. An operation that never ended counts as failed.
        due = 0.5 * (event == "get")
        waits = [line.time - (int(line.turn) + due) / rate for line in select(lines, event) if int(line.turn) in ticks]
        attempts, late = len(ticks) * len(programs), sum(wait > PROMPT for wait in waits)
        longest = measure_gaps(load, [(program, event) for program in programs])
        rows.append((load, attempts, late, attempts - len(waits), percent((len(waits) - late) / attempts), longest))
    work = [line for line in select(lines, "begin", "step", "failed") if start < line.time < over]
    for load, (role, subjects) in GUARDS.items():
        own = [line for line in work if line.program.startswith(role)]
        longest = measure_gaps(load, subjects)
        share = 1 - sum(length for _, length in gaps[load] if length > PROMPT) / (over - start) / len(subjects)
        rows.append((load, len({line.turn for line in own}), "", len(select(own, "failed")), percent(share), longest))

    faults, worst = select(lines, "fault"), defaultdict(float)
    times, kinds = [line.time for line in faults], ["before the first fault", *(line.detail for line in faults)]
    for load, found in gaps.items():
        for end, length in found:
            cell = kinds[bisect.bisect(times, end)], load
            worst[cell] = max(worst[cell], length)
    counts = [(kinds[0], ""), *sorted(Counter(kinds[1:]).items())]
    by_fault = [(kind, count, *(f"{worst[kind, load]:.1f}" for load in gaps)) for kind, count in counts]
    return [
        table(("Load", "Attempts", f"Served after over {PROMPT} s", "Failed", "Availability", "Longest gap"), *rows),
        DEFINITIONS,
        "The longest gap in seconds, from a fault until the next one:",
        table(("Fault", "Times", *gaps), *by_fault),
    ]
