"""Fixed scenarios, each of which fails on release a4b9d9ef. None needs a namespace."""

import sys

from servers import DIES_WITH_PARENT, run

from tests.holders import check

SCENARIOS = {
    44: ("node", "once", "worker-thread", "close", None),
    46: ("python", "run", "plain", "none", "all-down"),
    49: ("python", "kept", "exit-handler-after", "none", "all-down"),
    70: ("python", "once", "gunicorn", "sigterm", None),
    95: ("c", "once", "exit-handler-before", "exit-under-work", None),
    98: ("asyncio", "lock", "exit-handler-before", "exit-under-work", None),
    187: ("asyncio", "run-thread", "plain", "freeze", None),
}
#: A long scheduled job, while the servers are frozen for 12 s. It fails on release 504290f9.
OUTAGE = 233
#: A rolling restart of `queue.run`, which release 0.4.0 does not have. It ends long before the outage.
LOOP = 6
#: A join and a rolling restart of `partitions.run`, on one cluster and in all languages.
PARTITIONS = {0: "join", 2: "roll"}
#: Jobs that misbehave, on one cluster, and a switch-over. Each fails on release f4cb1c42.
JOBS = {
    22: ("switch", "partitions", "c"),
    30: ("hang-and-stop", "schedule", "node"),
    32: ("block", "schedule", "python"),
    33: ("exit", "partitions", "asyncio"),
    34: ("hang", "schedule", "asyncio"),
}


def test_the_seeds_still_draw_these_scenarios():
    for scenario in map(check.draw, SCENARIOS):
        first = scenario.first
        assert (first.language, first.recipe, first.shape, first.stop, scenario.fault) == SCENARIOS[scenario.seed]
    outage = check.draw(OUTAGE)
    assert (outage.recipe, outage.outage.kind, outage.outage.seconds) == ("once", "all-frozen", 12)
    loop = check.draw(LOOP, "L")
    assert (loop.loop, loop.story, loop.fault) == ("queue", "roll", None)
    for number, story in PARTITIONS.items():
        group = check.draw(number, "P")
        assert (group.story, group.outage) == (story, None)
    for number, drawn in JOBS.items():
        job = check.draw(number, "J")
        assert (job.story, job.loop, job.languages[0]) == drawn


def test_the_kept_seeds_of_make_verify_still_draw_these_scenarios():
    once = check.draw(1078)
    assert (once.recipe, once.long_turn, once.outage.kind, once.outage.seconds) == ("once", 37, "quorum-lost", 12)
    group = check.draw(76, "P")
    assert (group.story, group.outage.kind, group.outage.seconds) == ("churn", "quorum-lost", 3)
    for number, drawn in {
        43: ("block", "queue", "asyncio"),
        1011: ("block", "partitions", "asyncio"),
        1077: ("block", "schedule", "asyncio"),
        2092: ("block", "election", "python"),
        2095: ("switch", "election", "python"),
    }.items():
        job = check.draw(number, "J")
        assert (job.story, job.loop, job.languages[0]) == drawn


def test_programs_work_one_at_a_time(tmp_path):
    # The judge limits pauses to 5 s. With all eight clusters at once on two cores, one write can take 4 s.
    options = "--directory", tmp_path, "--jobs", 3
    seeds = *SCENARIOS, OUTAGE, f"L{LOOP}", *(f"P{number}" for number in PARTITIONS), *(f"J{number}" for number in JOBS)
    run(*DIES_WITH_PARENT, sys.executable, check.__file__, *options, *seeds, timeout=300)
