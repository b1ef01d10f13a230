"""The soak's judge passes a sound record and finds each kind of damage, and the report's figures are right."""

import pytest
from judge import parse

from tests.soak.soak_judge import CONTENDERS, PARTITIONS, PROVIDERS, WORKERS, WRITERS, judge
from tests.soak.soak_report import availability


def work(at):
    """One piece of work of every program, within a second. Its tokens and checkpoints are `at` and above."""
    for name in WRITERS:
        yield f"{at}.1 {name} {at}0 put {at}.01 {name}/{at} value"
        yield f"{at}.3 {name} {at}0 get {at}.2 {name}/{at} value"
        yield f"99 auditor 0 found {name}/{at} value"
    for index, (provider, contender) in enumerate(zip(PROVIDERS, CONTENDERS, strict=True)):
        yield f"{at}.5 caller {at * 20 + index} call {at}.4 {provider}"
        yield f"{at}.{index + 1} {contender} {at} step lock {at + index}"
    for name, worker in zip(PARTITIONS, WORKERS * 2, strict=True):
        yield f"{at}.1 {worker} {at}{name} begin {name} {at} {at - 10}"
        yield f"{at}.2 {worker} {at}{name} step {name} {at}"
        yield f"{at}.3 {worker} {at}{name} saved {name} {at} {at}"


MARKS = ["10 runner 0 start", "12 m1 0 fault frozen leader", "19 m1 0 heal", "30 runner 0 over"]
SOUND = "\n".join([*MARKS, *work(10), *work(20), ""])


@pytest.mark.parametrize(
    ("old", "new", "rule"),
    [
        ("found writer-1/10 value", "found writer-1/10 other", "an acknowledged write is lost"),
        ("begin partition-2 20 10", "begin partition-2 20 9", "an acknowledged checkpoint is lost"),
        ("get 20.2 writer-2/20 value", "get 20.2 writer-2/20 none", "a read is stale"),
        ("19 m1", "10.25 contender-1 10 step lock 10\n19 m1", "work overlaps"),
        ("19 m1", "21 worker-1 10partition-0 step partition-0 10\n19 m1", "work overlaps"),
        ("step lock 21", "step lock 20", "a token does not rise"),
        ("step partition-1 20", "step partition-1 9", "a token does not rise"),
        ("19 m1", "15 runner 0 crash caller exited with 1\n19 m1", "a process has failed"),
        ("call 20.4 provider-3", "call 18 provider-3", "a load does not work again"),
        ("saved partition-5 20 20", "failed lost", "a load does not work again"),
    ],
)
def test_damage_is_found(old, new, rule):
    assert list(judge(parse(SOUND.replace(old, new)))) == [rule]


def test_a_sound_record_passes():
    assert not judge(parse(SOUND))
    # A read that began before the acknowledgement may miss the write.
    assert not judge(parse(SOUND.replace("get 20.2 writer-2/20 value", "get 20.05 writer-2/20 none")))


def test_late_and_missing_operations_count_against_availability():
    loads, _, _, by_fault = availability(parse(SOUND.replace("20.1 writer-1", "22.1 writer-1")))
    assert "| writes | 600 | 1 | 594 | 0.833% | 12.0 s |" in loads
    assert "| frozen leader | 1 | 12.0 | 10.0 | 10.0 | 9.8 | 10.0 |" in by_fault
