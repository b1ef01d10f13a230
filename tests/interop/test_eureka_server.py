"""A real Eureka server: to compare with on random requests, and as a peer."""

import json
import random

import pytest
import quorate
from jvms import eureka_server
from migration_support import EVERYTHING, PASSWORD, Eureka, cluster, described, secure
from servers import until

STATUSES = ["UP", "UP", "DOWN", "STARTING", "OUT_OF_SERVICE"]
#: The fields that may differ, each with its reason.
DIFFERENT = {
    "actionType": "clients treat MODIFIED as ADDED",
    "lastUpdatedTimestamp": "it is the server's time",
    "leaseInfo": "its timestamps are the server's; the durations are compared",
}


@pytest.fixture(scope="module")
def alone(module_servers):
    """Without a peer, whose 409 can bring a cancelled instance back."""
    address = module_servers.address()
    eureka_server(module_servers, address, f"http://localhost:{address.split(':')[1]}/eureka/")
    return Eureka(address)


@pytest.fixture
def peers(servers):
    """A Eureka server, and a cluster with users whose first member it replicates to."""
    address = servers.address()
    members = cluster(servers, 3, "--eureka-peers", f"http://{address}/eureka")
    secure(members[0], app=(EVERYTHING, "*"))
    eureka_server(servers, address, f"http://app:{PASSWORD}@{members[0].eureka}/eureka/")
    return Eureka(address), members


def random_request(choose, prefix):
    app, port, dirty = f"{prefix}{choose('ab')}", choose([1, 2]), choose(range(1, 6))
    path = f"apps/{app.upper()}/host:{app}:{port}"
    fields = {
        "status": choose(STATUSES),
        "lastDirtyTimestamp": choose([dirty, str(dirty)]),
        "metadata": choose([{"a": "b"}, {"zone": "eu", "a": "<&>"}]),
        "vipAddress": choose([app, f"{app}.example,{prefix}.shared"]),
        "leaseInfo": {"durationInSecs": choose([600, 900]), "renewalIntervalInSecs": 7},
        "homePageUrl": f"http://localhost:{port}/",
    }
    instance = described(app, port, **fields)
    incomplete = {name: value for name, value in instance.items() if name != choose(["ipAddr", "hostName"])}
    return choose(
        [("POST", f"apps/{app.upper()}", {"instance": instance})] * 4
        + [
            ("POST", f"apps/{app.upper()}", {"instance": incomplete}),
            ("PUT", f"{path}?status={choose(STATUSES)}&lastDirtyTimestamp={dirty}"),
            ("PUT", path),
            ("PUT", f"{path}/status?value={choose(STATUSES)}"),
            ("PUT", f"{path}/metadata?k={choose('xy')}"),
            ("DELETE", f"{path}/status{choose(['', '?value=UP'])}"),
            ("DELETE", path),
        ]
    )


def state(api, prefix):
    """By the routes of single instances, which Eureka does not cache."""

    def instance(app, port):
        status, text = api.http("GET", f"apps/{app.upper()}/host:{app}:{port}")
        if status != 200:
            return status
        one = json.loads(text)["instance"]
        durations = [one["leaseInfo"][name] for name in ("durationInSecs", "renewalIntervalInSecs")]
        return {name: value for name, value in one.items() if name not in DIFFERENT} | {"durations": durations}

    return [instance(prefix + name, port) for name in "ab" for port in (1, 2)]


@pytest.mark.parametrize("seed", range(5))
def test_random_requests_have_the_same_results(servers, alone, seed):
    theirs, ours = alone, Eureka(cluster(servers, 1)[0].eureka)
    choose, prefix = random.Random(seed).choice, f"random{seed}"
    for number in range(200):
        request = random_request(choose, prefix)
        assert ours.http(*request)[0] == theirs.http(*request)[0], (number, request)
        assert state(ours, prefix) == state(theirs, prefix), (number, request)
    for path in f"vips/{prefix}a", f"vips/{prefix}.shared", "vips/none":
        assert ours.instances(path).keys() == theirs.instances(path).keys()
        assert ours.applications(path)["apps__hashcode"] == theirs.applications(path)["apps__hashcode"]


def test_instances_move_in_both_directions(peers):
    theirs, members = peers
    ours = Eureka(members[2].eureka, "app")

    def agree(statuses):
        for api in ours, theirs:
            until(f"both have {statuses}", lambda api=api: api.statuses("shop") == statuses)

    theirs.register("shop", 1)
    ours.register("shop", 2)
    with quorate.Client(members[2].client, user="app", password=PASSWORD) as client:
        client.register("shop", "127.0.0.1:3")
        agree({1: "UP", 2: "UP", 3: "UP"})
        members[1].kill()
        theirs.http("PUT", "apps/SHOP/host:shop:1/status?value=OUT_OF_SERVICE")
        ours.http("PUT", "apps/SHOP/host:shop:2/status?value=DOWN")
        agree({1: "OUT_OF_SERVICE", 2: "DOWN", 3: "UP"})
    theirs.http("DELETE", "apps/SHOP/host:shop:1/status?value=UP")
    ours.http("DELETE", "apps/SHOP/host:shop:2/status?value=UP")
    agree({1: "UP", 2: "UP"})

    # A new peer learns an instance from its next heartbeat.
    ours.http("DELETE", "apps/SHOP/host:shop:1")
    theirs.http("PUT", "apps/SHOP/host:shop:1")
    agree({1: "UP", 2: "UP"})
    theirs.http("DELETE", "apps/SHOP/host:shop:1")
    ours.http("DELETE", "apps/SHOP/host:shop:2")
    agree({})
