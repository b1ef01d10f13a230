"""The rules for `partitions.run`, each on a doctored file of steps, and the limits of their excuses."""

import pytest
from partition_judge import judge
from partitioned import PartitionScenario

END = 60
OVERLAP, IDLE = "steps interleave", "a partition is not worked on"
BACK, NEEDLESS = "a checkpoint goes back", "partitions stop without need"


def worker(name, start=0, stop=END, identity=None, weight=100):
    lines = [f"{start} {name} 0 start {identity or name} {weight}", f"{start} {name} 0 ready"]
    return lines + [
        f"{stop + n / 10} {name} 0 {event}" for n, event in enumerate(("stop", "quit ok", "exit 0")) if stop
    ]


def turn(name, partition, start, until=END, *events, token=None, received="none", end=("stopping", "done")):
    """By default, the token is the start. Each event is a time and the rest of a line."""
    token = token or start
    events = [(start, f"begin {partition} {token} {received}"), *events, *((until, event) for event in end)]
    events += [(time + 0.5, "step") for time in range(start, until)]
    return [f"{time} {name} {partition}-{start} {event}" for time, event in events]


def save(time, checkpoint, answer=None):
    return (time, f"saving {checkpoint}"), (time + 0.01, answer or f"saved {checkpoint}")


def broken(*parts, count=1, settled=(5, 55), **settings):
    """The TTL is 3 s."""
    lines = [line for part in parts for line in part] + [f"{time} all 0 settled" for time in settled]
    return set(judge(PartitionScenario("P0", "", count=count, **settings), "\n".join([*lines, "99 all 0 over", ""])))


def handover(old, new, *lines, **settings):
    """Partition 0 goes from a to b between two other changes, which permit any move."""
    return broken(worker("a"), worker("b", 10), worker("c", 11), old, new, lines, **settings)


def test_the_next_owner_waits_for_the_function():
    assert not handover(turn("a", 0, 1, 20), turn("b", 0, 21))
    assert handover(turn("a", 0, 1, 22), turn("b", 0, 21)) == {OVERLAP}
    assert handover(turn("a", 0, 1, 22), turn("a", 0, 21)) == {OVERLAP}


@pytest.mark.parametrize(
    ("lines", "until", "excused"),
    [
        (["17 a 0 freeze", "22 a 0 heal"], 23, True),
        (["17 a 0 cut", "22 a 0 heal"], 23, True),
        (["17 a 0 freeze", "22 a 0 heal"], 40, False),
        (["17 b 0 freeze", "22 b 0 heal"], 23, False),
        (["7 a 0 freeze", "8 a 0 heal"], 23, False),
        (["17 servers 0 fault", "20 servers 0 heal"], 23, False),
    ],
)
def test_only_a_recent_silence_of_the_owner_excuses_an_overlap(lines, until, excused):
    assert (OVERLAP in handover(turn("a", 0, 1, until), turn("b", 0, 21), *lines)) != excused


def test_a_stuck_function_loses_its_guard_and_is_replaced_a_ttl_later():
    def stuck(lost, successor):
        old = turn("a", 0, 1, 40, (12, "stopping"), *[(lost, "lost")] * bool(lost), end=["done"])
        return handover(old, turn("b", 0, successor), handover_timeout=5)

    assert not stuck(17, 20)
    assert stuck(17, 18) == {OVERLAP}
    assert stuck(17, 41) == {IDLE}
    assert stuck(13, 20) == {"work is interrupted without a fault", IDLE}
    assert stuck(None, 20) == {"a handover outlasts its timeout"}


@pytest.mark.parametrize("token", [4, 5])
def test_tokens_grow(token):
    assert handover(turn("a", 0, 1, 20, token=5), turn("b", 0, 21, token=token)) == {"a token does not grow"}


@pytest.mark.parametrize(
    ("received", "rules"),
    [
        ("1.10", set()),
        ("1.11", set()),
        ("1.9", {BACK}),
        ("none", {BACK}),
        ("1.12", {"a checkpoint is not the partition's"}),
    ],
)
def test_the_next_owner_gets_the_last_acknowledged_checkpoint_or_a_later_one(received, rules):
    old = turn("a", 0, 1, 20, *save(9, "1.9"), *save(10, "1.10"), (19, "saving 1.11"))
    assert handover(old, turn("b", 0, 21, received=received)) == rules


def test_a_frozen_owner_cannot_save_after_its_successor_has_begun():
    def thawed(answer):
        old = turn("a", 0, 1, 23, *save(22.6, "1.1", answer))
        return handover(old, turn("b", 0, 21), "17 a 0 freeze", "22 a 0 heal")

    assert not thawed("refused lock_lost")
    assert thawed("saved 1.1") == {BACK}


def test_a_save_works_during_a_handover():
    old = turn("a", 0, 1, 20, (18, "stopping"), *save(19, "1.1", "refused lock_lost"), end=["done"])
    assert handover(old, turn("b", 0, 21)) == {"a save fails without a fault"}


@pytest.mark.parametrize(
    ("lines", "limit"),
    [
        ([], 24),
        (["20 a 0 kill"], 27),
        (["20 a 0 freeze", "50 a 0 heal"], 27),
        (["20 servers 0 fault", "32 servers 0 heal"], 39),
        (["30 servers 0 fault", "42 servers 0 heal"], 24),
    ],
)
def test_a_partition_is_worked_on_again(lines, limit):
    assert IDLE not in handover(turn("a", 0, 1, 20), turn("b", 0, limit), *lines)
    assert IDLE in handover(turn("a", 0, 1, 20), turn("b", 0, limit + 2), *lines)
    assert {IDLE, "the shares are not even"} <= handover(turn("a", 0, 1, 20), [], *lines)


def test_a_failure_restarts_only_its_partition_after_a_backoff():
    def failure(restart, *neighbour):
        failed = turn("a", 0, 1, 20, end=["failed"]) + turn("a", 0, 21, 21, end=["failed"])
        again = [f"{restart} a again begin 0 99 none", *(f"{time} a again step" for time in range(23, END))]
        return broken(worker("a"), failed, again, *neighbour, count=2)

    assert not failure(21.5, turn("a", 1, 1))
    assert failure(21.1, turn("a", 1, 1)) == {"a partition starts again too soon"}
    assert failure(21.5, turn("a", 1, 1, 20), turn("a", 1, 21)) == {NEEDLESS}


def test_shares_follow_the_weights():
    def shares(owners, weight):
        turns = [turn(owner, partition, 1) for partition, owner in enumerate(owners)]
        return broken(worker("a", weight=weight), worker("b"), *turns, count=len(owners))

    assert not shares("aabb", 100) | shares("aaabb", 100) | shares("aaab", 300)
    assert shares("aaab", 100) == shares("aabb", 300) == {"the shares are not even"}


@pytest.mark.parametrize(
    ("after", "rules"),
    [("--c---", {"the shares are not even"}), ("--c--c", set()), ("a-c--c", {NEEDLESS}), ("b-ca-c", {NEEDLESS})],
)
def test_a_join_stops_only_the_partitions_that_must_move(after, rules):
    """A letter in `after` is the owner of a new turn."""
    turns = []
    for partition, (old, new) in enumerate(zip("aaabbb", after, strict=True)):
        turns += turn(old, partition, 1) if new == "-" else turn(old, partition, 1, 20) + turn(new, partition, 21)
    assert broken(worker("a"), worker("b"), worker("c", 19), turns, count=6) == rules


def test_partitions_wait_for_a_stable_name():
    def restart(*turns):
        workers = worker("a", stop=20), worker("b"), worker("a2", 23, identity="a")
        return broken(*workers, turn("a", 0, 1, 20), turn("b", 1, 1), *turns, count=2, grace=8)

    assert not restart(turn("a2", 0, 27))
    assert restart(turn("b", 0, 21, 23), turn("a2", 0, 24)) == {"a stable name loses its partitions"}


def test_a_removed_name_stops_and_loses_its_checkpoint():
    def edits(until, *again):
        lines = ["0 e 0 add x", "0.1 e 0 added x", "19 e 0 remove x", "19.1 e 0 removed x"]
        lines += ["40 e 0 add x", "40.1 e 0 added x"] * bool(again)
        return broken(worker("a"), lines, turn("a", "x", 1, until, *save(2, "1.1")), *again, count=0)

    assert not edits(20) | edits(20, turn("a", "x", 41))
    assert edits(END) == {"the shares are not even"}
    assert edits(20, turn("a", "x", 41, received="1.1")) == {"a checkpoint is not the partition's"}
    assert edits(20, turn("a", "x", 50)) == {IDLE}


def test_a_worker_must_not_end_by_itself():
    assert "a program has ended" in handover(turn("a", 0, 1), [], "30 b 0 quit unavailable")
    assert "nothing has run" in broken(worker("a"))
