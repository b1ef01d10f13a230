"""The Schedules page, and the route that finds jobs."""

import json
import os
import socket

from console_support import HOSTILE, PASSWORD, add_user, api, as_root, check_accessibility, screenshot
from key_support import at
from playwright.sync_api import expect
from servers import QUORATE, until


def test_jobs_show_their_schedules_and_runs(server, servers, visit, name):
    job = f"{name}/reports/leap"
    line = ["schedule", "run", job, "0 0 29 2 *", "--time-zone", "Europe/London", "--", "true"]
    replica = servers.spawn("replica", QUORATE, "--endpoints", server.url, *line)
    until("it can be fired", lambda: server.quorate("schedule", "fire", job, check=False).returncode == 0)
    failed = {"outcome": "failed", "host": "web-2", "started": 10**12, "duration_ms": 90_000, "error": HOSTILE}
    server.quorate("put", f"{name}/reports/__quorate/once/leap/done/{10**12:015}", json.dumps(failed))
    server.quorate("put", f"{name}/__quorate/once/older/done/{10**12:015}", '{"token":1}')

    page = visit(server, at("/schedules", prefix=name))
    cells = ["leap", "0 0 29 2 * Europe/London", "1", "in ", "", "succeeded", socket.gethostname()]
    expect(page.get_by_role("row", name="leap").get_by_role("cell")).to_contain_text(cells)
    expect(page.get_by_role("row", name="older")).to_contain_text("succeeded")
    check_accessibility(page)
    screenshot(page, "schedules")
    page.get_by_role("link", name="leap").click()
    cells = ["2001-09", "failed", "web-2", "ago", "1 min 30 s", "<img src=x onerror=alert(1)>"]
    expect(page.get_by_role("row", name="failed").get_by_role("cell")).to_contain_text(cells)
    replica.stop()
    expect(page.get_by_text("No replica is alive")).to_be_visible()
    check_accessibility(page)
    screenshot(page, "schedule")


def test_the_search_is_paged_follows_the_rights_and_survives_any_value(secured, name):
    def found(user="root", **query):
        page = api(secured, "GET", at("/v1/jobs", prefix=f"{name}/", **query), user=user)
        return [job["name"].removeprefix(f"{name}/") for job in page["jobs"]], page["next"]

    as_root(secured, "put", f"{name}/__quorate/once/a/done/{1:015}", "no JSON")
    as_root(secured, "put", f"{name}/a/7/__quorate/once/b/done/no-time", "{}")
    stored = {"id": "1", "when": "never", "zone": "Mars", "since": 0}
    as_root(secured, "put", f"{name}/own/__quorate/once/c/schedule", json.dumps(stored))
    assert found(limit=2) == (["a", "a/7/b"], f"{name}/a/7/b")
    assert found(after=f"{name}/a/7/b") == (["own/c"], None)
    assert found(runs=10**6) == (["a"], f"{name}/a")
    # Only a part of `a` is readable.
    user = add_user(secured, name, keys=[("read", f"{name}/own/"), ("read", f"{name}/__quorate/once/a/done/")])
    assert found(user)[0] == ["own/c"]
    environment = os.environ | {"QUORATE_USER": user, "QUORATE_PASSWORD": PASSWORD}
    listed = json.loads(secured.quorate("schedule", "list", "--output", "json", env=environment).stdout)
    assert [(job["name"], job["next_at_ms"]) for job in listed] == [(f"{name}/own/c", None)]
    assert "unauthenticated" in secured.quorate("schedule", "list", check=False).stderr
