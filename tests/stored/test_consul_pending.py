"""Consul changes that waited for a quorum are stored by a later release, and a damaged one stops the start.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../frontends \\
    python test_consul_pending.py consul-pending/NAME.tar.xz
"""

import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import pytest
from observe import QUORATE, TIMEOUT, assert_takes_writes, cli, serving
from servers import Servers, until
from test_consul_data import consul_client

ARCHIVES = sorted(Path(__file__).parent.glob("consul-pending/*.tar.xz"))


@pytest.fixture(params=ARCHIVES, ids=lambda archive: archive.name)
def data(request, tmp_path):
    with tarfile.open(request.param) as files:
        files.extraction_filter = getattr(tarfile, "data_filter", None)
        files.extractall(tmp_path)
    return tmp_path / "data"


def test_the_changes_are_stored_when_the_member_recovers_the_cluster(data):
    (data / "consul-pending/.quorate-0123").write_text("an interrupted write")
    with serving(data, "--force-new-cluster") as address:
        until("the files are gone", lambda: not any((data / "consul-pending").iterdir()))
        found = {one["id"]: one for one in cli(address, "persistent", "list")}
        assert_takes_writes(address)
    assert {name: one["address"] for name, one in found.items()} == {
        "paused": "127.0.0.1:1",
        "moved": "127.0.0.1:2",
        "new": "127.0.0.1:3",
    }
    assert found["paused"]["status"] == "draining"


def test_the_changes_stay_in_force_while_they_cannot_be_stored(data):
    with consul_client(data, "--force-new-cluster", "--max-persistent-instances", "2") as (client, _):
        until("some changes are stored", lambda: len(list((data / "consul-pending").iterdir())) < 4)
        client.agent.check.ttl_pass("service:new")
        services = [entry["Service"] for entry in client.health.service("web", index="1", passing=True)[1]]
    assert [(one["ID"], one["Port"], one["Tags"]) for one in services] == [("moved", 2, []), ("new", 3, ["b", "a"])]
    assert any((data / "consul-pending").iterdir())


@pytest.mark.parametrize(("offset", "code", "why"), [(0, 5, "damaged"), (9, 4, "newer release"), (-1, 5, "damaged")])
def test_a_file_that_cannot_be_read_is_named_and_kept(data, offset, code, why):
    file = min((data / "consul-pending").iterdir())
    content = bytearray(file.read_bytes())
    content[offset] ^= 1
    file.write_bytes(content)
    listen = ["--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]
    command = [QUORATE, "serve", "--data-dir", data, *listen]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == code and file.name in done.stderr and why in done.stderr, done.stderr
    assert file.read_bytes() == content


def write_changes(output, scratch):
    from consul_support import agents

    with Servers(scratch) as servers:
        one, *others = agents(servers, 3, "--registry-warm-up", "1s")
        for name in ("moved", "gone", "paused"):
            one.register({"Name": "web", "ID": name, "Port": 1})
        for other in others:
            other.server.kill()
        until("the quorum is lost", lambda: one.get("status/leader") == "")
        one.register({"Name": "web", "ID": "moved", "Port": 2})
        one.register({"Name": "web", "ID": "new", "Port": 3, "Tags": ["b", "a"], "Check": {"TTL": "10m"}})
        one.put("service/deregister/gone")
        one.put("service/maintenance/paused?enable=true&reason=upgrade")
        one.server.kill()
        output.add(one.server.data, "data")


if __name__ == "__main__":
    with tarfile.open(sys.argv[1], "w:xz") as archive, tempfile.TemporaryDirectory() as directory:
        write_changes(archive, Path(directory))
