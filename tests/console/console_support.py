"""Helpers for the console's tests: users, API calls, SDK traffic, the accessibility check and screenshots."""

import contextlib
import json
import os
import random
import threading
from pathlib import Path

import quorate
from servers import ROOT, TIMEOUT

FAST = ("--traffic-interval", "200ms", "--bcrypt-cost", "4")
PASSWORD = "correct horse"
#: Markup, URL syntax and a right-to-left override. Service names allow none of it.
HOSTILE = "<img src=x onerror=alert(1)>/../%2F?a=b#c &\"'\u202egnp.exe"
LAPTOP, PHONE = {"width": 1360, "height": 850}, {"width": 390, "height": 844}
AXE = ROOT / "console/node_modules/axe-core/axe.min.js"


def as_root(server, *arguments, **options):
    """Runs the CLI as root."""
    environment = os.environ | {"QUORATE_USER": "root", "QUORATE_PASSWORD": PASSWORD}
    return server.quorate(*arguments, "--request-timeout", TIMEOUT, env=environment, **options)


def secure(server):
    """Adds the user root and turns authentication on."""
    server.quorate("user", "add", "root", "--request-timeout", TIMEOUT, stdin=PASSWORD)
    server.quorate("auth", "enable", "--request-timeout", TIMEOUT)
    return server


def add_user(server, name, services=(), keys=()):
    """Adds a user with a role of the same name. `services`: (rights, namespace, service); `keys`: (access, prefix)."""
    as_root(server, "role", "add", name)
    for rights, namespace, service in services:
        where = ["--all-namespaces"] if namespace == "*" else ["--namespace", namespace]
        as_root(server, "role", "grant-service", name, rights, service, *where)
    for access, prefix in keys:
        as_root(server, "role", "grant-permission", name, access, prefix, "--prefix")
    as_root(server, "user", "add", name, stdin=PASSWORD)
    as_root(server, "user", "grant-role", name, name)
    return name


def token(server, user):
    return api(server, "POST", "/v1/login", {"user": user, "password": PASSWORD})["token"]


def api(server, method, path, body=None, user=None, status=200):
    """Calls the HTTP API, asserts the status, and returns the parsed response."""
    headers = {"Content-Type": "application/json"}
    if user:
        headers["Authorization"] = f"Bearer {token(server, user)}"
    data = body if body is None or isinstance(body, (str, bytes)) else json.dumps(body)
    actual, text = server.http(path, data, method=method, headers=headers)
    assert actual == status, f"{method} {path}: {actual} {text}"
    return json.loads(text) if text else None


class Traffic:
    """Registers instances of a service, and reports calls to them through the SDK until it is stopped."""

    def __init__(self, client, service, instances, error_rate):
        self.client, self.service, self.error_rate = client, service, error_rate
        self.registrations = [
            client.register(service, f"127.0.0.1:{8001 + n}", version="12"[n % 2], zone="ab"[n % 2], ttl=600)
            for n in range(instances)
        ]
        client.discover(service)
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.call)
        self.thread.start()

    def call(self):
        chance = random.Random(1)
        while not self.stopped.wait(0.05):
            for _ in range(10):
                with contextlib.suppress(quorate.QuorateError):
                    outcome = quorate.Outcome.FAIL if chance.random() < self.error_rate else quorate.Outcome.OK
                    self.client.pick(self.service).report(outcome, latency=chance.lognormvariate(-4.5, 0.5))

    def stop(self):
        self.stopped.set()
        self.thread.join()
        self.client.close()


def check_accessibility(page):
    """Fails on any violation of axe-core's rules, which include WCAG 2.1 AA."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE.read_text())
    violations = page.evaluate("axe.run({resultTypes: ['violations'], preload: false}).then((all) => all.violations)")
    found = [f"{rule['id']}: {node['html']}\n{node['failureSummary']}" for rule in violations for node in rule["nodes"]]
    assert not found, "\n".join(found)


def screenshot(page, name):
    """With QUORATE_SCREENSHOTS=DIR, saves the page in the light theme, in the dark theme, and on a phone."""
    if not (directory := os.environ.get("QUORATE_SCREENSHOTS")):
        return
    for variant, scheme, size in [("dark", "dark", LAPTOP), ("phone", "light", PHONE), ("light", "light", LAPTOP)]:
        page.emulate_media(color_scheme=scheme)
        page.set_viewport_size(size)
        page.locator(f"html[data-theme={scheme}]").wait_for()
        page.screenshot(path=Path(directory, f"{name}-{variant}.png"), full_page=True, caret="initial")
