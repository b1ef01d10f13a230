"""The frame around the pages."""

from console_support import add_user, check_accessibility, screenshot
from playwright.sync_api import expect


def test_an_unknown_address_leads_back_to_the_overview(secured, visit, traffic, name):
    add_user(secured, name, services=[("discover", name, "*")], keys=[("read", "/a/")])
    traffic(secured, name, "orders", user="root", error_rate=0.5)
    page = visit(secured, "/nothing/here", user=name)
    expect(page.get_by_role("heading", name="Page not found")).to_be_visible()
    check_accessibility(page)
    screenshot(page, "not-found")
    page.get_by_role("link", name="Go to the overview").click()
    expect(page).to_have_title("Overview · Quorate")
