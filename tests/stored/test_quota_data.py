"""Stored quotas open unchanged and are enforced, from a directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_quota_data.py quotas/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from observe import cli, serving
from servers import run

ARCHIVES = sorted(Path(__file__).parent.glob("quotas/*.tar.xz"))


def describe(address):
    return [[one["kind"], one["name"], one["quota"], one["used"]["stored_bytes"]] for one in cli(address, "quota")]


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_quotas_open(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    with serving(directory) as address:
        rejected = run(observe.QUORATE, "put", "shop/b", "value", "--endpoints", address, check=False)
        assert "quota of namespace shop" in rejected.stderr
        assert describe(address) == json.loads(Path("expected.json").read_text())
        observe.assert_takes_writes(address)


def write_quotas():
    with serving("data") as address:
        limits = ["--instances", "1", "--stored-bytes", "20", "--leases", "3", "--watches", "4"]
        lists = ["--users", "ci,web", "--prefixes", "shop/,cart/"]
        cli(address, "quota", "set", "namespace", "shop", *limits, *lists, "--why", "a new team")
        cli(address, "quota", "set", "user", "batch", "--requests-per-second", "5", "--leases", "0")
        cli(address, "put", "shop/a", "value")
        cli(address, "snapshot", "save", "backup.db")
        return describe(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_quotas()))
