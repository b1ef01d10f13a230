"""The Services pages, in a browser."""

import re
import socket

import quorate
from console_support import HOSTILE, add_user, api, check_accessibility, screenshot
from loader import load_registry
from playwright.sync_api import expect
from policy_support import DOCUMENT, apply, refresh
from servers import until
from services_support import Registry


def rows(page, table):
    return page.get_by_role("table", name=table).locator("tbody tr")


def row(page, table, text):
    return rows(page, table).filter(has_text=text)


def confirm(page, title, effect, button, reason="maintenance"):
    dialog = page.get_by_role("dialog", name=title)
    expect(dialog.get_by_role("status")).to_contain_text(effect)
    dialog.get_by_label("Reason").fill(reason)
    dialog.get_by_role("button", name=button, exact=True).click()
    expect(dialog).to_be_hidden()


def test_the_list_is_searched_filtered_and_paged(server, visit, traffic, name):
    page = visit(server, f"/services?namespace={name}")
    expect(page.get_by_text("No services yet")).to_be_visible()
    load_registry(server.client, name, services=100, instances=0)
    traffic(server, name, "orders", error_rate=0.2)
    until("the calls", lambda: any("traffic" in one for one in Registry(server, name).services(limit=1)["services"]))
    refresh(page)
    expect(page.get_by_text("Showing 50 of 101")).to_be_visible()
    expect(row(page, "Services", "orders")).to_contain_text(
        re.compile(r"Up, but failingCalls are failing.*3 of 3 callable.*\d/s.*\d%.*\d ms")
    )
    screenshot(page, "services")
    page.get_by_role("button", name="Next").click()
    expect(rows(page, "Services").first).to_contain_text("service-00049")
    page.get_by_label("Health", exact=True).select_option("Unhealthy")
    page.reload()
    unhealthy = ["ordersUp, but failing", "service-00099Down.*1 not up.*0 of 1 callable"]
    expect(rows(page, "Services")).to_have_text([re.compile(text) for text in unhealthy])
    check_accessibility(page)
    page.get_by_label("Search services").fill(HOSTILE)
    page.get_by_role("link", name="Clear filters").click()
    page.get_by_role("link", name=f"{name}/orders").click()

    expect(rows(page, "Instances")).to_have_count(3)
    page.get_by_label("Zone").select_option("b")
    expect(rows(page, "Instances")).to_have_text([re.compile(r"127.0.0.1:8002Up.*\d/s.*\d%")])
    page.get_by_role("link", name="Traffic", exact=True).click()
    expect(row(page, "Callers", f"{name}/web")).to_contain_text(re.compile(r"\d/s.*\d%"))
    expect(page.get_by_role("figure")).to_have_count(3)
    check_accessibility(page)
    screenshot(page, "service-traffic")


def test_an_instance_and_a_zone_are_taken_out_and_put_back(server, visit, name):
    registry = Registry(server, name)
    registry.register("orders", HOSTILE.replace(" ", ""), address="10.0.0.1:80", zone="a", metadata={HOSTILE: HOSTILE})
    registry.register("orders", "10.0.0.2:80", zone="a", version="1.4", metadata={"tier": "gold"})
    registry.register("orders", "10.0.0.3:80", zone="b", status="draining")
    page = visit(server, f"/services?namespace={name}&service=orders")
    hostile = row(page, "Instances", "<img")
    hostile.get_by_role("button", name="Set weight").click()
    page.get_by_label("Weight", exact=True).fill("7")
    confirm(page, "Set weight", f"1 of 3 instances of {name}/orders is affected", "Set weight")
    expect(hostile).to_contain_text("7registered 100")
    hostile.get_by_role("button", name="Take out").click()
    confirm(page, "Take out", f"1 of 3 instances of {name}/orders stops receiving calls", "Take out", HOSTILE)
    expect(hostile).to_contain_text("Out of serviceTaken out: <img")
    assert sorted(registry.discovered("orders")) == ["10.0.0.2:80", "10.0.0.3:80"]
    check_accessibility(page)
    screenshot(page, "service")

    row(page, "Instances", "10.0.0.2:80").get_by_role("button", name="Take out").click()
    dialog = page.get_by_role("dialog")
    expect(dialog.get_by_label("Reason")).to_be_focused()
    dialog.get_by_label("Apply to").select_option("A zone")
    expect(dialog.get_by_role("alert")).to_have_text(f"{name}/orders would have no instance left to receive calls.")
    expect(dialog.get_by_role("button", name="Take out")).to_be_disabled()
    check_accessibility(page)
    screenshot(page, "service-take-out")
    dialog.get_by_label("Make the change anyway").check()
    confirm(page, "Take out", "which leaves 0", "Take out")
    expect(row(page, "Instances", "10.0.0.2:80")).to_contain_text("Taken out with zone a: maintenance")

    page.get_by_role("link", name="Overrides").click()
    expect(rows(page, "Overrides")).to_have_count(3)
    screenshot(page, "service-overrides")
    page.get_by_role("button", name="Put back zone a").click()
    confirm(page, "Put back", f"1 instance of {name}/orders starts receiving calls", "Put back")
    page.get_by_role("link", name="Instances", exact=True).click()
    hostile.get_by_role("button", name="Put back").click()
    confirm(page, "Put back", "which makes 2", "Put back")
    until("the instance", lambda: sorted(registry.discovered("orders").values()) == [7, 100, 100])

    registry.deregister("orders", "10.0.0.3:80")
    page.get_by_role("link", name="Timeline").click()
    expect(rows(page, "Timeline").first).to_contain_text("10.0.0.3:80Deregistered")
    expect(rows(page, "Timeline").filter(has_text="Weight 7 for instance")).not_to_have_count(0)
    screenshot(page, "service-timeline")


def test_an_ejected_instance_is_shown_with_the_evidence(server, visit, connect, name):
    registry = Registry(server, name)
    for port in range(1, 5):
        registry.register("orders", f"10.0.0.1:{port}")
    callers = [connect(server, namespace=name) for _ in range(4)]
    for caller in callers:
        caller.discover("orders")

    def call_until_ejected():
        for caller in callers:
            for pick in [caller.pick("orders") for _ in range(40)]:
                pick.report(quorate.Outcome.FAIL if pick.instance.id == "10.0.0.1:1" else quorate.Outcome.OK)
        return registry.states("orders", state="ejected")

    assert until("the ejection", call_until_ejected) == {"10.0.0.1:1": "ejected"}
    page = visit(server, f"/services?namespace={name}&health=degraded")
    row(page, "Services", "1 ejected").get_by_role("link").click()
    expect(row(page, "Instances", "10.0.0.1:1")).to_contain_text("Ejected100% errors, against 0% at the others")


def test_alerts_and_a_rollout_are_shown_with_their_service(server, visit, name):
    for version in "12":
        Registry(server, name).register("orders", f"10.0.0.{version}:80", version=version)
    plan = "rollout: {route: main, subset: canary, steps: [20, 100], hold: 1h}"
    apply(server, name, f"{DOCUMENT}{plan}\nalerts: {{min_healthy: 3, for: 0s}}\n")
    api(server, "POST", f"/v1/rollouts/orders/start?namespace={name}", {})
    page = visit(server, f"/services?namespace={name}")
    row(page, "Services", "Up, but alerting").get_by_role("link").click()
    expect(page.get_by_role("alert")).to_contain_text("ServiceTooFewInstances")
    expect(page.get_by_text("Up, but alerting")).to_be_visible()
    expect(page.get_by_text("Step 1 of 2: canary gets 20%")).to_be_visible()
    screenshot(page, "service-alert")
    api(server, "DELETE", f"/v1/policies/orders?namespace={name}")


def test_a_persistent_instance_is_added_probed_and_removed(server, visit, name):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        page = visit(server, f"/services?namespace={name}")
        page.get_by_role("button", name="Add persistent instance").click()
        dialog = page.get_by_role("dialog")
        dialog.get_by_label("Service").fill(f"{name}/db/main")
        dialog.get_by_label("Address").fill(f"127.0.0.1:{closed.getsockname()[1]}")
        dialog.get_by_label("ID").fill("..")
        dialog.get_by_label("Probe", exact=True).fill("ping")
        expect(dialog.get_by_role("alert")).to_contain_text("Invalid probe kind")
        dialog.get_by_label("Probe", exact=True).fill("tcp")
        dialog.get_by_text("Weight, zone").click()
        dialog.get_by_label("Metadata").fill("role = primary\n")
        screenshot(page, "service-add")
        confirm(page, "Add", f"1 instance of {name}/db/main starts receiving calls", "Add")
        page.get_by_role("link", name=f"{name}/db/main").click()
        page.get_by_role("link", name="..", exact=True).click()
        page.reload()
        expect(dialog).to_contain_text(re.compile("role=primary.*tcp every 5 s.*Last failed probe.*refused"))
    check_accessibility(page)
    screenshot(page, "service-instance")
    dialog.get_by_role("button", name="Remove").click()
    confirm(page, "Remove persistent instance", "1 of 1 instance", "Remove")
    expect(page.get_by_text("No instance is registered")).to_be_visible()
    expect(dialog).to_have_count(0)


def test_a_user_is_offered_only_what_the_roles_allow(secured, visit, name):
    for service in ("mine", "seen", "secret"):
        Registry(secured, name, "root").register(service, "10.0.0.1:80")
    Registry(secured, name, "root").register("mine", "10.0.0.2:80")
    user = add_user(secured, name, [("operate", name, "mine"), ("discover", name, "seen")])
    page = visit(secured, "/services", user=user)
    expect(rows(page, "Services")).to_contain_text(["mine", "seen"])
    expect(page.get_by_text("secret")).to_have_count(0)
    expect(page.get_by_role("button", name="Take out a host or zone")).to_be_disabled()
    page.get_by_role("link", name=f"{name}/seen").click()
    expect(page.get_by_role("button", name="Take out")).to_have_attribute(
        "title", re.compile("Needs the operate right")
    )
    page.go_back()
    page.get_by_role("link", name=f"{name}/mine").click()
    page.get_by_role("button", name="Take out 10.0.0.1:80").click()
    expect(page.get_by_role("dialog").get_by_role("combobox", name="Services")).to_have_text(f"{name}/mine")
    confirm(page, "Take out", "1 of 2 instances", "Take out", "bad disk")
    expect(row(page, "Instances", "10.0.0.1:80")).to_contain_text(f"Taken out by {user}: bad disk")
    [record] = api(secured, "GET", f"/v1/audit?user={user}&search=out+of+service", user="root")["records"]
    assert (record["by"], record["why"]) == ("console", "bad disk")
    page.goto(f"/ui/services?namespace={name}&service=secret")
    expect(page.get_by_role("alert")).to_contain_text("lacks the discover right")
    screenshot(page, "service-denied")
