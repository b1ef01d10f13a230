"""Callers stay in their region, and fail over in every protocol."""

import contextlib
import json
import signal
from collections import Counter

import dns.message
import dns.query
import pytest
import quorate
from ads_client import EDS, Ads, find, node
from consul_support import Agent
from migration_support import nacos_address
from regions_support import connect, deregister, expect, link, listed, region, register
from servers import TIMEOUT, fetch, until

LOCAL, NEAR, FAR = "10.1.0.1:1", "10.2.0.1:2", "10.3.0.1:3"


@pytest.fixture(scope="module")
def regions(module_servers):
    """`us` imports `eu` and `ap`."""
    consul = module_servers.address()
    us = region(module_servers, "us", "--listen-consul", consul, "--listen-dns", "127.0.0.1:0")[0]
    us.consul, us.dns = Agent(consul), us.ready()["dns"][0].split(":")
    eu, ap = region(module_servers, "eu")[0], region(module_servers, "ap")[0]
    connect(eu, us)
    connect(ap, us)
    connect(us, eu, "none")
    return us, eu, ap


@pytest.fixture
def service(regions, request):
    """Has one instance in each region."""
    name = request.node.name.replace("_", "-")[:60].strip("-")
    for server, address in zip(regions, (LOCAL, NEAR, FAR), strict=True):
        register(server, name, address, zone="a")
    expect(regions[0], name, NEAR, origin="region:eu")
    expect(regions[0], name, FAR, origin="region:ap")
    yield name
    for server in regions[:2]:
        link(server, "restore", "--over", "0")


def policy(server, service, text):
    return server.quorate("policy", "apply", "-", stdin=f"service: {service}\n{text}")


def shares(client, service, count=2000):
    picks = Counter()
    for _ in range(count):
        pick = client.pick(service)
        picks[pick.address] += 1 / count
        pick.report(quorate.Outcome.CANCELLED)
    return picks


def await_shares(client, service, expected):
    client.discover(service)

    def fit():
        found = shares(client, service)
        return found.keys() == expected.keys() and all(abs(found[key] - expected[key]) < 0.05 for key in found)

    until(f"the shares are {expected}", fit)


def resolved(server, service, zone="quorate"):
    query = dns.message.make_query(f"{service}.service.{zone}", "A")
    response = dns.query.udp(query, server.dns[0], TIMEOUT, int(server.dns[1]))
    return {record.to_text() for records in response.answer for record in records}


def priorities(ads):
    """The ports at each priority of the next response."""
    found = {}
    for locality in find(*ads.next().values(), 2):
        priority = (find(locality, 5) or [0])[0]
        found.setdefault(priority, set()).update(find(locality, 2, 1, 1, 1, 3))
    return found


def test_clients_without_priorities_get_remote_instances_only_in_a_shortage(regions, service):
    us, *_ = regions
    policy(us, service, "regions: {then: [eu]}")

    def everywhere(*addresses):
        expect(us, service, *addresses)
        assert resolved(us, service) == {address.split(":")[0] for address in addresses}
        passing = us.consul.get(f"health/service/{service}?passing")
        assert {f"{one['Service']['Address']}:{one['Service']['Port']}" for one in passing} == set(addresses)

    everywhere(LOCAL)
    policy(us, service, "regions: {then: [eu], min_local: 2}")
    everywhere(LOCAL, NEAR)
    deregister(us, service, LOCAL)
    everywhere(NEAR, FAR)
    policy(us, service, "regions: {then: [eu]}")
    everywhere(NEAR)
    policy(us, service, "regions: {others: false}")
    expect(us, service)


def test_consuls_dc_names_a_region(regions, service):
    consul = regions[0].consul
    assert consul.get("catalog/datacenters") == ["dc1", "ap", "eu"]
    for name, port in ("EU", 2), ("ap", 3), ("us", 1), ("dc1", 1):
        assert [one["ServicePort"] for one in consul.get(f"catalog/service/{service}?dc={name}")] == [port]
    assert consul.get(f"health/service/{service}?dc=eu")[0]["Node"]["Datacenter"] == "eu"
    assert service in consul.get("catalog/services?dc=eu")
    for path in "kv/key?dc=eu", f"health/service/{service}?dc=mars":
        assert "datacenter" in consul.http(path)[1]


def test_a_datacenter_in_a_dns_name_is_a_region(regions, service):
    us, eu, _ = regions
    policy(us, service, "regions: {then: [ap]}")
    for name, address in ("EU", NEAR), ("ap", FAR), ("us", LOCAL), ("dc1", LOCAL):
        assert resolved(us, service, f"{name}.quorate") == {address.split(":")[0]}
    deregister(eu, service, NEAR)
    until("the copy is gone", lambda: not resolved(us, service, "eu.quorate"))


def test_an_sdk_turns_to_standby_instances_before_the_server_knows(regions, service):
    us, *_ = regions
    policy(us, service, "regions: {then: [ap]}")
    with quorate.Client(us.client) as client:
        await_shares(client, service, {LOCAL: 1})
        assert [one.address for one in client.discover(service).instances if one.status == "up"] == [LOCAL]
        until("a retry goes to ap", lambda: {client.pick(service, exclude=[LOCAL]).address for _ in range(20)} == {FAR})

        def fails_over():
            pick = client.pick(service)
            pick.report(quorate.Outcome.CONNECT_FAIL if pick.address == LOCAL else quorate.Outcome.OK)
            return pick.address == FAR

        until("the breaker opens", fails_over)


def test_a_drain_moves_the_calls_gradually_whatever_the_zones_and_avoids_drained_regions(regions, service):
    us, eu, _ = regions
    policy(us, service, "regions: {then: [eu]}\nzones: {prefer: local}")
    with quorate.Client(us.client, zone="a") as client:
        link(us, "drain", "--percent", "30%", "--over", "0")
        await_shares(client, service, {LOCAL: 0.7, NEAR: 0.3})
        weights = {address: one["weight"] for address, one in listed(us, service).items()}
        assert weights == {LOCAL: 1000, NEAR: 429}
        link(eu, "drain", "--over", "0")
        await_shares(client, service, {LOCAL: 0.7, FAR: 0.3})

        link(us, "drain", "--over", "1h")
        assert json.loads(us.http("/v1/links")[1])["drained_percent"] == 30
        link(us, "drain", "--over", "1s")
        await_shares(client, service, {FAR: 1})
        assert listed(us, service)[LOCAL]["status"] == "draining"
        assert "region us is drained by 100%" in us.quorate("doctor", check=False).stdout
        link(us, "restore", "--over", "1s")
        await_shares(client, service, {LOCAL: 1})


def test_xds_has_the_regions_as_priorities(regions, service):
    us, *_ = regions
    policy(us, service, "regions: {then: [eu]}")
    with contextlib.ExitStack() as stack:
        ads = Ads(stack, us, node("test"), EDS, [f"default/{service}"])
        until("the regions are in order", lambda: priorities(ads) == {0: {1}, 1: {2}, 2: {3}})
        link(us, "drain", "--percent", "50", "--over", "0")
        assert priorities(ads) == {0: {1, 2}, 1: {3}}
        link(us, "drain", "--over", "0")
        assert priorities(ads) == {0: {2}, 1: {3}, 2: {1}}


def test_an_override_of_a_zone_is_for_one_region(regions, service):
    us, *_ = regions
    us.quorate("override", "out", "--service", service, "--zone", "a")
    expect(us, service, NEAR, FAR)
    assert not us.quorate("override", "out", "--service", service, "--zone", "a@region:eu").stderr
    expect(us, service, FAR)
    assert ["operator" in us.quorate("why", address).stdout for address in (NEAR, FAR)] == [True, False]


def test_a_drained_region_takes_its_calls_back_while_the_target_is_lost(regions, service):
    us, eu, _ = regions
    policy(us, service, "regions: {then: [eu], others: false}")
    link(us, "drain", "--over", "0")
    with quorate.Client(us.client) as client:
        await_shares(client, service, {NEAR: 1})
        with contextlib.ExitStack() as stack:
            stack.callback(eu.process.send_signal, signal.SIGCONT)
            eu.pause()
            expect(us, service, LOCAL)
            await_shares(client, service, {LOCAL: 1})
            assert resolved(us, service) == {"10.1.0.1"}
            assert [one["Service"]["Port"] for one in us.consul.get(f"health/service/{service}?passing")] == [1]
            assert priorities(Ads(stack, us, node("test"), EDS, [f"default/{service}"])) == {0: {1}, 1: {2}}
        await_shares(client, service, {NEAR: 1})


def test_a_remote_leader_does_not_hide_the_local_one(regions):
    us, eu, _ = regions
    for server, address, fencing in (us, LOCAL, "1"), (eu, NEAR, "9"):
        metadata = {"quorate.leader.election": "writer", "quorate.leader.token": fencing}
        register(server, "writer", address, metadata=metadata)
    expect(us, "writer", NEAR, origin="region:eu")
    with quorate.Client(us.client) as client:
        client.discover("writer")
        assert client.pick("writer").address == LOCAL


def test_a_small_drain_does_not_follow_a_subset_that_only_another_region_has(regions, service):
    us, eu, _ = regions
    canary = "10.2.0.2:2"
    register(eu, service, canary, version="2", zone="b")
    expect(us, service, NEAR, canary, origin="region:eu")
    split = "subsets: {all: zone=a, new: version=2}\n"
    split += "routes: [{name: r, to: [{subset: all, weight: 50}, {subset: new, weight: 50}]}]"
    policy(us, service, f"regions: {{then: [eu]}}\nzones: {{others: false}}\n{split}")
    with quorate.Client(us.client, zone="a") as client:
        link(us, "drain", "--percent", "10", "--over", "0")
        await_shares(client, service, {LOCAL: 0.9, NEAR: 0.1})
        assert "10% of all calls go to eu" in us.quorate("policy", "explain", service).stdout
        link(us, "drain", "--over", "0")
        await_shares(client, service, {NEAR: 0.5, canary: 0.5})
    assert "does not import" in policy(us, service, "regions: {then: [ue]}").stderr


def test_a_drain_does_not_change_what_a_consul_client_has_registered(regions):
    us, eu, _ = regions
    register(eu, "agent", NEAR)
    expect(us, "agent", NEAR)
    us.consul.register({"ID": "own", "Name": "agent", "Address": "10.1.0.1", "Port": 1})
    registered = us.consul.get("agent/service/own")

    def passing(query=""):
        return [one["Service"]["Port"] for one in us.consul.get(f"health/service/agent?passing{query}")]

    for percent, ports in (30, [1, 2]), (100, [2]), (0, [1]):
        link(us, "drain", "--percent", percent, "--over", "0")
        until("the drain is in force", lambda ports=ports: sorted(passing()) == ports)
        assert (us.consul.get("agent/service/own"), passing("&dc=us")) == (registered, [1])
        assert us.consul.http("agent/health/service/id/own")[0] == 200


def test_nacos_reads_and_updates_only_its_regions_instance(servers):
    address = nacos_address(servers)
    us, eu = region(servers, "us", "--listen-nacos", address)[0], region(servers, "eu")[0]
    nacos = f"http://{address}/nacos/v1/ns/instance?serviceName=shop&ip=10.1.0.1&port=1"
    register(eu, "shop", LOCAL, zone="DEFAULT")
    register(eu, "shop", NEAR)
    connect(eu, us)
    assert [fetch(nacos)[0], fetch(f"{nacos}&enabled=false", method="PATCH")[0]] == [404, 404]
    assert fetch(nacos, method="POST")[0] == 200
    link(us, "drain", "--over", "0")
    until("the drain is in force", lambda: NEAR in listed(us, "shop"))
    assert json.loads(fetch(nacos)[1])["enabled"]
