"""A member with a hung, slow or full disk does not stop the others, and is named. A join outlasts a leader."""

import contextlib
import json
import os
import re
import signal

import pytest
import quorate
from canary import FAST, cli, leader_of
from faults import alert, delay_syncs, delayed, put, seen_by, start, with_tmpfs
from servers import run, until


@pytest.fixture
def delayable(servers):
    return start(delayed([servers.member("serve", *FAST) for _ in range(3)]))


@pytest.fixture
def fillable(servers):
    """Each member has a file system of its own, with a little more than the reserve."""
    disk = servers.directory / "disk"
    disk.mkdir()
    options = {"binary": with_tmpfs(disk, "310m"), "data": disk / "data"}
    return start([servers.member("serve", *FAST, "--name", name, name=name, **options) for name in "abc"])


def ballast(member):
    return seen_by(member, member.data.parent) / "ballast"


def fill(member):
    run("fallocate", "--length", "56M", ballast(member))


def status(member):
    return json.loads(member.http("/v3/maintenance/status", "{}")[1])


def leader_and_others(members):
    leader = leader_of(members)
    return leader, [member for member in members if member is not leader]


def until_replaced(leader, others):
    """Keeps writing, because an idle disk shows no fault."""
    sick = status(leader)["header"]["member_id"]
    until("another leads", lambda: put(others[0]) and status(others[0]).get("leader", sick) != sick)


def finding(member, code):
    def find():
        findings = json.loads(member.quorate("doctor", "--output", "json", check=False).stdout)
        return next((one["problem"] for one in findings if one["code"] == code), None)

    return until(f"doctor finds {code}", find)


def test_a_leader_whose_disk_hangs_stands_aside_and_returns(delayable):
    sick, others = leader_and_others(delayable)
    endpoints = [member.client for member in delayable]
    with contextlib.ExitStack() as held:
        # One holder starts at each member, and one knows only the sick member.
        lists = [endpoints[n:] + endpoints[:n] for n in range(3)] + [sick.client]
        clients = [held.enter_context(quorate.Client(one)) for one in lists]
        guards = [held.enter_context(client.lock(f"job-{n}", ttl=8)) for n, client in enumerate(clients)]
        healthy = len(sick.output())
        delay_syncs(sick, -1)
        until_replaced(sick, others)
        until("it rejects writes", lambda: "no leader" in put(sick)[1])
        until("it is cut off", lambda: "no leader: " in sick.output()[healthy:])
        # It ends after the locks would have, without renewals.
        lease = json.loads(others[0].http("/v3/lease/grant", '{"TTL": 8}')[1])["ID"]
        renewal = json.dumps({"ID": lease})
        until("it passes renewals on", lambda: '"TTL":"8"' in sick.http("/v3/lease/keepalive", renewal)[1])
        assert sick.http("/readyz")[0] == 503
        assert str(sick.data) in finding(others[0], "disk_hung")
        assert f"the disk of {sick.data}" in cli(others[0], "status").stdout
        assert str(sick.data) in until("the alert fires", lambda: alert(others[0], "ServerDiskHung"))
        until("a lease expires", lambda: lease not in others[0].http("/v3/lease/leases", "{}")[1])
        assert not any(guard.lost.is_set() for guard in guards)
        assert "voters is unreachable" not in sick.output()[healthy:]
        delay_syncs(sick, 0)
        until("it writes again", lambda: put(sick)[0] == 200)
    until("the alert resolves", lambda: not alert(others[0], "ServerDiskHung"))


def test_a_follower_whose_disk_hangs_forwards_renewals_while_there_is_a_leader(delayable):
    leader, (sick, other) = leader_and_others(delayable)
    delay_syncs(sick, -1)
    until("it stands aside", lambda: put(leader) and "the disk hangs" in sick.output())
    until("it is cut off", lambda: "no leader: " in sick.output())
    lease = json.loads(leader.http("/v3/lease/grant", '{"TTL": 600}')[1])["ID"]
    headers = {"Grpc-Metadata-hasleader": "true"}
    assert "no leader" in sick.http("/v3/kv/range", '{"key": "YQ==", "serializable": true}', headers=headers)[1]

    def renew():
        return sick.http("/v3/lease/keepalive", json.dumps({"ID": lease}), headers=headers)[1]

    until("it forwards a renewal", lambda: '"TTL":"600"' in renew())
    assert "no leader: this member waits for its own disk" in sick.output()
    leader.kill()
    other.kill()
    until("it has no leader for renewals either", lambda: "no leader" in renew())


def test_a_slow_leader_hands_over_only_to_a_faster_member(delayable):
    for member in delayable:
        delay_syncs(member, 300)
    slow, others = leader_and_others(delayable)
    until("it finds its disk slow", lambda: put(slow) and "is slow" in slow.output())
    for _ in range(3):
        put(slow)
    assert not any("a better disk" in member.output() for member in delayable)
    slow, others = leader_and_others(delayable)
    for member in others:
        delay_syncs(member, 0)
    until_replaced(slow, others)
    assert str(slow.data) in finding(others[0], "disk_slow")


def test_full_disks_stop_writes_only_while_no_majority_has_room(fillable):
    first, (second, third) = leader_and_others(fillable)
    fill(first)
    until_replaced(first, [second, third])
    assert str(first.data) in finding(third, "disk_full")
    assert str(first.data) in until("the alert fires", lambda: alert(third, "ServerDiskNearlyFull"))
    assert put(third)[0] == 200 and "NOSPACE alarm raised" not in first.output()
    fill(second)
    until("both raise the alarm", lambda: str(status(third).get("errors")).count("NOSPACE") == 2)
    assert "space exceeded" in put(third)[1]
    first.kill()
    os.remove(ballast(second))
    until("the majority writes again", lambda: put(third)[0] == 200)


def test_a_full_disk_of_the_log_is_named_and_stops_writes(servers):
    disk = servers.directory / "disk"
    disk.mkdir()
    member = servers.start("quorate-etcd", "--wal-dir", disk, binary=with_tmpfs(disk, "310m"))
    run("fallocate", "--length", "56M", seen_by(member, disk) / "ballast")
    assert f"{member.data}/wal" in finding(member, "disk_full")
    until("it rejects writes", lambda: "space exceeded" in put(member)[1])
    free = re.search(r"^quorate_store_disk_free_bytes (\S+)$", member.http("/metrics")[1], re.MULTILINE)
    assert float(free[1]) < 256 << 20


def test_a_join_outlasts_a_frozen_leader_and_a_time_without_any(servers):
    leader, (frozen, contact) = leader_and_others(servers.cluster("serve", 3))
    for member in (leader, frozen):
        member.pause()
    # Its first attempt ends after 5 s and two election timeouts.
    timing = ("--election-timeout", "250ms", "--heartbeat-interval", "50ms")
    new = servers.member("serve", "--join", contact.peer, *timing).start()
    new.until("it has found no leader", lambda: "waiting for the cluster to have a leader" in new.output())
    frozen.process.send_signal(signal.SIGCONT)
    new.wait(quorum=False)
