"""Real calls under traffic policies, through the xDS clients of grpcio and Node, and through Envoy."""

import itertools
import json
import os
import ssl
import sys
import time
from collections import Counter

import pytest
from servers import QUORATE, ROOT, run, until
from xds_clients import Service, block

GUIDE = "guides/proxyless-grpc.md"
VERSIONS = {"stable": "version=1.4", "canary": "version=1.5"}
NO_SLOW_START = {"slow_start": {"window": "0s"}}
NO_EJECTION = {"breaker": {"consecutive_failures": 1000000}, "outlier": {"enabled": False}}
names = (f"orders{number}" for number in itertools.count())
#: Without this mark, a test makes gRPC calls with every client.
http = pytest.mark.parametrize("service", ["envoy-http"], indirect=True)


@pytest.fixture(scope="module")
def server(module_servers):
    server = module_servers.start("serve", "--traffic-interval", "1s")
    bootstrap = module_servers.directory / "xds.json"
    bootstrap.write_text(block(GUIDE, "json").replace("127.0.0.1:2379", server.client))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("GRPC_XDS_BOOTSTRAP", str(bootstrap))
        yield server


@pytest.fixture(params=["grpc", "node", "envoy"])
def service(request, servers, server):
    service = Service(servers, server, next(names), request.param)
    yield service
    assert not service.envoy or "rejected" not in service.envoy.output()


def stable_and_canary(service):
    service.add("stable", version="1.4")
    service.add("canary", version="1.5")


def tried(service, number):
    """The providers that got the call with this header `number`, once for each attempt."""
    providers = service.providers.items()
    return tuple(name for name, it in providers for call in it.calls if call.get("number") == str(number))


def rollout(service):
    return json.loads(service.server.http(f"/v1/rollouts/{service.name}?namespace=shop")[1])


def assert_shares(calls, expected):
    shares = {name: 100 * count / calls.total() for name, count in calls.items()}
    assert shares == pytest.approx(expected, abs=3)


def test_the_guides_split_and_routes(service):
    stable_and_canary(service)
    service.apply(block(GUIDE, "yaml"))
    service.connect(["stable", "canary"])
    assert_shares(service.calls(2500), {"stable": 90, "canary": 10})
    assert service.reached(group="beta") == {"canary"}
    assert service.reached("/shop.Orders/List") == {"stable"}


def test_only_a_route_that_is_declared_safe_is_retried(service):
    stable_and_canary(service)
    service.apply(block(GUIDE, "yaml"))
    for name in ("second", "third"):
        service.add(name, version="1.4")
    service.connect(["stable", "second", "third"])
    assert service.attempts("/shop.Orders/List", fail="all") == 3
    assert service.attempts("/shop.Orders/Get", fail="all") == 1


def test_an_empty_subset_gives_up_its_share_and_gets_it_back(service):
    stable_and_canary(service)
    service.apply(block(GUIDE, "yaml"))
    service.connect(["stable", "canary"])
    service.remove("canary")
    until("else applies", lambda: service.call(group="beta") == "stable")
    assert set(service.calls(200)) == {"stable"}
    service.add("canary", version="1.5")
    until("the canary is back", lambda: service.call() == "canary")
    service.remove("canary")
    service.remove("stable")
    until("calls fail", lambda: service.reached() == {"UNAVAILABLE"})


def test_an_instance_of_another_protocol_does_no_harm_while_it_is_down(service):
    service.add("odd", status="down", metadata={"protocol": "http"})
    service.add("a")
    service.connect("a")


def test_weights(service):
    for name, weight in {"a": 100, "b": 100, "c": 300, "none": 0}.items():
        service.add(name, weight=weight)
    service.add("draining", status="draining")
    service.connect("abc")
    assert_shares(service.calls(4000), {"a": 20, "b": 20, "c": 60})


def test_a_deregistered_instance_gets_no_call_after_a_second(service):
    service.add("a")
    service.add("b")
    service.connect("ab")
    service.remove("b")
    deadline = time.monotonic() + 1
    while time.monotonic() < deadline:
        assert service.call() in ("a", "b")
    assert service.reached() == {"a"}


def test_a_timeout_ends_the_call(service):
    service.add("a")
    service.apply(routes=[{"name": "brief", "match": {"path": {"exact": "/a.B/C"}}, "call": {"timeout": "4s"}}])
    service.connect("a")
    assert service.call("/a.B/C") == "a"
    began = time.monotonic()
    assert service.call("/a.B/C", hang="all") in ("DEADLINE_EXCEEDED", "UNAVAILABLE")
    # The caller's own deadline is 30 s. grpcio ends a call about a second early, also without xDS.
    assert 2 < time.monotonic() - began < 20


def test_conditions(service):
    stable_and_canary(service)
    conditions = [
        {"caller": ["shop/other"]},
        {"method": ["GET", "PUT"]},
        {"path": [{"prefix": "/a.Admin"}, {"prefix": "/a.B/Get"}]},
        {"labels": {"Tier": ["a.b", "c|d"], "region": ["eu"]}},
        {"labels": {"user": [f"user-{number}" for number in range(200)]}},
        {"labels": {"not a header": ["x"]}},
        {"headers": {"X-Group": ["beta", "alpha"]}},
    ]
    routes = [{"name": f"r{at}", "match": it, "to": [{"subset": "canary"}]} for at, it in enumerate(conditions)]
    service.apply(subsets=VERSIONS, routes=[*routes, {"name": "rest", "to": [{"subset": "stable"}]}])
    service.connect(["stable"])
    paths = {"/a.Admin/X": "canary", "/a.Admins/X": "stable", "/a.B/Get": "canary", "/a.B/GetAll": "stable"}
    assert {path: service.call(path) for path in paths} == paths
    tiers = {"a.b": "canary", "c|d": "canary", "axb": "stable", "c": "stable", "a.bc": "stable"}
    assert {tier: service.call(tier=tier, region="eu") for tier in tiers} == tiers
    assert service.call(tier="a.b") == "stable"
    assert (service.call(x_group="alpha"), service.call(x_group="Alpha")) == ("canary", "stable")
    assert (service.call(user="user-199"), service.call(user="user-200")) == ("canary", "stable")


def test_lanes(service):
    service.add("base")
    service.add("blue", metadata={"lane": "blue"})
    service.add("odd", metadata={"lane": "fix/ü 1"})
    service.apply(lanes={"missing": "base"})
    service.connect(["base"])
    assert service.reached() == {"base"}
    for baggage, expected in {
        "lane=blue": "blue",
        "a=b, lane = blue ;p=1,c=d": "blue",
        "lane=fix/%C3%BC%201": "odd",
        "lane=fix%2f%c3%bc%201": "odd",
        "lane=blue2": "base",
        "plane=blue": "base",
    }.items():
        assert service.reached(baggage=baggage) == {expected}, baggage
    service.apply(lanes={"missing": "fail"})
    until("a missing lane fails", lambda: service.call(baggage="lane=red") == "UNAVAILABLE")
    assert (service.call(baggage="lane=blue"), service.call(baggage="lane=,a=b")) == ("blue", "base")
    service.add("red", metadata={"lane": "red"})
    until("the new lane gets calls", lambda: service.call(baggage="lane=red") == "red")


def test_zones_spill_as_in_the_sdk(service):
    for name, zone in {"a": "eu-1", "b": "eu-1", "c": "eu-1", "next": "eu-2", "far": "us"}.items():
        service.add(name, zone=zone)
    service.apply(zones={"prefer": "local", "then": ["eu-2"], "others": False}, balance=NO_SLOW_START)
    service.connect("abc")
    assert service.reached() <= set("abc")
    service.add("b", zone="eu-1", status="down")
    service.add("c", zone="eu-1", status="down")
    until("calls spill", lambda: service.reached() == {"a", "next"})
    assert_shares(service.calls(4000), {"a": 46.7, "next": 53.3})
    service.remove("a")
    service.remove("next")
    until("no zone is left", lambda: service.reached() == {"UNAVAILABLE"})


def test_maglev_keeps_a_key_on_its_instance(service):
    for name in "abc":
        service.add(name)
    service.apply(balance={"algorithm": "maglev"})
    service.connect("abc")
    owners = [set(service.calls(5, quorate_hash=f"key{key}")) for key in range(60)]
    assert all(len(owner) == 1 for owner in owners)
    assert set.union(*owners) == set("abc")


def test_maglev_spreads_keys_by_weight_whatever_the_sizes_of_the_zones(service, monkeypatch):
    # grpcio then weighs localities as grpc-go does (gRFC A113).
    monkeypatch.setenv("GRPC_EXPERIMENTAL_PF_WEIGHTED_SHUFFLING", "true")
    service.add("alone", zone="a")
    service.add("heavy", zone="b", weight=400)
    for name in "abcde":
        service.add(name, zone="b")
    service.apply(balance={"algorithm": "maglev"})
    service.connect(["alone"])
    owners = Counter(service.call(quorate_hash=f"key{key}") for key in range(1000))
    assert (owners["alone"], owners["heavy"]) == pytest.approx((100, 400), abs=80)


@pytest.mark.parametrize("limits", [[], [{"name": "fair", "rate": "1000/s", "per": "headers.user"}]])
def test_a_rollout_is_judged_by_the_calls_of_its_own_route(service, limits):
    def outcome(main, testers):
        def has_ended():
            service.calls(20, fail=main)
            service.calls(20, fail=testers, group="beta")
            return rollout(service)["state"] != "running"

        service.server.quorate("rollout", "start", f"shop/{service.name}")
        until("the rollout ends", has_ended)
        return rollout(service)["state"]

    stable_and_canary(service)
    split = [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 100}]
    testers = {"name": "testers", "match": {"headers": {"group": "beta"}}, "to": {"subset": "canary"}}
    service.apply(
        subsets=VERSIONS,
        routes=[testers, {"name": "main", "to": split}],
        rollout={"route": "main", "subset": "canary", "steps": [50, 100], "hold": "3s", "min_calls": 20},
        limits=limits,
        balance=NO_SLOW_START,
        outlier={"enabled": False},
    )
    service.connect(["stable"])
    assert outcome(main="canary", testers="none") == "rolled_back"
    assert outcome(main="none", testers="canary") == "succeeded"


@pytest.mark.parametrize("service", ["grpc"], indirect=True)
def test_grpcs_calls_through_sidecars_count_in_a_rollout_and_their_refusals_do_not(service):
    def outcome(fail):
        def has_ended():
            service.calls(20, fail=fail)
            seen.update(service.calls(20, user="greedy"))
            return rollout(service)["state"] != "running"

        service.server.quorate("rollout", "start", f"shop/{service.name}")
        until("the rollout ends", has_ended)
        return rollout(service)["state"]

    seen, instances = Counter(), f"/v1/services/{service.name}?namespace=shop"
    service.add_behind_sidecar("stable", "1.4")
    service.add_behind_sidecar("canary", "1.5")
    split = [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 100}]
    service.apply(
        subsets=VERSIONS,
        routes=[{"name": "main", "to": split}],
        rollout={"route": "main", "subset": "canary", "steps": [50, 100], "hold": "3s", "min_calls": 20},
        limits=[{"name": "fair", "match": {"headers": {"user": "greedy"}}, "rate": "1/h", "per": "headers.user"}],
        balance=NO_SLOW_START,
        outlier={"enabled": False},
    )
    service.connect(["stable"])
    until("both are up", lambda: service.server.http(instances)[1].count('"up"') == 2)
    until("the limit applies", lambda: service.call(user="greedy") == "RESOURCE_EXHAUSTED")
    assert outcome(fail="canary") == "rolled_back"
    assert outcome(fail="none") == "succeeded"
    assert seen["RESOURCE_EXHAUSTED"] > 50


def test_a_failing_instance_is_ejected(service):
    for name in "abc":
        service.add(name)
    outlier = {"interval": "1s", "ejection": "10m", "min_hosts": 2, "min_requests": 5, "fleet": False}
    service.apply(outlier=outlier, breaker={"consecutive_failures": 1000000})
    service.connect("abc")
    until("c is ejected", lambda: set(service.calls(100, fail="c")) == {"a", "b"})


def test_each_client_accepts_a_policy_with_every_section(service):
    stable_and_canary(service)
    service.apply((ROOT / "core/policy/example.yaml").read_text())
    service.connect(["stable", "canary"])


def test_an_instance_with_a_host_name(service):
    service.add("ip")
    service.add("named", host="localhost")
    service.connect(["ip", "named"] if service.client == "envoy" else ["ip"])
    assert service.reached() == ({"ip", "named"} if service.client == "envoy" else {"ip"})
    steps = json.loads(service.server.quorate("policy", "explain", f"shop/{service.name}", "--output", "json").stdout)
    [step] = [step for step in steps["steps"] if step["stage"].startswith("xds-")]
    assert step["stage"] == "xds-grpc" and step["text"].startswith('instances: 1 left out, such as "localhost:')


def test_the_guides_program_with_a_client_certificate(servers, tmp_path):
    server = servers.member("serve", "--secure", scheme="https").start()
    root = server.data / "root.pem"
    issue = block(GUIDE, "sh", -1).replace("data/root.pem", str(root)).split()[1:]
    server.until(
        "a certificate is issued",
        lambda: run(QUORATE, *issue, "--endpoints", server.url, cwd=tmp_path, check=False).returncode == 0,
    )
    server.context = ssl.create_default_context(cafile=root)
    server.context.load_cert_chain(root)
    Service(servers, server, "orders", "grpc").add("stable")
    bootstrap = json.loads(block(GUIDE, "json").replace("127.0.0.1:2379", server.client))
    bootstrap["xds_servers"][0]["channel_creds"] = json.loads(block(GUIDE, "json", 1))
    (tmp_path / "xds.json").write_text(json.dumps(bootstrap))
    env = os.environ | {"GRPC_XDS_BOOTSTRAP": "xds.json"}
    assert run(sys.executable, "-c", block(GUIDE, "python"), cwd=tmp_path, env=env).stdout == "b'stable'\n"


@http
def test_envoy_retries_idempotent_requests_on_another_instance(service):
    service.add("a")
    service.add("b")
    service.apply(call={"attempts": 2}, breaker={"consecutive_failures": 1000000})
    service.connect("ab")
    assert set(service.calls(60, fail="a")) == {"b"}
    assert (service.attempts(fail="all"), service.attempts(method="POST", fail="all")) == (2, 1)
    assert {call["quorate-caller"] for call in service.providers["b"].calls} == {"shop/web"}


@http
@pytest.mark.parametrize("algorithm", ["p2c", "weighted_round_robin", "maglev"])
def test_envoy_tries_each_instance_of_a_subset_once(service, algorithm):
    service.add("canary", version="1.5")
    for name, weight in {"a": 100, "b": 100, "c": 500}.items():
        service.add(name, version="1.4", weight=weight)
    to = [{"subset": "canary", "weight": 1}, {"subset": "stable", "weight": 1}]
    service.apply(
        subsets=VERSIONS,
        routes=[{"name": "main", "to": to}],
        balance={"algorithm": algorithm, **NO_SLOW_START},
        **NO_EJECTION,
    )
    service.connect(["canary", *"abc"])
    for number in range(40):
        service.call(fail="all", number=str(number), quorate_hash=str(number))
    assert {tried(service, number) for number in range(40)} == {("canary",), ("a", "b", "c")}


@http
def test_envoy_retries_in_the_next_zone_when_its_own_has_no_other_instance(service):
    service.add("near", zone="eu-1")
    service.add("far", zone="us")
    service.apply(zones={"prefer": "local"}, **NO_EJECTION)
    service.connect(["near"])
    assert (service.call(), service.call(fail="near"), service.attempts(fail="all")) == ("near", "far", 2)


@http
def test_envoy_neither_retries_a_refusal_nor_counts_it_as_an_outcome(service):
    def outcomes():
        text = service.server.http(f"/v1/traffic/{service.name}?namespace=shop&window=10m&by=subset")[1]
        rows = [row for one in json.loads(text)["services"] for row in one["rows"]]
        return rows[0]["outcomes"] if rows else {}

    service.add("a")
    service.add("b")
    service.connect("ab")
    # Envoy does not report the first interval of a cluster.
    until("calls are reported", lambda: service.call() and outcomes().get("ok"))
    assert service.attempts(fail="all", status="429") == 2
    for _ in range(500):
        assert service.attempts(fail="all", status="429", refuse="limited") == 1
    service.call(method="POST", fail="all")
    until("the last call is reported", lambda: outcomes()["fail"] == 1)
    successes = sum("fail" not in call for provider in service.providers.values() for call in provider.calls)
    assert outcomes()["overloaded"] == 1 and outcomes()["ok"] < successes + 250


@http
def test_envoy_retries_after_try_timeout_and_a_failed_connection(service):
    service.add("a")
    service.add("b")
    service.request("PUT", "closed", json.dumps({"address": service.servers.address(), "ttl": "1h"}))
    slow = {"name": "slow", "match": {"path": {"exact": "/slow"}}, "call": {"try_timeout": "500ms"}}
    service.apply(balance={"algorithm": "weighted_round_robin"}, breaker={"consecutive_failures": 1000}, routes=[slow])
    service.connect("ab")
    assert service.reached(method="POST") == {"a", "b"}
    assert set(service.calls(4, "/slow", hang="a")) == {"b"}
    assert any("hang" in call for call in service.providers["a"].calls)


@http
def test_envoy_keeps_a_sticky_key_in_a_growing_canary(service):
    def split(canary, stable):
        to = [{"subset": "canary", "weight": canary}, {"subset": "stable", "weight": stable}]
        service.apply(subsets=VERSIONS, routes=[{"name": "main", "to": to, "sticky": "headers.User"}])

    def canaries():
        return {user for user in range(100) if service.call(user=str(user)) == "canary"}

    stable_and_canary(service)
    split(1, 4)
    service.connect(["stable", "canary"])
    before = canaries()
    assert before and canaries() == before
    split(1, 1)
    until("the canary grows", lambda: canaries() != before)
    assert canaries() > before


@http
def test_envoy_accepts_the_patterns_of_lanes_of_any_length(service):
    lanes = [*("x" * length for length in range(1, 60, 3)), *("/" * length for length in range(1, 6)), "ü" * 9]
    service.add("base")
    for number, lane in enumerate(lanes):
        address = f"127.0.0.1:{service.providers['base'].port}"
        service.request("PUT", f"i{number}", json.dumps({"address": address, "metadata": {"lane": lane}, "ttl": "1h"}))
    service.apply(lanes={"missing": "fail"})
    service.connect(["base"])
    assert (service.call(baggage=f"lane={'x' * 58}"), service.call(baggage="lane=xx")) == ("base", 503)
