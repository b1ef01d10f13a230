"""Draws a plan from a seed, and shrinks one that fails. A plan is JSON: a topology and a list of steps.

Every step is valid in every state, or does nothing there, so any part of a plan is a plan too.
"""

import random

from model import SERVICES

#: The topology that shrinking tends to.
SMALLEST = {"secure": False, "region": False, "standby": False, "data_node": False, "released": False, "edges": 1}
SMALLEST |= {"small_quota": False, "volumes": False}
MEMBER_FAULTS = ("kill", "stop", "pause", "isolate", "cut_peers", "lose_packets")
EDGE_FAULTS = ("kill", "isolate", "start_isolated")


def draw(seed, can_upgrade):
    rng = random.Random(seed)
    odds = {"secure": 0.5, "region": 0.7, "standby": 0.35, "data_node": 0.25, "released": 0.15 * can_upgrade}
    topology = {name: rng.random() < chance for name, chance in odds.items()} | {"edges": rng.choice((1, 2))}
    partial, needs = partial_fault(rng, seed)
    topology = SMALLEST | topology | dict.fromkeys(needs, True)
    topology["released"] &= can_upgrade
    events = [kind(rng, topology) for kind in (fault, procedure, rng.choice((fault, procedure)))]
    rng.shuffle(events)
    steps = [registration(rng) for _ in range(3)]
    upgrade = partial if "released" in needs and can_upgrade else {"do": "upgrade"}
    if topology["released"]:
        steps.append(upgrade)
    rounds = [[*operations(rng, 4), event] for event in events]
    if partial is not upgrade:
        rng.choice(rounds).append(partial)
    rng.choice(rounds).extend(host_fault(rng, seed))
    steps += sum(rounds, [])
    # By the seed and not drawn, so that the kept seeds keep their plans.
    variants = {"restore_snapshot": {"twice": seed % 2 == 0}, "promote": {"returns": seed % 3 != 0}}
    steps = [step | variants.get(step["do"], {}) for step in steps]
    return {"seed": seed, "topology": topology, "steps": [*steps, {"do": "restart_dependents"}]}


def place(rng):
    """There are few places, so that operations collide."""
    return {"service": rng.choice(SERVICES), "host": rng.randrange(3), "port": rng.choice((8001, 8002))}


def registration(rng):
    api = rng.choice(("sdk", "sdk", "http", "consul", "consul", "nacos", "eureka", "persistent"))
    return {"do": "register", **place(rng), "api": api, "zone": rng.choice("ab"), "port_only": rng.random() < 0.3}


def operations(rng, count):
    def one():
        choices = [
            (5, registration(rng)),
            (2, {"do": "deregister", "which": rng.randrange(12)}),
            (1, {"do": "fall_silent", "which": rng.randrange(12)}),
            (2, {"do": "toggle_override", "by": rng.choice(("zone", "host")), "which": rng.randrange(2)}),
            *((1, {"do": name}) for name in ("policy", "document", "toggle_right", "toggle_drain", "compact")),
        ]
        weights, steps = zip(*choices, strict=True)
        return rng.choices(steps, weights)[0]

    return [one() for _ in range(count)]


def fault(rng, topology):
    target = rng.choice(("leader", "upstream", "upstream", "last"))
    choices = 4 * [{"do": "fail_member", "how": rng.choice(MEMBER_FAULTS), "target": target}]
    choices += 2 * [{"do": "fail_edge", "how": rng.choice(EDGE_FAULTS)}]
    choices = [step | {"during": operations(rng, 2)} for step in choices]
    choices += [{"do": "cold_start", "returning": rng.randint(1, 3)}, {"do": rng.choice(("lose_quorum", "stranger"))}]
    choices += topology["region"] * [{"do": "cut_link", "drained": rng.random() < 0.7}]
    return rng.choice(choices)


def partial_fault(rng: random.Random, seed: int) -> tuple[dict[str, object], list[str]]:
    """A step, and what it needs of the topology. Kinds and their variants take turns, so any 30 seeds have them all."""

    def turn(*variants: object) -> object:
        return variants[seed // 10 % 3]

    anyone, how = rng.choice(("leader", "follower", "upstream", "last")), rng.choice(("drop", "reject"))
    leaders_port = {"target": "leader", "port": "peer", "direction": "input", "how": turn("drop", "reject", how)}
    other_port = {"target": turn("leader", "follower", "upstream"), "port": turn("peer", "peer", "client"), "how": how}
    other_port["direction"] = turn("output", rng.choice(("input", "output")), "input")
    reader = {"target": turn("leader", "follower", "follower"), "of": turn("snapshot", "snapshot", "entries")}
    versions = {"upgraded": turn(1, 2, 1), "first_leader": turn("new", "old", "old")}
    name, arguments, needs = [
        ("block_port", leaders_port, []),
        ("small_volume", {"target": turn("all", "leader", "follower")}, ["volumes"]),
        ("stall_log", {"target": turn("leader", "follower", anyone)}, []),
        ("unequal_quota", {"factor": turn(2, 0, 0.75), "leads": turn(True, True, False)}, ["small_quota"]),
        ("lose_disk", {"target": anyone, "part": turn("all", "wal", "store")}, []),
        ("block_port", other_port, []),
        ("full_volume", {"target": turn("leader", "leader", "follower"), "free_mib": turn(0, 100, 0)}, ["volumes"]),
        ("stall_reader", reader, ["small_quota"]),
        ("dead_address", {}, turn(["secure"], [], [])),
        ("mixed_versions", versions, ["small_quota", "released"]),
    ][seed % 10]
    return {"do": name, **arguments}, needs


def host_fault(rng: random.Random, seed: int) -> list[dict[str, object]]:
    """Three of four seeds have one."""
    late = {"do": "late_volume", "target": rng.choice(("leader", "follower", "upstream"))}
    return [[{"do": "long_cut"}], [{"do": "repair_repeatedly"}], [late], []][seed % 4]


def procedure(rng, topology):
    names = ["replace_members", "restore_snapshot", "restore_backups", "force_new_cluster", "drain_member"]
    names += ["pass_a_year", "copy_for_staging"] + topology["secure"] * ["rotate_ca", "rotate_ca", "pass_a_year"]
    return {"do": rng.choice(names + topology["standby"] * 4 * ["promote"])}


def smaller(plan):
    steps, topology = plan["steps"], plan["topology"]
    size = len(steps) // 2
    while size:
        for start in range(0, len(steps), size):
            yield plan | {"steps": steps[:start] + steps[start + size :]}
        size //= 2
    for at, step in enumerate(steps):
        if step.get("during"):
            yield plan | {"steps": [*steps[:at], step | {"during": []}, *steps[at + 1 :]]}
    for name, value in SMALLEST.items():
        if topology[name] != value:
            yield plan | {"topology": topology | {name: value}}


def shrink(plan, fails):
    """Yields ever smaller plans for which `fails` holds."""
    while plan := next(filter(fails, smaller(plan)), None):
        yield plan
