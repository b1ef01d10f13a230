"""Encrypted snapshots and log archives, and rehearsals. `make interop-s3` opens the files with the program age."""

import json

import pytest
from archives import AGE_KEYS, ARCHIVING, archived, identity, put, rejected, restore
from servers import QUORATE, run

FIRST, SECOND = AGE_KEYS
SECRET = "a value that must stay secret"


def test_a_new_leader_continues_an_archive_that_it_cannot_read(servers, tmp_path):
    backups, data, scratch = (tmp_path / name for name in ("backups", "data", "scratch"))
    server = servers.start("serve")
    put(server, "in the snapshot", SECRET)
    doctor = server.quorate("doctor", "--output=json")
    assert "no_backups" in doctor.stderr and "no_backups" not in doctor.stdout

    def restart(keys):
        server.stop()
        server.command[-1] = keys
        return server.start().wait()

    server.command += ["--backup-to", str(backups), *ARCHIVING, "--backup-encrypt-to", ""]
    restart(f"{FIRST},{SECOND}")
    archived(backups, 2)
    archived(backups, put(server, "in the log", SECRET))
    [only] = archived(backups, put(restart(f" {SECOND}\n{FIRST}\n"), "after a restart"))
    assert only["backups"] == 1 and "no_backups" not in server.quorate("doctor").stderr
    server.stop()
    for content in (file.read_bytes() for file in backups.rglob("*") if file.is_file()):
        assert content.startswith(b"age-encryption.org/v1\n") and SECRET.encode() not in content
    assert not list(tmp_path.rglob("*.partial"))
    assert "--identity" in rejected(backups, data)[1]
    assert restore(backups, tmp_path / "early", "--to-revision", 3, *identity(tmp_path, SECOND))["keys"] == 2

    rehearse = [QUORATE, "snapshot", "rehearse", backups, "--scratch-dir", scratch, "--output=json", "--identity=-"]
    [result] = json.loads(run(*rehearse, stdin=f"\ufeff{AGE_KEYS[FIRST]} \r\n").stdout)
    assert (result["reached_revision"], result["keys"]) == (4, 3) and result["duration_ms"] > 0
    log = min(backups.rglob("*-r3-*.log"))
    log.write_bytes(log.read_bytes()[:-1])
    failed = run(*rehearse, stdin=AGE_KEYS[FIRST], check=False)
    assert failed.returncode == 5 and "damaged" in failed.stderr and not list(scratch.iterdir())

    # Other keys get a backup at once, so that no restore needs an old key too.
    assert len(archived(backups, put(restart(SECOND), "after a rotation"))) == 2
    assert "another key" in rejected(backups, data, *identity(tmp_path, FIRST))[1]
    assert restore(backups, data, *identity(tmp_path, SECOND))["keys"] == 4


def test_a_saved_snapshot_can_be_encrypted(servers, tmp_path, monkeypatch):
    server, file, key = servers.start("serve"), tmp_path / "saved.age", identity(tmp_path, FIRST)
    monkeypatch.setenv("TMPDIR", str(tmp_path / "scratch"))
    put(server, "key", SECRET)
    for kind in "native", "etcd":
        saved = server.quorate("snapshot", "save", file, "--format", kind, "--encrypt-to", FIRST).stdout
        assert SECRET.encode() not in file.read_bytes()
        assert run(QUORATE, "snapshot", "status", file, *key).stdout == saved
        assert restore(file, tmp_path / kind, *key)["keys"] == 1
    assert "--identity" in run(QUORATE, "snapshot", "status", file, check=False).stderr
    assert AGE_KEYS[FIRST] not in rejected(file, tmp_path / "data", "--identity", AGE_KEYS[FIRST])[1]
    assert not list((tmp_path / "scratch").iterdir())


@pytest.mark.parametrize(("key", "words"), [("", "public key"), (FIRST[:-1], "age1"), (AGE_KEYS[FIRST], "private")])
def test_a_wrong_public_key_stops_the_server(servers, key, words):
    server = servers.member("serve", "--backup-to", "backups")
    (servers.directory / "keys.toml").write_text(f"backup-encrypt-to = ['{key}']")
    variable = {"QUORATE_BACKUP_ENCRYPT_TO": key}
    for flags, env in (["--backup-encrypt-to", key], {}), (["--config", "keys.toml"], {}), ([], variable):
        ended = run(*server.command, *flags, check=False, cwd=servers.directory, env=env)
        assert ended.returncode == 2 and words in ended.stderr and "SECRET-KEY" not in ended.stderr.upper()
