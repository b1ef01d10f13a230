"""Stored rollouts, their splits and alerts open unchanged, from a directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_rollout_data.py rollouts/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from observe import cli, serving
from servers import until

ARCHIVES = sorted(Path(__file__).parent.glob("rollouts/*.tar.xz"))
POLICY = """
service: shop
subsets: {stable: zone=a, canary: zone=b}
routes: [{name: main, to: [{subset: canary, weight: 0}, {subset: stable, weight: 100}]}]
rollout: {route: main, subset: canary, steps: [5, 25, 100], slow: 300ms}
alerts: {min_healthy: 2, for: 0s, labels: {team: checkout}}
"""
BOUNDS = "slow: 300ms, max_error_rate: 1%, max_latency: 1s, max_status_rate: {404: 2%}"
# They are not stored.
COMPUTED = ("warnings", "rollback_score")


def describe(address):
    alerts = [alert for alert in cli(address, "alerts") if alert["name"] == "ServiceTooFewInstances"]
    return {"rollout": cli(address, "rollout", "status", "shop"), "alerts": alerts}


def assert_has(found, expected):
    """A later release may show further fields."""
    if isinstance(expected, dict):
        for name in expected.keys() - COMPUTED:
            assert_has(found[name], expected[name])
    else:
        assert found == expected


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_rollout_and_an_alert_open_and_the_split_still_matches_its_file(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    # The canary is a persistent instance, so the paused rollout stays as it is.
    with serving(directory) as address:
        Path("policy.yaml").write_text(POLICY + "call: {timeout: 1s}")
        cli(address, "policy", "apply", "policy.yaml")
        assert_has(describe(address), json.loads(Path("expected.json").read_text()))
        observe.assert_takes_writes(address)


def write_rollout():
    with serving("data", "--traffic-interval", "100ms") as address:
        Path("policy.yaml").write_text(POLICY.replace("slow: 300ms", BOUNDS))
        cli(address, "persistent", "add", "shop", "127.0.0.1:2", "--zone", "b")
        until("the instance is listed", lambda: cli(address, "instances", "shop"))
        cli(address, "policy", "apply", "policy.yaml")
        for action in ("start", "promote", "pause"):
            cli(address, "rollout", action, "shop", "--by", "ci", "--why", "release 2")
        until("an alert fires", lambda: describe(address)["alerts"])
        cli(address, "snapshot", "save", "backup.db")
        return describe(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_rollout()))
