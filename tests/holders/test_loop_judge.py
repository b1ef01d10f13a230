"""The rules for `queue.run` and `schedule.run`, each on a doctored file of steps, and the limits of their excuses."""

import pytest
from loop_judge import judge
from loops import LoopScenario

EVERY_TEN, ODD_FIVES = "0,10,20,30,40,50", "5,15,25,35,45,55"


def worker(name, start=1, stop=48, seconds=EVERY_TEN):
    lines = [f"{start} {name} 0 start {seconds}", f"{start} {name} 0 ready"]
    return lines + [f"{stop} {name} 0 {event}" for event in ("stop", "quit ok", "exit 0") if stop]


def turn(name, subject, start, seconds=1, end="done"):
    turn = f"{name} {start}"
    steps = [f"{start + tenth / 10} {turn} step" for tenth in range(10 * seconds)]
    return [f"{start} {turn} begin {subject}", *steps, *[f"{start + seconds} {turn} {end}"] * bool(end)]


def broken(loop, lines, workers=None, **settings):
    """The TTL is 3 s, and the wall clock equals the monotonic one."""
    lines = ["0 all 0 clock 0", *(workers or worker("a") + worker("b")), *lines, "59 all 0 over", ""]
    return set(judge(LoopScenario("L0", loop, "", **settings), "\n".join(lines)))


def queue(*lines, delay=0, **settings):
    """Item x is put at 2 s."""
    return broken("queue", [f"2 producer 0 put x {delay}", "2.1 producer 0 accepted x", *lines], **settings)


def schedule(*lines, without=(), **settings):
    """Worker a runs each time up to 40 s, other than those `without`."""
    runs = [line for time in (10, 20, 30, 40) if time not in without for line in turn("a", time, time)]
    return broken("schedule", [*runs, *lines], **settings)


def test_an_accepted_item_must_be_done():
    assert not queue(*turn("a", "x", 3))
    assert queue(*turn("a", "x", 3, end="failed")) == {"an item is lost"}
    assert queue() == {"an item is lost", "nothing has run"}
    assert queue(*turn("a", "x", 3), "5 producer 0 refused y") == {"a put fails without a fault"}
    assert not queue(*turn("a", "x", 3), "5 producer 0 refused y", "4 servers 0 fault")


@pytest.mark.parametrize(
    ("lines", "excused"),
    [
        ([], False),
        (["11.1 a 0 kill"], True),
        (["13 a 0 kill"], False),
        (["11.1 b 0 kill"], False),
        (["10.5 a 0 cut", "15 a 0 heal"], True),
        (["10.5 servers 0 fault", "11 servers 0 heal"], True),
        (["3 servers 0 fault", "4 servers 0 heal"], False),
        (["9 b 0 freeze", "16 b 0 heal"], True),
        (["16.5 b 0 freeze", "18 b 0 heal"], False),
    ],
)
def test_only_interrupted_work_is_repeated(lines, excused):
    assert ("an item is done twice" in queue(*turn("a", "x", 10), *turn("b", "x", 16), *lines)) != excused
    assert ("a time is done twice" in schedule(*turn("b", 10, 16), *lines)) != excused


def test_a_failure_is_final_only_in_a_schedule():
    assert not queue(*turn("a", "x", 3, end="failed"), *turn("b", "x", 5))
    assert schedule(*turn("a", 10, 10, end="failed"), *turn("b", 10, 12), without=[10]) == {"a time is done twice"}


def test_an_item_waits_for_its_delay_and_no_longer():
    assert not queue(*turn("a", "x", 4), delay=2)
    assert queue(*turn("a", "x", 3.9), delay=2) == {"an item comes early"}
    assert queue(*turn("a", "x", 10), delay=2) == {"an item is held up"}
    assert not queue(*turn("a", "y", 7), *turn("a", "x", 10), delay=2)
    failures = *turn("a", "x", 3, 0, "failed"), *turn("a", "x", 3.5, 0, "failed")
    assert not queue(*failures, *turn("b", "x", 4.5))
    assert queue(*failures, *turn("b", "x", 4.2)) == {"an item comes early"}


def test_only_the_poison_is_set_aside():
    def poisoned(deaths, *dead):
        lines = [line for n in range(deaths) for line in (*turn(f"p{n}", "poison", 5, 0, ""), f"5 p{n} 0 kill")]
        return queue(*turn("a", "x", 3), *lines, *(f"50 auditor 0 dead {value}" for value in dead), max_deliveries=3)

    assert not poisoned(3, "poison")
    assert poisoned(3) == poisoned(4, "poison") == {"the poison is not set aside"}
    assert poisoned(3, "poison", "y") == {"a good item is a dead letter"}


def test_a_worker_keeps_to_its_concurrency():
    lines = *turn("a", "x", 3), *turn("a", "y", 3.5)
    assert queue(*lines) == {"a worker exceeds its concurrency"}
    assert not queue(*lines, concurrency=2)


def test_only_a_freeze_or_cut_excuses_an_overlap():
    items, runs = [*turn("a", "x", 3, 5), *turn("b", "x", 6)], [*turn("b", 10, 10, 12)]
    assert queue(*items, "4 servers 0 fault") == {"work on one item overlaps"}
    assert not queue(*items, "4 a 0 cut")
    assert schedule(*runs, without=[10]) == schedule(*runs, "21.5 b 0 cut", without=[10]) == {"runs overlap"}
    assert not schedule(*runs, "11 b 0 freeze", without=[10])
    assert not schedule(*runs, without=[10], overlap=True)
    assert schedule(*turn("b", 10, 10.5), "9 servers 0 fault", overlap=True) == {"runs overlap"}


def test_a_stop_lets_the_work_finish():
    assert queue(*turn("a", "x", 3), "3.5 a 3 lost") == {"work is interrupted without a fault"}
    assert queue(*turn("a", "x", 3, end=""), *turn("b", "x", 5)) == {"work is interrupted without a fault"}
    for workers in worker("a", stop=1), [*worker("a", stop=None), "5 a 0 stop", "5 a 0 exit -15"]:
        assert queue(*turn("a", "x", 3), workers=workers) == {"a worker does not stop in order"}


def test_nothing_else_ends_a_program():
    for line in "9 b 0 exit 1", "9 b 0 quit ok", "49 b 0 quit closed", "9 producer 0 exit 1":
        assert queue(*turn("a", "x", 3), line) == {"a program has ended"}


def test_a_time_that_a_replica_could_run_is_not_skipped():
    assert not schedule()
    assert schedule(without=[20]) == schedule(without=[20], grace=0) == {"a time is skipped"}
    long_run = turn("b", 10, 10, 12)
    assert schedule(*long_run, without=[10, 20]) == {"a time is skipped"}
    assert not schedule(*long_run, without=[10, 20], grace=0)
    assert schedule(*long_run, without=[10, 20], grace=0, overlap=True) == {"a time is skipped"}


def test_of_the_missed_times_the_latest_runs_within_the_grace_period():
    def after_gap(*times, **settings):
        runs = [line for count, time in enumerate(times) for line in turn("b", time, 42 + count)]
        return schedule(*runs, without=[30, 40], workers=worker("a", stop=25) + worker("b", 42), **settings)

    assert not after_gap(40)
    assert after_gap() == {"a time is skipped"}
    assert not after_gap(grace=1)
    assert after_gap(40, grace=1) == after_gap(30, 40) == {"a missed time runs too late"}
    outage = "15 servers 0 fault", "31 servers 0 heal"
    assert not schedule(*outage, without=[20, 30])
    assert schedule(*outage, without=[20, 30, 40]) == {"a time is skipped"}


def test_an_interrupted_run_is_taken_over():
    killed = *turn("b", 10, 10, end=""), "11 b 0 kill"
    assert schedule(*killed, without=[10]) == {"an interrupted run is not taken over"}
    assert not schedule(*killed, *turn("a", 10, 14), without=[10])


def test_a_run_is_for_a_scheduled_time_that_has_come():
    for lines in turn("a", 10, 9.9), [*turn("a", 10, 10), *turn("a", 13, 13)]:
        assert schedule(*lines, without=[10]) == {"a run is early, or not in its schedule"}


def test_a_new_schedule_begins_when_the_old_replicas_are_gone():
    def deployed(*times):
        runs = [line for time in times for line in turn("b", time, time)]
        return schedule(*runs, without=[30, 40], workers=worker("a", stop=28) + worker("b", 12, seconds=ODD_FIVES))

    assert not deployed(35, 45)
    assert deployed(30, 35, 45) == {"a run is early, or not in its schedule"}
    assert deployed(45) == {"a time is skipped"}
    assert deployed(25, 35, 45) == {"two schedules run at once"}


def test_a_new_schedule_takes_over_a_run_of_the_old_one():
    lines = *turn("a", 20, 20, end=""), "21 a 0 kill", *turn("b", 20, 24), *turn("b", 35, 35), *turn("b", 45, 45)
    workers = *worker("a", stop=None), "21 a 0 exit -9", *worker("b", 12, seconds=ODD_FIVES)
    assert not schedule(*lines, without=[20, 30, 40], workers=workers)
