"""The Alerts page, and what other pages show of outages, lost instances and traces."""

import contextlib
import json

import quorate
from console_support import FAST, add_user, as_root, check_accessibility, screenshot
from playwright.sync_api import expect
from servers import until
from services_support import Registry

MARKUP = "<img src=x onerror=alert(1)>"


def apply(server, policy):
    as_root(server, "policy", "apply", "-", stdin=json.dumps(policy))


def test_an_alert_is_silenced_and_ends_up_in_the_history(secured, name, visit):
    operator = add_user(secured, name, services=[("operate", name, "*")])
    reader = add_user(secured, f"{name}-reader", services=[("discover", name, "*")])
    apply(secured, {"service": f"{name}/orders", "alerts": {"min_healthy": 1, "for": "0s"}})
    silence = f"Silence ServiceTooFewInstances of {name}/orders"
    expect(visit(secured, "/alerts", user=reader).get_by_role("button", name=silence)).to_be_disabled()

    page = visit(secured, "/alerts", user=operator)
    page.get_by_role("button", name=silence).click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Reason").fill(MARKUP)
    dialog.get_by_label("Duration").fill("90d")
    dialog.get_by_role("button", name="Silence", exact=True).click()
    expect(dialog).to_contain_text("from 1s to 30d")
    check_accessibility(page)
    dialog.get_by_label("Duration").fill("90m")
    dialog.get_by_role("button", name="Silence", exact=True).click()
    expect(page.get_by_role("table", name="Firing alerts")).to_contain_text(f"Silenced: {MARKUP} · ends in 1 h")
    check_accessibility(page)
    screenshot(page, "alerts")

    page.get_by_role("link", name="Silences").click()
    expect(page.get_by_role("table", name="Silences")).to_contain_text(f"by {operator}")
    page.get_by_role("button", name="End the silence").click()
    page.get_by_role("dialog").get_by_role("button", name="End", exact=True).click()
    expect(page.get_by_text("No silence is in force")).to_be_visible()

    page.get_by_role("link", name="History").click()
    history = page.get_by_role("table", name="Alert history")
    expect(history).to_contain_text("Firing")
    as_root(secured, "policy", "delete", f"{name}/orders")
    expect(history).not_to_contain_text("Firing")
    expect(history).to_contain_text("ServiceTooFewInstances")
    check_accessibility(page)


def test_lost_instances_and_the_cause_of_an_outage_are_shown(servers, visit):
    server = servers.start("serve", *FAST, "--registry-warm-up", "0s")
    registry = Registry(server, "shop")
    for port in (1, 2, 3):
        registry.register("orders", f"127.0.0.1:{port}", zone="a", version="1")
        registry.register("orders", f"127.0.0.2:{port}", zone="b", version="2", ttl="1s")
    page = visit(server, "/")
    title = page.get_by_role("region", name="Verdict").get_by_role("heading")
    expect(title).to_have_text("shop/orders: recently lost 3 instances to missed heartbeats (3 in zone b)")

    routes = [{"name": "main", "to": [{"subset": "new", "weight": 1}]}]
    apply(server, {"service": "shop/orders", "subsets": {"new": "version=2"}, "routes": routes})
    expect(title).to_contain_text("route main has no instance in subset new")
    expect(page.get_by_role("region", name="Verdict")).to_contain_text("1 more problem")
    screenshot(page, "overview-outage")
    page.get_by_role("table", name="Problems").get_by_role("link", name="orders").first.click()
    expect(page.get_by_text("Up, but unreachable")).to_be_visible()
    expect(page.get_by_role("alert")).to_contain_text("No instance can take calls (3 that no route reaches)")
    expect(page.get_by_role("table", name="Instances")).to_contain_text("No route of the policy sends calls to it")
    check_accessibility(page)
    screenshot(page, "service-outage")
    [listed] = registry.services(health="impaired")["services"]
    assert [listed[field] for field in ("health", "up", "callable", "unrouted", "lost")] == ["degraded", 3, 0, 3, 3]

    registry.register("orders", "127.0.0.2:1", zone="b", version="2")
    effect = registry.override({"zone": "b"}, dry_run="true")["effect"]
    fields = ("serving_after", "unserved_count", "callable_after", "uncallable_count")
    assert [effect[field] for field in fields] == [3, 0, 0, 1]


def test_a_service_that_refuses_its_calls_does_not_look_fine(servers, visit, traffic):
    server = servers.start("serve", *FAST)
    apply(server, {"service": "shop/orders", "callers": {"verified": False, "allow": ["shop/nobody"]}})
    client = traffic(server, "shop", "orders").client
    page = visit(server, "/")
    title = page.get_by_role("region", name="Verdict").get_by_role("heading")

    def is_shown():
        for _ in range(100):
            with contextlib.suppress(quorate.PermissionDeniedError):
                client.admit("orders", caller="shop/web").release()
        return title.inner_text().startswith("shop/orders: calls are being refused")

    until("the verdict names it", is_shown)


def test_an_edge_links_to_its_traces(server, visit, traffic, name):
    traces = [
        {"trace_id": "ab" * 16, "failed": True, "latency_ms": 5, "url": "https://traces.example.com/" + "ab" * 16},
        {"trace_id": "cd" * 16, "failed": False, "latency_ms": 900},
    ]

    def add_traces(route):
        body = route.fetch().json()
        for edge in body["edges"]:
            edge["traces"] = traces
        route.fulfill(json=body)

    traffic(server, name, "orders")
    page = visit(server, "/")
    page.route("**/v1/inventory/edges*", add_traces)
    page.goto(f"/ui/graph?namespace={name}&service=orders")
    edges = page.get_by_role("table", name="Edges")
    expect(edges.get_by_role("link", name="abababab")).to_have_attribute("href", traces[0]["url"])
    expect(edges).to_contain_text("cdcdcdcd slow, 900 ms")
    check_accessibility(page)
    screenshot(page, "graph-traces")
    page.unroute_all(behavior="wait")
