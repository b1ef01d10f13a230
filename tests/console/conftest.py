"""One browser and three clusters for the whole run. Tests keep apart by using `name` as a namespace or key prefix."""

import contextlib
import itertools
from pathlib import Path

import pytest
import quorate
from browser import launch, new_page
from console_support import FAST, LAPTOP, PASSWORD, PHONE, Traffic, secure, token
from playwright.sync_api import expect, sync_playwright
from servers import TIMEOUT

expect.set_options(timeout=30_000)
numbers = itertools.count(100)


def pytest_collection_modifyitems(config, items):
    # Other suites go first: Playwright's event loop occupies this thread until the run ends.
    items.sort(key=lambda item: item.path.parent == Path(__file__).parent)
    if not (config.getoption("--quick") or config.getoption("--slow")):
        return
    slow = [item for item in items if "chromium" in item.fixturenames and item.path.name != "test_overview.py"]
    left_out = [item for item in items if (item in slow) != config.getoption("--slow")]
    config.hook.pytest_deselected(items=left_out)
    items[:] = [item for item in items if item not in left_out]


@pytest.fixture(scope="session")
def server(session_servers):
    return session_servers.start("serve", *FAST)


@pytest.fixture(scope="session")
def secured(session_servers):
    (key := session_servers.directory / "secrets.key").write_text("ab" * 32)
    return secure(session_servers.start("serve", *FAST, "--secrets-key-file", key))


@pytest.fixture(scope="session")
def cluster(session_servers):
    return session_servers.cluster("serve", 3, *FAST)


@pytest.fixture
def name():
    return f"t{next(numbers)}"


@pytest.fixture(scope="session")
def chromium():
    with sync_playwright() as playwright, contextlib.closing(launch(playwright)) as browser:
        yield browser


@pytest.fixture
def visit(chromium):
    """Opens a path of the console. The test fails if the page has had a problem."""
    pages = []

    def visit(server, path="/", user=None, dark=False, phone=False, **options):
        scheme, size = "dark" if dark else "light", PHONE if phone else LAPTOP
        context = chromium.new_context(base_url=server.url, color_scheme=scheme, viewport=size, **options)
        if user:
            cookie = {"name": "quorate_token", "value": token(server, user), "domain": "127.0.0.1", "path": "/v1"}
            context.add_cookies([cookie | {"httpOnly": True, "sameSite": "Strict"}])
        pages.append(page := new_page(context, server.url))
        page.goto(f"/ui{path}")
        return page

    yield visit
    for page in pages:
        page.context.close()
    assert not [problem for page in pages for problem in page.problems]


@pytest.fixture
def connect():
    """Makes SDK clients, which are closed after the test."""
    with contextlib.ExitStack() as stack:

        def connect(server, user=None, **options):
            login = {"user": user, "password": PASSWORD} if user else {}
            return stack.enter_context(quorate.Client([server.client], request_timeout=TIMEOUT, **login, **options))

        yield connect


@pytest.fixture
def traffic(connect):
    """Starts a service and its caller, which run until the end of the test."""
    with contextlib.ExitStack() as stack:

        def traffic(server, namespace, service, caller="web", instances=3, error_rate=0.0, user=None):
            started = Traffic(connect(server, user, namespace=namespace, caller=caller), service, instances, error_rate)
            stack.callback(started.stop)
            return started

        yield traffic
