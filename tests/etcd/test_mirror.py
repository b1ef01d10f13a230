"""`quorate mirror` and `quorate standby`, between real etcd and Quorate servers."""

import base64
import contextlib
import json
import shutil
import threading

import pytest
from servers import ETCDCTL, QUORATE, TIMEOUT, fetch, run, until


def post(server, path, **request):
    """Calls the JSON gateway, which is much quicker than starting etcdctl."""
    status, text = server.http(f"/v3/{path}", json.dumps(request))
    assert status == 200, text
    return json.loads(text)


def encoded(text):
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


def put(server, key, value="v", lease=0):
    return int(post(server, "kv/put", key=encoded(key), value=encoded(value), lease=lease)["header"]["revision"])


def put_many(server, prefix, count, value="v"):
    for start in range(0, count, 100):
        keys = range(start, min(start + 100, count))
        puts = [{"request_put": {"key": encoded(f"{prefix}{key:05}"), "value": encoded(value)}} for key in keys]
        post(server, "kv/txn", success=puts)


def grant(server, lease, ttl):
    post(server, "lease/grant", ID=lease, TTL=ttl)


def state(server, *flags):
    """The revision and all records, as etcdctl reads them."""
    found = json.loads(server.etcdctl("get", "", "--prefix", "-w", "json", *flags).stdout)
    return found["header"]["revision"], found.get("kvs", [])


def standby(server, *arguments):
    return json.loads(server.quorate("standby", *arguments, "--output", "json", "--request-timeout", TIMEOUT).stdout)


def command(source, destination, *flags):
    sides = [
        ",".join(one.url for one in (side if isinstance(side, list) else [side])) for side in (source, destination)
    ]
    return [QUORATE, "mirror", "--from", sides[0], "--to", sides[1], "--request-timeout", TIMEOUT, *flags]


def mirror(source, destination, *flags, **options):
    return run(*command(source, destination, *flags), **options)


def refusal(source, destination):
    done = mirror(source, destination, "--once", check=False)
    assert done.returncode == 1, done.stderr
    return done.stderr


def differences(source, destination, *flags):
    done = mirror(source, destination, "--verify", "--output", "json", *flags, check=False)
    report = json.loads(done.stdout)
    assert (done.returncode, report["equal"]) == ((1, False) if report["differences"] else (0, True))
    return {(one["kind"], one["name"], one["difference"]) for one in report["differences"]}


def caught_up(follower, destination, revision):
    follower.until("the standby has caught up", lambda: standby(destination)["revision"] >= revision)


def restored(servers, source, *flags):
    """A Quorate server that starts from a snapshot of `source`."""
    server = servers.member("serve")
    snapshot = server.data.with_suffix(".db")
    source.etcdctl("snapshot", "save", snapshot)
    run(QUORATE, "snapshot", "restore", snapshot, "--data-dir", server.data, *flags)
    return server.start().wait()


@contextlib.contextmanager
def writing(server):
    """Changes two keys in each revision, until the block ends."""
    done = threading.Event()

    def write():
        number = 0
        while not done.wait(0.02):
            number += 1
            puts = [{"request_put": {"key": encoded(key), "value": encoded(str(number))}} for key in ("x", "y")]
            post(server, "kv/txn", success=puts)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        done.set()
        writer.join()


def test_a_migration_from_etcd_keeps_revisions_history_and_locks(servers):
    etcd, quorate = servers.start("etcd"), servers.start("serve")
    put_many(etcd, "bulk/", 300)
    put(etcd, b"\x00\xff", bytes(range(256)))
    grant(etcd, 0x11, 600)
    grant(etcd, 0x12, 700)
    holder = post(etcd, "lock/lock", name=encoded("lock"), lease=0x11)["key"]
    metrics = servers.address()
    follower = servers.spawn("mirror", *command(etcd, quorate, "--metrics-listen", metrics))
    caught_up(follower, quorate, copied := state(etcd)[0])

    put(etcd, "bulk/00001", "again")
    etcd.etcdctl("del", "--prefix", "bulk/002")
    grant(etcd, 0x13, 600)
    put(etcd, "short", lease=0x13)
    etcd.etcdctl("lease", "revoke", "13")
    assert differences(etcd, quorate) == set()
    revision, _ = state(etcd)
    for past in range(copied, revision + 1):
        assert state(quorate, f"--rev={past}") == state(etcd, f"--rev={past}")
    until("no lag", lambda: "quorate_mirror_lag_revisions 0" in fetch(f"http://{metrics}/metrics")[1])
    assert "quorate_standby 1" in quorate.http("/metrics")[1]
    for write in ("put a b", "del a", "lease grant 5", "lease revoke 11", "lease keep-alive --once 11", "lock l true"):
        assert "this cluster is a standby" in quorate.etcdctl(*write.split(), check=False).stderr, write

    assert quorate.quorate("lease", "grant", "5", check=False).returncode == 1

    early = quorate.quorate("standby", "promote", "--at-revision", revision + 1, check=False)
    assert f"at revision {revision}, not {revision + 1}" in early.stderr
    assert standby(quorate, "promote", "--at-revision", revision)["state"] == "primary"
    assert follower.process.wait(TIMEOUT) == 1
    assert "has been promoted" in refusal(etcd, quorate)
    assert "keepalived with TTL(600)" in quorate.etcdctl("lease", "keep-alive", "--once", "11").stdout
    assert put(quorate, "next") == revision + 1
    assert post(quorate, "lock/lock", name=encoded("lock"), lease=0x11)["key"] == holder


def test_killed_mirrors_and_compactions_lose_nothing_and_never_show_half_a_revision(servers):
    etcd = servers.start("etcd")
    # Every batch needs several requests.
    quorate = servers.start("serve", "--max-request-size", "64KiB")
    put_many(etcd, "bulk/", 1000, "v" * 1000)
    follower = servers.spawn("mirror", *command(etcd, quorate))
    with writing(etcd):
        for compacts in (False, True, False):
            before = standby(quorate)["revision"]
            caught_up(follower, quorate, before + 1)
            follower.kill()
            read = quorate.etcdctl("get", "x", "z", "--print-value-only", check=False)
            values = read.stdout.split()
            assert values == values[:1] * 2
            assert read.returncode == 0 or "incomplete" in read.stderr
            if compacts:
                etcd.etcdctl("del", "--prefix", f"bulk/00{before % 10}")
                etcd.etcdctl("compact", put(etcd, "compacted"))
            follower.start()
    caught_up(follower, quorate, state(etcd)[0])
    assert state(quorate) == state(etcd)
    assert follower.stop() == 0


def test_a_standby_cluster_fails_over_and_the_old_primary_follows_it(servers):
    east, west = servers.start("serve"), servers.cluster("serve", 3)
    east.quorate("override", "out", "--host", "192.0.2.1")
    east.quorate("override", "weight", "7", "--zone", "b")
    east.quorate("persistent", "add", "db", "192.0.2.2:5432")
    grant(east, 0x21, 600)
    put(east, "session", lease=0x21)
    follower = servers.spawn("mirror", *command(east, west))
    caught_up(follower, west[0], put(east, "a"))
    west[0].kill()
    east.quorate("override", "clear", "--host", "192.0.2.1")
    east.quorate("persistent", "add", "db", "192.0.2.3:5432")
    revision = put(east, "b")
    follower.until("the keys arrive", lambda: f"revision {revision}\n" in west[1].http("/metrics")[1])
    follower.until("the rest arrives", lambda: differences(east, west[1]) == set())
    until("it is served", lambda: "192.0.2.3" in west[1].quorate("instances", "db", check=False).stdout)
    assert standby(west[0].start().wait())["state"] == "standby"

    follower.kill()
    for lost in ("put b lost", "put unseen lost", "lease revoke 21"):
        east.etcdctl(*lost.split())
    east.kill()
    promoted = standby(west[0], "promote")
    assert revision + 1_000_000_000 < promoted["revision"] < 2**53
    put(west[1], "a", "after the failover")
    assert "keepalived" in west[2].etcdctl("lease", "keep-alive", "--once", "21").stdout

    east.start().wait()
    until("the old primary has demoted itself", lambda: standby(east, "status")["state"] == "standby")
    assert "--from and --to are swapped" in refusal(east, west)
    assert f"in revisions {revision + 1} to {revision + 3}" in refusal(west, east)
    mirror(west, east, "--once", "--discard-writes")
    assert state(east) == state(west[0])
    assert east.etcdctl("get", "b", "z", "--print-value-only").stdout.split() == ["v", "v"]
    # A planned switchover keeps the revisions.
    revision = standby(west[0], "demote")["revision"]
    assert differences(west, east) == set()
    standby(east, "promote", "--at-revision", revision)
    put(east, "home")
    mirror(east, west, "--once")
    assert state(east) == state(west[0])


def test_wrong_sides_are_refused_and_left_unchanged(servers):
    source, other, destination = (servers.start(kind) for kind in ("etcd", "serve", "serve"))
    put(source, "a")
    put(other, "unrelated")
    assert "the same cluster" in refusal(other, other)
    assert "holds other data" in refusal(source, other)
    assert "holds other data" in refusal(other, source)
    assert standby(other)["state"] == "primary"
    assert mirror(source, destination, "--once", "--output", "json").stdout == '{"revision":2}\n'
    assert "follows cluster" in refusal(other, destination)

    source.stop()
    shutil.copytree(source.data, backup := servers.directory / "backup")
    source.start().wait()
    put(source, "a", "lost")
    first = servers.spawn("first", *command(source, destination))
    caught_up(first, destination, 3)
    mirror(source, destination, "--once")
    assert first.process.wait(TIMEOUT) == 8
    assert "another mirror" in first.output()

    mirrored = state(destination)
    source.stop()
    assert mirror(source, destination, "--once", check=False).returncode == 7
    shutil.rmtree(source.data)
    shutil.move(backup, source.data)
    source.start().wait()
    assert "has revision 3, but the source only 2" in refusal(source, destination)
    put(source, "a", "else")
    assert 'the key "a" differs' in refusal(source, destination)
    assert state(destination) == mirrored


def test_verify_reports_every_kind_of_difference(servers):
    one, other = servers.start("serve"), servers.start("serve")
    for server, ttl, text in ((one, 600, "one"), (other, 700, "other")):
        grant(server, 1, ttl)
        grant(server, ttl, 600)
        put(server, "value", text)
        put(server, f"only {text}")
        put(server, "lease", lease=ttl)
        put(server, "version")
        server.quorate("persistent", "add", "db", "192.0.2.2:5432", "--id", "i", "--zone", text)
    put(one, "version")
    one.quorate("override", "out", "--host", "192.0.2.1")
    content = {
        ("key", "value", "value"),
        ("key", "only one", "missing"),
        ("key", "only other", "extra"),
        ("key", "lease", "lease"),
        ("lease", f"{1:016x}", "ttl"),
        ("lease", f"{600:016x}", "missing"),
        ("lease", f"{700:016x}", "extra"),
        ("override", "out of service: host=192.0.2.1", "missing"),
        ("instance", "default/db/i", "definition"),
    }
    assert differences(one, other, "--ignore-revisions") == content
    revisions = {("key", "version", "version"), ("key", "version", "mod_revision")}
    assert differences(one, other) == content | revisions | {("cluster", standby(other)["cluster"], "revision")}


def test_a_mirror_continues_from_a_snapshot_that_carries_the_users(servers, monkeypatch):
    etcd = servers.start("etcd", "--bcrypt-cost", "4")
    put(etcd, "before")
    grant(etcd, 0x31, 600)
    for line in ("user add root:secret", "user grant-role root root", "auth enable"):
        etcd.etcdctl(*line.split())
    monkeypatch.setenv("ETCDCTL_USER", "root:secret")
    quorate = restored(servers, etcd, "--standby")
    etcd.etcdctl("put", "after", "v", "--lease", "31")

    assert "--from-user" in refusal(etcd, quorate)
    (password := servers.directory / "password").write_text("secret\n")
    monkeypatch.setenv("QUORATE_TO_PASSWORD", "secret")
    login = ["--from-user", "root", "--from-password-file", password, "--to-user", "root"]
    assert "copying" not in mirror(etcd, quorate, "--once", *login).stderr
    assert differences(etcd, quorate, *login) == set()
    assert state(quorate, "--rev=2") == state(etcd, "--rev=2")


def test_each_side_has_its_own_certificates(servers):
    east, west = (servers.member("serve", "--secure", scheme="https").start() for _ in range(2))
    of_east, of_west = east.data / "root.pem", west.data / "root.pem"
    east.until(
        "east serves", lambda: east.quorate("put", "a", "v", "--credentials", of_east, check=False).returncode == 0
    )
    west.until("west serves", lambda: west.quorate("standby", "--credentials", of_west, check=False).returncode == 0)
    wrong = mirror(east, west, "--once", "--from-credentials", of_east, "--to-credentials", of_east, check=False)
    assert (wrong.returncode, "--to-credentials" in wrong.stderr) == (1, True)
    mirror(east, west, "--once", "--from-credentials", of_east, "--to-credentials", of_west)
    assert west.quorate("get", "a", "--credentials", of_west).stdout == "v\n"


@pytest.mark.parametrize("has_kept_revisions", [False, True])
def test_the_way_back_into_etcd(servers, has_kept_revisions):
    quorate, etcd = servers.start("serve"), servers.start("etcd")
    first = etcd if has_kept_revisions else quorate
    put_many(first, "bulk/", 300)
    for lease in (0x42, 0x41):
        grant(first, lease, 600)
        put(first, f"lock/{lease:x}", "", lease)
    if has_kept_revisions:
        revision = json.loads(mirror(etcd, quorate, "--once", "--output", "json").stdout)["revision"]
        standby(quorate, "promote", "--at-revision", revision)
    put(quorate, "new")
    follower = servers.spawn("mirror", *command(quorate, etcd))
    follower.until("etcd has the new key", lambda: etcd.etcdctl("get", "new").stdout)
    quorate.etcdctl("del", "--prefix", "bulk/")
    flags = [] if has_kept_revisions else ["--ignore-revisions"]
    assert differences(quorate, etcd, *flags) == set()
    created = {kv["lease"]: kv["create_revision"] for kv in state(etcd)[1] if "lease" in kv}
    assert created[0x42] < created[0x41]

    # As if the lease had expired while no mirror ran.
    follower.kill()
    etcd.etcdctl("lease", "revoke", "42")
    follower.start().until("the key is back", lambda: etcd.etcdctl("get", "lock/42").stdout)
    assert differences(quorate, etcd, "--ignore-revisions") == set()
    run(ETCDCTL, "--endpoints", etcd.url, "del", "/_quorate/mirror")
    assert follower.process.wait(TIMEOUT) == 8
    put(etcd, "a client's write")
    assert "holds other data" in refusal(quorate, etcd)


def test_a_second_promotion_does_not_hide_the_old_primarys_writes(servers):
    east, west = servers.start("serve"), servers.start("serve")
    put(east, "shared")
    mirror(east, west, "--once")
    put(east, "unreplicated")
    for change in ("promote --yes", "demote", "promote --yes"):
        standby(west, *change.split())
    standby(east, "demote")
    assert "--discard-writes" in refusal(west, east)
    assert len(state(east)[1]) == 2
    mirror(west, east, "--once", "--discard-writes")
    assert state(east) == state(west)


def test_swapped_sides_change_nothing(servers):
    etcd = servers.start("etcd")
    put(etcd, "shared")
    copy = restored(servers, etcd, "--standby")
    grant(etcd, 0x31, 600)
    assert "swapped" in refusal(copy, etcd)
    assert post(etcd, "lease/leases")["leases"] == [{"ID": str(0x31)}]
    primary = servers.start("serve")
    put(primary, "own")
    assert "swapped" in refusal(copy, primary)


def test_commands_tell_a_standby_from_its_primary(servers):
    primary, backup = servers.start("serve"), servers.start("serve")
    mirror(primary, backup, "--once")
    for server, expected in [(primary, False), (backup, True)]:
        done = server.quorate("status", "--output", "json", "--request-timeout", TIMEOUT)
        assert (json.loads(done.stdout)[0]["cluster"]["standby"], "is a standby" in done.stderr) == (expected, expected)
    both = f"{primary.url},{backup.url}"
    done = run(QUORATE, "standby", "demote", "--endpoints", both, "--request-timeout", TIMEOUT, check=False)
    assert (done.returncode, "belong to different clusters" in done.stderr) == (2, True)
    assert standby(primary)["state"] == "primary"
