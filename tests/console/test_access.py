"""The Access page: users, roles, passwords and permissions."""

from console_support import HOSTILE, PASSWORD, api, check_accessibility, screenshot
from key_support import at, audited
from playwright.sync_api import expect


def submit(page, opener, button, fields=(), effect=None):
    """Opens a dialog, fills it in, and confirms it."""
    page.get_by_role("button", name=opener, exact=True).first.click()
    dialog = page.get_by_role("dialog")
    for label, text in dict(fields).items():
        dialog.get_by_label(label, exact=True).fill(text)
    if effect:
        expect(dialog).to_contain_text(effect)
    screenshot(page, f"access-{opener.lower().replace(' ', '-')}")
    dialog.get_by_role("button", name=button, exact=True).click()
    expect(dialog).to_have_count(0)


def test_root_manages_a_role_and_its_user(secured, visit, name):
    user, role = f"{name}{HOSTILE}", ".."
    page = visit(secured, "/access?tab=roles", user="root")
    submit(page, "New role", "Create", {"Name": role})
    submit(page, "Grant on keys", "Grant", {"Prefix": f"{name}/"})
    submit(page, "Grant on services", "Grant", {"Namespace": "shop", "Service": "web*"})
    expect(page.get_by_role("row", name="discover")).to_contain_text(
        "services with the prefix web in the namespace shop"
    )

    page.get_by_role("button", name="Grant on services").click()
    for label, text in {"Namespace": "shop", "Service": "web*"}.items():
        page.get_by_role("dialog").get_by_label(label, exact=True).fill(text)
    page.get_by_role("checkbox", name="write_config").check()
    page.get_by_role("button", name="Grant", exact=True).click()
    expect(page.get_by_role("row", name="write_config")).to_contain_text("services and documents with the prefix web")

    page.get_by_role("link", name="Access", exact=True).click()
    submit(page, "New user", "Create", {"Name": user, "Password": "first", "Repeat the password": "first"})
    submit(page, "Grant a role", "Grant", {"Role": role})
    submit(page, "Set password", "Set password", {"Password": PASSWORD, "Repeat the password": PASSWORD})
    expect(page.get_by_role("row", name="read")).to_contain_text(f"keys with the prefix {name}/")
    check_accessibility(page)
    screenshot(page, "user")

    own = visit(secured, "/access", user=user)
    expect(own.get_by_role("table", name="Your rights")).to_contain_text(f"keys with the prefix {name}/")
    expect(own.get_by_role("button", name="New user")).to_have_count(0)
    screenshot(own, "access-own")

    page.get_by_role("link", name=role, exact=True).click()
    expect(page.get_by_role("table", name="Users")).to_contain_text("gnp.exe")
    check_accessibility(page)
    screenshot(page, "role")
    submit(page, "Revoke", "Revoke", effect=f"takes read on keys with the prefix {name}/ from 1 user")
    api(secured, "GET", "/v1/keys", user=user, status=403)
    page.go_back()
    submit(page, "Revoke role", "Revoke", effect="keeps no rights")
    submit(page, "Delete", "Delete")
    api(secured, "GET", at("/v1/user", name=user), user="root", status=404)
    page.get_by_role("link", name="Roles", exact=True).click()
    page.get_by_role("link", name=role, exact=True).click()
    submit(page, "Delete", "Delete", effect="with 1 permission, from 0 users")
    api(secured, "GET", at("/v1/role", name=role), user="root", status=404)
    verbs = [record["action"].split()[0] for record in audited(secured, f"user {name}", "root")]
    assert verbs == ["add", "grant", "change", "revoke", "delete"]


def test_with_authentication_off_the_page_says_how_to_turn_it_on(server, visit):
    page = visit(server, "/access")
    expect(page.get_by_text("quorate auth enable")).to_be_visible()
    expect(page.get_by_text("No users yet")).to_be_visible()
    check_accessibility(page)
    screenshot(page, "access")
