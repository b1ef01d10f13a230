"""Stored silences and the history of alerts open unchanged, from a directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_alert_data.py alerts/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from observe import cli, serving
from servers import until

ARCHIVES = sorted(Path(__file__).parent.glob("alerts/*.tar.xz"))


def describe(address):
    return {"history": cli(address, "alerts", "history"), "silences": cli(address, "alerts", "silences")}


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_silence_and_the_history_open(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    expected = json.loads(Path("expected.json").read_text())
    with serving(directory) as address:
        found = describe(address)
        observe.assert_takes_writes(address)
    assert found["history"] == expected["history"]
    # The silence is deleted once its time is over. The history has it in the same format.
    assert found["silences"] in (expected["silences"], [])


def write_alerts():
    with serving("data", "--traffic-interval", "100ms", "--registry-warm-up", "0s") as address:
        Path("policy.yaml").write_text("{service: shop, alerts: {min_healthy: 1, labels: {team: checkout}}}")
        cli(address, "alerts", "silence", "shop", "--for", "30d", "--by", "ci", "--why", "a move")
        cli(address, "policy", "apply", "policy.yaml")
        until("an alert fires", lambda: cli(address, "alerts"))
        cli(address, "policy", "delete", "shop")
        until("it resolves", lambda: not cli(address, "alerts"))
        cli(address, "snapshot", "save", "backup.db")
        return describe(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_alerts()))
