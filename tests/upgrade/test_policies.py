"""The released SDK against a service that has a policy, and the new SDK against the released server.

This file runs with the release's SDK. QUORATE_PYTHON names an interpreter that has the new one.
"""

import inspect
import json
import os
import subprocess
from collections import Counter

import pytest
import quorate
from releases import NEW, OLD, start
from servers import TIMEOUT, until

STABLE, CANARY = "192.0.2.1:80", "192.0.2.2:80"
#: False for release 6ea089f.
HAS_POLICIES = hasattr(quorate.Client, "policy")
#: True from release b4f6019b on.
HAS_HEADERS = HAS_POLICIES and "headers" in inspect.signature(quorate.Client.pick).parameters

# Uses everything that needs a newer server, and prints what came of it.
NEW_PROGRAM = """
import json, sys, quorate
with quorate.Client(sys.argv[1], zone="a", request_timeout=60) as client:
    client.discover("shop")
    own = client.register("web", "192.0.2.3:80")
    client.admit("web", caller="anyone").release()
    with client.pick("shop", method="GET", path="/", labels={"user": "1"}) as pick:
        found = {"address": pick.address, "subset": pick.subset, "policy": client.policy("shop")}
    own.update(weight=2)
    print(json.dumps(found | {"caller": client.caller, "sessions": client.metrics()["sessions_opened"]}))
"""


@pytest.fixture
def member(servers):
    return servers.member("serve")


def apply(member, canary):
    policy = {
        "service": "shop",
        "subsets": {"stable": "version=1", "canary": "version=2"},
        "routes": [
            {
                "name": "main",
                "to": [{"subset": "canary", "weight": canary}, {"subset": "stable", "weight": 100 - canary}],
            }
        ],
        "callers": {"allow": ["nobody"]},
        "limits": [{"name": "total", "rate": "1/s", "scope": "fleet"}],
    }
    member.quorate("policy", "apply", "-", stdin=json.dumps(policy))


def picked(client):
    counts = Counter()
    for _ in range(200):
        with client.pick("shop") as pick:
            counts[pick.address] += 1
    return set(counts)


@pytest.mark.skipif(HAS_POLICIES, reason="that release has policies")
def test_the_released_sdk_keeps_working_and_ignores_a_policy(member):
    start(member, NEW).wait()
    apply(member, canary=0)
    with quorate.Client(member.client, request_timeout=TIMEOUT, algorithm="weighted_round_robin") as client:
        _stable = client.register("shop", STABLE, version="1")
        client.discover("shop")
        apply(member, canary=100)
        canary = client.register("shop", CANARY, version="2")
        until("both instances are picked", lambda: picked(client) == {STABLE, CANARY})
        canary.deregister()
        until("the canary has gone", lambda: picked(client) == {STABLE})
        assert client.metrics()["sessions_opened"] == 1


@pytest.mark.skipif(not HAS_POLICIES, reason="that release has no policies")
def test_a_policy_outlives_the_upgrade_and_the_released_sdk_follows_it(member):
    start(member, OLD).wait()
    apply(member, canary=0)
    with quorate.Client(member.client, request_timeout=TIMEOUT, algorithm="weighted_round_robin") as client:
        _registrations = client.register("shop", STABLE, version="1"), client.register("shop", CANARY, version="2")
        until("both instances are listed", lambda: len(client.discover("shop").instances) == 2)
        assert picked(client) == {STABLE}
        assert member.stop() == 0
        start(member, NEW).wait()
        with quorate.Client(member.client, request_timeout=TIMEOUT, algorithm="weighted_round_robin") as fresh:
            until("both instances are back", lambda: len(fresh.discover("shop").instances) == 2)
            assert picked(fresh) == {STABLE}
        apply(member, canary=100)
        until("only the canary is picked", lambda: picked(client) == {CANARY})


@pytest.mark.skipif(not HAS_POLICIES or HAS_HEADERS, reason="that release has no policies, or knows these rules")
def test_the_released_sdk_does_not_misread_rules_with_headers(member):
    start(member, NEW).wait()
    halves = [{"subset": "canary", "weight": 1}, {"subset": "stable", "weight": 1}]
    policy = {
        "service": "shop",
        "subsets": {"stable": "version=1", "canary": "version=2"},
        "routes": [
            {"name": "testers", "match": {"headers": {"user": "1"}}, "to": {"subset": "canary"}},
            {"name": "main", "to": halves, "sticky": "headers.user"},
        ],
        "callers": {"deny": ["crawler"], "verified": True},
        "limits": [{"name": "keys", "rate": "1/h", "per": "headers.user"}],
        "propagate_headers": ["user"],
    }
    member.quorate("policy", "apply", "-", stdin=json.dumps(policy))
    with quorate.Client(member.client, request_timeout=TIMEOUT) as client:
        _registrations = client.register("shop", STABLE, version="1"), client.register("shop", CANARY, version="2")
        until("both instances are listed", lambda: len(client.discover("shop").instances) == 2)
        labels, ways = {"user": "1", "headers.user": "1"}, set()
        for _ in range(200):
            with client.pick("shop", labels=labels) as pick:
                ways.add((pick.route, pick.subset))
            client.admit("shop", caller="web", labels=labels).release()
        assert ways == {("main", "stable"), ("main", "canary")}
        with pytest.raises(quorate.QuorateError, match="crawler"):
            client.admit("shop", caller="crawler")
        status = json.loads(member.quorate("policy", "status", "shop", "--wait", "--output", "json").stdout)
    assert {one["role"]: one["ignored"] for one in status["partial"]} == {
        "caller": ["routes.testers", "routes.main.sticky"],
        "provider": ["callers.verified", "propagate_headers", "limits.keys"],
    }


def test_the_new_sdk_works_against_the_released_server(member):
    start(member, OLD).wait()
    with quorate.Client(member.client, request_timeout=TIMEOUT) as client:
        _stable = client.register("shop", STABLE)
        # Waiting for a policy that release 6ea089f never sends would take longer.
        command = [os.environ["QUORATE_PYTHON"], "-c", NEW_PROGRAM, member.client]
        output = subprocess.run(command, stdout=subprocess.PIPE, timeout=40, check=True).stdout
    expected = {"address": STABLE, "subset": None, "policy": None, "caller": "default/web", "sessions": 1}
    assert json.loads(output) == expected
