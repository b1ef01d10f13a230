"""Regions, links and copies, in the console and in the commands that show the same."""

import json
import re

import pytest
import quorate
from console_support import FAST, api, check_accessibility, screenshot
from playwright.sync_api import expect
from regions_support import await_state, link, region, register
from regions_support import connect as connect_regions
from regions_support import expect as await_instances
from servers import until
from test_api_reference import OPERATIONS, validate

LOCAL, REMOTE = "10.1.0.1:80", "10.2.0.1:80"
COPY = f"{REMOTE}@region:eu"


@pytest.fixture
def regions(servers):
    """`orders` runs in both regions, and `ledger` only in `eu`."""
    us, eu = (region(servers, name, *FAST[:2])[0] for name in ("us", "eu"))
    register(us, "orders", LOCAL)
    register(eu, "orders", REMOTE)
    register(eu, "ledger", "10.2.0.2:80")
    connect_regions(eu, us)
    link(us, "export", "eu", "orders")
    await_instances(us, "orders", REMOTE, origin="region:eu")
    return us, eu


def get(server, operation_id, service="orders"):
    """A response, which is checked against the OpenAPI document."""
    _, path, operation = OPERATIONS[operation_id]
    validate(response := api(server, "GET", path.format(service=service)), operation["responses"]["200"])
    return response


def rows(server, *arguments, key):
    return {row[key]: row for row in json.loads(server.quorate(*arguments, "--output", "json").stdout)}


def row(page, table, text):
    return page.get_by_role("table", name=table).get_by_role("row").filter(has_text=text)


def go(page, name):
    page.get_by_role("navigation", name="Main").get_by_role("link", name=name).click()


def test_an_operator_sees_copies_a_drain_and_a_broken_link(regions, visit, connect):
    us, eu = regions
    client = connect(us, caller="web")
    client.discover("ledger")
    client.discover("orders")

    # Copies count apart, and a service that has only copies is not broken.
    until("the census has the copies", lambda: get(us, "listServiceHealth")["totals"]["copies"] == 2)
    listed = get(us, "listServiceHealth")
    assert listed["totals"]["impaired"] == 0
    for service, expected in zip(listed["services"], [("remote", 0, 1, []), ("healthy", 1, 1, [])], strict=True):
        own = get(us, "listInstanceStates", service["name"])
        for one in service, own | own["counts"]:
            assert (one["health"], one["instances"], one["copies"], one["problems"]) == expected
    ledger = rows(us, "services", key="service")["ledger"]
    assert (ledger["instances"], ledger["copies"], ledger["problems"]) == (0, 1, None)
    assert re.search(f"{COPY} .* standby .* eu ", us.quorate("instances", "orders").stdout)
    assert rows(us, "instances", "orders", key="id")[COPY]["status"] == "starting"
    story = rows(us, "why", REMOTE, key="event")
    assert story["present"]["meaning"].startswith("a copy from region eu,")
    assert story["link"]["meaning"].startswith("the link from eu is up, with a lag of")
    assert "drained" not in rows(us, "why", LOCAL, key="event")

    # A drain sends calls to the other region.
    link(us, "drain", "--percent", "50", "--over", "0")

    def is_shared():
        for _ in range(50):
            client.pick("orders").report(quorate.Outcome.OK)
        remote = get(us, "getGraph").get("remote", []) + get(us, "listInstanceStates").get("remote", [])
        return [one["region"] for one in remote if 0.3 < one["share"] < 0.7] == ["eu", "eu"]

    until("about half of the calls are remote", is_shared)
    for scope in [], ["orders"]:
        assert re.search(r"default/orders +[\d.]+% to eu", us.quorate("graph", *scope, "--window", "1h").stdout)
    assert '"default/orders" -> "region eu"' in us.quorate("graph", "--dot", "--window", "1h").stdout
    assert "50% of the calls" in rows(us, "why", LOCAL, key="event")["drained"]["meaning"]

    # The other region is drained, and then lost.
    link(eu, "drain", "--over", "0")
    until("the copy is marked", lambda: get(us, "listInstanceStates")["instances"][1]["copy"]["drained"])
    eu.kill()
    page = visit(us, "/graph?window=1h")
    expect(page.get_by_role("banner")).to_contain_text("Region us")
    expect(page.get_by_text("Region us is drained by 50%")).to_be_visible()
    expect(row(page, "Edges", "orders")).to_contain_text("% to eu")
    expect(page.get_by_role("region", name="Diagram")).to_contain_text("% remote")
    screenshot(page, "regions-graph")
    go(page, "Services")
    expect(row(page, "Services", "ledger")).to_contain_text("In other regions")
    screenshot(page, "regions-services")

    await_state(us, "eu", "down")
    until("the copy is stale", lambda: get(us, "listInstanceStates")["instances"][1]["copy"]["stale"])
    assert get(us, "listLinks")["imports"][0]["error"]
    assert rows(us, "instances", "orders", key="id")[COPY]["note"] == "stale, region drained"
    story = rows(us, "why", REMOTE, key="event")
    assert story["present"]["meaning"].startswith("a stale copy from region eu, which is drained")
    assert story["link"]["reason"] == "down"

    page.get_by_role("link", name="orders").click()
    expect(row(page, "Instances", COPY)).to_contain_text(re.compile("eu.*Stale.*Drained"))
    expect(row(page, "Instances", COPY).get_by_role("button")).to_have_count(0)
    expect(row(page, "Instances", LOCAL).get_by_role("button")).to_have_count(2)
    screenshot(page, "regions-instances")
    go(page, "Cluster")
    expect(row(page, "Links from other regions", "eu")).to_contain_text("Down")
    expect(row(page, "Exports to other regions", "eu")).to_contain_text("Not connected")
    check_accessibility(page)
    screenshot(page, "regions-cluster")
