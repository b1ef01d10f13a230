"""Draws a plan from a seed, and shrinks one that fails. A plan is JSON: a topology and a list of steps.

Every step is valid in every state, or does nothing there, so any part of a plan is a plan too.
"""

import random

from model import SERVICES

#: The topology that shrinking tends to.
SMALLEST = {"secure": False, "region": False, "standby": False, "data_node": False, "released": False, "edges": 1}
MEMBER_FAULTS = ("kill", "stop", "pause", "isolate", "cut_peers", "lose_packets")
EDGE_FAULTS = ("kill", "isolate", "start_isolated")


def draw(seed, can_upgrade):
    rng = random.Random(seed)
    odds = {"secure": 0.5, "region": 0.7, "standby": 0.35, "data_node": 0.25, "released": 0.15 * can_upgrade}
    topology = {name: rng.random() < chance for name, chance in odds.items()} | {"edges": rng.choice((1, 2))}
    events = [kind(rng, topology) for kind in (fault, procedure, rng.choice((fault, procedure)))]
    rng.shuffle(events)
    steps = [registration(rng) for _ in range(3)]
    if topology["released"]:
        # The release has known faults in the other kinds of registration.
        steps = [step | {"api": rng.choice(("nacos", "eureka", "persistent"))} for step in steps] + [{"do": "upgrade"}]
    for event in events:
        steps += [*operations(rng, 4), event]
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
