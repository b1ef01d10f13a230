"""Steady calls in `us` while providers, links and clusters fail. No call may fail, and no ghost may remain.

`us` fails over to `eu`, and then to `ap`. Run this with `make interop-regions`, which gives it a network namespace.
"""

import itertools
import json
import re
from collections import Counter

import pytest
import quorate
from region_network import REGIONS, Network
from regions_support import imports, link, listed
from servers import TIMEOUT, until

SERVICES = ("pages", "orders")
POLICIES = (
    "service: pages\nregions: {then: [eu]}",
    # An xDS client repeats a gRPC call only on a route that declares it safe.
    "service: orders\nregions: {then: [eu]}\n"
    "routes: [{name: reads, match: {method: [POST]}, call: {retry_on: [connect_fail, fail]}}]",
)
#: Values of `--keep`: one that outlasts every cut, and the shortest.
LONG, SHORT = "1h", "5s"
#: So many consecutive calls of each caller show where calls go.
SAMPLE = 25


def until_equal(what, read, expected):
    """Waits until `read` returns `expected`, and shows the difference if it does not."""
    try:
        until(what, lambda: read() == expected, ignoring=AssertionError)
    except AssertionError:
        assert read() == expected, f"timed out waiting until {what}"


class World:
    """The regions, linked in all directions, and the callers."""

    def __init__(self, servers):
        self.network = Network(servers)
        self.regions = self.network.regions
        self.us, self.eu, self.ap = self.regions.values()
        self.tokens = {
            (home, other): link(home.members[0], "export", other.name, *SERVICES).stdout
            for home, other in itertools.permutations(self.regions.values(), 2)
        }
        self.kept = None
        self.keep(LONG)
        for policy in POLICIES:
            self.us.members[0].quorate("policy", "apply", "-", "--request-timeout", TIMEOUT, stdin=policy)
        self.subscriber = servers.enter_context(quorate.Client(self.us.endpoints, request_timeout=TIMEOUT))
        self.subscriptions = [self.subscriber.service(service) for service in SERVICES]
        self.expect_views("us")
        self.callers = self.us.start_callers()
        self.checked = {}

    def keep(self, duration):
        if duration == self.kept:
            return
        self.kept = duration
        for (_, importer), token in self.tokens.items():
            link(importer.members[0], "import", "-", "--keep", duration, "--no-wait", stdin=token)

    def results(self, since):
        """The results of each caller's calls, from these numbers on. The other lines of its log are its libraries'."""
        logs = {kind: caller.output() for kind, caller in self.callers.items()}
        return {kind: re.findall("result: (.*)\n", log)[since.get(kind) :] for kind, log in logs.items()}

    def mark(self):
        """The number of each caller's calls so far."""
        return {kind: len(results) for kind, results in self.results({}).items()}

    def reached(self, since):
        return {kind: set(results) for kind, results in self.results(since).items()}

    def expect_calls(self, *regions):
        """Waits until the latest calls of every caller, all made from now on, have reached exactly these regions."""
        since = self.mark()

        def latest():
            results = self.results(since).items()
            return {kind: set(calls[-SAMPLE:]) if len(calls) >= SAMPLE else calls for kind, calls in results}

        until_equal(f"calls go to {regions}", latest, {kind: set(regions) for kind in self.callers})

    def assert_no_failed_call(self):
        since, self.checked = self.checked, self.mark()
        results = self.results(since).items()
        failed = [f"{kind}: {result}" for kind, calls in results for result in calls if result not in REGIONS]
        if failed:
            pytest.fail("calls failed:\n" + "\n".join(f"{count} x {it}" for it, count in Counter(failed).items()))

    def expect_link(self, importer, home, state):
        def states():
            return {imports(member)[home.name]["state"] for member in importer.members}

        until_equal(f"the link from {home.name} to {importer.name} is {state}", states, {state})

    def expect_copies(self, importer, home, addresses, *, stale=False):
        """Waits until every member of `importer` has exactly these instances of `home`."""
        origin = "local" if importer is home else f"region:{home.name}"
        keys = list(itertools.product(importer.members, SERVICES))

        def view(member, service):
            instances = listed(member, service, origin).items()
            return {address: (one["status"], "quorate.stale" in one["metadata"]) for address, one in instances}

        until_equal(
            f"{importer.name} has the instances of {home.name}",
            lambda: {(member.name, service): view(member, service) for member, service in keys},
            {
                (member.name, service): dict.fromkeys(addresses.get(service, ()), ("up", stale))
                for member, service in keys
            },
        )

    def expect_views(self, serving):
        """Waits until all nine members have exactly the running providers, and `us` offers those of `serving`."""
        for importer, home in itertools.product(self.regions.values(), repeat=2):
            if importer is not home:
                self.expect_link(importer, home, "up")
            self.expect_copies(importer, home, home.addresses)

        def views(service):
            subscribed = {one.address for one in self.subscriber.discover(service).instances if one.status == "up"}
            lists = (listed(member, service).items() for member in self.us.members)
            return [subscribed, *({address for address, one in it if one["status"] == "up"} for it in lists)]

        expected = [[set(self.regions[serving].addresses[service])] * 4 for service in SERVICES]
        until_equal(f"us offers the instances of {serving}", lambda: list(map(views, SERVICES)), expected)

    def expect(self, serving):
        """The state after each step."""
        self.expect_views(serving)
        self.expect_calls(serving)
        self.assert_no_failed_call()


@pytest.fixture(scope="module")
def shared_world(module_servers):
    world = World(module_servers)
    world.expect("us")
    return world


@pytest.fixture
def world(shared_world):
    """Each test starts with all providers and links, and ends with their return."""
    world = shared_world
    yield world
    world.network.heal()
    for region in world.regions.values():
        if not region.addresses:
            region.start_providers()
    link(world.us.members[0], "restore", "--over", "0")
    world.keep(LONG)
    world.expect("us")


def test_providers_die_and_return(world):
    world.us.kill_providers()
    world.expect("eu")
    world.eu.kill_providers()
    world.expect("ap")
    world.eu.start_providers()
    world.expect("eu")


def test_a_region_is_drained_gradually_and_restored(world):
    member = world.us.members[0]

    def move(target, *command):
        link(member, *command, "--over", "5s")
        seen = set()

        def has_arrived():
            percent = json.loads(member.http("/v1/links")[1])["drained_percent"]
            seen.add(percent)
            return percent == target

        until(f"{target} % are drained", has_arrived)
        assert len(seen) > 1, "the drain took no steps"

    since = world.mark()
    move(50, "drain", "--percent", 50)
    world.expect_calls("us", "eu")
    move(100, "drain")
    world.expect_calls("eu")
    move(0, "restore")
    world.expect("us")
    assert world.reached(since) == {kind: {"us", "eu"} for kind in world.callers}


def cut(world, home, ways):
    world.network.cut(home, world.us)
    if ways == "both-ways":
        world.network.cut(world.us, home)


@pytest.mark.parametrize("ways", ["one-way", "both-ways"])
def test_stale_copies_take_the_calls_during_a_short_cut(world, ways):
    us, eu, ap = world.us, world.eu, world.ap
    us.kill_providers()
    world.expect("eu")
    for home in (eu, ap):
        cut(world, home, ways)
    # `us` learns of this change only after the cut.
    ghosts = ap.addresses
    ap.kill_providers()
    ap.start_providers()
    for home, addresses in [(eu, eu.addresses), (ap, ghosts)]:
        world.expect_link(us, home, "down")
        world.expect_copies(us, home, addresses, stale=True)
    world.expect_calls("eu")
    world.expect_copies(eu, ap, ap.addresses)
    world.network.heal()
    world.expect("eu")


@pytest.mark.parametrize("ways", ["one-way", "both-ways"])
def test_copies_leave_during_a_long_cut(world, ways):
    us, eu, ap = world.us, world.eu, world.ap
    world.keep(SHORT)
    world.expect("us")
    since = world.mark()
    cut(world, eu, ways)
    # TCP needs both directions, so a cut in one breaks both links.
    world.expect_copies(us, eu, {})
    world.expect_copies(eu, us, {})
    world.expect_calls("us")
    assert world.reached(since) == {kind: {"us"} for kind in world.callers}
    # `ap` still has the instances of `eu`, and must not pass them on.
    us.kill_providers()
    world.expect_copies(us, us, {})
    world.expect_calls("ap")
    world.expect_copies(ap, eu, eu.addresses)
    world.expect_copies(us, eu, {})
    world.network.heal()
    world.expect("eu")


def restart(region):
    for member in region.members:
        member.start()
    for member in region.members:
        member.wait()


@pytest.mark.parametrize(("restarted", "serving"), [("us", "us"), ("eu", "eu")])
def test_a_whole_cluster_restarts(world, restarted, serving):
    if serving != "us":
        world.us.kill_providers()
        world.expect(serving)
    since, region = world.mark(), world.regions[restarted]
    for member in region.members:
        member.kill()
    # These providers change while the cluster is down, so its old copies of them must not return.
    world.ap.kill_providers()
    world.ap.start_providers()
    world.expect_link(world.ap, region, "down")
    restart(region)
    world.expect(serving)
    if serving == "us":
        assert world.reached(since) == {kind: {"us"} for kind in world.callers}


def test_callers_fail_over_without_their_cluster_and_while_it_restarts(world):
    for member in world.us.members:
        member.kill()
    world.us.kill_providers()
    # Only the standby instances that the callers already have can take these calls.
    world.expect_calls("eu")
    restart(world.us)
    world.expect("eu")
