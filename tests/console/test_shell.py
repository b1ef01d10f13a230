"""The frame around the pages: login, navigation, themes, and what happens when the server is in trouble."""

import re
import ssl

from browser import new_page
from console_support import FAST, HOSTILE, PASSWORD, add_user, as_root, check_accessibility, screenshot
from playwright.sync_api import expect


def log_in(page, user, password=PASSWORD):
    page.get_by_label("User", exact=True).fill(user)
    page.get_by_label("Password", exact=True).fill(password)
    page.keyboard.press("Enter")


def menu(page):
    return page.get_by_role("navigation", name="Main")


def test_a_login_keeps_the_address_and_offers_only_what_the_roles_allow(secured, visit, name):
    user = add_user(secured, name + HOSTILE, services=[("discover", name, "*")])
    page = visit(secured, f"/services?namespace={name}")
    log_in(page, user, "wrong")
    expect(page.get_by_role("alert")).to_contain_text("Wrong user or password")
    check_accessibility(page)
    screenshot(page, "login")

    log_in(page, user)
    expect(page).to_have_title("Services · Quorate")
    assert page.url.endswith(f"/ui/services?namespace={name}")
    expect(page.get_by_role("banner")).to_contain_text(user.replace("\u202e", "\\u{202e}"))
    expect(menu(page).get_by_role("link", name=re.compile("Keys|Audit"))).to_have_count(0)
    # The token outlives its first TTL while it is in use, so the cookie must too.
    assert [(cookie["httpOnly"], cookie["expires"]) for cookie in page.context.cookies()] == [(True, -1)]

    other_tab = new_page(page.context, secured.url)
    other_tab.goto(page.url)
    other_tab.get_by_role("button", name="Log out").click()
    expect(menu(page)).to_have_count(0)
    expect(page.get_by_role("button", name="Log in")).to_be_visible()
    assert page.context.cookies() == []


def test_an_expired_login_keeps_the_page_and_what_was_typed(secured, visit, name):
    add_user(secured, name, services=[("discover", name, "*")])
    page = visit(secured, "/services", user=name)
    search = page.get_by_role("searchbox").first
    search.fill("half typed")
    search.evaluate("(input) => { input.dataset.same = 'element' }")
    as_root(secured, "user", "passwd", name, stdin="another password")

    dialog = page.get_by_role("dialog", name="Your login has ended")
    expect(dialog.get_by_label("Password")).to_be_focused()
    expect(page.locator("header")).to_contain_text("Logged out")
    check_accessibility(page)
    screenshot(page, "login-expired")
    log_in(page, name, "another password")
    expect(dialog).to_be_hidden()
    expect(search).to_have_value("half typed")
    expect(search).to_have_attribute("data-same", "element")


def test_an_unsaved_edit_survives_the_back_button_but_not_a_new_user(secured, visit, name):
    add_user(secured, name)
    page = visit(secured, "/keys", user="root")
    prompts = []
    page.on("dialog", lambda prompt: (prompts.append(prompt.type), prompt.dismiss()))
    page.get_by_role("link", name="New key").first.click()
    value = page.get_by_role("textbox", name="Value")
    value.fill("root's secret")
    address = page.url
    with page.expect_event("dialog"):
        page.evaluate("history.back()")
    expect(page).to_have_url(address)
    expect(value).to_have_text("root's secret")

    page.evaluate("sessionStorage.setItem('draft', 'secret')")
    page.request.post("/v1/login", data={"user": name, "password": PASSWORD, "cookie": True})
    expect(page.get_by_role("banner")).to_contain_text(name)
    expect(page.get_by_text("root's secret")).to_have_count(0)
    assert (prompts, page.evaluate("sessionStorage.length")) == (["confirm"], 0)


def test_a_change_that_fails_after_its_dialog_was_closed_is_reported(server, visit, name):
    server.quorate("put", name, "value")
    page = visit(server, f"/keys?key={name}")
    held = []
    page.route(
        "**/v1/key?*", lambda route: held.append(route) if route.request.method == "DELETE" else route.fallback()
    )
    page.get_by_role("button", name="Delete").click()
    with page.expect_request(lambda request: request.method == "DELETE"):
        page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog")).to_have_count(0)
    held[0].abort()
    expect(page.get_by_text("Delete may have failed: the server did not respond")).to_be_visible()


def test_a_lost_quorum_or_connection_keeps_the_last_data(servers, visit, connect):
    first, second = servers.cluster("serve", 2, *FAST)
    connect(first).register("orders", "127.0.0.1:1", ttl=600)
    page = visit(first, "/services")
    orders, stale = page.get_by_role("link", name="orders"), page.get_by_text("Stale", exact=True)
    expect(orders).to_be_visible()
    expect(stale).to_be_hidden()

    second.kill()
    expect(page.get_by_text("No quorum", exact=True)).to_be_visible()
    expect(orders).to_be_visible()
    screenshot(page, "no-quorum")

    first.kill()
    expect(page.get_by_text("Connection lost")).to_be_visible()
    expect(orders).to_be_visible()
    expect(stale).to_be_visible()
    expect(page.get_by_role("link", name=second.name)).to_have_attribute("href", f"{second.url}/ui/services")
    check_accessibility(page)
    screenshot(page, "connection-lost")

    first.start(), second.start()
    expect(page.get_by_role("banner")).to_contain_text("Live")
    expect(stale).to_be_hidden()


def test_a_chunk_of_an_older_version_asks_for_a_reload(server, visit):
    page = visit(server, "/nothing/here")
    expect(page.get_by_role("heading", name="Page not found")).to_be_visible()
    page.route("**/ui/assets/chunk-*", lambda route: route.fulfill(status=404))
    menu(page).get_by_role("link", name="Locks").click()
    expect(page.get_by_text("A part of the console did not load")).to_be_visible()
    assert all("dynamically imported module" in problem for problem in page.problems)
    page.problems.clear()

    page.unroute("**/ui/assets/chunk-*")
    page.get_by_role("button", name="Reload").click()
    expect(page).to_have_title(re.compile("^Locks"))


def test_the_keyboard_and_the_theme(server, visit):
    page = visit(server, "/services", dark=True)
    expect(page.get_by_role("searchbox").first).to_be_visible()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to the content")).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.get_by_role("main")).to_be_focused()
    page.keyboard.press("/")
    expect(page.get_by_role("searchbox").first).to_be_focused()
    check_accessibility(page)

    page.get_by_role("button", name="Use the light theme").click()
    page.reload()
    expect(page.locator("html")).to_have_attribute("data-theme", "light")


def test_a_phone_has_a_menu(server, visit):
    page = visit(server, "/nothing", phone=True)
    page.get_by_role("button", name="Menu").click()
    check_accessibility(page)
    menu(page).get_by_role("link", name="Cluster").click()
    expect(page).to_have_title("Cluster · Quorate")
    expect(menu(page)).to_be_hidden()


def test_a_client_certificate_replaces_an_expired_login(servers, visit):
    server = servers.member("serve", "--secure", scheme="https").start()
    root = server.data / "root.pem"
    server.until("root has credentials", root.exists)
    tls = ssl.create_default_context(cafile=server.data / "tls/ca.pem")
    tls.load_cert_chain(root)
    server.wait(tls).until("authentication is on", lambda: '"certificate"' in server.http("/v1/me")[1])
    certificate = {"origin": server.url, "certPath": root, "keyPath": root}
    cookie = {"name": "quorate_token", "value": "expired", "domain": "127.0.0.1", "path": "/v1", "secure": True}
    page = visit(
        server,
        "/nothing",
        client_certificates=[certificate],
        ignore_https_errors=True,
        storage_state={"cookies": [cookie]},
    )
    page.get_by_role("button", name="Use a client certificate").click()
    expect(page.get_by_role("banner")).to_contain_text(re.compile("root.?certificate"))
    expect(page.get_by_role("button", name="Log out")).to_be_hidden()
