"""Starts headless Chromium, and opens pages that record whatever must not happen in the console."""

import os
from urllib.parse import urlsplit

from chromium import find_chromium
from servers import ROOT, TIMEOUT

#: A directory with a bundle to test instead of the embedded one, so that a change needs no build of the server.
DIST = os.environ.get("QUORATE_CONSOLE_DIST")
POLICY = (ROOT / "console/src/content-security-policy.txt").read_text().strip()
FLAGS = [
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]


def launch(playwright):
    path = find_chromium()
    assert path, "Chromium is missing: run 'make test-console', or set QUORATE_CHROMIUM to its path"
    return playwright.chromium.launch(executable_path=path, args=FLAGS)


def serve_from_dist(route):
    file = ROOT / DIST / urlsplit(route.request.url).path.removeprefix("/ui/")
    route.fulfill(
        path=file if file.is_file() else ROOT / DIST / "index.html", headers={"Content-Security-Policy": POLICY}
    )


def new_page(context, origin):
    """A page whose attribute `problems` lists script errors, policy violations and requests to other origins."""
    context.set_default_timeout(TIMEOUT * 1000)
    if DIST:
        context.route(f"{origin}/ui/**", serve_from_dist)
    page = context.new_page()
    page.problems = []

    def on_console(message):
        # Chromium logs each response with an error status, which the console is expected to handle.
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            page.problems.append(message.text)

    def on_request(request):
        if not request.url.startswith((f"{origin}/", "data:", "blob:")):
            page.problems.append(f"a request to {request.url}")

    page.on("console", on_console)
    page.on("request", on_request)
    page.on("pageerror", lambda error: page.problems.append(error.stack or error.message))
    return page
