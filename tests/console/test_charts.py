"""The charts of a service's traffic."""

import re

from console_support import api, check_accessibility, screenshot
from playwright.sync_api import expect
from policy_support import address, refresh
from servers import until


def test_charts_have_their_figures_as_text_and_show_a_pause_as_zero(server, visit, traffic, name):
    page = visit(server, address("services", name, tab="traffic"))
    expect(page.get_by_text("No calls in the last 5m")).to_be_visible()
    calls = traffic(server, name, "orders", error_rate=0.2)
    path = f"/v1/traffic/orders?namespace={name}"

    def errors(window):
        services = api(server, "GET", f"{path}&window={window}")["services"]
        return sum(row["errors"] for service in services for row in service["rows"])

    until("errors are reported", lambda: errors("1m") > 20)
    calls.stop()
    until("the calls have ended", lambda: not errors("600ms"))
    refresh(page)
    rate = page.get_by_role("figure", name="Rate").get_by_role("img")
    expect(rate).to_have_accessible_name(re.compile(r"^Calls: between 0/s and [1-9].*, last 0/s\. Refused"))
    expect(page.get_by_role("figure", name="Unsuccessful calls")).to_contain_text(re.compile(r"errors [1-9][\d.]*%"))
    expect(page.get_by_role("figure").locator("canvas")).to_have_count(3)
    screenshot(page, "charts")
    page.get_by_text("Show as a table").click()
    expect(page.get_by_role("table", name="Traffic over time")).to_contain_text(re.compile(r"\d ms"))
    check_accessibility(page)
