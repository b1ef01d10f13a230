"""Sends the same gateway requests to etcd and to the server, and expects equal statuses and JSON.

`make test-etcd` compares with etcd 3.5, and `make interop` with 3.7. The server follows 3.7 where the two differ.
"""

import re

import pytest
from gateway import Stream, b64, call, enable_auth, post, receive, websocket
from servers import ETCD, ROOT, run

IS_CURRENT = "Version: 3.5" not in run(ETCD, "--version").stdout
#: Values that differ between any two clusters. They are compared by their form.
VOLATILE = {
    *("cluster_id", "member_id", "raft_term", "memberID", "hash", "token", "authRevision"),
    *("dbSize", "dbSizeInUse", "dbSizeQuota", "raftIndex", "raftTerm", "raftAppliedIndex"),
}
A, B, C, V = map(b64, "abcv")
ALL = {"key": b64("\0"), "range_end": b64("\0")}
IDENTITY = ["ID", "name", "peerURLs", "clientURLs"]
LEASE = 7587869753155676421


def comparable(value, volatile):
    if isinstance(value, list | tuple):
        return [comparable(item, volatile) for item in value]
    if not isinstance(value, dict):
        return value
    if not IS_CURRENT and "message" in value:
        # etcd 3.5 repeats the message and the code under other names.
        value = {"code": value.get("code", value.get("grpc_code")), "message": value["message"]}
    if "response_txn" in value:
        # etcd leaves the revision out of a nested transaction's header.
        value["response_txn"].pop("header", None)
    return {
        name: type(item).__name__ if name in volatile else comparable(item, volatile) for name, item in value.items()
    }


class Pair:
    def __init__(self, servers):
        self.servers = [servers.member(kind).start() for kind in ("etcd", "serve")]
        self.servers[0].wait(), self.servers[1].wait()

    def both(self, action, volatile=()):
        """Runs `action` with each server, and returns the common result."""
        theirs, ours = (comparable(action(server), VOLATILE | set(volatile)) for server in self.servers)
        assert ours == theirs
        return ours

    def same(self, path, body="", status=200, volatile=(), **options):
        result = self.both(lambda server: post(server, path, body, **options), volatile)
        assert result[0] == status, result
        return result[1]


@pytest.fixture(scope="module")
def pair(module_servers):
    return Pair(module_servers)


def test_keys(pair):
    same = pair.same
    same("kv/put", {"key": A, "value": b64(bytes(range(256)))})
    same("/v3beta/kv/put", {"key": A, "value": V, "prev_kv": True})
    same("kv/put", {"key": B})
    same("kv/put", {"key": C, "value": b64("large" * 100_000), "prevKv": True, "unknown": [{"a": None}], "lease": None})
    for options in [
        {},
        {"limit": 1},
        {"limit": "2", "sort_order": "DESCEND", "sort_target": 3, "keysOnly": True},
        {"count_only": True, "serializable": True},
        {"revision": 2},
        {"min_mod_revision": "99"},
    ]:
        same("kv/range", ALL | options)
    same("kv/range", {"key": b64("missing")})
    same("kv/range", {"key": A, "revision": 999}, 400)
    same("kv/put", "", 400)
    same("kv/put", {"key": A, "lease": 1}, 404)
    same("kv/put", {"key": A, "value": b64(bytes(1_600_000))}, 400)
    same("kv/put", {"key": A, "value": b64(bytes(2_200_000))}, 429)
    same("kv/put", '{"key": "YQ=="} and text after it', headers={"Content-Type": "text/plain"})
    operations = [
        {"request_put": {"key": A, "value": V, "prev_kv": True}},
        {"requestRange": {"key": A}},
        {"request_txn": {"success": [{"request_range": {"key": B}}]}},
        {"request_delete_range": {"key": C, "prev_kv": True}},
    ]
    for compare in [
        {"key": A, "target": "CREATE", "create_revision": 0},
        {"key": A, "target": "MOD", "result": "GREATER", "mod_revision": "1"},
        {"key": A, "target": 3, "result": "NOT_EQUAL", "value": ""},
    ]:
        same("kv/txn", {"compare": [compare], "success": operations, "failure": operations[1:2]})
    same("kv/txn", {"success": operations[:1] * 2}, 400)
    same("kv/deleterange", ALL | {"prev_kv": True})
    same("kv/deleterange", ALL)
    same("kv/compaction", {"revision": 3, "physical": True})
    same("kv/range", {"key": A, "revision": 2}, 400)


@pytest.mark.skipif(not IS_CURRENT, reason="etcd 3.5 has another JSON parser and router")
def test_spellings_and_mistakes(pair):
    for key in ["+/8=", "+/8", "-_8", "-_8="]:
        pair.same("kv/put", {"key": key, "prev_kv": True})
    pair.same("kv/range", '{"key": "+\\/8=", "limit": 1e1, "revision": "0.0", "sort_order": "unknown"}')
    pair.same("kv/range", {"key": A, "sort_order": 9}, 400)
    pair.same("kv/put", '{"key":', 400)
    for body in [
        "null",
        "[]",
        "key=YQ==",
        '{"key": "a!"}',
        '{"key": 1}',
        '{"key": "YQ==", "key": "YQ=="}',
        '{"key": "YQ==", "lease": 1.5}',
        '{"key": "YQ==", "lease": "9223372036854775808"}',
        '{"key": "YQ==", "prev_kv": "true"}',
        '{"key": "YQ==",}',
    ]:
        # The parser's texts are not stable in etcd.
        pair.same("kv/put", body, 400, volatile=["message"])
    for body in [{"compare": {}}, {"compare": [None]}, {"compare": [{"key": A, "version": 1, "lease": 1}]}]:
        pair.same("kv/txn", body, 400, volatile=["message"])
    pair.same("election/observe", {"name": 1}, 400, volatile=["message"])
    for path in ["kv/nothing", "kv/put/", "/v3/"]:
        pair.same(path, "", 404)
    pair.same("kv/range", "", 501, method="GET")
    pair.same("kv/range", "", 200, method="OPTIONS")
    pair.same("kv/range", {"key": A}, 400, headers={"Grpc-Timeout": "3x"})
    pair.same("watch", "", 504, volatile=["message"], headers={"Grpc-Timeout": "50m"})
    pair.same("lease/keepalive", "")


def test_leases(pair):
    same = pair.same
    same("lease/grant", {"TTL": 600, "ID": LEASE})
    same("lease/grant", {"TTL": "600", "ID": str(LEASE)}, 400)
    same("lease/grant", {"TTL": 600}, volatile=["ID"])
    same("lease/grant", {"TTL": 10**10}, 400)
    same("kv/put", {"key": A, "lease": str(LEASE)})
    same("kv/range", {"key": A})
    assert len(same("lease/keepalive", f'{{"ID": {LEASE}}}{{"ID": "1"}}\n')) == 2
    for prefix in ["lease", "kv/lease"]:
        same(f"{prefix}/timetolive", {"ID": LEASE, "keys": True}, volatile=["TTL"])
        same(f"{prefix}/timetolive", {"ID": -5})
        same(f"{prefix}/leases", volatile=["ID"])
    same("kv/lease/revoke", {"ID": LEASE})
    same("lease/revoke", {"ID": LEASE}, 404)


def test_a_watch_with_a_complete_request_body(pair):
    def watch(server):
        create = {"key": b64("w"), "range_end": b64("x"), "prev_kv": True}
        with Stream(server, "watch", {"create_request": create}, "} stray text", "") as stream:
            lines = [stream.line()]
            for path, value in [("put", "1"), ("put", "2" * 200_000), ("deleterange", "")]:
                call(server, f"kv/{path}", {"key": b64("w1"), "value": b64(value)})
                lines.append(stream.line())
            return stream.status, lines

    assert pair.both(watch)[1][3]["result"]["events"][0]["type"] == "DELETE"


def test_a_watch_over_a_websocket(pair):
    def watch(server):
        lines = []
        with websocket(server, "watch") as connection:
            for request in [
                '{"create_request": {"key": "cw==", "filters": ["NODELETE"], "watch_id": 7}}',
                b'{"createRequest": {"key": "dA=="}}',
            ]:
                connection.send(request)
                lines.append(receive(connection))
            call(server, "kv/put", {"key": b64("s")})
            lines.append(receive(connection))
            connection.send('{"cancel_request": {"watch_id": "7"}}')
            return [*lines, receive(connection)]

    assert pair.both(watch)[3]["result"]["canceled"]


def test_locks_and_elections(pair):
    same = pair.same
    for lease in (21, 22):
        same("lease/grant", {"TTL": 600, "ID": lease})
    (lock,) = same("lock/lock", {"name": b64("lock"), "lease": 21})
    same("lock/unlock", {"key": lock["key"]})
    same("lock/lock", {"name": b64("lock"), "lease": 22})
    same("lock/lock", {"name": b64("lock"), "lease": 99}, 500)
    same("lock/unlock", "", 500)
    same("election/leader", {"name": b64("e")}, 500)
    (won,) = same("election/campaign", {"name": b64("e"), "lease": 21, "value": V})
    same("election/proclaim", {"leader": won["leader"], "value": A})
    same("election/leader", {"name": b64("e")})

    def observe(server):
        with Stream(server, "election/observe", {"name": b64("e")}, "") as stream:
            return stream.line()

    assert pair.both(observe)["result"]["kv"]["value"] == A
    same("election/resign", {"leader": won["leader"]})
    same("election/proclaim", {"leader": won["leader"], "value": A}, 500)


def test_maintenance(pair):
    same = pair.same
    same("cluster/member/list", volatile=IDENTITY)
    same("maintenance/alarm", {"action": "GET"})
    same("maintenance/hash")
    same("maintenance/transfer-leadership", {"targetID": 5}, 400)
    if IS_CURRENT:
        same("maintenance/status", volatile=["leader", "version"])
        same("maintenance/hashkv")
        # etcd's response has no header.
        pair.both(lambda server: post(server, "maintenance/defragment")[0])
        same("maintenance/downgrade", {"action": "VALIDATE", "version": "3.6"})


@pytest.mark.skipif(not IS_CURRENT, reason="etcd 3.5 can hang on a membership change that closely follows another")
def test_membership_changes(pair, module_servers):
    url = f"http://{module_servers.address()}"
    for path in ["remove", "promote", "update"]:
        pair.same(f"cluster/member/{path}", {"ID": str(2**64 - 2), "peerURLs": [url]}, 404)
    pair.same("cluster/member/add", {"peerURLs": ["no URL"]}, 400)

    def add_and_remove(server):
        added = call(server, "cluster/member/add", {"peerURLs": [url], "isLearner": True})["member"]
        return added, call(server, "cluster/member/remove", {"ID": added["ID"]})

    assert pair.both(add_and_remove, IDENTITY)[0]["isLearner"]


def test_users_roles_and_tokens(servers):
    pair = Pair(servers)
    same = pair.same
    same("auth/status")
    same("auth/enable", "", 400)
    same("auth/user/add", {"name": 'ann "é"', "options": {"no_password": True}})
    same("auth/user/add", {"name": "bob", "password": "old"})
    same("auth/user/changepw", {"name": "bob", "password": "new"})
    same("auth/role/add", {"name": "r"})
    same("auth/role/grant", {"name": "r", "perm": {"permType": "READWRITE", "key": A, "range_end": B}})
    same("auth/role/grant", {"name": "r", "perm": {"key": C}})
    same("auth/user/grant", {"user": "bob", "role": "r"})
    same("auth/user/get", {"name": "bob"})
    same("auth/role/get", {"role": "r"})
    same("auth/role/revoke", {"role": "r", "key": C})
    same("auth/user/list")
    same("auth/role/list")
    roots = {server: {"Authorization": enable_auth(server)} for server in pair.servers}
    same("auth/authenticate", {"name": "bob", "password": "old"}, 400)
    same("auth/authenticate", {"name": "bob", "password": "new"})
    same("kv/put", {"key": A}, 400)
    same("kv/put", {"key": A}, 401, headers={"Authorization": "forged.1"})

    def as_bob(server):
        token = call(server, "auth/authenticate", {"name": "bob", "password": "new"})["token"]
        forms = [{"Authorization": token}, {"Grpc-Metadata-Token": token}]
        forms += [{"Authorization": f"Bearer {token}"}] * IS_CURRENT
        results = [post(server, "kv/put", {"key": key}, headers) for headers in forms for key in (A, C)]
        results.append(post(server, "maintenance/snapshot", "", forms[0])[0] * IS_CURRENT)
        for options in [{"subprotocols": ["Bearer", token]}, {"additional_headers": {"Cookie": f"token={token}"}}]:
            for key in (A, C) * IS_CURRENT:
                with websocket(server, "watch", **options) as connection:
                    connection.send(f'{{"create_request": {{"key": "{key}"}}}}')
                    results.append([connection.subprotocol, receive(connection)])
        return results

    assert [result[0] for result in pair.both(as_bob)[:4]] == [200, 403, 200, 403]
    for path, body in [
        ("auth/user/revoke", {"name": "bob", "role": "r"}),
        ("auth/role/delete", {"role": "r"}),
        ("auth/user/delete", {"name": "bob"}),
        ("auth/disable", ""),
    ]:
        pair.both(lambda server, path=path, body=body: call(server, path, body, roots[server]))


def test_every_documented_path_exists_in_both(pair):
    """With a request that is not JSON, which changes nothing."""
    page = (ROOT / "docs/reference/etcd-gateway.md").read_text()
    rows = re.findall(r"^\| `/v3/([a-z/]*)` \| (.*?) \|", page, re.MULTILINE)
    paths = {prefix + name for prefix, names in rows for name in re.findall(r"`([a-z/-]+)`", names)}
    routes = (ROOT / "server/frontends/etcd/transcode/build.rs").read_text().split("type Result")[0]
    assert paths == set(re.findall(r'"([a-z][a-z/-]+)"', routes))
    newer = set() if IS_CURRENT else {"maintenance/hashkv"}
    for path in sorted(paths - {"watch", "lease/keepalive"} - newer):
        pair.same(path, "?", 400, volatile=["message"])
