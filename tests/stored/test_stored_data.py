"""What a release has stored opens, whole, in this build. Each archive holds what its release read from the data."""

import json
import subprocess
from pathlib import Path

import history
import observe
import pytest
from observe import serving
from write import PEERS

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
        observe.assert_takes_writes(address)
        observe.await_recorded_version("single")
        written = observe.contents(address)
    with serving("single") as address:
        assert observe.contents(address) == written


def test_two_members_of_three_come_up_whole_and_take_writes(expected, servers):
    listening = {name: servers.address() for name in PEERS}
    env = observe.moved_ports({PEERS[name].split(":")[1]: listening[name].split(":")[1] for name in PEERS})
    members = []
    for name in "initial", "joined":
        flags = "--name", name, "--advertise-peer", f"http://{PEERS[name]}"
        member = servers.member("serve", *flags, name=name, data=Path(name).absolute(), peer=listening[name], env=env)
        members.append(member.start().wait(quorum=False))
        # The first has no quorum yet.
        assert observe.identity(member.client) == expected[name]["identity"]
        assert observe.catalog(member.client) == expected[name]["contents"]["catalog"]
    for member in members:
        assert observe.contents(member.wait().client) == expected[member.name]["contents"]
        observe.await_recorded_version(member.data, observe.LOWEST_VERSION)
    for member in members:
        observe.assert_takes_writes(member.client)


@pytest.mark.parametrize("member", ["initial", "joined"])
def test_one_members_directory_recovers_the_cluster(expected, member):
    with serving(member, "--name", member, "--force-new-cluster") as address:
        found, stored = observe.contents(address), expected[member]["contents"]
        # The revision has jumped, and only the newest keys remain of the history.
        ((revision, keys),) = found["history"].items()
        newest = max(stored["history"], key=int)
        assert int(revision) > int(newest) and keys == stored["history"][newest]
        assert found | {"history": None} == stored | {"history": None}
        observe.assert_takes_writes(address)


def test_a_snapshot_restores(expected):
    observe.run(observe.QUORATE, "snapshot", "restore", "snapshot.db", "--data-dir", "restored", "--bump-revision", "0")
    with serving("restored") as address:
        assert observe.contents(address) == expected["single"]["contents"]
        observe.assert_takes_writes(address)


@pytest.mark.parametrize("directory", ["secured", "restored"])
def test_users_and_roles_are_still_enforced(expected, directory):
    if "secured" not in expected:
        pytest.skip("that release has no users")
    observe.run(observe.QUORATE, "snapshot", "restore", "secured.db", "--data-dir", "restored", "--bump-revision", "0")
    with serving(directory) as address:
        with observe.logged_in("root", "root"):
            assert observe.users_and_roles(address) == expected["secured"]["auth"]
            assert observe.history(address) == expected["secured"]["history"]
            observe.assert_takes_writes(address)
        with pytest.raises(subprocess.CalledProcessError):
            observe.etcdctl(address, "get", "alice/key")
        with observe.logged_in("alice", "new"):
            observe.etcdctl(address, "put", "alice/key", "again")
            with pytest.raises(subprocess.CalledProcessError):
                observe.etcdctl(address, "put", "other", "denied")


def test_a_client_cache_is_read(expected):
    assert observe.cached_instances("cache") == expected["cache"]


@pytest.mark.parametrize("expected", [one for one in ARCHIVES if one.name in RELEASED], indirect=True, ids=RELEASED)
def test_history_does_not_stop_the_writes_of_an_old_cluster(expected, servers):
    server = servers.start("serve", "--quota", history.QUOTA, data=Path("single").absolute())
    revisions = history.overwrite(server, 80)
    assert not history.is_kept(server, revisions[0])
