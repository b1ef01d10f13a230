"""What a release has stored opens, whole, in this build. Each archive holds what its release read from the data."""

import json
import subprocess
from pathlib import Path

import history
import observe
import pytest
from observe import serving
from servers import temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("*.tar.xz"))
assert ARCHIVES
RELEASED = ["6ea089f.tar.xz", "cluster-version-4.tar.xz"]


@pytest.fixture(params=ARCHIVES, ids=lambda archive: archive.name)
def expected(request, tmp_path, monkeypatch):
    """Unpacks an archive into the working directory."""
    monkeypatch.chdir(tmp_path)
    observe.extract(request.param)
    return json.loads(Path("expected.json").read_text())


def test_a_single_members_directory_opens_and_takes_writes(expected):
    with serving("single") as address:
        assert observe.contents(address) == expected["single"]["contents"]
        assert observe.identity(address) == expected["single"]["identity"]
        observe.etcdctl(address, "put", "new", "value")
        written = observe.contents(address)
    with serving("single") as address:
        assert observe.contents(address) == written


@pytest.mark.parametrize("member", ["initial", "joined"])
def test_a_cluster_members_directory_opens(expected, member):
    # The other members are down, so only a new cluster can commit the end of the log.
    with serving(member, "--name", member, quorum=False) as address:
        assert observe.identity(address) == expected[member]["identity"]
        assert observe.catalog(address) == expected[member]["contents"]["catalog"]
    with serving(member, "--name", member, "--force-new-cluster") as address:
        assert observe.contents(address) == expected[member]["contents"]


def test_a_snapshot_restores(expected):
    observe.run(observe.QUORATE, "snapshot", "restore", "snapshot.db", "--data-dir", "restored")
    with serving("restored") as address:
        assert observe.contents(address) == expected["single"]["contents"]


@pytest.mark.parametrize("directory", ["secured", "restored"])
def test_users_and_roles_are_still_enforced(expected, directory):
    if "secured" not in expected:
        pytest.skip("that release has no users")
    observe.run(observe.QUORATE, "snapshot", "restore", "secured.db", "--data-dir", "restored")
    with serving(directory) as address:
        with observe.logged_in("root", "root"):
            assert observe.users_and_roles(address) == expected["secured"]["auth"]
            assert observe.history(address) == expected["secured"]["history"]
        with pytest.raises(subprocess.CalledProcessError):
            observe.etcdctl(address, "get", "alice/key")
        with observe.logged_in("alice", "new"):
            observe.etcdctl(address, "put", "alice/key", "again")
            with pytest.raises(subprocess.CalledProcessError):
                observe.etcdctl(address, "put", "other", "denied")


def test_a_client_cache_is_read(expected):
    assert observe.cached_instances("cache") == expected["cache"]


@pytest.mark.parametrize("expected", [one for one in ARCHIVES if one.name in RELEASED], indirect=True, ids=RELEASED)
def test_an_upgraded_cluster_compacts_near_its_quota_only_if_it_asks(expected):
    with temporary_servers() as servers:
        server = servers.member("serve", "--quota", history.QUOTA, data=Path("single").absolute())
        history.assert_history_stops_writes(server.start().wait())
        server.stop()
        server.command += ["--auto-compaction-retention", "quota"]
        server.start().wait(quorum=False)
        until("writes continue", lambda: history.put(server), ignoring=AssertionError)
