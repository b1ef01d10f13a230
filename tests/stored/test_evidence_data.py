"""A rollout's stored evidence keeps each side's unsuccessful calls, in a directory and in a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../governance python test_evidence_data.py evidence/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from canary import FAST, Service, apply
from observe import cli, serving
from servers import temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("evidence/*.tar.xz"))


def sides(address):
    evidence = cli(address, "rollout", "status", "shop")["evidence"]
    return {side: evidence[side]["success"] for side in ("canary", "stable")}


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_the_unsuccessful_calls_of_an_ended_rollout_open(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    with serving(directory) as address:
        assert sides(address) == json.loads(Path("expected.json").read_text())
        observe.assert_takes_writes(address)


def write_evidence():
    with temporary_servers() as servers:
        server = servers.start("serve", *FAST, data=Path("data").absolute())
        with Service([server], "shop") as shop:
            # Both sides fail, at different rates, so that a lost or swapped count shows.
            shop.outcome = lambda version, number: ("fail" if number % {"1": 20, "2": 2}[version] == 1 else "ok", 0.001)
            apply(server, shop.document(min_calls=1000))
            shop.keep_calling()
            shop.follow("start")
        cli(server.client, "snapshot", "save", "backup.db")
        return sides(server.client)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_evidence()))
