"""The log archive beside scheduled backups, and restores that stop at a revision or a time."""

import contextlib
import datetime
import http.client
import json
import os
import re
import shutil
import signal
import struct
import time

import pytest
from archives import ARCHIVING, archived, put, ranges, rejected, restore
from gateway import b64, call
from servers import QUORATE, ROOT, TIMEOUT, run, until

USAGE, STORAGE, NOT_FOUND = 2, 5, 6


@pytest.fixture
def backups(tmp_path):
    return tmp_path / "backups"


def start(servers, backups, *flags, **options):
    server = servers.start("serve", "--backup-to", backups, *ARCHIVING, *flags, **options)
    archived(backups, 1)
    return server


def logs(backups):
    return sorted(backups.glob("*-log/*.log"))


def metric(server, name):
    return float(re.search(rf"^quorate_backup_{name} (\S+)$", server.http("/metrics")[1], re.MULTILINE)[1])


def moment():
    """A time that is in a later millisecond than all earlier writes, and in an earlier one than all later writes."""
    time.sleep(0.002)
    now = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=-7)))
    time.sleep(0.002)
    return now


def lead(member):
    member.until("it leads", lambda: member.quorate("member", "lead", member.name, check=False).returncode == 0)


def test_a_mistaken_delete_is_undone_through_changes_of_leader(servers, backups, tmp_path):
    members = servers.cluster("serve", 3, "--backup-to", backups, *ARCHIVING)
    for member in members:
        archived(backups, put(member, f"app/{member.name}"))
        lead(member)
    survivor = members[0]
    put(survivor, "app/unarchived")
    members[2].kill()
    lead(survivor)
    survivor.quorate("role", "add", "added-last")
    before = moment()
    deleted = int(
        call(survivor, "kv/deleterange", {"key": b64("app/"), "range_end": b64("app0")})["header"]["revision"]
    )
    expected = json.loads(survivor.etcdctl("endpoint", "hashkv", "--rev", deleted - 1, "-w", "json").stdout)
    [only] = archived(backups, put(survivor, "later"))
    assert (only["backups"], only["ends_at_gap"]) == (1, False)
    assert all(path.stat().st_mode & 0o077 == 0 for path in backups.rglob("*"))
    for member in members:
        member.kill()

    india = before.astimezone(datetime.timezone(datetime.timedelta(hours=5, minutes=30)))
    for number, text in enumerate([before.isoformat(), india.replace(tzinfo=None).isoformat(" ")]):
        reached = restore(backups, tmp_path / f"time{number}", "--to-time", text, env=os.environ | {"TZ": "IST-5:30"})
        assert (reached["revision"], reached["hash"]) == (deleted - 1, expected[0]["HashKV"]["hash"])
        assert reached["reached_at_ms"] <= before.timestamp() * 1000
    assert restore(backups, tmp_path / "latest")["keys"] == 1

    restored = [servers.member("serve") for _ in range(3)]
    cluster = ["--initial-cluster", ",".join(f"{member.name}={member.peer_url}" for member in restored)]
    code, message = rejected(backups, restored[0].data, "--name", restored[0].name, *cluster, "--to-time", "1s ago")
    assert code == USAGE and "--to-time 2" in message
    for member in restored:
        flags = ["--to-revision", deleted - 1, "--bump-revision", 1000, "--mark-compacted"]
        reached = restore(backups, member.data, "--name", member.name, *cluster, *flags)
        assert (reached["reached_revision"], reached["revision"], reached["keys"]) == (deleted - 1, deleted + 999, 4)
        member.command += cluster
        member.start()
    assert "added-last" in restored[0].wait().quorate("role", "list").stdout
    assert "app/unarchived" in restored[1].wait().quorate("get", "app/", "--prefix").stdout


def test_a_revision_is_exact_inside_a_batch(servers, backups, tmp_path):
    server = start(servers, backups)
    with contextlib.ExitStack() as stack:
        clients = [http.client.HTTPConnection(server.client, timeout=TIMEOUT) for _ in range(64)]
        # The requests that wait for a paused server share entries.
        server.pause()
        for number, client in enumerate(clients):
            stack.callback(client.close)
            client.request("POST", "/v3/kv/put", json.dumps({"key": b64(f"k{number}")}))
        server.process.send_signal(signal.SIGCONT)
        assert all(client.getresponse().status == 200 for client in clients)
    archived(backups, 65)
    for revision in (1, 31, 32, 33, 65):
        reached = restore(backups, tmp_path / f"r{revision}", "--to-revision", revision)
        assert (reached["revision"], reached["keys"]) == (revision, revision - 1)
    for target in (["--to-revision", 66], ["--to-time", "10 minutes ago"], ["--to-time", "2999-01-01"]):
        code, message = rejected(backups, tmp_path / "outside", *target)
        assert code == NOT_FOUND and "revisions 1 to 65 (20" in message
    # One backup is restored as it is, unless there is a target.
    [backup] = backups.glob("*.db")
    assert restore(backup, tmp_path / "alone")["revision"] == 1
    assert restore(backup.name, tmp_path / "replayed", "--to-revision", 9, "--standby", cwd=backups)["revision"] == 9
    assert rejected(shutil.copy(backup, tmp_path / "copy.db"), tmp_path / "copied", "--to-revision", 9)[0] == USAGE


def test_a_restore_never_skips_a_damaged_or_missing_file(servers, backups, tmp_path):
    server = start(servers, backups)
    for key in "abc":
        archived(backups, put(server, key))
    server.kill()
    [file] = [file for file in logs(backups) if "-r3-" in file.name][:1]
    content, data = file.read_bytes(), tmp_path / "restored"
    for damaged in (content[:-1], content[:20] + b"x" + content[21:], logs(backups)[-1].read_bytes()):
        file.write_bytes(damaged)
        code, message = rejected(backups, data)
        assert code == STORAGE and file.name in message and "--to-revision 2" in message
    assert restore(backups, tmp_path / "before", "--to-revision", 2)["keys"] == 1

    file.unlink()
    code, message = rejected(backups, data)
    assert code == STORAGE and "--to-revision 2" in message
    assert rejected(backups, data, "--to-revision", 4)[0] == NOT_FOUND
    assert ranges(backups)[0]["ends_at_gap"]
    # The next leader fills the gap from its log.
    server.start().wait()
    archived(backups, 4)
    assert restore(backups, data)["keys"] == 3


def test_a_backup_without_its_start_file_gives_way_to_an_earlier_one(servers, backups, tmp_path):
    server = start(servers, backups, "--backup-interval", "1s")
    until("it has two backups", lambda: len(ranges(backups, "--backups")) > 1)
    put(server, "key")
    until("the write is in a log file", lambda: list(backups.glob("*-log/*-r2-*.log")))
    server.kill()
    for file in [*backups.glob("*-r2.db"), *sorted(backups.glob("*-log/*.start"))[1:]]:
        file.unlink()
    reached = restore(backups, tmp_path / "restored")
    assert (reached["keys"], reached["backup_number"]) == (1, 1)


def test_the_leader_replaces_files_that_have_gone(servers, backups, tmp_path):
    server = start(servers, backups)
    for key in "abc":
        archived(backups, put(server, key))
    next(file for file in logs(backups) if "-r3-" in file.name).unlink()
    archived(backups, 4)
    backups.rename(tmp_path / "away")
    archived(backups, put(server, "d"))
    assert restore(backups, tmp_path / "restored")["keys"] == 4


def test_a_shutdown_archives_the_rest_and_a_restart_continues(servers, backups):
    server = servers.start("serve", "--backup-to", backups, "--backup-log-interval", "1h")
    for key in "ab":
        archived(backups, 1)
        server.until("it archives", lambda: metric(server, "log_last_success_timestamp_seconds"))
        revision = put(server, key)
        server.stop()
        assert [(one["last_revision"], one["backups"]) for one in ranges(backups)] == [(revision, 1)]
        server.start().wait()


def test_old_log_files_go_with_their_backups(servers, backups, tmp_path):
    server = start(servers, backups, "--backup-interval", "1s", "--backup-keep", 2)
    archived(backups, put(server, "old"))
    old = [*backups.glob("*-log/*.start"), *logs(backups)]
    until("they are deleted", lambda: put(server, "new") and not any(file.exists() for file in old))
    server.stop()
    [only] = ranges(backups)
    revision = min(only["first_revision"] + 1, only["last_revision"])
    assert restore(backups, tmp_path / "restored", "--to-revision", revision)["revision"] == revision


def test_an_outage_is_reported_and_a_long_one_leads_to_a_new_backup(servers, backups, tmp_path):
    def lead_to(target):
        (tmp_path / "link").symlink_to(target)
        (tmp_path / "link").replace(backups)

    def outage(write):
        lead_to(os.devnull)
        put(server, "during")
        until("the alert fires", lambda: "log archive" in server.http("/v1/alerts")[1])
        assert "backup_failed" in server.quorate("doctor", "--output=json", check=False).stdout
        assert "log archive" in server.quorate("status").stderr
        write()
        revision = put(server, "last")
        lead_to("stored")
        found = archived(backups, revision)
        until("it resolves", lambda: "BackupFailed" not in server.http("/v1/alerts")[1])
        return found

    def overrun_the_log():
        first = min(server.data.glob("wal/*.wal"))
        for _ in range(90):
            server.quorate("put", "large", "-", stdin="x" * 1_000_000)
        until("the log is purged", lambda: put(server, "tick") and not first.exists())

    (tmp_path / "stored").mkdir()
    lead_to("stored")
    server = start(servers, backups)
    assert len(outage(lambda: None)) == 1
    assert metric(server, "log_failures_total") > 0 == metric(server, "log_gaps_total")
    before, after = outage(overrun_the_log)
    assert metric(server, "log_gaps_total") == 1
    assert metric(server, "last_success_timestamp_seconds") == pytest.approx(after["first_at_ms"] / 1000, abs=0.01)
    assert rejected(backups, tmp_path / "gap", "--to-revision", before["last_revision"] + 1)[0] == NOT_FOUND


def test_clusters_that_share_a_location_are_not_mixed_up(servers, backups, tmp_path):
    server = servers.member("serve", "--backup-to", backups, *ARCHIVING)
    server.command += ["--initial-cluster", f"{server.name}={server.peer_url}"]
    server.start().wait()
    archived(backups, 1)
    for number in range(20):
        put(server, f"first/{number}")
    server.stop()
    # With empty disks it has the same id, and the same terms and indexes.
    shutil.rmtree(server.data)
    server.start().wait()
    until("it has a history of its own", lambda: len(ranges(backups)) == 2)
    put(server, "second")
    server.stop()
    data = tmp_path / "restored"
    for target in ([], ["--to-revision", 2]):
        code, message = rejected(backups, data, *target)
        assert code == USAGE and "several histories" in message
    first = ranges(backups, "--backups")[0]
    assert restore(backups / first["backup"], data, "--to-revision", 6)["keys"] == 5

    servers.start("serve", "--backup-to", backups, data=data)
    until("the restored cluster has a backup", lambda: len(ranges(backups)) == 3)
    code, message = rejected(backups, tmp_path / "which", "--to-revision", 21)
    assert code == USAGE and "--cluster-id" in message
    assert restore(backups, tmp_path / "which", "--to-revision", 21, "--cluster-id", first["cluster"])["keys"] == 20


def test_a_time_is_found_after_the_clock_was_ahead(servers, backups, tmp_path):
    library, offset = tmp_path / "preload.so", tmp_path / "offset"
    run("cc", "-shared", "-fPIC", "-o", library, ROOT / "tests/tests/chaos/preload.c", "-ldl")
    offset.write_bytes(bytes(8))
    server = start(servers, backups, env={"LD_PRELOAD": str(library), "CLOCK_STEP_FILE": str(offset)})
    for seconds in (86_400, 0):
        with offset.open("r+b") as file:
            file.write(struct.pack("q", seconds))
        revision = put(server, f"at/{seconds}")
    before = moment()
    archived(backups, put(server, "later"))
    flags = ["--data-dir", tmp_path / "restored", "--to-time", before.isoformat(), "--output=json"]
    done = run(QUORATE, "snapshot", "restore", backups, *flags)
    assert json.loads(done.stdout)[0]["revision"] == revision and "clock has stepped" in done.stderr
