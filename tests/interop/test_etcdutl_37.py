"""What only a recent etcdutl does with snapshots. tests/etcd/test_snapshots.py has the rest."""

import json

import pytest
from servers import ETCDUTL, run
from snapshots import FAST_LOGIN, ROOT_USER, ctl, fill, keys, restore_etcd


@pytest.fixture(scope="module", params=["etcd", "quorate-etcd"])
def source(module_servers, request):
    server = module_servers.start(request.param, FAST_LOGIN)
    fill(server)
    file = module_servers.directory / f"{request.param}.db"
    server.etcdctl(ROOT_USER, "snapshot", "save", file)
    return file, *keys(server)


def test_status_counts_the_keys(source):
    file, revision, expected = source
    status = json.loads(run(ETCDUTL, "snapshot", "status", file, "-w=json").stdout)
    assert (status["revision"], status["totalKey"]) == (revision, len(expected))


def test_a_snapshot_has_the_storage_version_unless_it_is_saved_for_any_etcd(servers, tmp_path):
    def version(save, name, *flags):
        save("snapshot", "save", tmp_path / name, *flags)
        return json.loads(run(ETCDUTL, "snapshot", "status", tmp_path / name, "-w=json").stdout)["version"]

    server = servers.start("quorate-etcd")
    assert version(server.etcdctl, "current.db") == "3.7.0"
    assert version(server.quorate, "any.db", "--format=etcd") == ""
    server.etcdctl("downgrade", "enable", "3.6")
    assert version(server.etcdctl, "downgraded.db") == "3.6.0"


def test_a_bumped_restore_starts_compacted_at_the_new_revision(servers, source):
    file, revision, expected = source
    members = restore_etcd(servers, file, "quorate-etcd", 3, "--bump-revision=1000000000", "--mark-compacted")
    for member in [member.start() for member in members]:
        assert keys(member.wait()) == (revision + 10**9, expected)
    assert "compacted" in members[0].etcdctl(ROOT_USER, "get", "large", "--rev", revision, check=False).stderr
    assert ctl(members[0], "put", "new", "value")["header"]["revision"] == revision + 10**9 + 1


def test_a_restore_with_its_log_elsewhere_is_imported(servers, source, tmp_path):
    file, revision, expected = source
    (server,) = restore_etcd(servers, file, "quorate-etcd", 1, f"--wal-dir={tmp_path}/log")
    server.command.append(f"--wal-dir={tmp_path}/log")
    assert keys(server.start().wait()) == (revision, expected)
