"""Near the quota, `quorate serve` compacts its oldest history, and only live data stops writes."""

import pytest
from history import QUOTA, assert_history_stops_writes, fill, is_kept, overwrite, put, used
from servers import QUORATE, TIMEOUT, run, until


def test_only_the_oldest_history_goes_under_any_leader(servers):
    members = servers.cluster("serve", 3, "--quota", QUOTA)
    early = overwrite(members[0], 50)
    assert is_kept(members[0], early[0])
    overwrite(members[0], 15)
    leader = until("it warns", lambda: next((one for one in members if "the oldest history" in one.output()), None))
    leader.stop()
    survivor = next(one for one in members if one is not leader).wait()
    overwrite(survivor, 15)
    assert not is_kept(survivor, early[18]) and is_kept(survivor, early[30])
    assert used(survivor) > QUOTA * 0.8


@pytest.mark.parametrize("own", [8 * QUOTA, 0])
def test_the_leader_compacts_for_a_member_with_a_smaller_quota(servers, own):
    leader = servers.start("serve", "--quota", own)
    servers.start("serve", "--quota", QUOTA, "--join", leader.peer)
    revisions = [until("writes continue", lambda: put(leader)) for _ in range(80)]
    until("the history fits", lambda: used(leader) < QUOTA and put(leader))
    assert not is_kept(leader, revisions[0]) and is_kept(leader, revisions[-10])


def test_a_restored_cluster_compacts_by_size_across_its_gap_in_revisions(servers):
    source, restored = servers.start("serve"), servers.member("serve", "--quota", QUOTA)
    revisions = [put(source) for _ in range(50)]
    source.quorate("snapshot", "save", snapshot := servers.directory / "backup.db")
    run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", restored.data, "--bump-revision", 1_000_000_000)
    overwrite(restored.start().wait(), 15)
    assert not is_kept(restored, revisions[0]) and is_kept(restored, revisions[30])


@pytest.mark.parametrize(
    "start",
    [
        ("serve", "--quota", QUOTA, "--auto-compaction-retention", "1h"),
        ("serve", "--quota", QUOTA, "--auto-compaction-mode", "revision", "--auto-compaction-retention", 10_000),
        ("quorate-etcd", "--quota-backend-bytes", QUOTA, "--auto-compaction-retention", "1h"),
    ],
    ids=["period", "revisions", "quorate etcd"],
)
def test_a_retention_gives_way_to_the_quota(servers, start):
    revisions = overwrite(server := servers.start(*start), 80)
    assert not is_kept(server, revisions[0]) and is_kept(server, revisions[-10])


def test_a_cluster_restored_from_etcd_compacts(servers):
    etcd, restored = servers.start("etcd"), servers.member("serve", "--quota", QUOTA)
    etcd.etcdctl("snapshot", "save", snapshot := servers.directory / "etcd.db")
    run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", restored.data)
    assert not is_kept(restored, overwrite(restored.start().wait(), 80)[0])


def test_a_standby_compacts_by_its_own_quota_and_a_late_mirror_catches_up(servers):
    source, small, late = (servers.start("serve", "--quota", quota) for quota in (QUOTA, QUOTA // 2, QUOTA))

    def mirror(to, flag):
        return run(QUORATE, "mirror", "--from", source.url, "--to", to.url, "--request-timeout", TIMEOUT, flag)

    first = put(source)
    mirror(late, "--once")
    for _ in range(8):
        overwrite(source, 10)
        mirror(small, "--once")
        until("it has room", lambda: used(small) <= QUOTA * 0.45 and small.http("/health")[0] == 200)
    assert not is_kept(source, first)
    assert "copying" in mirror(late, "--once").stderr
    for standby in (small, late):
        mirror(standby, "--verify")


def test_live_data_raises_the_alarm_and_deleting_it_is_enough(servers):
    server = servers.start("serve", "--quota", QUOTA)
    fill(server, "live/{}")
    assert "NOSPACE" in server.etcdctl("alarm", "list").stdout
    server.etcdctl("del", "--prefix", "live/")
    until("writes continue", lambda: put(server))


@pytest.mark.parametrize(
    "start",
    [("serve", "--quota", QUOTA, "--auto-compaction-retention", 0), ("quorate-etcd", "--quota-backend-bytes", QUOTA)],
    ids=["retention 0", "quorate etcd"],
)
def test_all_history_is_kept(servers, start):
    assert_history_stops_writes(servers.start(*start))
