"""After a recovery, no fencing token repeats, no snapshot is stale, and only one cluster accepts writes."""

import json

import pytest
from servers import QUORATE, TIMEOUT, run, until

PATIENT = ("--request-timeout", TIMEOUT)


def token(server, *flags):
    lock = [QUORATE, "lock", "ledger", "--endpoints", server.url, *PATIENT, *flags]
    return int(run(*lock, "--", "printenv", "QUORATE_LOCK_TOKEN").stdout)


def restored(servers, snapshot, size, *flags):
    members = [servers.member("serve") for _ in range(size)]
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    for member in members:
        place = "--name", member.name, "--data-dir", member.data, "--initial-cluster", initial
        run(QUORATE, "snapshot", "restore", snapshot, *place, *flags)
    return [member.wait() for member in [member.start() for member in members]]


def revision(server):
    return json.loads(server.quorate("standby", "--output", "json").stdout)["revision"]


def test_tokens_grow_across_every_recovery(servers, tmp_path):
    original, snapshot = servers.start("serve"), tmp_path / "backup.db"
    original.quorate("put", "key", "value")
    original.quorate("snapshot", "save", snapshot)
    tokens = [token(original), token(original)]
    tokens += map(token, restored(servers, snapshot, 1))
    members = restored(servers, snapshot, 3)
    tokens += map(token, members)
    survivor, *lost = members
    assert survivor.quorate("get", "key").stdout == "value\n"
    assert "out_of_range" in survivor.quorate("watch", "key", "--revision", 3, check=False).stderr

    survivor.stop()
    tokens += map(token, lost)
    for member in lost:
        member.kill()
    survivor.command += ["--force-new-cluster"]
    tokens.append(token(survivor.start().wait()))
    assert tokens == sorted(set(tokens)) and tokens[-1] < 2**53

    # The jump happens once, also if a crash makes the member apply it again.
    before = revision(survivor)
    survivor.kill()
    survivor.command.pop()
    assert revision(survivor.start().wait()) == before
    assert revision(*restored(servers, snapshot, 1, "--bump-revision", 0)) == 2


def test_a_snapshot_without_a_quorum_needs_stale(servers, tmp_path):
    (survivor, lost), snapshot = servers.cluster("serve", 2), tmp_path / "backup.db"
    snapshot.write_text("the earlier file")
    snapshot.chmod(0o644)
    lost.kill()
    until("the leader is lost", lambda: survivor.http("/readyz")[0] != 200)
    saved = survivor.quorate("snapshot", "save", snapshot, "--request-timeout", 1, check=False)
    assert saved.returncode == 7 and snapshot.read_text() == "the earlier file"
    assert "--stale" in survivor.etcdctl("snapshot", "save", tmp_path / "etcd.db", check=False).stderr
    survivor.quorate("snapshot", "save", snapshot, "--stale", *PATIENT)
    assert snapshot.stat().st_mode & 0o777 == 0o640


def site(servers, is_secure):
    """A server, and the flags of its root."""
    server = servers.member("serve", *["--secure"] * is_secure, scheme="https" if is_secure else "http")
    server.start().wait(quorum=not is_secure)
    return server, ["--credentials", server.data / "root.pem"] * is_secure


def mirror(primary, standby, *flags):
    sides = [(side, *place) for side, place in (("from", primary), ("to", standby))]
    words = [word for side, server, _ in sides for word in (f"--{side}", server.client)]
    words += [f"--{side}-credentials={root[1]}" for side, _, root in sides if root]
    return [QUORATE, "mirror", *words, *flags]


def is_standby(server, root):
    return "this cluster is a standby" in server.quorate("put", "key", "value", *root, *PATIENT, check=False).stderr


@pytest.mark.parametrize("is_secure", [False, True])
def test_a_returning_primary_accepts_no_write(servers, is_secure):
    (east, east_root), (west, west_root) = sites = site(servers, is_secure), site(servers, is_secure)
    run(*mirror(*sites, "--once", "--announce"))
    last = token(east, *east_root)
    east.kill()
    west.quorate("standby", "promote", *west_root)
    assert token(west, *west_root) > last
    assert is_standby(east.start().wait(quorum=False), east_root)


@pytest.mark.parametrize("is_secure", [False, True])
def test_a_promotion_demotes_a_working_primary_first(servers, is_secure):
    (east, east_root), (west, west_root) = sites = site(servers, is_secure), site(servers, is_secure)
    servers.spawn("mirror", *mirror(*sites))
    until("it is announced", lambda: west.client in east.quorate("standby", "list", *east_root).stdout)
    east.quorate("put", "order", "paid", *east_root)
    until("it has a copy", lambda: west.quorate("get", "order", *west_root, check=False).stdout)
    of_primary = ["--primary-credentials", east.data / "root.pem"] * is_secure
    promoted = west.quorate("standby", "promote", *west_root, *of_primary)
    assert "demoted the old primary" in promoted.stderr and is_standby(east, east_root)


def test_a_primary_that_rejects_the_operator_demotes_itself(servers):
    (east, east_root), (west, west_root) = sites = site(servers, True), site(servers, True)
    run(*mirror(*sites, "--once", "--announce"))
    assert "cannot demote" in west.quorate("standby", "promote", *west_root).stderr
    until("the primary is demoted", lambda: is_standby(east, east_root))


@pytest.mark.parametrize("is_declared", [True, False])
def test_a_clone_leaves_the_primary_alone_but_must_be_meant(servers, is_declared):
    (east, _), (west, _) = sites = site(servers, False), site(servers, False)
    run(*mirror(*sites, "--once", *["--data-only"] * is_declared))
    if not is_declared:
        assert west.quorate("standby", "promote", check=False).returncode == 8
    west.quorate("standby", "promote", *["--yes"] * (not is_declared))
    east.stop()
    assert not is_standby(east.start().wait(), [])
