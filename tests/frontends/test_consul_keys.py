"""Consul's keys, sessions and transactions, and what they mean to etcd's clients. Consul itself judges in interop."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from consul_keys_support import Keys, enable_auth, encoded, start
from consul_support import agents
from servers import QUORATE, run, until

LARGE_FLAGS = 2**64 - 1


@pytest.fixture(scope="module")
def single(module_servers):
    return start(module_servers)


def etcd(server, *arguments):
    return json.loads(server.etcdctl(*arguments, "-w", "json").stdout)


def compact(server):
    server.etcdctl("compact", "--physical", etcd(server, "put", "elsewhere", "")["header"]["revision"])


def lease_of(session):
    return session.replace("-", "")[16:]


def test_etcd_clients_see_the_same_keys_and_nothing_else(servers):
    server, keys = start(servers)
    session = keys.session()
    assert keys.put(f"a?flags={LARGE_FLAGS}&acquire={session}", "one")
    entry, [kv] = keys.entry("a"), etcd(server, "get", "", "--from-key")["kvs"]
    assert (kv["value"], kv["mod_revision"]) == (encoded("one"), entry["ModifyIndex"])
    assert (entry["Flags"], entry["LockIndex"], entry["Session"]) == (LARGE_FLAGS, 1, session)

    [listed] = json.loads(server.http("/v3/kv/range", json.dumps({"key": encoded("a")}))[1])["kvs"]
    assert listed.keys() == kv.keys()
    server.etcdctl("put", "a", "two", "--ignore-lease")
    assert keys.entry("a") == entry | {"Value": encoded("two"), "ModifyIndex": entry["ModifyIndex"] + 1}
    server.etcdctl("put", "a", "three")
    assert [keys.entry("a").get(name) for name in ("Flags", "LockIndex", "Session")] == [0, 0, None]

    lease = etcd(server, "lease", "grant", "600")["ID"]
    server.etcdctl("put", "/leased", "x", f"--lease={lease:x}")
    assert keys.put(f"%2Fleased?acquire={session}") is False
    assert keys.read("%2Fleased?raw").text == "x"
    assert keys.read("/leased?raw").headers["Location"] == "/v1/kv/leased?raw"


def test_a_transaction_is_one_revision_or_nothing(single):
    _, keys = single
    keys.put("t/a", "old")
    before = keys.entry("t/a")
    failed = keys.txn({"Verb": "delete-tree", "Key": "t/"}, {"Verb": "get", "Key": "t/a"})
    assert (failed.status, json.loads(failed.text)["Errors"][0]["OpIndex"]) == (409, 1)
    assert keys.put("t/a", "old")
    assert keys.entry("t/a") == before
    writes = [{"Verb": "set", "Key": "t/a", "Value": encoded(value)} for value in "12"]
    done = keys.txn({"Verb": "delete", "Key": "t/a"}, *writes, {"Verb": "get-tree", "Key": "t/"}).json()
    assert done["Results"][-1]["KV"] == keys.entry("t/a")
    index = before["ModifyIndex"] + 1
    assert keys.entry("t/a") == before | {"Value": encoded("2"), "CreateIndex": index, "ModifyIndex": index}


def test_the_end_of_a_session_releases_or_deletes_and_delays(single):
    server, keys = single
    releasing, deleting, other = (
        keys.session(LockDelay="60s"),
        keys.session(Behavior="delete", LockDelay=1),
        keys.session(),
    )
    assert keys.put(f"kept?acquire={releasing}&flags=7", "v")
    assert keys.put(f"gone?acquire={deleting}")
    server.etcdctl("lease", "revoke", lease_of(releasing))
    assert [keys.entry("kept").get(name) for name in ("Value", "Flags", "Session")] == [encoded("v"), 7, None]
    assert keys.send("PUT", f"session/renew/{releasing}").status == 404
    rejected = keys.send("PUT", f"kv/new?acquire={releasing}")
    assert (rejected.status, rejected.text) == (500, f'invalid session "{releasing}"')
    began = time.monotonic()
    keys.destroy(deleting)
    assert keys.entry("gone") is None
    until("the delay is over", lambda: keys.put(f"gone?acquire={other}"))
    assert time.monotonic() - began >= 1
    assert keys.put(f"kept?acquire={other}") is False


@pytest.mark.parametrize(("ttl", "seconds"), [("10s", 20), ("", 2 * 86_400)])
def test_a_session_is_a_lease_of_twice_its_ttl(single, ttl, seconds):
    server, keys = single
    assert etcd(server, "lease", "timetolive", lease_of(keys.session(TTL=ttl)))["granted-ttl"] == seconds


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("GET", "kv/", None, 400),
        ("GET", "kv/%ff", None, 400),
        ("GET", "kv/a?stale&consistent", None, 400),
        ("PUT", "kv/a?flags=-1", "", 400),
        ("PUT", "kv/a?cas=", "", 400),
        ("PUT", "kv/a?cas=0&acquire=x", "", 400),
        pytest.param("PUT", "kv/a", "x" * (512 * 1024 + 1), 413, id="large"),
        ("DELETE", "kv/", None, 400),
        ("POST", "kv/a", "", 405),
        ("PUT", "session/create", {"Checks": ["service:web"]}, 400),
        ("PUT", "session/create", {"Name": "x" * 1024}, 400),
        ("PUT", "session/create", {"TTL": "9s"}, 500),
        ("PUT", "txn", [{"Node": {}}], 400),
        ("PUT", "txn", [{"KV": {"Verb": "get", "Key": "a"}}] * 65, 413),
    ],
)
def test_bad_requests_are_rejected(single, method, path, body, status):
    _, keys = single
    assert (keys.send(method, path, body).status, keys.entry("a")) == (status, None)


def test_a_prefixs_index_has_its_deletions_and_survives_compaction_and_restart(servers):
    server, keys = start(servers)
    keys.put("p/a")
    keys.put("p/b")
    first = keys.read("p/?recurse").index
    changed, created = keys.begin("GET", f"kv/p/?keys&index={first}"), keys.begin("GET", f"kv/q?index={first}")
    keys.put("other")
    keys.delete("p/b")
    reply = changed()
    assert (reply.json(), reply.index) == (["p/a"], first + 2)
    keys.put("q")
    assert created().index == first + 3

    keys.put("unread/a")
    keys.put("unread/b")
    keys.delete("unread/b")
    for _ in range(2):
        compact(server)
        assert keys.read(f"p/?recurse&index={reply.index}&wait=10ms").index == reply.index
        assert keys.read("unread/?recurse").index >= first + 6
        server.stop()
        server.start().wait()
    assert keys.read("p/?recurse").index == reply.index


def test_rights_are_those_on_the_keys_and_sessions_are_their_owners(servers):
    server, anonymous = start(servers, "--bcrypt-cost", 4)
    anonymous.put("theirs/secret", "x")
    enable_auth(server, own=[("readwrite", "own/")], reader=[("read", "own/")], writer=[("write", "own/")])
    own, reader, writer, root = (
        Keys(anonymous.address, f"{user}:secret") for user in ("own", "reader", "writer", "root")
    )
    session, idle = own.session(), own.session()
    assert own.put(f"own/lock?acquire={session}")
    assert writer.put("own/value")
    assert reader.read("?keys").json() == ["own/lock", "own/value"]
    assert reader.read("theirs/?recurse").status == 404
    assert (anonymous.read("?keys").json(), anonymous.send("GET", "session/list").json()) == ([], [])
    for user, method, path in [
        (anonymous, "GET", "kv/own/lock"),
        (anonymous, "PUT", "session/create"),
        (own, "GET", "kv/theirs/secret"),
        (own, "DELETE", "kv/?recurse"),
        (own, "PUT", f"kv/theirs/a?acquire={session}"),
        (own, "PUT", f"kv/own/a?acquire={reader.session()}"),
        (reader, "PUT", f"kv/own/lock?release={session}"),
        (reader, "PUT", f"session/destroy/{session}"),
        (writer, "PUT", f"session/destroy/{idle}"),
        (writer, "PUT", f"session/renew/{idle}"),
        (writer, "PUT", "kv/own/value?cas=1"),
    ]:
        assert user.send(method, path).status == 403, path
    assert own.txn({"Verb": "set", "Key": "own/a"}, {"Verb": "get-tree", "Key": ""}).status == 403
    assert own.entry("own/a") is None
    assert (
        "permission denied"
        in server.etcdctl("--user=writer:secret", "lease", "revoke", lease_of(idle), check=False).stderr
    )
    assert [len(user.send("GET", "session/list").json()) for user in (writer, own, root)] == [0, 2, 3]
    assert own.send("PUT", f"session/renew/{session}").json() == reader.send("GET", f"session/info/{session}").json()

    index = reader.read("own/?recurse").index
    waiting = reader.begin("GET", f"kv/own/?recurse&index={index}")
    server.etcdctl("--user=root:secret", "user", "revoke-role", "reader", "reader")
    own.put("own/later")
    assert waiting().status == 404

    for command in ("user delete own", "user add own:secret", "user grant-role own own"):
        server.etcdctl("--user=root:secret", *command.split())
    assert own.send("GET", "session/list").json() == []
    for path in (f"session/renew/{session}", f"session/destroy/{idle}", f"kv/own/b?acquire={session}"):
        assert own.send("PUT", path).status == 403, path
    assert own.entry("own/lock")["Session"] == session
    assert root.destroy(session)


def test_quotas_apply_to_every_kind_of_write_and_to_sessions(servers):
    server, anonymous = start(servers, "--bcrypt-cost", 4)
    server.quorate("user", "add", "other", stdin="secret\n")
    enable_auth(server, own=[("readwrite", "own/")])
    as_root = {"env": os.environ | {"QUORATE_PASSWORD": "secret"}}
    server.quorate("quota", "set", "user", "own", "--stored-bytes", "100", "--leases", 1, "--user", "root", **as_root)
    own = Keys(anonymous.address, "own:secret")
    until("the quota applies", lambda: own.send("PUT", "kv/own/a?cas=1", "x" * 100).status == 429)
    session, value = own.session(), "x" * 50
    assert own.send("PUT", "session/create").status == 429
    assert Keys(anonymous.address, "other:secret").session()
    assert own.put(f"own/a?acquire={session}", value)
    for query in ("", "?cas=0", f"?acquire={session}", f"?release={session}"):
        reply = own.send("PUT", f"kv/own/b{query}", value)
        assert reply.status == 429 and "quota" in reply.text, query
    halves = [{"Verb": "set", "Key": f"own/{name}", "Value": encoded("x" * 20)} for name in "bc"]
    assert own.txn(*halves).status == 429
    assert own.read("own/?keys").json() == ["own/a"]
    # A full quota does not keep a lock from being released.
    assert own.put(f"own/a?release={session}", value)
    assert own.delete("own/a")
    assert own.txn(*halves).status == 200


def test_limits_on_leases_apply(servers):
    _, keys = start(servers, "--max-leases", 1)
    keys.session()
    assert keys.send("PUT", "session/create").status == 429


def test_one_session_holds_a_lock_across_members_and_leaders(servers):
    members = agents(servers, 3)
    clients = [Keys(member.address) for member in members]
    sessions = [keys.session(TTL="1h", LockDelay="60s") for keys in clients]
    with ThreadPoolExecutor(3) as pool:
        for number in range(1, 11):
            won = list(pool.map(lambda keys, session: keys.put(f"lock?acquire={session}"), clients, sessions))
            assert won.count(True) == 1
            holder = sessions[won.index(True)]
            seen = {(entry["Session"], entry["LockIndex"]) for entry in (keys.entry("lock") for keys in clients)}
            assert seen == {(holder, number)}
            assert clients[number % 3].put(f"lock?release={holder}")
    assert clients[0].put(f"lock?acquire={sessions[0]}")
    assert clients[1].put(f"delayed?acquire={sessions[1]}")
    clients[2].destroy(sessions[1])

    statuses = [etcd(member.server, "endpoint", "status")[0]["Status"] for member in members]
    leader = [one["header"]["member_id"] for one in statuses].index(statuses[0]["leader"])
    members.pop(leader).server.kill()
    del clients[leader]
    for keys in clients:
        until("there is a leader", lambda keys=keys: keys.send("PUT", "kv/probe").status == 200)
        assert keys.send("PUT", f"session/renew/{sessions[0]}").status == 200
        assert [keys.put(f"{key}?acquire={sessions[2]}") for key in ("lock", "delayed")] == [False, False]

    index = clients[0].read("lock").index
    watching = clients[0].begin("GET", f"kv/lock?consistent&index={index}")
    members[1].server.kill()
    assert watching().status == 500
    assert clients[0].read("lock?stale").index == index


def test_a_promoted_standby_has_the_locks(servers):
    (primary, keys), (standby, copy) = start(servers), start(servers)
    holder, other = keys.session(TTL="1h"), keys.session(TTL="1h")
    # Once as a copy, and once from the history.
    for key in ("copied", "followed"):
        assert keys.put(f"{key}?acquire={holder}&flags=3", "v")
        if key == "copied":
            compact(primary)
        run(QUORATE, "mirror", "--from", primary.client, "--to", standby.client, "--once")
    run(QUORATE, "mirror", "--from", primary.client, "--to", standby.client, "--verify")
    assert copy.read("?recurse").json() == keys.read("?recurse").json()
    assert "standby" in copy.send("PUT", "kv/a").text
    standby.quorate("standby", "promote", "--yes")
    assert copy.put(f"followed?acquire={other}") is False
    assert copy.send("PUT", f"session/renew/{holder}").status == 200
    copy.destroy(holder)
    assert [copy.entry("copied").get(name) for name in ("Flags", "Session")] == [3, None]


def test_the_log_archive_replays_sessions_and_locks(servers):
    backups, restored = servers.directory / "backups", servers.directory / "restored"
    _, keys = start(servers, "--backup-to", backups, "--backup-log-interval", "1s")

    def archived():
        rows = run(QUORATE, "snapshot", "list", backups, check=False).stdout.splitlines()[1:]
        return max((int(row.split()[3]) for row in rows), default=0)

    until("there is a backup", archived)
    holder, ended = keys.session(), keys.session(LockDelay="60s")
    assert keys.put(f"held?acquire={holder}&flags=3")
    assert keys.put(f"released?acquire={ended}")
    keys.destroy(ended)
    expected = keys.read("?recurse")
    until("the log is archived", lambda: archived() >= expected.index)
    run(QUORATE, "snapshot", "restore", backups, "--to-revision", expected.index, "--data-dir", restored)
    _, keys = start(servers, data=restored)
    assert keys.read("?recurse").json() == expected.json()
    assert [keys.put(f"{key}?acquire={holder}") for key in ("held", "released")] == [True, False]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_json_that_windows_has_saved_is_read(single, encoding):
    operations = json.dumps([{"KV": {"Verb": "get-or-empty", "Key": "saved"}}])
    assert "ID" in single[1].send("PUT", "session/create", '{"TTL": "30s"}'.encode(encoding)).json()
    assert single[1].send("PUT", "txn", operations.encode(encoding)).json()["Errors"] is None
