"""The quota holds what etcd's holds, and defragmentation returns space without stopping writes."""

import json
import os
import re
import shutil

import grpc
import pytest
from faults import delay_syncs, delayed, seen_by, start, with_tmpfs
from filling import MIB, Store, pb
from history import QUOTA, gauge, is_kept, overwrite
from servers import run, until

RESERVE = 256 * MIB


def status(server):
    return json.loads(server.http("/v3/maintenance/status", "{}")[1])


def until_logged(server, text):
    server.until(f"it logs '{text}'", lambda: text in server.output())


def test_values_of_any_size_use_no_more_of_the_quota_than_in_etcd(servers):
    def growth(kind):
        server = servers.start(kind, "--quota-backend-bytes", 64 << 30)
        store, sizes = Store(servers, server), []
        for size in (0, 10, 500, 1_900, 4_200, 6_000, 8_300, 16_250, 17_000, 500_000):
            store.fill(min(1_000, 2 * MIB // (size + 1)), size, b"%d/" % size)
            # It makes etcd commit.
            store.compact()
            sizes.append(int(status(server)["dbSizeInUse"]))
        return server, [after - before for before, after in zip([0, *sizes], sizes, strict=False)]

    (server, ours), (_, etcds) = growth("quorate-etcd"), growth("etcd")
    assert all(0 < own <= other for own, other in zip(ours, etcds, strict=True)), (ours, etcds)
    assert (gauge(server, "used_bytes"), gauge(server, "quota_bytes")) == (sum(ours), 64 << 30)
    assert not gauge(server, "quota_warning")


def leave_room(server, free):
    disk = seen_by(server, server.data.parent)
    (disk / "ballast").touch()
    length = (disk / "ballast").stat().st_size + shutil.disk_usage(disk).free - free
    run("truncate", "--size", length, disk / "ballast")
    run("fallocate", "--length", length, disk / "ballast")


def hold_defragmentation(server, store):
    """Starts one, whose syncs hang until the next `delay_syncs`."""
    # Only slow at first, because a hung checkpoint would keep it from starting.
    delay_syncs(server, 1000)
    running = store.start_defragmentation()
    server.until("it has a new file", lambda: any(seen_by(server, server.data).glob("store/unfinished-*")))
    delay_syncs(server, -1)
    return running


def test_a_defragmentation_has_room_or_is_refused_or_abandoned(servers):
    (disk := servers.directory / "disk").mkdir()
    options = {"binary": with_tmpfs(disk, "512m"), "data": disk / "data"}
    [server] = delayed([servers.member("serve", **options)])
    store = Store(servers, server.start().wait())
    store.fill(6_000, 2_048)
    store.start_defragmentation().result()
    size = gauge(server, "disk_bytes")

    leave_room(server, RESERVE + size - MIB)
    refusal = store.start_defragmentation().exception()
    missing = int(re.search(r"free at least (\d+) more bytes", refusal.details())[1])
    leave_room(server, RESERVE + size + missing)
    store.start_defragmentation().result()

    running = hold_defragmentation(server, store)
    leave_room(server, RESERVE + size - 2 * MIB)
    delay_syncs(server, 0)
    assert "abandoned, because the disk is nearly full" in running.exception().details()
    assert not any(seen_by(server, server.data).glob("store/unfinished-*"))
    assert store.put(b"after") and "NOSPACE" not in server.output()


def test_free_pages_count_as_room_and_a_defragmentation_may_use_the_reserve(servers):
    (disk := servers.directory / "disk").mkdir()
    server = servers.start(
        "serve", "--auto-compaction-retention", 0, binary=with_tmpfs(disk, "512m"), data=disk / "data"
    )
    store = Store(servers, server)
    for _ in range(40):
        store.fill(16, 65_000)
    server.until("the history is on disk", lambda: gauge(server, "disk_bytes") > 36 * MIB)
    leave_room(server, RESERVE - 4 * MIB)
    until_logged(server, "NOSPACE alarm raised")
    assert is_kept(server, 2)
    server.quorate("compact", "--all")
    until_logged(server, "NOSPACE alarm cleared")
    store.start_defragmentation().result()
    assert store.put(b"after") and gauge(server, "disk_bytes") < 8 * MIB


def churn(store, mebibytes):
    """Overwrites one key. A burst may raise the alarm, which must clear by itself."""
    for _ in range(4 * mebibytes):
        until("a write succeeds", lambda: store.put(b"key", os.urandom(MIB // 4)), 20, ignoring=grpc.RpcError)


@pytest.mark.parametrize("follows", [False, True])
def test_history_never_fills_a_small_volume(servers, follows):
    (disk := servers.directory / "disk").mkdir()
    leader = servers.start("serve") if follows else None
    flags = ["--join", leader.peer] if follows else []
    small = servers.start("serve", *flags, binary=with_tmpfs(disk, "400m"), data=disk / "data")
    churn(Store(servers, leader or small), 200)
    small.until("the history fits", lambda: gauge(small, "used_bytes") < 64 * MIB)


@pytest.mark.parametrize("reads_from", [0, 1], ids=["leader", "follower"])
def test_a_stalled_backup_reader_loses_its_snapshot_and_stops_no_writes(servers, reads_from):
    leader = servers.start("serve", "--quota", "32MiB")
    source = [leader, servers.start("serve", "--quota", "32MiB", "--join", leader.peer)][reads_from]
    churn(store := Store(servers, leader), 26)
    reader = Store(servers, source).maintenance
    next(stalled := reader.Snapshot(pb.SnapshotRequest()))
    churn(store, 30)
    with pytest.raises(grpc.RpcError, match="gave way to a compaction"):
        list(stalled)
    until("the next one works", lambda: list(reader.Snapshot(pb.SnapshotRequest())), ignoring=grpc.RpcError)


def test_a_follower_whose_compaction_lags_raises_no_alarm(servers):
    members = start(delayed([servers.member("serve", "--quota", QUOTA) for _ in range(3)]))
    leader = next(one for one in members if (own := status(one))["leader"] == own["header"]["member_id"])
    follower = next(one for one in members if one is not leader)
    overwrite(leader, 55)
    hold_defragmentation(follower, Store(servers, follower))
    delay_syncs(follower, 1000)
    overwrite(leader, 80)
    assert "NOSPACE" not in follower.output()


def test_a_defragmentation_gives_way_to_a_compaction_near_the_quota(servers):
    [server] = delayed([servers.member("serve", "--quota", "32MiB", "--auto-compaction-retention", 0)])
    store = Store(servers, server.start().wait())
    for _ in range(31):
        store.fill(16, 65_000)
    # The copy syncs after each MiB, and so outlasts two writes.
    delay_syncs(server, 200)
    running = store.start_defragmentation()
    server.until("it has a new file", lambda: any(server.data.glob("store/unfinished-*")))
    store.compact(physical=False)
    delay_syncs(server, 0)
    assert "it delays a compaction" in running.exception().details()
    server.until("the compaction has freed the history", lambda: gauge(server, "used_bytes") < 2 * MIB)


def test_members_return_free_space_in_turn_once_all_are_up(servers):
    members = start(delayed([servers.member("serve", "--auto-defrag-after", "200ms") for _ in range(3)]))
    leader = next(one for one in members if (own := status(one))["leader"] == own["header"]["member_id"])
    others = [one for one in members if one is not leader]
    Store(servers, leader).fill(32 * 16, 65_000, b"freed/")
    leader.stop()
    store = Store(servers, others[0].wait())
    # Free space at the end of the file could go without a defragmentation.
    store.fill(16, 65_000)
    store.kv.DeleteRange(pb.DeleteRangeRequest(key=b"freed/", range_end=b"freed0"))
    store.compact()
    for member in others:
        member.until("it waits", lambda one=member: re.search("defragmentation waits.*does not respond", one.output()))
        assert gauge(member, "disk_bytes") > 24 * MIB and "defragmentation started" not in member.output()

    # Each turn then lasts longer than the members' interval.
    for member in members:
        delay_syncs(member, 50)
    leader.start()
    for member in members:
        until_logged(member, "defragmentation finished")
        assert gauge(member, "disk_bytes") < 8 * MIB
    logs = "".join(member.output() for member in members)
    events = sorted(re.findall(r"(\d{4}-\S+Z).*defragmentation (started|finished)", logs))
    assert [event for _, event in events] == ["started", "finished"] * 3
