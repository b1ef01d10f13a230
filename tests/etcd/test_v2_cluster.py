"""The v2 API on several members: concurrent writers, failover, compaction, proxies and discovery."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import pytest
from servers import QUORATE, TIMEOUT, fetch, run, until
from v2 import Keys, index_of


def leader_of(members):
    def find():
        return next((one for one in members if one.http("/v2/stats/leader")[0] == 200), None)

    return until("there is a leader", find)


def names(server):
    return sorted(member["name"] for member in json.loads(server.http("/v2/members")[1])["members"])


def test_writers_on_all_members_share_one_order_which_survives_failover_and_compaction(servers):
    members = servers.cluster("serve", 3, "--enable-v2", "--election-timeout", "3s")
    Keys(members[0]).put("/counter", value=0)
    streams = [Keys(one).stream("/", recursive="true", waitIndex=2) for one in members]

    def work(member):
        """Returns the acknowledged events."""
        keys, events = Keys(member), []
        for _ in range(21):
            events += [keys.post("/queue/jobs", value=member.name).body for _ in range(4)]
            node = keys.get("/counter").body["node"]
            reply = keys.put("/counter", value=int(node["value"]) + 1, prevIndex=node["modifiedIndex"])
            assert reply.status in (200, 412), reply
            events += [reply.body] * (reply.status == 200)
        return events

    with ThreadPoolExecutor(12) as pool:
        events = sorted((event for some in pool.map(work, members * 4) for event in some), key=index_of)
    last = len(events) + 1
    assert [index_of(event) for event in events] == list(range(2, last + 1))
    counts = [int(event["node"]["value"]) for event in events if event["action"] == "compareAndSwap"]
    assert counts == list(range(1, len(counts) + 1))
    for stream in streams:
        assert list(islice(stream, len(events))) == events
    jobs = Keys(members[1]).get("/queue/jobs", quorum="true").body["node"]["nodes"]
    assert [job["key"] for job in jobs] == [f"/queue/jobs/{job['createdIndex']:020}" for job in jobs]
    assert len(jobs) == 12 * 21 * 4

    old = leader_of(members)
    others = [one for one in members if one is not old]
    status = json.loads(old.etcdctl("get", "x", "-w", "json").stdout)
    old.etcdctl("compact", status["header"]["revision"])
    expiries = Keys(others[0]).stream("/brief")
    Keys(old).put("/brief", ttl=1)
    old.kill()
    assert [next(expiries)["action"] for _ in range(2)] == ["set", "expire"]
    old.start().wait()
    for member in members:
        keys = Keys(member)
        assert keys.get("/brief", quorum="true")[:2] == (404, last + 2)
        oldest = last + 2 - 999
        assert keys.get("/", wait="true", recursive="true", waitIndex=oldest).body == events[oldest - 2]
        cleared = keys.get("/", wait="true", recursive="true", waitIndex=oldest - 1)
        assert (cleared.status, cleared.body["errorCode"]) == (400, 401)
        assert cleared.body["cause"].endswith(f"[{oldest}/{oldest - 1}]")


def test_a_standby_and_a_restored_backup_have_the_tree_and_its_history(servers):
    primary, standby, restored = (servers.member("serve", "--enable-v2") for _ in range(3))
    keys = Keys(primary.start().wait())
    first = keys.put("/dir/k", value="v", ttl=100_000).body
    servers.spawn("mirror", QUORATE, "mirror", "--from", primary.url, "--to", standby.start().wait().url)
    copy = Keys(standby)
    until("the copy is complete", lambda: copy.get("/dir/k").status == 200)
    events = copy.stream("/dir", recursive="true", waitIndex=1)
    keys.put("/dir/brief", ttl=0)
    assert next(events) == first
    assert [next(events)["action"] for _ in range(2)] == ["set", "expire"]
    assert "standby" in copy.put("/k").body["cause"]
    primary.quorate("snapshot", "save", servers.directory / "backup")
    standby.quorate("standby", "promote")

    run(QUORATE, "snapshot", "restore", servers.directory / "backup", "--data-dir", restored.data)
    for heir in (copy, Keys(restored.start().wait())):
        assert heir.get("/dir/k", wait="true", waitIndex=1).body == first
        assert heir.post("/dir").index == 4
    assert index_of(next(events)) == 4


def test_any_leader_expires_keys(servers):
    server = servers.start("serve", "--enable-v2")
    assert Keys(server).put("/k", ttl=1).status == 201
    server.kill()
    server.command.remove("--enable-v2")
    server.start().wait()
    until("it has expired", lambda: not server.etcdctl("get", "_v2/nodes//k", "--keys-only").stdout)


def test_proxies_take_etcds_command_line_and_a_read_only_one_rejects_writes(servers):
    member = servers.start("quorate-etcd", "--enable-v2")
    cluster = ["--initial-cluster", f"{member.name}={member.peer_url}"]
    writable, read_only = (servers.member("quorate-etcd", "--proxy", mode, *cluster) for mode in ("on", "readonly"))
    for proxy in (writable, read_only):
        proxy.start().wait()
    assert Keys(writable).put("/k", value="v").status == 201
    keys = Keys(read_only)
    assert [reply.status for reply in (keys.put("/k"), keys.post("/k"), keys.delete("/k", dir="?"))] == [501] * 3
    assert read_only.http("/v2/members/1", method="DELETE")[0] == 501
    assert keys.get("/k", quorum="true").body["node"]["value"] == "v"
    assert read_only.http("/v2/machines") == (200, member.url)
    read_only.kill()
    assert Keys(read_only.start().wait()).put("/k").status == 501


@pytest.mark.parametrize("service, kind", [("serve", "serve"), ("etcd", "quorate-etcd"), ("serve", "etcd")])
def test_a_cluster_bootstraps_from_a_v2_directory(servers, service, kind):
    service = servers.start(service, "--enable-v2")
    registry = Keys(service)
    registry.put("/discovery/token/_config/size", value=2)
    flags = ["--enable-v2", "--discovery", f"{service.url}/v2/keys/discovery/token"]
    first, second, late = (servers.member(kind, *flags) for _ in range(3))
    first.start().until("it has registered", lambda: "nodes" in registry.get("/discovery/token").body["node"])
    if kind != "etcd":
        # It keeps its place.
        first.kill()
        first.start()
    second.start().wait()
    assert Keys(first.wait()).put("/k").status == 201
    until("both have their names", lambda: names(second) == [first.name, second.name])

    if kind == "serve":
        assert late.start().process.wait(TIMEOUT) != 0
        assert "already has all its initial members" in late.output()
    elif kind == "quorate-etcd":
        # As in etcd, it becomes a proxy.
        assert Keys(late.start().wait()).get("/k", quorum="true").status == 200
        proxy = servers.member(kind, *flags, "--proxy", "readonly").start().wait()
        assert Keys(proxy).put("/k").status == 501
        assert names(first) == [first.name, second.name]
    assert len(registry.get("/discovery/token").body["node"]["nodes"]) == 2


def test_discovery_explains_what_is_wrong_without_showing_the_token(servers):
    service = servers.start("serve", "--enable-v2")
    assert fetch(f"{service.url}/v2/keys/bad/s3cret/_config/size", "value=many", "PUT")[0] == 201
    for url, advice in [
        (f"{service.url}/v2/keys/s3cret", "the cluster size is not set"),
        (f"{service.url}/v2/keys/bad/s3cret", "invalid cluster size 'many'"),
        (f"{service.url}/s3cret", "is not that of a writable v2 keys API"),
        ("s3cret", "invalid --discovery"),
    ]:
        member = servers.member("serve", "--discovery", url)
        done = run(*member.command, check=False)
        assert done.returncode != 0 and advice in done.stderr and "s3cret" not in done.stderr, done.stderr


def test_a_member_that_joins_a_restored_and_promoted_standby_has_its_cluster_version(servers):
    backup, standby = servers.directory / "backup", servers.member("serve", "--enable-v2")
    servers.start("serve").quorate("snapshot", "save", backup)
    run(QUORATE, "snapshot", "restore", backup, "--standby", "--data-dir", standby.data)
    standby.start().wait().quorate("standby", "promote")
    joined = servers.member("serve", "--enable-v2", "--join", standby.peer, "--role", "learner").start().wait()
    until("it accepts v2 writes", lambda: Keys(joined).put("/k").status == 201)
