"""The Quotas page."""

from console_support import add_user, api, check_accessibility, screenshot
from playwright.sync_api import expect


def test_root_sets_a_quota_by_the_use_and_the_user_sees_only_its_own(secured, name, visit, connect):
    user = add_user(secured, name, keys=[("readwrite", f"{name}/")])
    connect(secured, user).lease(600)
    page = visit(secured, f"/quotas?search={name}", user="root")
    page.get_by_role("button", name=f"Set the quota of user {name}").click()
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("In use: 1.")
    dialog.get_by_label("Leases").fill("1")
    dialog.get_by_label("Stored bytes").fill("8G")
    dialog.get_by_role("button", name="Save").click()
    expect(dialog).to_contain_text("ambiguous")
    check_accessibility(page)
    dialog.get_by_label("Stored bytes").fill("0")
    dialog.get_by_role("button", name="Save").click()
    table = page.get_by_role("table", name="Quotas")
    expect(table).to_contain_text("1 of 1")
    api(secured, "PUT", f"/v1/key?key={name}/a", {"value": "x", "mod_revision": 0}, user=user, status=429)
    expect(table).to_contain_text("1 rejection")
    check_accessibility(page)
    screenshot(page, "quotas")

    own = visit(secured, "/quotas", user=user)
    expect(own.get_by_role("button", name="the quota of")).to_have_text(["Edit", "Delete"])
    expect(own.get_by_role("button", name=f"Edit the quota of user {name}")).to_be_disabled()

    page.get_by_role("button", name=f"Edit the quota of user {name}").click()
    dialog.get_by_label("Leases").fill("")
    dialog.get_by_role("button", name="Save").click()
    expect(table).not_to_contain_text("1 of 1")
    expect(table).to_contain_text("0 B of 0 B")
    page.get_by_role("button", name=f"Delete the quota of user {name}").click()
    dialog.get_by_role("button", name="Delete", exact=True).click()
    expect(table).not_to_contain_text(" of ")
