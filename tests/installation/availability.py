"""Measures the availability of discovery under one fault at a time, and prints a table.

A lookup succeeds if it gives exactly the live instances. Each client knows its host's edge node and the members.
"""

import collections
import contextlib
import itertools
import os
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import apis
import fault_steps as faults
import hosts
import operation_steps as operations
import plan
from model import HOME
from model_judge import Judge
from world import World

RATE, FAULT_SECONDS, RECOVERY_SECONDS = 50, 25, 5
FAULTS = [("upstream", how) for how in plan.MEMBER_FAULTS] + [("leader", "kill"), ("leader", "isolate")]
FAULTS += [("edge node", how) for how in ("kill", "stop", "pause", "isolate")]


def clients(world, app):
    nodes, assigned = [app.edge, *world.home.members], [apis.read_xds(app.edge, "shop")]
    app.call("connect", ",".join(f"{node.host}:{apis.CLIENT}" for node in nodes), None)
    app.call("view", "shop")

    def resolve(servers):
        """As a resolver with a timeout of 1 s."""
        for node in servers:
            with contextlib.suppress(apis.Failed):
                return apis.read_dns(node, "shop", app.host, timeout=1)

    def follow():
        """As Envoy, which keeps its last assignment. It moves to the next server after 3 s without one."""
        for node in itertools.cycle(nodes):
            with contextlib.suppress(apis.Failed):
                for endpoints in apis.follow_xds(node, "shop", app.host):
                    assigned[0] = endpoints
            time.sleep(0.1)

    threading.Thread(target=follow, daemon=True).start()
    return {
        "SDK": lambda: app.call("pick", "shop") and set(app.call("view", "shop")),
        "xDS": lambda: assigned[0],
        "DNS": lambda: resolve(nodes[:3]),
        "DNS, edge node only": lambda: resolve(nodes[:1]),
    }


def measure():
    world = World(0, plan.SMALLEST | {"edges": 2})
    lookups, judge = clients(world, world.apps[1]), Judge(world)
    for port, (host, api) in enumerate([(0, "sdk"), (2, "sdk"), (2, "consul"), (0, "persistent")], 8001):
        operations.register(world, judge, "shop", host, port, api, "a", False)
    judge.discovery()
    live, totals = world.model.callable(HOME, "shop"), collections.Counter()

    def sample(ended, started):
        """At a fixed rate, so that slow lookups do not make their period count less."""
        with ThreadPoolExecutor(8 * RATE) as pool:
            while not ended.wait(1 / RATE):
                started.append({name: pool.submit(lookup) for name, lookup in lookups.items()})

    print("| fault | lookups |", " | ".join(f"failed: {name}" for name in lookups), "|")
    for target, how in FAULTS:
        node = world.edges[0] if target == "edge node" else faults.find_member(world, target)
        ended, started = threading.Event(), []
        (sampler := threading.Thread(target=sample, args=(ended, started))).start()
        with faults.failing(world, node, how):
            time.sleep(FAULT_SECONDS)
        time.sleep(RECOVERY_SECONDS)
        ended.set()
        sampler.join()
        row = {"lookups": len(started)}
        for name in lookups:
            row[name] = sum(bool(one[name].exception()) or one[name].result() != live for one in started)
        totals.update(row)
        print(f"| {target}: {how} |", " | ".join(map(str, row.values())), "|")
    shares = (f"{1 - totals[name] / totals['lookups']:.3%}" for name in lookups)
    print(f"| availability | {totals['lookups']} |", " | ".join(shares), "|")


if __name__ == "__main__":
    if os.getpid() == 1:
        measure()
        os._exit(0)
    with tempfile.TemporaryDirectory() as directory:
        sys.exit(hosts.run_inside(Path(directory), __file__).returncode)
