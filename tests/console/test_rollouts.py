"""The Rollouts page."""

import re

import quorate
from console_support import add_user, api, check_accessibility, screenshot
from playwright.sync_api import expect
from policy_support import DOCUMENT, address, apply, button, confirm, stored
from servers import until

PLANNED = DOCUMENT + "rollout: {route: main, subset: canary, steps: [20, 40, 60, 100], hold: 1h, slow: 10s}\n"


def act(server, namespace, action, service="orders", user=None):
    return api(server, "POST", f"/v1/rollouts/{service}/{action}?namespace={namespace}", {}, user)


def steer(page, action, effect):
    button(page, action).click()
    expect(page.get_by_role("dialog")).to_contain_text(effect)
    confirm(page, action)


def test_an_operator_steers_a_rollout(server, visit, traffic, name):
    traffic(server, name, "orders")
    apply(server, name, PLANNED)
    page = visit(server, address("rollouts", name))
    expect(page.get_by_text("Ready to start")).to_be_visible()
    screenshot(page, "rollout-ready")
    steer(page, "Start", "gets 20% of the calls")
    step = page.get_by_role("list", name="Steps").locator("[aria-current=step]")
    steer(page, "Pause", "stays at 20%")
    expect(step).to_have_text("20% paused")
    steer(page, "Resume", "stays at 20%")

    button(page, "Promote").click()
    expect(page.get_by_role("dialog")).to_contain_text("from 20% to 40%")
    # Somebody else promotes between the last refresh and the request.
    page.route("**/promote?*", lambda route: (act(server, name, "promote"), route.fallback()), times=1)
    button(page.get_by_role("dialog"), "Promote").click()
    expect(page.get_by_role("dialog")).to_contain_text("is at step 2, not 1")
    expect(button(page.get_by_role("dialog"), "Promote")).to_be_disabled()
    page.keyboard.press("Escape")
    steer(page, "Promote", "from 40% to 60%")
    expect(step).to_have_text("60% running")
    calls = page.get_by_role("table", name="Canary against baseline").get_by_role("row", name="Calls")
    expect(calls.get_by_role("cell")).to_have_text(["Calls", re.compile("^[1-9]"), re.compile("^[1-9]")])
    check_accessibility(page)
    screenshot(page, "rollout")

    steer(page, "Abort", "from 60% to 0%")
    expect(step).to_have_text("60% aborted")
    steer(page, "Start again", "from 0% to 20%")
    steer(page, "Promote fully", "from 20% to 100%")
    page.get_by_role("link", name="Policy", exact=True).click()
    expect(page.get_by_text("A rollout gives canary 100% of route main")).to_be_visible()
    page.get_by_role("link", name="History").click()
    expect(page.get_by_role("row", name="canary at 100%")).to_contain_text("promoted by console")
    steer(page, "Use the document's weights", "drops the split")
    assert "split" not in stored(server, name)


def test_a_failing_canary_is_shown_as_rolled_back_with_its_evidence(server, visit, connect, name):
    client = connect(server, namespace=name, caller="web")
    for version in "12":
        client.register("orders", f"127.0.0.1:{version}", version=version, ttl=600)
    until("both versions are up", lambda: len(client.discover("orders").instances) == 2)
    apply(server, name, PLANNED + "breaker: {consecutive_failures: 1000000, failure_rate: 2}\n")
    act(server, name, "start")

    def is_rolled_back():
        for _ in range(100):
            pick = client.pick("orders")
            pick.report(quorate.Outcome.FAIL if pick.instance.version == "2" else quorate.Outcome.OK)
        return api(server, "GET", f"/v1/rollouts/orders?namespace={name}")["state"] == "rolled_back"

    until("the canary is rolled back", is_rolled_back)
    page = visit(server, f"/rollouts?search={name}&show=active")
    expect(page.get_by_text("No rollout matches")).to_be_visible()
    button(page, "All").click()
    expect(page.get_by_role("row", name=f"{name}/orders")).to_contain_text("rolled back")
    screenshot(page, "rollouts")
    page.get_by_role("link", name=f"{name}/orders").click()
    expect(page.get_by_role("alert")).to_contain_text("Subset canary gets 0% of route main")
    failed = page.get_by_role("table", name="Canary against baseline").get_by_role("row", name="Unsuccessful")
    expect(failed.get_by_role("cell")).to_have_text(["Unsuccessful", re.compile("^100% "), "0% (0)"])
    screenshot(page, "rollout-rolled-back")


def test_a_user_who_may_only_discover_cannot_steer(secured, visit, traffic, name):
    traffic(secured, name, "orders", user="root")
    apply(secured, name, PLANNED, user="root")
    act(secured, name, "start", user="root")
    page = visit(secured, "/rollouts", user=add_user(secured, name, services=[("discover", name, "*")]))
    expect(button(page, "New rollout")).to_be_disabled()
    page.get_by_role("link", name=f"{name}/orders").click()
    for action in ("Pause", "Promote", "Abort"):
        expect(button(page, action)).to_be_disabled()


def test_the_api_filters_and_pages_rollouts(server, connect, name):
    client = connect(server, namespace=name)
    for service in ("a", "ab", "b"):
        client.register(service, "127.0.0.1:1", version="2", ttl=600)
        apply(server, name, PLANNED.replace("orders", service), service)
        act(server, name, "start", service)
    act(server, name, "abort", "a")

    def listed(query, kind="rollouts"):
        page = api(server, "GET", f"/v1/{kind}?namespace={name}&{query}")
        return [one["service"] for one in page[kind]], page.get("next"), page.get("total")

    assert listed("") == (["a", "ab", "b"], None, 3)
    assert listed("active=true&limit=1") == (["ab"], f"{name}~ab", 2)
    assert listed(f"active=true&limit=1&after={name}~ab") == (["b"], None, 2)
    assert listed("search=/A") == (["a", "ab"], None, 2)
    assert listed("search=B&limit=1", "policies") == (["ab"], f"{name}~ab", None)
    assert listed(f"search=B&limit=1&after={name}~ab", "policies") == (["b"], None, None)
    for route in ("rollouts", "policies", "inventory/edges"):
        assert "too long" in api(server, "GET", f"/v1/{route}?search={'a+' * 17}", status=400)["message"]
