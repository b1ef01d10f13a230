"""The Configuration page: editing, history, approval, releases and listeners."""

import re

import pytest
from console_support import HOSTILE, add_user, api, check_accessibility, screenshot
from key_support import at
from playwright.sync_api import expect
from policy_support import button, confirm, refresh
from servers import until

SCHEMA = '{"properties": {"limit": {"type": "integer"}}}'


def route(namespace, rest="", **query):
    return at(f"/v1/configs/app.yaml{rest}", namespace=namespace, **query)


def publish(server, namespace, content, user=None, **fields):
    api(server, "PUT", route(namespace), {"content": content} | fields, user)


def stored(server, namespace, user=None):
    return api(server, "GET", route(namespace), user=user)["content"]


def editor(page):
    return page.get_by_role("textbox", name=re.compile("^Content of"))


def tab(page, label):
    page.get_by_role("navigation", name="Document").get_by_role("link", name=label).click()


def act(page, label):
    button(page, label).click()
    confirm(page, label)


def review(page, confirmation="Publish"):
    button(page, "Review and publish").click()
    dialog = page.get_by_role("dialog")
    expect(button(dialog, confirmation)).to_be_enabled()
    return dialog


@pytest.fixture
def document(visit, name):
    """Opens the page of NAME/app.yaml. The test fails if that requests the route that reveals secrets."""
    urls = []

    def document(server, user=None, **query):
        page = visit(server, at("/configuration", namespace=name, document="app.yaml", **query), user=user)
        page.on("request", lambda request: urls.append(request.url))
        return page

    yield document
    assert not [url for url in urls if "/content" in url]


def test_a_new_document_is_checked_published_reverted_deleted_and_restored(server, visit, name):
    api(server, "PUT", at("/v1/configs/base.yaml", namespace=name), {"content": "pool: 2\n"})
    page = visit(server, at("/configuration", namespace=name))
    button(page, "New document").click()
    page.get_by_role("dialog").get_by_label("Name").fill("app.yaml")
    confirm(page, "Continue")
    editor(page).fill("host: db1\nlimit: 7x\n")
    page.get_by_label("Inherits").fill("base.yaml")
    page.get_by_text("JSON Schema").click()
    page.get_by_role("textbox", name="Schema").fill(SCHEMA)
    expect(page.get_by_role("list", name="Problems")).to_have_text("Line 2: limit: want integer, but got string")
    expect(button(page, "Review and publish")).to_be_disabled()
    check_accessibility(page)
    screenshot(page, "document-problem")
    editor(page).fill("host: db1\nlimit: 7\n")
    dialog = review(page)
    expect(dialog).to_contain_text(f"inherits: nothing -> {name}/base.yaml")
    dialog.get_by_label("Reason").fill(HOSTILE[:30])
    confirm(page, "Publish")

    publish(server, name, "host: db1\nlimit: 50\n")
    tab(page, "History")
    expect(page.get_by_role("region", name="Version 2")).to_contain_text("limit: 50")
    expect(page.get_by_role("row", name="Version 1")).to_contain_text(HOSTILE[:30])
    screenshot(page, "document-history")
    page.get_by_role("link", name="Version 1").click()
    # A revert names the version that the page shows as current.
    expect(page.get_by_text("Version 2 is current, written")).to_be_visible()
    act(page, "Revert to this")
    expect(page.get_by_text("Version 3 is current, written")).to_be_visible()
    act(page, "Delete")
    api(server, "GET", route(name), status=404)
    act(page, "Undo")
    assert stored(server, name) == "host: db1\nlimit: 7\n"

    page.get_by_role("navigation", name="Breadcrumb").get_by_role("link").click()
    page.get_by_role("searchbox").fill(f"{name} APP")
    expect(page.get_by_role("table").get_by_role("link")).to_have_text([f"{name}/app.yaml"])
    expect(page.get_by_role("row", name="app.yaml")).to_contain_text("version 4")
    screenshot(page, "documents")


def test_a_deletion_names_the_listeners_and_each_way_back_keeps_the_settings(server, document, name):
    def settings():
        source = api(server, "GET", route(name))
        return source["version"]["format"], source["version"]["inherits"], source["schema"]

    api(server, "PUT", at("/v1/configs/base.json", namespace=name), {"content": '{"pool": 2}'})
    publish(server, name, '{"limit": 1}', format="json", inherits=["base.json"], schema=SCHEMA)
    before, page = settings(), document(server)
    button(page, "Delete").click()
    api(server, "GET", route(name, "/content", listener="web-1"))
    expect(page.get_by_role("dialog").get_by_role("list", name="Programs that listen")).to_have_text("1 on web-1")
    check_accessibility(page)
    confirm(page, "Delete")
    act(page, "Undo")
    assert settings() == before

    expect(page.get_by_text("Version 2 is current, written")).to_be_visible()
    act(page, "Delete")
    expect(page.get_by_role("region", name="New version")).to_be_visible()
    editor(page).fill('{"limit": 2}')
    review(page)
    confirm(page, "Publish")
    assert (settings(), stored(server, name)) == (before, '{"limit": 2}')


def test_two_editors_keep_both_changes_and_every_other_byte(server, document, name):
    original = "\ufeffa: 1\r\nb: 2\r\nc: 3\r\nd: 4"
    publish(server, name, original)
    page = document(server)
    editor(page).press("Control+Home")
    page.keyboard.type("z: 0\n")
    page.once("dialog", lambda prompt: prompt.dismiss())
    tab(page, "History")

    # The other change arrives after the page's last poll, so only the server can notice it.
    def overtake(request):
        publish(server, name, original.replace("4", "5"))
        request.continue_()

    dialog = review(page)
    page.route(re.compile(r"/v1/configs/.*by=console"), overtake, times=1)
    button(dialog, "Publish").click()
    expect(dialog).to_contain_text("is at version 2, not 1")
    button(dialog, "Cancel").click()
    button(page, "Merge into my changes").click()
    review(page)
    confirm(page, "Publish")
    assert stored(server, name) == "\ufeffz: 0\r\na: 1\r\nb: 2\r\nc: 3\r\nd: 5"


def test_a_draft_with_a_secret_needs_a_second_user(secured, document, name):
    author = add_user(secured, f"{name}-ann", services=[("write-config,secrets", name, "*")])
    approver = add_user(secured, f"{name}-bob", services=[("write-config", name, "*")])
    publish(secured, name, "limit: 1\n", "root")
    page = document(secured, author)
    act(page, "Require approval")
    expect(button(page, "Waive approval")).to_be_disabled()
    editor(page).fill("limit: 1\nurl: db://${secret:password}\n")
    page.get_by_label("password").fill("hunter\n2")
    expect(review(page, "Save the draft")).to_contain_text("secret password: added")
    confirm(page, "Save the draft")
    expect(page.get_by_placeholder("unchanged")).to_have_value("")
    for label in ("Approve", "Release", "Delete"):
        expect(button(page, label)).to_be_disabled()
    screenshot(page, "document-draft")

    other = document(secured, approver)
    expect(other.get_by_label("password")).to_be_disabled()
    button(other, "Approve").click()
    expect(other.get_by_role("dialog")).to_contain_text("secret password: added")
    check_accessibility(other)
    confirm(other, "Approve")
    button(other, "Release").click()
    button(other, "At once").click()
    confirm(other, "Release")
    assert api(secured, "GET", route(name, "/content", values="true"), user=author)["values"]["url"] == "db://hunter\n2"


def test_a_reader_is_offered_no_change(secured, document, name):
    publish(secured, name, "limit: 1\n", "root")
    page = document(secured, add_user(secured, name, services=[("read-config", name, "*")]))
    expect(editor(page)).to_have_attribute("aria-readonly", "true")
    for label in ("Review and publish", "Require approval", "Delete"):
        expect(button(page, label)).to_be_disabled()
    page.get_by_role("link", name="Access").click()
    expect(page.get_by_role("row", name="read_config")).to_contain_text(f"all documents in the namespace {name}")


def test_a_release_is_steered_and_a_rejected_one_is_taken_back(server, document, connect, name):
    def validate(values):
        if values["limit"] > 100:
            raise ValueError("the limit is too high")

    publish(server, name, "limit: 1\n")
    clients = [connect(server) for _ in range(4)]
    configs = [client.config(f"{name}/app.yaml", document=True, json=True, validator=validate) for client in clients]
    until("all listen", lambda: api(server, "GET", route(name, "/status"))["in_force"] == 4)
    page = document(server)
    expect(page.get_by_text("in force at 4 of 4 listeners")).to_be_visible()
    editor(page).fill("limit: 2\n")
    dialog = review(page)
    button(dialog, "In steps").click()
    dialog.get_by_label("Steps", exact=True).fill("25, 50")
    dialog.get_by_label("Hold").fill("1h")
    screenshot(page, "document-review")
    confirm(page, "Publish")
    expect(page.get_by_text("Version 2 goes to 25% of the listeners")).to_be_visible()
    check_accessibility(page)
    screenshot(page, "document-release")
    for label in ("Pause", "Resume", "Promote"):
        act(page, label)
    expect(page.get_by_text("Version 2 goes to 50% of the listeners")).to_be_visible()
    act(page, "Abort")
    expect(page.get_by_text("Version 2 was aborted")).to_be_visible()
    until("all are back", lambda: [one["limit"] for one in configs] == [1] * 4)

    publish(server, name, "limit: 500\n", plan={"hold": "1h"})
    until("it is rolled back", lambda: not api(server, "GET", route(name))["document"]["releasing"])
    refresh(page)
    expect(page.get_by_role("alert")).to_contain_text(re.compile("Version 3 was rolled back.*the limit is too high"))
    expect(page.get_by_role("row", name="Acceptance")).to_contain_text("Failed")
    expect(page.get_by_role("row", name="Served calls")).to_contain_text("Not checked")

    publish(server, name, "limit: 600\n")
    tab(page, "Listeners")
    expect(page.get_by_role("row", name=re.compile("4 rejects it.*the limit is too high"))).to_have_count(4)
    expect(page.get_by_text("in force at 0 of 4 listeners")).to_be_visible()
    screenshot(page, "document-listeners")


def test_a_release_by_selector_is_promoted_fully_and_a_draft_and_the_document_are_removed(
    server, document, connect, name
):
    publish(server, name, "limit: 1\n")
    configs = [connect(server, zone=zone).config(f"{name}/app.yaml", document=True, json=True) for zone in "abc"]
    until("all listen", lambda: api(server, "GET", route(name, "/status"))["in_force"] == 3)
    page = document(server)
    editor(page).fill("limit: 2\n")
    dialog = review(page)
    button(dialog, "In steps").click()
    dialog.get_by_label("Steps", exact=True).fill("70")
    dialog.get_by_label("First by selector").fill("zone=b")
    confirm(page, "Publish")
    until("the zone has it", lambda: [one["limit"] for one in configs] == [1, 2, 1])
    act(page, "Promote fully")
    until("all have it", lambda: [one["limit"] for one in configs] == [2, 2, 2])

    api(server, "PUT", route(name, draft="true"), {"content": "limit: 3\n"})
    refresh(page)
    for label in ("Discard draft", "Delete", "Purge"):
        act(page, label)
    api(server, "GET", route(name, "/versions"), status=404)
