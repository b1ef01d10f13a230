"""The audit log's page."""

import re

from console_support import HOSTILE, add_user, as_root, check_accessibility, screenshot
from playwright.sync_api import expect


def test_changes_appear_live_as_text_and_can_be_searched_and_paged(server, name, visit):
    page = visit(server, f"/audit?search={name}")
    expect(page.get_by_text("No record matches")).to_be_visible()
    why = HOSTILE.replace("\u202e", "") + "x" * 400
    server.quorate(
        "override", "out", "--zone", "a", "--namespace", name, "--service", "first", "--why", why, "--by", "<b>me</b>"
    )
    rows = page.get_by_role("table", name="Audit log").get_by_role("row")
    expect(rows.nth(1)).to_contain_text(why)
    expect(rows.nth(1)).to_contain_text("<b>me</b> (unverified)")
    check_accessibility(page)
    screenshot(page, "audit-long")

    for number in range(50):
        assert server.http(f"/v1/policies/s{number}?namespace={name}", f"service: s{number}", method="PUT")[0] == 200
    expect(rows.nth(1)).to_contain_text("s49")
    page.get_by_role("button", name="Next").click()
    expect(rows).to_have_count(2)
    page.reload()
    expect(rows.nth(1)).to_contain_text("service=first")
    page.get_by_role("searchbox").fill(f"{name} S17")
    expect(rows.nth(1)).to_contain_text("s17")


def test_root_filters_by_user_and_others_are_told_what_they_lack(secured, name, visit):
    user = add_user(secured, name, services=[("operate", name, "*")])
    as_root(
        secured,
        "override",
        "out",
        "--zone",
        "a",
        "--namespace",
        name,
        "--service",
        "pay",
        "--why",
        "bad disk",
        "--user",
        user,
    )
    page = visit(secured, f"/audit?search={name}", user="root")
    rows = page.get_by_role("table", name="Audit log").get_by_role("row")
    expect(rows.nth(2)).to_contain_text(f"grant role {name} to user {name}")
    screenshot(page, "audit")
    rows.get_by_role("link", name=user).click()
    expect(page).to_have_url(re.compile(f"user={user}"))
    expect(rows).to_have_count(2)
    expect(rows.nth(1)).to_contain_text("bad disk")
    check_accessibility(page)
    expect(visit(secured, "/audit", user=user).get_by_text("The audit log needs the role root")).to_be_visible()
