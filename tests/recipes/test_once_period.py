"""`quorate once --period`: time zones, and the warnings for a skipped or a repeated run."""

import json
import os
import time
from datetime import datetime

import pytest
from servers import QUORATE, run

DAY = 86400
#: So long that no test runs across the end of a period.
LONG = 10_000 * DAY


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def once(server):
    def fire(name, *flags, check=True, **env):
        line = ["once", name, "--endpoints", server.url, *flags, "--", "printenv", "QUORATE_ONCE_TIME"]
        return run(QUORATE, *line, check=check, env=os.environ | env)

    return fire


def output(done):
    return done.stdout + done.stderr


@pytest.mark.parametrize(("zone", "offset"), [("UTC", 0), ("Asia/Kolkata", 19800), (" etc/gmt+8 ", -8 * 3600)])
def test_a_day_begins_at_midnight_in_the_zone(once, zone, offset):
    before = time.time()
    done = once(f"day{offset}", "--period", "1d", "--time-zone", zone, TZ="Asia/Tokyo")
    scheduled = datetime.fromisoformat(done.stdout.strip().replace("Z", "+00:00")).timestamp()
    assert scheduled in {(now + offset) // DAY * DAY - offset for now in (before, time.time())}
    assert done.stderr == ""


@pytest.mark.parametrize("flags", ["--period=1d --time-zone=Europe/Londn", "--at=1 --time-zone=UTC"])
def test_an_unknown_or_unused_zone_is_a_usage_error(once, flags):
    done = once("invalid", *flags.split(), check=False)
    assert (done.returncode, "--time-zone" in done.stderr) == (2, True)


def test_only_a_period_that_the_previous_firing_completed_gets_a_warning(server, once):
    before = time.time()
    assert once("skipped", "--period", LONG).stdout
    assert output(once("skipped", "--period", LONG)) == ""

    key = "__quorate/once/skipped/started"
    record = json.loads(server.quorate("get", key).stdout)
    assert before - 1 < record["started"] / 1000 < time.time() + 1
    record["started"] -= (LONG - 3600) * 1000
    server.quorate("put", key, json.dumps(record))
    done = once("skipped", "--period", LONG)
    assert (done.stdout, "is skipped" in done.stderr, "--time-zone" in done.stderr) == ("", True, True)


@pytest.mark.parametrize("step", [1, -1])
def test_hosts_with_different_zones_get_a_warning(once, step):
    first, second = [[], ["--time-zone", "Asia/Tokyo"]][::step]
    assert once(f"mixed{step}", "--period", LONG, *first).stderr == ""
    done = once(f"mixed{step}", "--period", LONG, *second)
    assert done.stdout
    assert "may run twice" in done.stderr
