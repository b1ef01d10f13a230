"""One short plan on real hosts, and the check's own rules."""

import collections

import hosts
import partial_faults
import plan
import pytest
from model import HOME, Instance, Model, Register, Violation

from tests.installation import check


def test_a_secure_installation_survives_a_cut_and_a_restore(tmp_path):
    if not hosts.are_possible():
        pytest.skip("Missing: unprivileged user namespaces")
    at_edge = {"do": "register", "host": 1, "zone": "a", "port_only": True}
    steps = [
        at_edge | {"service": "shop", "port": 8001, "api": "sdk"},
        at_edge | {"service": "cart", "port": 8002, "api": "consul"},
        {"do": "document"},
        {"do": "fail_member", "how": "cut_peers", "target": "upstream", "during": [{"do": "document"}]},
        {"do": "restore_backups"},
        {"do": "toggle_override", "by": "zone", "which": 0},
    ]
    topology = plan.SMALLEST | {"secure": True, "region": True}
    result = check.run({"seed": 0, "topology": topology, "steps": steps}, tmp_path)
    assert not result["rule"], (tmp_path / "steps.log").read_text()
    assert result["samples"].keys() == {"sample_view", "sample_key", "watch"}


def test_the_seeds_of_make_verify_draw_a_second_restore_and_a_returning_primary():
    steps = [step for seed in range(2000, 2010) for step in plan.draw(seed, True)["steps"]]
    assert {"do": "restore_snapshot", "twice": True} in steps
    assert {"do": "promote", "returns": True} in steps


@pytest.mark.parametrize(
    ("seed", "parts", "events"),
    [
        (95, ["region"], "cut_link block_port pass_a_year cut_link"),
        (6016, ["volumes"], "fail_member restore_snapshot long_cut fail_member full_volume"),
        (8002, ["region"], "copy_for_staging late_volume fail_member stall_log fail_member"),
        (8043, ["region", "standby", "small_quota"], "pass_a_year fail_member promote unequal_quota"),
    ],
)
def test_the_kept_seeds_still_draw_these_plans(seed, parts, events):
    drawn = plan.draw(seed, True)
    assert [name for name, value in drawn["topology"].items() if value is True] == parts
    assert [step["do"] for step in drawn["steps"] if step["do"] in events.split()] == events.split()


def test_a_plan_shrinks_to_what_makes_it_fail():
    def fails(candidate):
        return candidate["topology"]["secure"] and {"do": "rotate_ca"} in candidate["steps"]

    failing = next(filter(fails, (plan.draw(seed, True) for seed in range(100))))
    *_, smallest = plan.shrink(failing, fails)
    assert (smallest["steps"], smallest["topology"]) == ([{"do": "rotate_ca"}], plan.SMALLEST | {"secure": True})


@pytest.mark.parametrize("can_upgrade", [False, True])
def test_thirty_seeds_draw_every_partial_fault_three_times(can_upgrade):
    steps = [step["do"] for seed in range(1234, 1264) for step in plan.draw(seed, can_upgrade)["steps"]]
    counts = collections.Counter(steps)
    own = [name for name, value in vars(partial_faults).items() if getattr(value, "__module__", "") == "partial_faults"]
    assert min(counts[name] for name in own if not name.startswith("_")) == 3


def test_a_view_may_lag_until_the_installation_has_settled():
    model, (old, new) = Model(), (Instance(HOME, "shop", "host", port, "a", "sdk") for port in (1, 2))
    model.instances = {old}
    model.settled()
    model.instances = {new}
    model.changing()
    model.check_view(HOME, "shop", {old.address}, "a node")
    model.settled()
    for seen in set(), {old.address, new.address}:
        with pytest.raises(Violation):
            model.check_view(HOME, "shop", seen, "a node")


def test_a_removal_may_arrive_after_the_end_of_an_override():
    model, hidden = Model(), Instance(HOME, "shop", "host", 1, "a", "persistent")
    model.instances, model.overrides = {hidden}, {("host", "host")}
    model.settled()
    for changed in model.instances, model.overrides:
        changed.clear()
        model.changing()
    model.check_view(HOME, "shop", {hidden.address}, "a node")
    model.settled()
    with pytest.raises(Violation):
        model.check_view(HOME, "shop", {hidden.address}, "a node")


def test_a_failed_write_takes_effect_at_most_once():
    key = Register(pending={"failed", "first", "second"})
    for value in "first", "failed", "failed", "second":
        key.observe(value, "a node")
    with pytest.raises(Violation):
        key.observe("failed", "a node")
