"""A member that is far behind catches up by a snapshot or from a longer log, and `status` shows how far it is."""

import json
import os
import signal

from faults import delay_syncs, delayed, seen_by, with_tmpfs
from filling import Store


def test_a_member_waits_for_room_and_needs_no_second_snapshot_after_an_absence(servers):
    def until_health(text):
        def check():
            members = json.loads(leader.quorate("status", "--output", "json").stdout)[0]["cluster"]["members"]
            return next((one for one in members if one["role"] == "learner" and text in one["health"]), None)

        return member.until(f"status says '{text}'", check)

    def fill(megabytes, prefix):
        for number in range(2 * megabytes):
            revision = store.put(b"%s/%d" % (prefix, number), bytes(500_000))
        return revision

    def segments(suffix):
        """Each has 3.5 MiB."""
        return len(list(leader.data.glob(f"wal/*.{suffix}")))

    leader = servers.start("serve")
    store = Store(servers, leader)
    fill(110, b"first")

    (disk := servers.directory / "disk").mkdir()
    *mounting, binary = with_tmpfs(disk, "700m")
    cramped = [*mounting, "sh", "-c", f'fallocate --length 560M {disk}/ballast && exec "$@"', "sh", binary]
    member = servers.member("serve", "--join", leader.peer, "--role", "learner", binary=cramped, data=disk / "data")
    delayed([member])[0].start()
    assert str(member.data) in until_health("no room for the snapshot: free")["catch_up"]["failure"]

    delay_syncs(member, -1)
    (seen_by(member, disk) / "ballast").unlink()
    progress = until_health("catching up: snapshot")["catch_up"]
    assert progress["snapshot_sent_bytes"] < 110e6 < progress["snapshot_total_bytes"] < 120e6
    delay_syncs(member, 0)
    member.wait()
    assert segments("retired") == 0

    member.pause()
    revision = fill(88, b"second")
    leader.until("the log has grown", lambda: store.put(b"tick") and segments("retired") >= 4)
    assert segments("wal") <= 23, "a start reads these"
    member.process.send_signal(signal.SIGCONT)
    leader.until("the log has shrunk", lambda: segments("retired") == 0)
    member.until("it has everything", lambda: until_health("ok")["revision"] >= revision)
    assert Store(servers, member).hash(revision) == store.hash(revision)
    assert member.output().count("installed a snapshot") == 1


def test_history_gives_way_to_a_snapshot_that_does_not_fit_beside_the_old_store(servers):
    def overwrite(megabytes):
        for _ in range(2 * megabytes):
            revision = store.put(b"state", bytes(500_000))
        return revision

    leader = servers.start("serve")
    store, disk, returns = Store(servers, leader), servers.directory / "disk", servers.directory / "returns"
    disk.mkdir()
    # The volume lasts as long as this shell.
    *mounting, binary = with_tmpfs(disk, "950m")
    twice = [*mounting, "sh", "-c", f'"$@"; until [ -e {returns} ]; do sleep 0.1; done; exec "$@"', "sh", binary]
    member = servers.member("serve", "--join", leader.peer, "--role", "learner", binary=twice, data=disk / "data")
    member.start().wait()
    overwrite(480)
    os.kill(member.wait().ready()["pid"], signal.SIGKILL)
    revision = overwrite(150)
    leader.until("the log is trimmed", lambda: store.put(b"tick") and len(list(leader.data.glob("wal/*.wal"))) < 30)
    # A start drops the longer log that is kept for an absent member.
    leader.stop()
    leader.start().wait()

    returns.touch()
    member.until("it has caught up", lambda: "installed a snapshot" in member.output())
    assert "no room for the snapshot" in member.wait().output()
    assert member.etcdctl("get", "state", f"--rev={revision - 100}", "--keys-only").stdout, "the newest history stays"
