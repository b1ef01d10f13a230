"""The rules for jobs that misbehave, each on a doctored file of steps, and the limits of their excuses."""

import pytest
from job_judge import judge
from jobs import JobScenario

HOLD = {"max_hold": 2}
OVERDUE = "40 all 0 record x failed its longest hold has passed"


def worker(name, language="python", stop=30, end=None, outcome="ok", code=0):
    lines = [f"1 {name} 0 start {language}", f"1 {name} 0 ready", *[f"{stop} {name} 0 stop"] * bool(stop)]
    return lines + [f"{end or stop} {name} 0 quit {outcome}"] * bool(outcome) + [f"{end or stop} {name} 0 exit {code}"]


def job(name, subject, start, seconds=0.2, act=None, end="done", lost=None):
    turn = f"{name} {subject}@{start}"
    lines = [f"{start} {turn} begin {subject}", *[f"{start} {turn} act {act}"] * bool(act)]
    lines += [f"{start + fifth / 5} {turn} step" for fifth in range(round(5 * seconds))]
    return lines + [f"{lost} {turn} lost"] * bool(lost) + [f"{start + seconds} {turn} {end}"] * bool(end)


def hung(subject="x", start=10):
    return job("a", subject, start, 0, "hang", None)


def broken(loop, *lines, a=None, b=None, story="", **settings):
    """The TTL is 3 s. Unless a test says otherwise, the workers a and b stop at 30 s."""
    lines = [*(a or worker("a")), *(b or worker("b")), *lines, "59 all 0 over", ""]
    return set(judge(JobScenario("J0", story, loop, **settings), "\n".join(lines)))


def queue(*lines, resumes=16, **settings):
    """Worker b does another item."""
    return broken("queue", *lines, *job("b", "y", resumes), **settings)


def schedule(*lines, **settings):
    return broken("schedule", *lines, *job("b", "y", 16), "40 all 0 record y succeeded", **settings)


def test_an_exit_with_0_is_a_success_of_its_job_only():
    exits = job("a", "x", 12, act="exit-0")
    assert not queue(*exits)
    assert queue(*exits, *job("b", "x", 14)) == {"a job is repeated"}
    assert queue(*exits, "40 all 0 record x failed") == {"a record is wrong"}
    assert queue(*exits, a=worker("a", stop=None, end=13)) == {"a worker has ended"}
    assert queue(*job("a", "x", 12)) == {"too few jobs have misbehaved"}


def test_a_failed_item_is_retried_after_its_delay_or_set_aside_with_its_error():
    fails = job("a", "x", 12, act="exit-2", end="failed SystemExit: 2")
    assert not queue(*fails, *job("a", "x", 12.8))
    assert queue(*fails, *job("a", "x", 12.5)) == {"a retry comes early"}
    assert queue(*fails) == {"work is left undone"}
    assert not queue(*fails, "40 all 0 record x failed SystemExit: 2", max_deliveries=1)
    assert queue(*fails, "40 all 0 record x failed", max_deliveries=1) == {"a record is wrong"}
    assert queue(*fails, max_deliveries=1) == {"a record is wrong"}


def test_an_accepted_item_must_be_begun():
    assert queue(*job("a", "x", 12, act="exit-0"), "5 all 0 accepted z") == {"work is left undone"}


def test_a_time_past_its_longest_hold_has_failed():
    assert not schedule(*hung(), OVERDUE, **HOLD)
    assert schedule(*hung(), **HOLD) == {"a record is wrong"}
    assert schedule(*hung(), "40 all 0 record x interrupted", **HOLD) == {"a record is wrong"}
    assert schedule(*hung(), *job("b", "x", 15), "40 all 0 record x succeeded", **HOLD) == {"a job is repeated"}
    late = job("a", "x", 10, 3, "work", lost=12)
    assert not schedule(*late, OVERDUE, **HOLD)
    assert schedule(*late, "40 all 0 record x succeeded", **HOLD) == {"a record is wrong"}


@pytest.mark.parametrize(
    ("lost", "takeover", "rules"),
    [
        (12, 15, set()),
        (12, 13, {"jobs overlap"}),
        (None, 15, {"a loss is silent"}),
        (10.2, 15, {"a job is interrupted"}),
    ],
)
def test_a_job_keeps_its_partition_until_it_is_abandoned(lost, takeover, rules):
    late = job("a", "0", 10, 7, "work", lost=lost)
    assert broken("partitions", *late, *job("b", "0", takeover, 3, lost=takeover + 2), **HOLD) == rules


def test_work_resumes_after_a_job_is_abandoned():
    assert not broken("partitions", *hung("0"), *job("a", "0", 19), **HOLD)
    assert broken("partitions", *hung("0"), *job("a", "0", 21), **HOLD) == {"work does not resume"}
    assert broken("partitions", *hung("0"), *job("a", "1", 19), **HOLD) == {"work does not resume"}
    assert not broken("partitions", *hung("0"), *hung("0", 15.3), *job("a", "0", 21), **HOLD)
    assert not broken("partitions", *hung("0"), *job("a", "0", 21), "17 all 0 freeze", "20 all 0 heal", **HOLD)


@pytest.mark.parametrize(
    ("count", "end", "outcome", "rules"),
    [
        (16, None, "ok", set()),
        (16, 15, "resource_exhausted abandoned", {"a worker has ended"}),
        (17, 15, "resource_exhausted abandoned", set()),
        (17, 15, "closed", {"a worker does not fail"}),
        (17, 21, "resource_exhausted abandoned", {"a worker does not fail"}),
        (17, None, "ok", {"a worker does not fail"}),
    ],
)
def test_a_worker_fails_when_abandoned_jobs_pile_up(count, end, outcome, rules):
    lines = [line for number in range(count) for line in hung(number) + job("b", number, 16)]
    first = worker("a", stop=None if end else 30, end=end, outcome=outcome)
    assert broken("partitions", *lines, a=first, **HOLD) == rules


def test_a_stop_begins_nothing_and_finishes_the_job_in_hand():
    blocks, first = job("a", "x", 10, 5, "block"), worker("a", stop=10.5, end=15.5)
    assert not queue(*blocks, *job("a", "side", 11), a=first)
    assert queue(*blocks, *job("a", "side", 13), a=first) == {"a job begins after a stop"}
    for slow in worker("a", stop=10.5, end=21), worker("a", stop=10.5, end=15.5, code=1), first[:-1]:
        assert queue(*blocks, a=slow) == {"a worker does not stop in order"}
    cut_short = job("a", "x", 10, 2, "work", end=None)
    assert queue(*cut_short, *job("b", "x", 13), a=worker("a", stop=10.5, end=12)) == {"a job is interrupted"}


@pytest.mark.parametrize(
    ("language", "end", "is_orderly"), [("node", 16, True), ("node", 25, False), ("c", 16, False), ("c", 25, True)]
)
def test_only_c_waits_for_an_abandoned_job(language, end, is_orderly):
    lines = hung() + ["25 a x@10 done"] * (end == 25)
    rules = schedule(*lines, OVERDUE, a=worker("a", language, stop=11, end=end), **HOLD)
    assert rules == (set() if is_orderly else {"a worker does not stop in order"})


@pytest.mark.parametrize(("story", "act", "stop"), [("die", "die", None), ("handler", "work", 10.5)])
def test_a_job_that_ends_with_its_process_is_repeated(story, act, stop):
    lines, first = job("a", "x", 10, 0.4, act, None), worker("a", stop=stop, end=11, outcome=None)
    assert not queue(*lines, *job("b", "x", 14), a=first, story=story)
    assert queue(*lines, a=first, story=story) == {"work is left undone"}


def test_sigterm_stops_a_leader_and_then_its_process():
    def election(lost=10.6, code=-15, successor=15.2):
        first, second = worker("a", stop=10.5, end=15, outcome=None, code=code), worker("b", "c", outcome="cancelled")
        lines = *job("a", "leader", 10, 5, "work", lost=lost), *job("b", "leader", successor, 1)
        return broken("election", *lines, a=first, b=second, ttl=10)

    assert not election()
    assert election(lost=None) == {"a loss is silent"}
    assert election(code=0) == {"a worker does not stop in order"}
    assert election(successor=13.5) >= {"jobs overlap"}
    assert election(successor=22) == {"work does not resume"}


@pytest.mark.parametrize(("language", "rules"), [("node", set()), ("python", {"a worker does not stop in order"})])
def test_a_leader_that_blocks_its_event_loop_may_return_its_result(language, rules):
    lines = *job("a", "leader", 10, 0, "block", None), "15 a leader@10 done", *job("b", "leader", 16)
    first, second = worker("a", language, stop=10.5, end=15), worker("b", "c", outcome="cancelled")
    assert broken("election", *lines, a=first, b=second) == rules


@pytest.mark.parametrize(("outcome", "rules"), [("Abort: no input", set()), ("ok", {"a worker does not fail"})])
def test_an_election_ends_with_the_error_of_its_job(outcome, rules):
    lines = *job("a", "leader", 10, act="fail", end="failed no input"), *job("b", "leader", 11)
    first, second = worker("a", stop=None, end=11, outcome=outcome), worker("b", "c", outcome="cancelled")
    assert broken("election", *lines, a=first, b=second) == rules


def test_every_loop_outlasts_a_switch_over():
    switch = ["10 servers 0 fault", "15 servers 0 heal", *job("a", "x", 9, 2, "work"), *job("b", "x", 17)]
    sides, logged = [*job("a", "side", 22), *job("b", "side", 22)], "40 a 0 logged standby"
    assert not queue(*switch, *sides, logged, side=True)
    assert queue(*switch, *sides, side=True) == {"a standby is not logged"}
    assert queue(*switch, *job("a", "side", 22), logged, side=True) == {"work does not resume"}
    assert queue(*switch, logged, a=worker("a", stop=None, end=12)) == {"a worker has ended"}
