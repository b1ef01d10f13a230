"""The released SDK against a service that has a policy, and the new SDK against the released server."""

import json
from collections import Counter

import pytest
import quorate
from releases import NEW, NEW_PYTHON, OLD, settled, start
from servers import TIMEOUT, run, until

STABLE, CANARY = "192.0.2.1:80", "192.0.2.2:80"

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
        "callers": {"verified": False, "allow": ["nobody"]},
        "limits": [{"name": "total", "rate": "1/s", "scope": "fleet"}],
    }
    member.quorate("policy", "apply", "-", stdin=json.dumps(policy))


def picked(client):
    counts = Counter()
    for _ in range(200):
        with client.pick("shop") as pick:
            counts[pick.address] += 1
    return set(counts)


def test_a_policy_outlives_the_upgrade_and_the_released_sdk_follows_it(member):
    settled(start(member, OLD))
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


def test_the_new_sdk_works_against_the_released_server(member):
    settled(start(member, OLD))
    with quorate.Client(member.client, request_timeout=TIMEOUT) as client:
        _stable = client.register("shop", STABLE)
        output = run(*NEW_PYTHON, "-c", NEW_PROGRAM, member.client).stdout
    expected = {"address": STABLE, "subset": None, "policy": None, "caller": "default/web", "sessions": 1}
    assert json.loads(output) == expected
