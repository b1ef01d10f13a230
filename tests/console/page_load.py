"""Measures how soon each page is usable on a large server: `make bench-console`."""

import statistics
import tempfile
from pathlib import Path

from browser import launch
from loader import load_registry
from many_keys import load_keys
from playwright.sync_api import sync_playwright
from servers import Servers

RUNS = 5
#: Each page, and a text that appears only with its data.
PAGES = {
    "/": "service-00099",
    "/services": "service-00010",
    "/services?search=9999": "service-09999",
    "/services?namespace=load&service=large": "i-00010",
    "/services?namespace=load&service=large&search=9998": "i-09998",
    "/keys?prefix=load/": "0010/",
    "/keys?prefix=load/flat/": "0000011",
    "/locks": "Nobody holds a lock",
    "/cluster": "this server",
}
#: Runs in the page, so that the figure does not include the driver's delays.
SHOWN_AT = """text => document.querySelector('main')?.textContent.includes(text) && performance.now()"""


def first_load(browser, url, text):
    """Milliseconds from the navigation until the text is shown, with an empty cache."""
    with browser.new_context(bypass_csp=True) as context:
        page = context.new_page()
        page.goto(url, wait_until="commit")
        return page.wait_for_function(SHOWN_AT, arg=text).json_value()


def main():
    with tempfile.TemporaryDirectory() as directory, Servers(Path(directory)) as servers:
        server = servers.start("serve")
        print("Registering 10,000 services, and 10,000 instances of one", flush=True)
        load_registry(server.client)
        print("Putting a million keys", flush=True)
        load_keys(server.url, 1_000_000)
        with sync_playwright() as playwright, launch(playwright) as browser:
            print("median  slowest  page")
            for path, text in PAGES.items():
                times = [first_load(browser, f"{server.url}/ui{path}", text) for _ in range(RUNS)]
                print(f"{statistics.median(times):4.0f} ms {max(times):5.0f} ms  {path}", flush=True)


if __name__ == "__main__":
    main()
