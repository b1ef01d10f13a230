"""A stored hold at cluster version 6 does not keep the cluster there.

To write the fixture, with release 0.5.0:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_version_hold_data.py version-hold/NAME.tar.xz
"""

from pathlib import Path

import observe
import pytest
from servers import temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("version-hold/*.tar.xz"))


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_hold_below_the_lowest_cluster_version_is_ignored(archive, servers, tmp_path):
    observe.extract(archive, tmp_path)
    server = servers.start("serve", data=tmp_path / "data")
    observe.assert_takes_writes(server.client)
    assert [row["cluster_version"] for row in observe.cli(server.client, "cluster-version")] == [observe.LOWEST_VERSION]
    observe.await_recorded_version(server.data, observe.LOWEST_VERSION)
    observe.cli(server.client, "cluster-version", "release")
    observe.await_recorded_version(server.data)


if __name__ == "__main__":
    with observe.writing_fixture("data"), temporary_servers() as owner:
        held = owner.member("serve", "--max-cluster-version", 6, data=Path("data").absolute())
        observe.await_recorded_version(held.start().wait().data, 6)
        held.quorate("cluster-version", "hold")
