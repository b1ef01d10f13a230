"""No editor loses text without asking, or misreports a save."""

import re

import pytest
from browser import new_page
from console_support import FAST, PASSWORD, add_user, api, as_root, screenshot
from issuer import Issuer, set_up
from key_support import at, put, stored
from playwright.sync_api import expect
from policy_support import DOCUMENT, address, apply, button, confirm
from test_document_pages import editor, publish, review, route
from test_document_pages import stored as stored_document
from test_shell import log_in, menu
from tls_proxy import TlsProxy


def answer(page, is_accepted):
    """Presses Log out, and returns the question."""
    asked = []
    page.once(
        "dialog", lambda prompt: (asked.append(prompt.message), prompt.accept() if is_accepted else prompt.dismiss())
    )
    button(page, "Log out").click()
    return "".join(asked)


def document_at(name):
    return at("/configuration", namespace=name, document="app.yaml")


def policy_editor(page):
    return page.get_by_role("textbox", name=re.compile("^Policy of"))


def test_a_logout_asks_about_a_policys_draft_also_from_another_page(secured, visit, name):
    page = visit(secured, address("policies", name), user="root")
    policy_editor(page).fill("service: orders # mine")
    menu(page).get_by_role("link", name="Cluster").click()
    assert "discard your unsaved changes" in answer(page, False)
    page.go_back()
    expect(policy_editor(page)).to_have_text("service: orders # mine")
    assert answer(page, True)
    expect(button(page, "Log in")).to_be_visible()
    assert page.evaluate("sessionStorage.length + localStorage.length") == 0


def test_a_logout_asks_about_an_edit_in_another_tab(secured, visit, name):
    page = visit(secured, at("/keys", prefix=name, new=1), user="root")
    page.get_by_role("textbox", name="Value").fill("typed")
    other = new_page(page.context, secured.url)
    other.goto("/ui/cluster")
    assert "other tabs" in answer(other, False)
    button(page, "Create").click()
    expect(button(page, "Edit")).to_be_visible()
    other.wait_for_function("() => localStorage.length === 0")
    assert answer(other, False) == ""
    expect(button(page, "Log in")).to_be_visible()


@pytest.fixture(scope="module")
def issuer(module_servers):
    return Issuer(module_servers)


@pytest.fixture(scope="module")
def signing_on(module_servers, issuer):
    return set_up(module_servers.start("serve", *FAST, *issuer.flags))


@pytest.mark.parametrize("is_proxied", [False, True])
def test_an_edit_outlasts_the_end_of_a_single_sign_on(signing_on, issuer, servers, visit, name, is_proxied):
    front = TlsProxy(servers, signing_on) if is_proxied else signing_on
    page = visit(front, at("/keys", prefix=f"dev/{name}", new=1), ignore_https_errors=True)
    button(page, "Use single sign-on").click()
    (value := page.get_by_role("textbox", name="Value")).fill("typed")
    page.problems[:] = [text for text in page.problems if not text.startswith(f"a request to {issuer.url}/")]
    assert [cookie["secure"] for cookie in page.context.cookies()] == [is_proxied]
    assert "discard" in answer(page, False)

    page.evaluate("fetch('/v1/logout', {method: 'POST'})")
    dialog = page.get_by_role("dialog", name="Your login has ended")
    with page.context.expect_page() as opened:
        button(dialog, "Use single sign-on").click()
    expect(dialog).to_have_count(0)
    expect(value).to_have_text("typed")
    if not opened.value.is_closed():
        opened.value.wait_for_event("close")
    button(page, "Create").click()
    expect(button(page, "Edit")).to_be_visible()
    assert answer(page, False) == ""
    expect(button(page, "Log in")).to_be_visible()


def test_an_edit_outlasts_a_new_password_behind_a_proxy(secured, servers, visit, name):
    add_user(secured, name, services=[("write-config", name, "*")])
    page = visit(TlsProxy(servers, secured), document_at(name), ignore_https_errors=True)
    log_in(page, name)
    editor(page).fill("limit: 1\n")
    as_root(secured, "user", "passwd", name, stdin=PASSWORD + "2")
    expect(page.get_by_role("dialog", name="Your login has ended")).to_be_visible()
    log_in(page, name, PASSWORD + "2")
    expect(page.get_by_role("dialog")).to_have_count(0)
    review(page)
    confirm(page, "Publish")
    assert stored_document(secured, name, "root") == "limit: 1\n"


def test_a_documents_edit_outlasts_the_loss_of_a_right(secured, visit, name):
    add_user(secured, name, services=[("write-config", name, "*")])
    publish(secured, name, "limit: 1\n", "root")
    page = visit(secured, document_at(name), user=name)
    editor(page).fill("limit: 2")
    as_root(secured, "user", "revoke-role", name, name)
    expect(page.get_by_role("alert")).to_contain_text("permission_denied")
    as_root(secured, "user", "grant-role", name, name)
    expect(editor(page)).to_have_text("limit: 2")


def test_an_old_draft_undoes_no_newer_version(secured, visit, name):
    text = "a: {}\nb: 0\nc: {}\nd: 0\ne: {}\nurl: ${{secret:password}}\n".format
    publish(secured, name, text(0, 0, 0), "root", secrets={"password": "old"})
    api(secured, "PUT", route(name, draft="true"), {"content": text(1, 0, 0)}, "root")
    publish(secured, name, text(0, 1, 0), "root", secrets={"password": "new"})
    page = visit(secured, document_at(name), user="root")
    editor(page).fill(text(1, 0, 1))
    review(page, "Save the draft")
    confirm(page, "Save the draft")
    api(secured, "POST", route(name, "/actions/release"), {}, "root", status=409)
    expect(button(page, "Release")).to_be_disabled()
    screenshot(page, "document-old-draft")

    button(page, "Merge into the draft").click()
    review(page, "Save the draft")
    confirm(page, "Save the draft")
    button(page, "Release").click()
    button(page, "At once").click()
    confirm(page, "Release")
    values = api(secured, "GET", route(name, "/content", values="true"), user="root")["values"]
    assert [str(values[key]) for key in ("a", "c", "e", "url")] == ["1", "1", "1", "new"]


def test_the_notice_has_all_versions_that_others_have_published(server, visit, name):
    lines = "first: {}\n" + "".join(f"same{number}: 0\n" for number in range(30)) + "second: {}\n"
    publish(server, name, lines.format(0, 0))
    page = visit(server, document_at(name))
    editor(page).press("Control+Home")
    page.keyboard.type("# mine\n")
    publish(server, name, lines.format(1, 0))
    publish(server, name, lines.format(1, 2))
    notice = page.locator(".notice", has_text="Somebody changed this document")
    expect(notice).to_contain_text("second: 2")
    expect(notice).to_contain_text("first: 1")


def lose_response(page, pattern):
    """The server applies the next PUT with this pattern in its address, and the page gets no response."""

    def lose(route):
        if route.request.method != "PUT" or "dry_run" in route.request.url:
            return route.fallback()
        route.fetch()
        return route.abort()

    page.route(re.compile(pattern), lose)


def test_a_save_whose_response_is_lost_counts_as_saved(server, visit, name):
    put(server, name, "old")
    page = visit(server, at("/keys", key=name))
    saved = page.get_by_text("Saved, although")
    lose_response(page, "/v1/(key|policies|configs)")
    button(page, "Edit").click()
    page.get_by_role("textbox", name="Value").fill("new")
    button(page, "Save").click()
    expect(saved).to_be_visible()
    expect(button(page, "Edit")).to_be_visible()
    assert stored(server, name) == (b"new", 0)

    page.goto(at("/ui/keys", prefix=f"{name}/more", new=1))
    page.get_by_role("textbox", name="Value").fill("new")
    button(page, "Create").click()
    expect(button(page, "Edit")).to_be_visible()

    apply(server, name)
    for path, edit, verb in [
        (address("policies", name), lambda: policy_editor(page).fill(DOCUMENT.replace("2s", "3s")), "Apply"),
        (document_at(name), lambda: editor(page).fill("limit: 1\n"), "Publish"),
    ]:
        page.goto(f"/ui{path}")
        edit()
        button(page, f"Review and {verb.lower()}").click()
        confirm(page, verb)
        expect(saved).to_be_visible()
        expect(button(page, "Discard changes")).to_have_count(0)
