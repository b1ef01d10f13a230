"""The judge's rules, and the limits of their excuses."""

import outages
import pytest
from judge import judge
from scenario import Holder, Scenario


def steps(turn, start, end):
    return [f"{tenth / 10} {turn} step" for tenth in range(10 * start, 10 * end)]


def broken(*lines, recipe="lock", stop="none", first=5, rival=5, language="c"):
    """The broken rules, if the first holder works until `first`, and its rival from `rival` on. The TTL is 3 s."""
    lines = [*steps("first 1", 0, first), *steps("rival1 1", rival, 30), *lines, "1 first 0 stop", "30 all 0 over", ""]
    return set(judge(Scenario(0, Holder(language, recipe, stop=stop), Holder("c", recipe)), "\n".join(lines)))


@pytest.mark.parametrize(
    ("lines", "excused"),
    [
        ([], False),
        (["4 first 0 freeze"], True),
        (["4 first 0 revoke"], True),
        (["6 first 0 revoke"], False),
        (["4 rival2 0 cut"], False),
        (["-2 first 0 cut", "-1 first 0 heal"], False),
        (["2 first 1 lost"], True),
        (["3 first 1 lost"], False),
        (["2 servers 0 fault"], False),
        (["2 servers 0 fault", "3 first 1 lost"], True),
    ],
)
def test_late_steps_need_an_excuse(lines, excused):
    assert broken(*lines, first=8) == (set() if excused else {"steps interleave"})


def test_a_loss_does_not_excuse_a_scoped_guard():
    for lines in ["2 first 1 lost"], ["2 servers 0 fault", "3 first 1 lost"]:
        assert broken(*lines, first=8, language="python") == {"steps interleave"}
    assert not broken("4 first 0 cut", first=8, language="python")


def test_permits_are_used_up_to_their_limit():
    other = steps("rival2 1", 0, 30)
    assert not broken(*other, recipe="permit")
    assert broken(*other, recipe="permit", first=6) == {"steps interleave"}
    assert broken(recipe="permit") == {"work does not resume"}


def test_fenced_writes_are_ordered_by_revision_and_have_no_excuse():
    lines = "1 first 1 wrote 7", "2 first 0 freeze", "6 rival1 1 wrote 9"
    assert not broken(*lines, "7 first 1 wrote 8")
    assert broken(*lines, "7 first 1 wrote 10") == {"fenced writes interleave"}


def test_turns_of_one_program_have_no_excuse():
    assert broken("1 first 0 revoke", *steps("first 2", 3, 4)) == {"turns of one program overlap"}


def test_a_loss_must_be_reported():
    assert not broken("4 first 1 lost", "5 first 1 end lock_lost")
    assert broken("4 first 1 lost", "5 first 1 end ok") == {"a loss is silent"}
    assert broken("4 first 0 revoke", "6 first 1 end ok", first=6) == {"a loss is silent"}
    assert broken("4 first 0 revoke", first=30) == {"a loss is silent"}


def test_nobody_follows_a_completion():
    lines = "5 first 1 done", "5 first 1 end ok"
    assert not broken(*lines, recipe="once", rival=30)
    assert broken(*lines, recipe="once", rival=6) == {"a loss is silent"}


def test_work_must_resume_in_time():
    assert not broken(rival=12)
    assert broken(rival=14) == {"work does not resume"}
    assert not broken("7 servers 0 heal", rival=14)
    assert broken("5 first 1 done", stop="finish", rival=7) == {"the handover is slow"}


def test_only_a_stop_ends_election_run():
    assert not broken("5 first 1 quit closed")
    assert broken("29 rival1 1 quit timeout") == {"election.run has ended"}


def broken_in_outage(recipe, *lines, first=(5, "a"), rival=(6, "a")):
    """Both programs work again at 20 s. Before that, the first works until a time, and its rival from one."""
    scenario = outages.OutageScenario(0, None, recipe, ("c", "c"), 1, 0, False)
    turns = [
        f"0 first 1 begin {first[1]}",
        *steps("first 1", 1, first[0]),
        f"{rival[0] - 0.5} rival1 1 begin {rival[1]}",
    ]
    lines = [*turns, *steps("rival1 1", rival[0], 10), "15 servers 0 heal", *lines, "30 all 0 over", ""]
    return set(outages.judge(scenario, "\n".join(lines)))


AGAIN = "20 first 2 begin b", "21 rival1 2 begin c"


def test_every_program_must_work_after_an_outage():
    assert not broken_in_outage("lock", *AGAIN)
    assert broken_in_outage("lock", AGAIN[0]) == {"a program does not work again"}
    assert not broken_in_outage("once", AGAIN[0], "21 rival1 1 found-done ok")


def test_only_other_items_may_be_worked_on_at_once():
    assert broken_in_outage("lock", *AGAIN, rival=(3, "b")) == {"steps interleave"}
    assert broken_in_outage("claim", *AGAIN, rival=(3, "a")) == {"steps interleave"}
    assert not broken_in_outage("claim", *AGAIN, rival=(3, "b"))


def test_a_wait_lasts_for_its_timeout():
    assert not broken_in_outage("lock", *AGAIN, "12 first 0 gave-up 60.0")
    assert broken_in_outage("lock", *AGAIN, "12 first 0 gave-up 5.0") == {"a wait gives up early"}
    assert broken_in_outage("claim", *AGAIN, "12 first 0 gave-up 60.0") == {"a wait gives up early"}


def test_nobody_leaves_a_round_while_a_member_works():
    assert not broken_in_outage("barrier", *AGAIN, "5 first 1 done", "11 first 1 end ok", rival=(2, "b"))
    assert broken_in_outage("barrier", *AGAIN, "5 first 1 done", "7 first 1 end ok", rival=(2, "b")) == {
        "a round ends early"
    }
