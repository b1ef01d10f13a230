"""The Overview page. test_cluster.py has its verdicts on a failing cluster."""

import json
import re

from console_support import FAST, add_user, api, as_root, check_accessibility, screenshot
from playwright.sync_api import expect

MARKUP = "<img/src/onerror/alert(1)>"


def verdict(page):
    return page.get_by_role("region", name="Verdict")


def test_a_new_server_says_what_to_do_and_the_verdict_follows_what_happens(servers, visit, traffic):
    server = servers.member("serve", *FAST)
    server.command[server.command.index("--name") + 1] = MARKUP
    page = visit(server.start().wait(), "/")
    title = verdict(page).get_by_role("heading")
    expect(title).to_have_text("Everything is working")
    expect(page.get_by_role("list", name="Findings")).to_contain_text(f"compaction is off on {MARKUP}")
    command = page.get_by_text(re.compile("^quorate register ")).inner_text()
    check_accessibility(page)
    screenshot(page, "overview-empty")

    servers.spawn("register", server.command[0], *command.split()[1:])
    expect(page.get_by_role("link", name="Healthy services")).to_contain_text("1 of 1")

    orders = traffic(server, "shop", "orders", error_rate=0.2)
    traffic(server, "shop", "search", instances=2)
    expect(title).to_have_text(re.compile(r"shop/orders: calls are failing .*[\d.]+% errors"))
    expect(page.get_by_role("table", name="Problems")).to_contain_text("orders")
    expect(page.get_by_role("table", name="Busiest services")).to_contain_text("search")

    orders.registrations[0].update(status="down")
    policies = [
        {"service": "shop/orders", "alerts": {"min_healthy": 3, "for": "0s"}},
        {
            "service": "shop/search",
            "subsets": {"stable": "version=1", "canary": "version=2"},
            "routes": [{"name": "main", "to": [{"subset": "canary", "weight": 0}, {"subset": "stable", "weight": 1}]}],
            "rollout": {"route": "main", "subset": "canary", "steps": [20, 100], "hold": "1h"},
        },
    ]
    for policy in policies:
        server.quorate("policy", "apply", "-", stdin=json.dumps(policy))
    api(server, "POST", "/v1/rollouts/search/start?namespace=shop", {})
    expect(title).to_have_text("1 alert is firing")
    expect(page.get_by_role("table", name="Problems")).to_contain_text("Some instances take no calls (1 not up)")
    expect(page.get_by_role("link", name="Healthy services")).to_contain_text("1 service with alerts")
    expect(page.get_by_role("table", name="Alerts")).to_contain_text("ServiceTooFewInstances")
    expect(page.get_by_role("table", name="Rollouts in progress")).to_contain_text(re.compile("search.*running.*20%"))
    check_accessibility(page)
    screenshot(page, "overview")
    orders.error_rate = 1
    expect(title).to_contain_text("shop/orders: ")
    page.get_by_role("table", name="Problems").get_by_role("link", name="orders").first.click()
    expect(page).to_have_url(re.compile(r"/ui/services\?namespace=shop&service=orders"))


def test_a_restricted_user_gets_a_verdict_on_its_own_services_but_none_on_what_was_not_checked(
    secured, name, visit, traffic
):
    user = add_user(secured, name, services=[("discover", name, "*")])
    traffic(secured, f"{name}-other", "secret", error_rate=1, user="root")
    traffic(secured, name, "mine", user="root")
    page = visit(secured, "/", user=user)
    title = verdict(page).get_by_role("heading")
    expect(page.get_by_role("table", name="Busiest services")).to_contain_text("mine")
    expect(title).to_have_text("The cluster and your services are working")
    expect(page.get_by_text("secret")).to_have_count(0)

    page.route("**/v1/alerts*", lambda route: route.fulfill(status=503, json={"code": "unavailable", "message": "no"}))
    expect(title).to_have_text("No problem found, but the check is incomplete")
    expect(verdict(page)).to_contain_text("Not checked: alerts: no")

    as_root(secured, "user", "revoke-role", user, user)
    expect(verdict(page)).to_contain_text("your roles do not cover any service")
    expect(title).to_have_text("The cluster is working")
    expect(page.get_by_text("mine")).to_have_count(0)
    check_accessibility(page)
    screenshot(page, "overview-no-rights")
