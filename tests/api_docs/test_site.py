"""The site that `make site` builds works in a browser, and requests nothing from another host."""

import contextlib
import functools
import re
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
from browser import launch, new_page
from playwright.sync_api import sync_playwright
from servers import ROOT


@pytest.fixture(scope="module")
def origin():
    handler = functools.partial(SimpleHTTPRequestHandler, directory=ROOT / "target/site")
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(scope="module")
def chromium():
    with sync_playwright() as playwright, contextlib.closing(launch(playwright)) as browser:
        yield browser


@pytest.fixture
def page(chromium, origin):
    """The home page. The test fails after a script error, a failed request or a request to another host."""
    with contextlib.closing(chromium.new_context(viewport={"width": 1400, "height": 1000})) as context:
        page = new_page(context, origin)

        def on_failure(request):
            # Leaving a page aborts its downloads.
            if request.failure != "net::ERR_ABORTED":
                page.problems.append(f"{request.failure}: {request.url}")

        context.on("requestfailed", on_failure)
        context.on("response", lambda got: got.status >= 400 and page.problems.append(f"{got.status}: {got.url}"))
        page.goto(origin)
        yield page
        assert page.problems == []


def navigate(page, section, title):
    navigation = page.locator(".md-nav--primary")
    navigation.locator("label.md-nav__link", has_text=section).click()
    navigation.get_by_role("link", name=title, exact=True).click()


def test_the_navigation_leads_to_a_page_with_its_charts(page):
    navigate(page, "Evaluating Quorate", "Benchmarks")
    page.wait_for_url("**/docs/benchmarks.html")
    widths = page.locator("article img").evaluate_all("images => images.map(image => image.naturalWidth)")
    assert widths and all(widths)


def test_search_leads_to_a_section(page):
    page.get_by_placeholder("Search").press_sequentially("fencing token")
    page.locator(".md-search-result__link", has_text="Use a fencing token").click()
    page.wait_for_url(re.compile(r"/docs/guides/locks-and-elections\.html.*#use-a-fencing-token$"))


def test_search_finds_a_flag(page):
    page.get_by_placeholder("Search").press_sequentially("--join-or-bootstrap")
    page.locator(".md-search-result__link[href*='reference/configuration.html']").first.wait_for()


@pytest.mark.parametrize(("title", "directory"), [("Python", "python"), ("Node.js", "node"), ("C and C++", "c")])
def test_the_navigation_leads_to_an_api_reference(page, title, directory):
    navigate(page, "API references", title)
    page.wait_for_url(f"**/api/{directory}/*.html")
    page.get_by_text(re.compile("quorate", re.IGNORECASE)).locator("visible=true").first.wait_for()


def test_the_index_links_to_an_api_reference(page, origin):
    page.goto(f"{origin}/docs/index.html")
    page.get_by_role("link", name="target/api/node").click()
    page.wait_for_url("**/api/node/index.html")


def test_a_link_to_a_source_file_shows_the_file(page, origin):
    page.goto(f"{origin}/examples/index.html")
    page.locator("article a[href*='orders.py']").first.click()
    page.wait_for_url("**/orders.py.html")
    assert page.locator("article pre code").text_content() == (ROOT / "examples/shop/orders.py").read_text()
