"""A stored hold keeps the cluster version from rising.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_version_hold_data.py version-hold/NAME.tar.xz
"""

from pathlib import Path

import observe
import pytest

ARCHIVES = sorted(Path(__file__).parent.glob("version-hold/*.tar.xz"))
HELD = 6


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_hold_opens(archive, servers, tmp_path):
    observe.extract(archive, tmp_path)
    server = servers.member("serve", data=tmp_path / "data").start().wait(version=HELD)
    server.until("it has decided", lambda: f"the cluster version stays at {HELD}" in server.output())
    [row] = observe.cli(server.client, "cluster-version")
    assert (row["state"], row["cluster_version"], row["allowed"]) == ("held", HELD, HELD)
    observe.cli(server.client, "cluster-version", "release")
    server.wait()


if __name__ == "__main__":
    with observe.writing_fixture("data"), observe.serving("data", "--max-cluster-version", HELD) as address:
        observe.cli(address, "cluster-version", "hold")
