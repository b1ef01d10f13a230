"""Policies and their history open from a data directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_policy_data.py policies/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
import quorate
from observe import cli, serving

ARCHIVES = sorted(Path(__file__).parent.glob("policies/*.tar.xz"))
POLICIES = """\
service: shop/*
call: {timeout: 2s}
---
# Kept as written.
service: shop/orders
subsets: {stable: version=1, canary: version=2}
routes: [{name: main, to: [{subset: canary, weight: WEIGHT}, {subset: stable, weight: 90}]}]
rollout: {route: main, subset: canary, steps: [25, 100], hold: 24h}
---
service: shop/deleted
"""


def describe(address):
    histories = {name: cli(address, "policy", "history", f"shop/{name}") for name in ("*", "orders", "deleted")}
    return histories | {
        "current": cli(address, "policy", "get", "shop/orders"),
        "first": cli(address, "policy", "get", "shop/orders", "--revision", "1"),
    }


def apply(address, weight):
    Path("policies.yaml").write_text(POLICIES.replace("WEIGHT", str(weight)))
    return cli(address, "policy", "apply", "policies.yaml", "--by", "fixture")


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_policies_keep_their_history_and_their_revisions_go_on(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    expected = json.loads(Path("expected.json").read_text())
    observe.run(observe.QUORATE, "snapshot", "restore", "snapshot.db", "--data-dir", "restored")
    with serving(directory) as address:
        assert describe(address) == expected
        assert apply(address, 30)["changes"][1]["revision"] == expected["current"]["effective_revision"] + 1
        observe.assert_takes_writes(address)


def write_policies():
    with serving("data") as address:
        apply(address, 10)
        # The store has the state so far, and only the log has the rest.
        cli(address, "defrag")
        apply(address, 20)
        cli(address, "policy", "delete", "shop/deleted", "--by", "fixture")
        with quorate.Client(address, namespace="shop") as client:
            for version in "12":
                client.register("orders", f"127.0.0.1:{version}", version=version, keep=True)
            # A finished rollout leaves a split that does not change any more.
            for command in (["start"], ["promote", "--full"]):
                cli(address, "rollout", *command, "shop/orders", "--by", "fixture")
        cli(address, "snapshot", "save", "snapshot.db")
        return describe(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "snapshot.db", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_policies()))
