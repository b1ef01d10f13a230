"""Scheduled backups to a directory. test_backups_in_s3.py has those to S3."""

import json
import re
import shutil

import pytest
from gateway import b64, call
from servers import QUORATE, TIMEOUT, run, until
from snapshots import restore_quorate

FAST = ["--traffic-interval", "200ms"]


def numbers(directory):
    return sorted(int(file.name.split("-")[2]) for file in directory.glob("quorate-*-*-*.db"))


def firing(server):
    return {alert["name"]: alert for alert in json.loads(server.http("/v1/alerts")[1])["alerts"]}


def test_the_newest_backups_are_kept_and_one_restores(servers, tmp_path):
    backups = tmp_path / "backups"
    backups.mkdir()
    other = backups / "quorate-1-00000000-20260101T000000Z-1.txt"
    other.touch()
    server = servers.start("serve", "--backup-to", backups, "--backup-interval", "1s", "--backup-keep", 2)
    server.quorate("put", "greeting", "hello")
    # The next one may have begun before the put.
    wanted = max(numbers(backups), default=0) + 3
    until("old backups are deleted", lambda: (found := numbers(backups)) and found[0] >= wanted - 1 and len(found) == 2)
    server.stop()
    assert other.exists()
    newest = max(backups.glob("*.db"))
    assert newest.stat().st_mode & 0o077 == 0
    assert restore_quorate(servers, newest).quorate("get", "greeting").stdout.split()[-1] == "hello"


def test_the_first_backup_of_a_secure_cluster_restores_as_secure(servers, tmp_path):
    original = servers.member("serve", "--secure", "--backup-unencrypted", "--backup-to", tmp_path / "backups").start()
    first = original.until("a backup is stored", lambda: min(tmp_path.glob("backups/*.db"), default=None))
    restored = servers.member("serve")
    run(QUORATE, "snapshot", "restore", first, "--data-dir", restored.data)
    restored.start().wait(quorum=False)
    assert (restored.data / "root.pem").exists()


@pytest.mark.parametrize("kind", ["serve", "quorate-etcd"])
def test_a_restored_store_that_was_emptied_is_refused(servers, kind):
    servers.start("serve").quorate("snapshot", "save", snapshot := servers.directory / "backup.db")
    restored = servers.member(kind)
    run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", restored.data)
    (restored.data / "store/store.redb").write_bytes(b"")
    for _ in range(2):
        assert restored.start().process.wait(TIMEOUT) != 0
    assert "its restored store is an empty file" in restored.output()


def test_a_cluster_takes_one_backup_and_a_new_leader_continues_the_schedule(servers, tmp_path):
    members = servers.cluster("serve", 3, "--backup-to", tmp_path / "backups", "--backup-log-interval", 0, *FAST)
    until("a backup is stored", lambda: numbers(tmp_path / "backups"))
    for member in members:
        member.quorate("member", "lead", member.name)
        member.until(
            "it has read the schedule",
            lambda member=member: re.search("newest backup in|stored the backup", member.output()),
        )
    assert numbers(tmp_path / "backups") == [1]
    assert not list(tmp_path.glob("backups/*-log"))


def test_alerts_fire_while_backups_fail_and_resolve_with_the_next_one(servers, tmp_path):
    blocked = tmp_path / "backups"
    blocked.touch()
    server = servers.start("serve", "--backup-to", blocked, "--backup-interval", "2s", *FAST)
    until("both fire", lambda: firing(server).keys() >= {"BackupFailed", "BackupLate"})
    assert str(blocked) in firing(server)["BackupFailed"]["summary"]
    server.quorate("alerts", "silence", "*/*", "--alert", "BackupLate", "--for", "1s")
    blocked.unlink()
    until("both resolve", lambda: not firing(server).keys() & {"BackupFailed", "BackupLate"})
    assert numbers(blocked)


def test_an_emptied_cluster_keeps_the_backups_of_its_data(servers, tmp_path):
    backups, server = (
        tmp_path / "backups",
        servers.member("serve", "--backup-interval", "1s", "--backup-keep", 1, *FAST),
    )
    server.command += ["--backup-to", backups, "--initial-cluster", f"{server.name}={server.peer_url}"]
    server.start().wait()
    for number in range(100):
        call(server, "kv/put", {"key": b64(f"k{number}")})
    wanted = max(numbers(backups), default=0) + 2
    until("a backup has the keys", lambda: min(numbers(backups), default=0) >= wanted)
    server.stop()
    last = numbers(backups)[-1]
    shutil.rmtree(server.data)
    server.start().wait()
    until(
        "it has replaced a backup of its own",
        lambda: (found := numbers(backups))[-1] > last + 1 and last + 1 not in found,
    )
    assert last in numbers(backups)
    until("it warns", lambda: "more history" in firing(server).get("BackupFailed", {}).get("summary", ""))


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        (["--backup-keep", "3"], "--backup-to"),
        (["--backup-to", "d", "--backup-keep", "0"], "--backup-keep"),
        (["--backup-to", "d", "--backup-interval", "0"], "--backup-interval"),
        (["--backup-to", "d", "--backup-log-interval", "5ms"], "--backup-log-interval"),
        (["--backup-to", "https://user:hunter2@host/bucket"], "AWS_ENDPOINT_URL"),
        (["--backup-to", "s3://user:hunter2@bucket"], "s3://BUCKET/PREFIX"),
        (["--backup-to", "s3://bucket"], "AWS_ACCESS_KEY_ID"),
        (["--backup-to", "s3:/bucket"], "s3://BUCKET/PREFIX"),
        (["--backup-to", "~/backups"], "whole path"),
    ],
)
def test_wrong_settings_stop_the_server_before_it_creates_anything(tmp_path, flags, words):
    ports = ["--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]
    ended = run(QUORATE, "serve", *ports, *flags, check=False, cwd=tmp_path, env={})
    assert (ended.returncode, list(tmp_path.iterdir())) == (2, [])
    assert words in ended.stderr and "hunter2" not in ended.stderr
