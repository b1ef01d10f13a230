"""The routes behind the Services pages, without a browser."""

import json
import socket

import pytest
from console_support import FAST, HOSTILE, add_user, as_root
from loader import load_registry
from servers import until
from services_support import Registry


@pytest.fixture
def registry(server, name):
    return Registry(server, name)


@pytest.fixture
def closed_port():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


def pages(read, items, **query):
    page = read(**query)
    yield page[items]
    while "next" in page:
        page = read(**query, after=page["next"])
        yield page[items]


def counts(result):
    return [result["effect"][key] for key in ("matching", "serving_before", "serving_after", "unserved_count")]


def test_a_response_is_a_page_of_what_passes_the_filters(registry, server, name):
    load_registry(server.client, name, services=210, instances=210)
    until("the last instance", lambda: registry.services()["totals"]["instances"] == 420)
    first = registry.services()
    assert (len(first["services"]), first["matching"]) == (50, 211)
    assert [first["totals"][key] for key in ("services", "healthy", "degraded", "down")] == [211, 208, 1, 2]
    assert [len(page) for page in pages(registry.services, "services", limit=10_000)] == [200, 11]
    unhealthy = [
        one["name"] for page in pages(registry.services, "services", health="unhealthy", limit=1) for one in page
    ]
    assert unhealthy == ["large", "service-00099", "service-00199"]
    assert registry.services(namespace="*", search=f"{name.upper()}/ 0020")["matching"] == 11

    def large(**query):
        return registry.instances("large", **query)

    first = large()
    assert (len(first["instances"]), first["matching"], first["states"]) == (50, 210, {"down": 2, "up": 208})
    assert (first["zones"], first["versions"]) == (["zone-0", "zone-1", "zone-2"], ["1.0", "1.1"])
    ids = [one["id"] for page in pages(large, "instances", zone="zone-1", limit=35) for one in page]
    assert ids == [f"i-{n:05}" for n in range(1, 210, 3)]
    assert [*registry.states("large", search="RACK=r49 10.0.0.1")] == ["i-00149", "i-00199"]
    assert [*registry.states("large", state="down", version="1.1", zone="zone-0")] == ["i-00099"]
    assert [*registry.states("large", instance="i-00007")] == ["i-00007"]


def test_a_dry_run_counts_the_effect_and_changes_nothing(registry):
    registry.register("web", "10.0.0.1:80", zone="a")
    registry.register("web", "10.0.0.1:81", zone="a", status="down")
    registry.register("web", "10.0.0.2:80", zone="b")
    registry.register("zoo", "10.0.0.1:90")
    host = {"host": "10.0.0.1"}
    result = registry.override(host, dry_run=True)
    assert not result["applied"] and counts(result) == [3, 3, 1, 1]
    assert [one["name"] for one in result["effect"]["services"]] == ["zoo", "web"]
    assert counts(registry.override({"zone": "b"}, "weight", "0", dry_run=True)) == [1, 2, 1, 0]
    assert counts(registry.override({"zone": "none"}, dry_run=True)) == [0, 0, 0, 0]
    assert counts(registry.persist("web", "10.0.0.3:80", dry_run=True)) == [0, 2, 3, 0]
    assert counts(registry.persist("web", "10.0.0.2:80", dry_run=True)) == [1, 2, 2, 0]
    assert registry.call("GET", "/v1/overrides")["overrides"] == []
    assert len(registry.states("web")) == 3

    # Clearing one override leaves the target's others, and those of other targets.
    registry.override(host, why="bad disk")
    registry.override(host, "weight", 7)
    registry.override({"zone": "a"})
    until("the overrides", lambda: len(registry.instances("web")["instances"][0]["overrides"]) == 3)
    until("the health", lambda: [one["name"] for one in registry.services(health="down")["services"]] == ["zoo"])
    assert counts(registry.override(host, clear=True, dry_run=True)) == [3, 1, 2, 0]
    registry.override(host, clear=True)
    until("the instance", lambda: registry.discovered("zoo") == {"10.0.0.1:90": 7})
    assert registry.states("web")["10.0.0.1:80"] == "out_of_service"
    registry.override(host, clear=True, status=404)
    listed = pages(lambda **query: registry.call("GET", "/v1/overrides", **query), "overrides", limit=1)
    assert [[one["effect"] for one in page] for page in listed] == [["out_of_service"], ["weight"]]


def test_a_service_whose_weights_are_all_zero_is_down(registry):
    registry.register("web", "10.0.0.1:80")
    registry.override({"host": "10.0.0.1"}, "weight", 0)
    [listed] = until("the health", lambda: registry.services(health="down")["services"])
    assert (listed["up"], listed["zero_weight"], registry.instances("web")["health"]) == (0, 1, "down")


def test_bad_input_is_rejected_with_its_cause(registry):
    for cause, error in [
        ("'host' is empty", registry.override({"host": ""}, status=400)),
        ("needs an instance, a host or a zone", registry.override({"service": "web"}, status=400, dry_run=True)),
        ("need a 'value'", registry.override({"zone": "a"}, "weight", status=400)),
        ("at most 65535", registry.override({"zone": "a"}, "weight", 65536, status=400)),
        ("control characters", registry.override({"zone": "a"}, why="a\nb", status=400)),
        ("invalid probe kind", registry.persist("db", "h:1", {"kind": "ping"}, status=400)),
        ("but no TLS", registry.persist("db", "h:1", {"kind": "tcp", "tls": {"skip_verify": True}}, status=400)),
        ("100 ms to 1 h", registry.persist("db", "h:1", {"kind": "tcp", "interval": "1ms"}, status=400)),
        ("unhealthy", registry.services(health="sick", status=400)),
        ("too long", registry.instances("web", search="a " * 17, status=400)),
    ]:
        assert cause in error["message"]
    assert registry.call("GET", "/v1/overrides")["overrides"] == []


def test_a_user_sees_and_changes_only_what_the_roles_allow(secured, name):
    root = Registry(secured, name, "root")
    for service in ("mine", "seen", "secret"):
        root.register(service, "10.0.0.1:80")
    root.override({"service": "secret", "zone": "a"})
    user = Registry(secured, name, add_user(secured, name, [("operate", name, "mine"), ("discover", name, "seen")]))
    until("the services", lambda: root.services()["matching"] == 3)
    listed = user.services(namespace="*")
    assert [one["name"] for one in listed["services"]] == ["mine", "seen"]
    assert (listed["filtered"], listed["totals"]["instances"], listed["namespaces"]) == (True, 2, [name])
    assert user.call("GET", "/v1/overrides")["matching"] == 0
    user.instances("secret", status=403)
    user.timeline("secret", status=403)
    for dry_run in (True, False):
        user.override({"host": "10.0.0.1"}, dry_run=dry_run, status=403)
        user.override({"service": "secret", "zone": "a"}, clear=True, dry_run=dry_run, status=403)
        user.persist("seen", "h:1", dry_run=dry_run, status=403)
    target = {"service": "mine", "host": "10.0.0.1"}
    user.override(target, why=HOSTILE)
    user.override(target, clear=True, why="repaired")
    records = [one for one in json.loads(as_root(secured, "audit", "--output", "json").stdout) if one["user"] == name]
    assert [(one["action"].split(":")[0], one["why"]) for one in records] == [
        ("out of service", HOSTILE),
        ("clear out of service", "repaired"),
    ]


def test_every_member_serves_a_service_that_only_one_keeps(servers, name, closed_port):
    members = servers.cluster("serve", 3, *FAST)
    members[0].quorate("slots", "replicas", "1")
    views = [Registry(member, name) for member in members]
    for n, view in enumerate(views):
        view.register("db", f"10.0.0.1:{n + 1}")
    views[0].override({"service": "kept"}, "eviction_budget", 0)
    until("the override", lambda: all(view.call("GET", "/v1/overrides")["overrides"] for view in views))
    views[0].register("kept", "10.0.0.3:1", ttl="1s")
    views[1].register("db", "10.0.0.2:1", ttl="1s")
    views[2].persist("db", closed_port, {"kind": "tcp", "interval": "100ms"})

    def is_evicted(view):
        return ("10.0.0.2:1", "lease_expired") in [(e["instance"], e["reason"]) for e in view.timeline("db")["events"]]

    def probe_failure(view):
        return next((one["probe_failure"] for one in view.instances("db", state="down")["instances"]), None)

    def sources():
        return sorted(view.call("GET", "/v1/services/db")["source"] for view in views)

    until("one replica", lambda: sources() == ["mirror", "mirror", "replica"])
    timeline = f"/v1/inventory/services/db/timeline?namespace={name}"
    until("every member has the timeline", lambda: all(member.http(timeline)[0] == 200 for member in members))
    for view in views:
        until("the eviction", lambda view=view: is_evicted(view))
        assert "refused" in until("the probe", lambda view=view: probe_failure(view))["output"]
        assert counts(view.override({"host": "10.0.0.1"}, dry_run=True)) == [3, 3, 0, 1]
        until("the list", lambda view=view: view.services()["totals"]["instances"] == 5)
        # Only the member that receives an instance's heartbeats misses them.
        until("the suspect", lambda view=view: view.states("kept") == {"10.0.0.3:1": "suspect"})
