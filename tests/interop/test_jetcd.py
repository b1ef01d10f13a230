"""The Java client jetcd. The same program runs against etcd, which shows that its expectations are etcd's."""

from pathlib import Path

import pytest
from servers import TIMEOUT, TOOLS, run


@pytest.mark.parametrize("kind", ["etcd", "quorate-etcd", "serve"])
def test_jetcd(servers, kind):
    urls = [member.url for member in servers.cluster(kind, 3)]
    scenario = Path(__file__).with_name("jetcd") / "Scenario.java"
    done = run("java", "-XX:TieredStopAtLevel=1", "-cp", TOOLS / "jetcd/*", scenario, *urls, timeout=3 * TIMEOUT)
    assert done.stdout.split() == ["keys", "watches", "leases", "locks", "elections", "maintenance", "auth"]
