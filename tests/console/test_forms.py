"""The forms take what people type and paste."""

import json

from console_support import FAST, add_user, api, as_root, check_accessibility
from key_support import at, contend
from playwright.sync_api import expect
from policy_support import button, confirm
from services_support import Registry
from test_document_pages import editor, publish, review, route
from webhook import Webhook


def test_enter_and_a_pasted_line_end_are_no_part_of_a_secret(secured, visit, name):
    page = visit(secured, at("/configuration", namespace=name, document="app.yaml"), user="root")
    editor(page).fill("a: ${secret:typed}\nb: ${secret:pasted}\nc: ${secret:pem}\n")
    page.get_by_label("typed").press_sequentially("hunter2")
    page.keyboard.press("Enter")
    page.get_by_label("pasted").fill("hunter3\n")
    page.get_by_label("pem").fill("BEGIN\nEND\n")
    review(page)
    confirm(page, "Publish")
    values = api(secured, "GET", route(name, "/content", values="true"), user="root")["values"]
    assert values == {"a": "hunter2", "b": "hunter3", "c": "BEGIN\nEND\n"}


def test_a_search_of_contents_ignores_pasted_spaces(server, visit, name):
    publish(server, name, f"host: db.{name}\n")
    page = visit(server, "/configuration")
    button(page, "Contents").click()
    page.get_by_role("searchbox").fill(f"db.{name} ")
    expect(page.get_by_role("list", name="Matching documents")).to_contain_text(f"{name}/app.yaml")


def new_quota(page, user):
    button(page, "New quota").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Kind").select_option("user")
    dialog.get_by_label("Name").fill(user)
    return dialog


def quota(server, user):
    return api(server, "GET", at("/v1/quotas", user=user), user="root")["entries"][0]["quota"]


def test_a_quotas_prefix_ignores_pasted_spaces(secured, visit, name):
    page = visit(secured, "/quotas", user="root")
    new_quota(page, add_user(secured, name)).get_by_label("Prefixes").fill(f" {name}/ \n")
    confirm(page, "Save")
    assert quota(secured, name)["prefixes"] == [f"{name}/"]


def test_a_new_quota_shows_the_one_that_the_user_has(secured, visit, name):
    as_root(secured, "quota", "set", "user", add_user(secured, name), "--leases", "5", "--watches", "7")
    page = visit(secured, "/quotas", user="root")
    dialog = new_quota(page, name)
    expect(dialog.get_by_label("Leases")).to_have_value("5")
    dialog.get_by_label("Leases").fill("")
    check_accessibility(page)
    confirm(page, "Save")
    assert {limit: value for limit, value in quota(secured, name)["limits"].items() if value} == {"watches": 7}


def test_a_silence_takes_a_full_name_and_holds_back_the_webhook(servers, visit):
    webhook = Webhook(servers)
    server = servers.start("serve", *FAST, "--registry-warm-up", "0s", "--alert-webhook", webhook.url)
    page = visit(server, "/alerts")
    button(page, "New silence").click()
    page.get_by_role("dialog").get_by_label("Service").fill("default/orders")
    confirm(page, "Silence")
    [silence] = api(server, "GET", "/v1/alerts/silences")["silences"]
    assert (silence["namespace"], silence["service"]) == ("default", "orders")

    def alert(service):
        server.quorate("policy", "apply", "-", stdin=json.dumps({"service": service, "alerts": {"min_healthy": 1}}))

    alert("orders")
    expect(page.get_by_role("table", name="Firing alerts")).to_contain_text("Silenced")
    # Alerts are sent in order, so the silenced one would have come first.
    alert("search")
    webhook.wait("firing", service="search")
    assert webhook.alerts(service="orders") == []
    page.get_by_role("link", name="Silences").click()
    page.get_by_role("button", name="End the silence").click()
    confirm(page, "End")
    webhook.wait("firing", service="orders")


def test_a_persistent_instance_takes_a_full_name(server, visit, name):
    page = visit(server, "/services")
    button(page, "Add persistent instance").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Service").fill(f"{name}/orders")
    dialog.get_by_label("Address").fill("127.0.0.1:1")
    dialog.get_by_label("Reason").fill("a test")
    confirm(page, "Add")
    assert list(Registry(server, name).states("orders")) == ["127.0.0.1:1"]


def test_a_grant_says_that_a_star_is_no_wildcard(secured, visit, name):
    page = visit(secured, at("/access", role=add_user(secured, name)), user="root")
    page.get_by_role("button", name="Grant on keys").click()
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Prefix", exact=True).fill("shop/*")
    expect(dialog).to_contain_text("A * is no wildcard")


def test_a_waiter_stays_blocked_by_another_shared_holder(server, visit, name):
    for lock in f"{name}/read/shared", f"{name}/read/shared", name:
        _, token = contend(server, lock)
    page = visit(server, at("/locks", name=name))
    page.get_by_role("button", name="Release").first.click()
    expect(page.get_by_role("dialog")).to_contain_text(f"token {token} stays blocked by 1 other holder")
    confirm(page, "Revoke the lease")
    expect(page.get_by_role("button", name="Release")).to_have_count(1)
    page.get_by_role("button", name="Release").click()
    expect(page.get_by_role("dialog")).to_contain_text(f"token {token} is next")
