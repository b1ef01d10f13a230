"""Snapshots move between etcd and Quorate in both directions. `make interop` runs this file with etcd 3.4 and 3.7."""

import base64
import hashlib
import json
import shutil
from types import SimpleNamespace

import pytest
from servers import QUORATE, TIMEOUT, run, until
from snapshots import FAST_LOGIN, OFFLINE, ROOT_USER, ctl, fill, keys, restore_etcd, restore_quorate, state, status


@pytest.fixture(scope="module")
def source(module_servers):
    """A snapshot of a filled etcd, the stopped member, and what its clients saw."""
    etcd = module_servers.start("etcd", FAST_LOGIN)
    compacted = fill(etcd)
    file = module_servers.directory / "etcd.db"
    etcd.etcdctl(ROOT_USER, "snapshot", "save", file)
    seen = state(etcd, compacted)
    assert seen["is compacted"]
    assert seen["logins"] == [False, True, False, False]
    etcd.stop()
    return SimpleNamespace(file=file, compacted=compacted, state=seen, etcd=etcd)


def contents(directory):
    files = (path for path in directory.rglob("*") if path.is_file())
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in files}


def refusal(server):
    """The message with which a server refuses its data directory."""
    server.log.unlink(missing_ok=True)
    assert server.start().process.wait(TIMEOUT) == 4, server.output()
    return server.output()


def test_a_snapshot_goes_from_etcd_to_quorate_and_back_and_forth_again(servers, source, tmp_path):
    summary = status(source.file)
    expected = source.state["revision"], source.compacted, len(source.state["keys"]), 2
    assert tuple(summary[name] for name in ("revision", "compacted_revision", "keys", "leases")) == expected
    assert summary["written_by"].startswith("etcd 3.")
    quorate = restore_quorate(servers, source.file, kind="quorate-etcd")
    assert state(quorate, source.compacted) == source.state

    root = {"env": {"QUORATE_USER": "root", "QUORATE_PASSWORD": "secret"}}
    quorate.quorate("persistent", "add", "db", "10.1.1.1:5432", **root)
    quorate.quorate("role", "grant-service", "reader", "discover", "db", **root)
    quorate.etcdctl(ROOT_USER, "snapshot", "save", tmp_path / "quorate.db")
    assert json.loads(run(OFFLINE, "snapshot", "status", tmp_path / "quorate.db", "-w=json").stdout)["totalKey"] > 0
    summary = status(tmp_path / "quorate.db")
    assert (summary["written_by"].split()[0], summary["leases"]) == ("quorate", 2)
    (etcd,) = restore_etcd(servers, tmp_path / "quorate.db", "etcd")
    assert state(etcd.start().wait(), source.compacted) == source.state

    # etcd rebalances and copies the pages that Quorate wrote.
    revision = ctl(etcd, "del", "--prefix", "bulk/")["header"]["revision"]
    for command in (f"compact --physical {revision}", "defrag", "user delete by-certificate", "user add new:user"):
        etcd.etcdctl(ROOT_USER, *command.split())
    etcd.etcdctl(ROOT_USER, "snapshot", "save", tmp_path / "again.db")
    again = restore_quorate(servers, tmp_path / "again.db")
    assert keys(again) == keys(etcd)
    assert again.etcdctl(ROOT_USER, "user", "list").stdout.split() == ["app", "new", "root"]
    app = {"env": {"QUORATE_USER": "app", "QUORATE_PASSWORD": "hunter2"}, "check": False}
    until("the persistent instance is back", lambda: "10.1.1.1:5432" in again.quorate("instances", "db", **app).stdout)


def test_serve_saves_for_etcd_on_request_even_a_revision_without_a_write(servers, tmp_path):
    first = servers.start("serve")
    first.quorate("put", "colour", "teal")
    first.quorate("snapshot", "save", tmp_path / "native.db")
    assert (tmp_path / "native.db").read_bytes().startswith(b"quorsnap")
    bumped = restore_quorate(servers, tmp_path / "native.db", "--bump-revision=1000")
    bumped.quorate("snapshot", "save", tmp_path / "etcd.db", "--format=etcd")
    assert not list(tmp_path.glob("*.part"))
    assert status(tmp_path / "etcd.db")["revision"] == 1002
    (etcd,) = restore_etcd(servers, tmp_path / "etcd.db", "etcd")
    assert keys(etcd.start().wait()) == keys(bumped)


def test_etcd_mode_sends_etcds_format_to_etcdctl(servers, tmp_path):
    server = servers.start("quorate-etcd")
    server.etcdctl("snapshot", "save", tmp_path / "etcdctl.db")
    server.quorate("snapshot", "save", tmp_path / "native.db")
    assert not (tmp_path / "etcdctl.db").read_bytes().startswith(b"quorsnap")
    assert (tmp_path / "native.db").read_bytes().startswith(b"quorsnap")
    assert status(tmp_path / "etcdctl.db")["hash"] == status(tmp_path / "native.db")["hash"]


def test_only_the_first_message_of_a_snapshot_has_a_header(servers):
    lines = servers.start("quorate-etcd").http("/v3/maintenance/snapshot", "{}")[1].splitlines()
    first, *_, last = results = [json.loads(line)["result"] for line in lines]
    assert [result for result in results if "header" in result] == [first]
    assert list(last) == ["blob", "version"]


@pytest.mark.parametrize(("asked", "is_native"), [({}, False), ({"quorate-snapshot": "native"}, True)])
def test_a_rust_client_gets_etcds_format_unless_it_asks_for_ours(servers, asked, is_native):
    headers = {"User-Agent": "tonic/0.14.6", **asked}
    lines = servers.start("quorate-etcd").http("/v3/maintenance/snapshot", "{}", headers=headers)[1]
    first = base64.b64decode(json.loads(lines.splitlines()[0])["result"]["blob"])
    assert first.startswith(b"quorsnap") == is_native


def test_three_restored_directories_form_one_cluster_and_stay_intact(servers, source):
    members = restore_etcd(servers, source.file, "quorate-etcd", 3)
    before = [contents(member.data / "member") for member in members]
    for member in members:
        member.start()
    for member in members:
        member.wait()
    assert state(members[2], source.compacted) == source.state
    assert len(ctl(members[0], "member", "list")["members"]) == 3
    login = json.dumps({"name": "root", "password": "secret"})
    token = json.loads(members[0].http("/v3/auth/authenticate", login)[1])["token"]
    assert members[1].http("/v3/kv/put", '{"key": "bmV3"}', headers={"Authorization": token})[0] == 200

    members[0].kill()
    assert ctl(members[0].start().wait(), "get", "new")["count"] == 1
    assert [contents(member.data / "member") for member in members] == before

    # A second import would vote without the writes that the member has acknowledged.
    members[0].kill()
    for path in members[0].data.iterdir():
        if path.name != "member":
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    assert "this member has been part of it" in refusal(members[0])


@pytest.mark.parametrize("leftover", ["store.unfinished", "store"])
def test_an_interrupted_import_starts_over(servers, source, leftover):
    (server,) = restore_etcd(servers, source.file, "quorate-etcd")
    (server.data / "IMPORTED").touch()
    (server.data / leftover).mkdir()
    (server.data / leftover / "store.redb").write_text("half a store")
    assert keys(server.start().wait())[1] == source.state["keys"]


def test_a_restore_with_default_flags_starts_and_a_later_one_is_noticed(servers, source, tmp_path):
    server = servers.member("quorate-etcd")
    server.command += ["--initial-cluster", f"{server.name}={server.peer_url}"]
    run(OFFLINE, "snapshot", "restore", source.file, "--data-dir", server.data)
    ctl(server.start().wait(), "put", "new", "value")
    server.stop()

    # Data that has lost its IDENTITY is not replaced by a new import.
    (server.data / "IDENTITY").rename(tmp_path / "IDENTITY")
    refusal(server)
    (tmp_path / "IDENTITY").rename(server.data / "IDENTITY")

    shutil.rmtree(server.data / "member")
    run(OFFLINE, "snapshot", "restore", source.file, "--data-dir", tmp_path / "second")
    (tmp_path / "second/member").rename(server.data / "member")
    assert "data of etcd that was not imported" in refusal(server)
    shutil.rmtree(server.data / "member")
    assert ctl(server.start().wait(), "get", "new")["count"] == 1


def test_any_other_directory_of_etcd_is_explained_and_left_alone(servers, source):
    (used,) = restore_etcd(servers, source.file, "etcd")
    ctl(used.start().wait(), "put", "only", "in the log")
    live = run(QUORATE, "snapshot", "status", used.data / "member/snap/db", "--skip-hash-check", check=False)
    assert "in use by a running etcd" in live.stderr
    used.kill()
    (fresh,) = restore_etcd(servers, source.file, "serve")
    del fresh.command[-2:]
    assert "start 'quorate etcd' on it" in refusal(fresh)
    for directory in (used.data, source.etcd.data):
        before = contents(directory)
        server = servers.member("quorate-etcd")
        server.command[server.command.index("--data-dir") + 1] = str(directory)
        assert "it is a data directory of etcd" in refusal(server)
        assert f"quorate snapshot restore {directory}/member/snap/db --skip-hash-check" in server.output()
        assert contents(directory) == before


def test_a_database_without_a_hash_is_restored_on_request(servers, source):
    database = source.etcd.data / "member/snap/db"
    refused = run(QUORATE, "snapshot", "status", database, check=False)
    assert (refused.returncode, "pass --skip-hash-check" in refused.stderr) == (2, True)
    assert keys(restore_quorate(servers, database, "--skip-hash-check"))[1] == source.state["keys"]


@pytest.mark.parametrize(
    ("damage", "flags", "message"),
    [
        (lambda file: file[: len(file) // 2], (), "the file is truncated"),
        (lambda file: file[:100], (), "the file is truncated"),
        (lambda file: file.replace(b"yyyy", b"yyzy", 1), (), "checksum mismatch"),
        (lambda file: file[:8192] + b"\xff" * (len(file) - 8192), ("--skip-hash-check",), "has an invalid header"),
    ],
)
def test_a_damaged_snapshot_is_reported_and_restores_nothing(source, tmp_path, damage, flags, message):
    (tmp_path / "damaged.db").write_bytes(damage(source.file.read_bytes()))
    done = run(QUORATE, "snapshot", "restore", "damaged.db", "--data-dir=new", *flags, cwd=tmp_path, check=False)
    assert (done.returncode, message in done.stderr) == (5, True), done.stderr
    assert not (tmp_path / "new").exists()
