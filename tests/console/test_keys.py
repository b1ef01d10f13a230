"""The Keys page: folders, values, edits, conflicts, history and deletion."""

import re

from console_support import FAST, HOSTILE, add_user, api, check_accessibility, screenshot
from key_support import at, audited, contend, grant, put, stored
from playwright.sync_api import expect
from servers import until


def click(page, name, role="button"):
    page.get_by_role(role, name=name, exact=True).click()


def confirm(page, name):
    click(page.get_by_role("dialog"), name)
    expect(page.get_by_role("dialog")).to_have_count(0)


def value(page):
    return page.get_by_role("textbox", name="Value")


def test_folders_lead_to_values_and_a_prefix_is_deleted_as_counted(server, visit, name):
    put(server, f"{name}/config/app.json", '{"id":12345678901234567890,"hosts":["a","b"],"x":{}}', lease=grant(server))
    put(server, f"{name}/config/".encode() + b"\xff", b"\x00\xfe<b>")
    put(server, f"{name}/config/{HOSTILE}", HOSTILE)
    page = visit(server, "/keys")
    page.get_by_role("searchbox", name="Prefix").fill(f"{name}/c")
    expect(page.get_by_role("row", name="config/")).to_contain_text("3 keys")
    click(page, "config/", "link")
    expect(page.get_by_role("row")).to_have_count(4)
    check_accessibility(page)
    screenshot(page, "keys")
    click(page, "app.json", "link")
    expect(value(page)).to_contain_text('"id": 12345678901234567890,')
    expect(page.get_by_text("of 10 min")).to_be_visible()
    check_accessibility(page)
    screenshot(page, "key")
    page.go_back()
    click(page, "\\xff", "link")
    expect(value(page)).to_contain_text("00 fe 3c 62 3e")
    click(page, "Edit")
    value(page).fill("00 fd")
    click(page, "Save")
    expect(value(page)).to_contain_text("00000000  00 fd")
    assert stored(server, f"{name}/config/".encode() + b"\xff") == (b"\x00\xfd", 0)
    page.go_back()
    click(page, "All keys")
    page.get_by_role("link", name="gnp.exe").click()
    expect(value(page)).to_contain_text("<img src=x")
    page.go_back()

    click(page, "Delete prefix")
    put(server, f"{name}/config/unseen ")
    click(page, "Delete 3 keys")
    expect(page.get_by_role("alert")).to_contain_text("Nothing was deleted")
    expect(page.get_by_role("dialog")).to_contain_text("unseen␣")
    screenshot(page, "keys-delete")
    confirm(page, "Delete 4 keys")
    expect(page.get_by_text("No key has this prefix")).to_be_visible()


def test_typing_that_is_faster_than_rendering_keeps_its_order(server, visit, name):
    put(server, name, "a")
    page = visit(server, at("/keys", key=name))
    click(page, "Edit")
    value(page).press("Control+End")
    # Each input is a task of its own, so that it can fall between a render and its effects.
    type_in_tasks = """async text => {
        for (const character of text) {
            document.execCommand('insertText', false, character);
            await scheduler.postTask(() => {});
        }
    }"""
    text = "bcdefghijklmnopqrstuvwxyz0123456789"
    page.evaluate(type_in_tasks, text)
    click(page, "Save")
    expect(page.get_by_role("button", name="Edit")).to_be_visible()
    assert stored(server, name) == (f"a{text}".encode(), 0)


def test_an_edit_keeps_untouched_bytes_and_the_lease_and_shows_a_conflict(server, visit, name):
    key, lease = f"{name}/app.ini", grant(server)
    put(server, key, "\ufeffa=1\r\nb=2\r\nc=\t3", lease=lease)
    page = visit(server, at("/keys", key=key))
    click(page, "Edit")
    value(page).press("Control+Home")
    page.keyboard.press("Enter")
    page.keyboard.press("Backspace")
    page.keyboard.press("Control+End")
    page.keyboard.type("4\nd")
    put(server, key, "\ufeffa=theirs\r\nb=2\r\nc=\t3", lease=lease)
    page.get_by_role("button", name="Save").click(force=True)
    expect(page.get_by_role("alert")).to_contain_text("Somebody changed this key")
    expect(page.get_by_role("region", name="Their change")).to_contain_text("a=theirs")
    expect(page.get_by_role("region", name="What your text would replace")).to_contain_text("34")
    assert b"theirs" in stored(server, key)[0]
    check_accessibility(page)
    screenshot(page, "key-conflict")
    click(page, "Merge both edits")
    click(page, "Save")
    expect(page.get_by_role("button", name="Edit")).to_be_visible()
    assert stored(server, key) == ("\ufeffa=theirs\r\nb=2\r\nc=\t34\r\nd".encode(), lease)

    expect(value(page)).to_contain_text("34")
    click(page, "Edit")
    value(page).fill("mine")
    api(server, "DELETE", at("/v1/key", key=key))
    click(page, "Continue with my text")
    click(page, "Save")
    expect(page.get_by_role("button", name="Edit")).to_be_visible()
    assert stored(server, key) == (b"mine", 0)


def test_a_restricted_user_creates_deletes_and_restores_only_their_keys(secured, visit, name):
    user = add_user(secured, name, keys=[("readwrite", f"{name}/own/"), ("read", f"{name}/shared/")])
    for folder in ("shared", "secret"):
        put(secured, f"{name}/{folder}/key", "text", user="root")
    page = visit(secured, at("/keys", prefix=f"{name}/"), user=user)
    expect(page.get_by_text("1 key with this prefix that you may read")).to_be_visible()
    click(page, "shared/", "link")
    click(page, "key", "link")
    expect(value(page)).to_have_text("text")
    expect(page.get_by_role("button", name="Edit")).to_be_disabled()

    page.go_back()
    click(page, "New key", "link")
    expect(page.get_by_role("button", name="Create")).to_be_disabled()
    page.get_by_label("Key", exact=True).fill(key := f"{name}/own/key")
    value(page).fill("first")
    page.get_by_label("Reason").fill("a test")
    screenshot(page, "key-new")
    click(page, "Create")
    expect(page.get_by_role("button", name="Edit")).to_be_visible()
    first = api(secured, "GET", at("/v1/key", key=key), user=user)["mod_revision"]
    click(page, "Delete")
    confirm(page, "Delete")
    expect(page.get_by_text("This key was deleted")).to_be_visible()
    put(secured, key, "second", user="root")
    put(secured, key, "third", user="root")
    click(page, "History", "link")
    expect(page.get_by_role("row", name=re.compile("Created|Deleted|Version 2"))).to_have_count(4)
    expect(page.get_by_role("heading", name="(current)")).to_be_visible()
    expect(page.locator("del")).to_have_text("second")
    check_accessibility(page)
    screenshot(page, "key-history")
    click(page, str(first), "link")
    expect(value(page)).to_have_text("first")
    click(page, "Restore")
    confirm(page, "Restore")
    assert stored(secured, key, "root") == (b"first", 0)
    changes = [(record["user"], record["action"].split()[0]) for record in audited(secured, f"key {key}", "root")]
    assert changes == [(user, "put"), (user, "delete"), (user, "put")]
    assert audited(secured, f"key {key}", "root")[0]["why"] == "a test"

    expect(page.get_by_role("row", name="Version 3")).to_be_visible()
    click(page, "Edit")
    api(secured, "DELETE", at("/v1/user/role", name=user, role=user), user="root")
    expect(page.get_by_text("You may no longer read or write this key")).to_be_visible()
    click(page, "Cancel")
    expect(page.get_by_text("You may not read this key")).to_be_visible()


def test_without_a_quorum_the_members_copy_is_shown_as_stale(servers, visit):
    first, second = servers.cluster("serve", 2, *FAST)
    put(first, "key", "text")
    contend(first, "lock")
    second.kill()
    until("the leader steps down", lambda: not api(first, "GET", "/v1/me")["server"]["has_leader"])
    locks = api(first, "GET", "/v1/locks")
    assert locks["stale"] and locks["locks"][0]["contenders"][0]["lease"]["remaining_seconds"] is None
    assert first.http("/v1/keys", headers={"hasleader": "true"})[0] == 503
    page = visit(first, "/keys?key=key")
    expect(page.get_by_text("Stale", exact=True)).to_be_visible()
    click(page, "Edit")
    value(page).fill("mine")
    click(page, "Save")
    expect(page.get_by_text("Nothing was changed")).to_be_visible()
    expect(value(page)).to_have_text("mine")
    screenshot(page, "key-stale")
