"""The routes of keys, locks, leases, users and roles, without a browser."""

import json

import pytest
from console_support import HOSTILE, PASSWORD, add_user, api, as_root
from key_support import at, audited, contend, etcd, grant, put, stored
from many_keys import load_keys


def pages(server, path, field, user=None, **parameters):
    found, after = [], ""
    while after is not None:
        page = api(server, "GET", at(path, **parameters | ({"after": after} if after else {})), user=user)
        found, after = found + page[field], page.get("next")
    return found


def listed(server, prefix, **parameters):
    entries = pages(server, "/v1/keys", "entries", prefix=prefix, **parameters)
    return [(entry["name"], entry.get("count")) for entry in entries]


def test_a_listing_counts_and_skips_folders(server, name):
    load_keys(server.url, 2100, f"{name}/")
    for key in (b"", b"flat", b"x" * 100_000, b"\xff"):
        put(server, f"{name}/".encode() + key)
    assert listed(server, f"{name}/", limit=1) == [
        (f"{name}/", None),
        (f"{name}/0000/", 1000),
        (f"{name}/0001/", 50),
        (f"{name}/flat", None),
        (f"{name}/flat/", 1050),
        (f"{name}/{'x' * 100_000}", None),
        ({"hex": f"{name}/".encode().hex() + "ff"}, None),
    ]
    assert len(listed(server, f"{name}/0", delimiter="", limit=200)) == 1050
    revision = api(server, "GET", at("/v1/keys", prefix=f"{name}/0"))["revision"]
    put(server, f"{name}/0-unseen")
    api(server, "DELETE", at("/v1/keys", prefix=f"{name}/0", revision=revision), status=409)
    assert api(server, "DELETE", at("/v1/keys", prefix=f"{name}/0"))["deleted"] == 1051
    assert audited(server, f"{name}/0")[-1]["action"] == f"delete keys with the prefix {name}/0 (1051 keys)"


def test_a_put_compares_keeps_the_lease_and_is_audited_without_its_value(server, name):
    key, lease = f"{name}/{HOSTILE}", grant(server)
    first = put(server, key, "one", lease=lease)
    for revision, status in [(0, 409), (first, 200), (first, 409)]:
        body = {"value": "secret", "mod_revision": revision}
        api(server, "PUT", at("/v1/key", key=key, why="test"), body, status=status)
    assert stored(server, key) == (b"secret", lease)
    api(server, "DELETE", at("/v1/key", key=key, mod_revision=first), status=409)
    records = audited(server, f"put key {name}/")
    assert [("failed" in record["action"], record["why"]) for record in records] == [
        (True, "test"),
        (False, "test"),
        (True, "test"),
    ]
    assert "secret" not in json.dumps(records)
    large = api(server, "PUT", at("/v1/key", key=name), {"value": "x" * (2 << 20), "mod_revision": 0}, status=400)
    assert "--max-request-size" in large["message"]


def test_changes_of_keys_do_not_push_other_records_out_of_the_audit_log(servers):
    server, body = servers.start("serve"), {"value": "", "mod_revision": 0}
    api(server, "POST", "/v1/roles", {"name": "first"})
    for number in range(1000):
        api(server, "PUT", f"/v1/key?key=k{number}", body)
    api(server, "PUT", at("/v1/key", key="k", why="w" * 30_000), body, status=400)
    api(server, "DELETE", at("/v1/keys", prefix="k" * 30_000))
    api(server, "DELETE", f"/v1/leases/{grant(server):x}")
    actions = [record["action"] for record in pages(server, "/v1/audit", "records", limit=200)]
    assert (len(actions), actions[-2:]) == (1000, ["put key k3", "add role first"])
    assert max(map(len, actions)) < 600


@pytest.mark.parametrize(
    "request_line",
    [
        "GET /v1/key",
        "GET /v1/key?key=%FF",
        "GET /v1/key?key_hex=f",
        "GET /v1/key?key=a&key_hex=61",
        "GET /v1/key?key=a&revision=-1",
        "GET /v1/key?key=a&revision=999999999",
        "GET /v1/keys?after=nonsense",
        "GET /v1/lock?name=a&after=1",
        "GET /v1/leases/xyz",
        "DELETE /v1/keys?prefix=",
        "PUT /v1/key?key=a",
    ],
)
def test_bad_input_is_rejected(server, request_line):
    assert api(server, *request_line.split(), status=400)["code"] == "invalid_argument"


def test_a_history_ends_with_the_value_that_outlived_the_compaction(servers):
    server = servers.start("serve")
    first, second = put(server, "k", "1"), put(server, "k", b"\xff\x00")
    compacted = put(server, "other")
    api(server, "DELETE", "/v1/key?key=k")
    etcd(server, "kv/compaction", revision=compacted, physical=True)
    changes = pages(server, "/v1/key/history", "changes", key="k", limit=1)
    assert [(one["mod_revision"], one["deleted"]) for one in changes] == [(compacted + 1, True), (second, False)]
    assert api(server, "GET", f"/v1/key?key=k&revision={second}")["value"] == {"hex": "ff00"}
    api(server, "GET", f"/v1/key?key=k&revision={first}", status=410)
    api(server, "GET", "/v1/key?key=k", status=404)


def test_locks_are_those_of_the_command_line(server, name):
    put(server, f"{name}/blocked/older")
    for lock, sign in [("a", 1), ("a/inner", 1), ("a", -1), ("blocked", 1), ("a", 1), ("a-b", 1)]:
        contend(server, f"{name}/{lock}", "é" * 3, sign=sign)
    put(server, f"{name}/plain/key", lease=grant(server))
    found = [
        (lock["name"], one["is_holder"], one["token"], one["lease"]["id"], one["value"], lock["blocked_by"])
        for lock in pages(server, "/v1/locks", "locks", prefix=name, limit=1)
        for one in pages(server, "/v1/lock", "contenders", name=lock["name"], limit=1)
    ]
    rows = json.loads(server.quorate("locks", "--prefix", name, "--output", "json").stdout)
    expected = [
        (row["name"], row["state"] == "holder", row["token"], row["lease_id"], row["value"], row["blocked_by"])
        for row in rows
    ]
    assert len(found) == 6
    assert sorted(found, key=lambda row: row[0]) == expected


def test_a_user_sees_and_changes_only_the_keys_of_their_roles(secured, name):
    user = add_user(secured, name, keys=[("read", f"{name}/a/r"), ("readwrite", f"{name}/b/")])
    for key in ("a/r1", "a/secret", "b/1", "c/secret"):
        put(secured, f"{name}/{key}", user="root")
    assert listed(secured, "", user=user) == [(f"{name}/", 2)]
    assert listed(secured, f"{name}/", user=user) == [(f"{name}/a/", 1), (f"{name}/b/", 1)]
    lease, _ = contend(secured, f"{name}/b/lock", user="root")
    contend(secured, f"{name}/c/lock", user="root")
    assert [lock["name"] for lock in pages(secured, "/v1/locks", "locks", user)] == [f"{name}/b/lock"]
    put(secured, f"{name}/c/leased", lease=lease, user="root")
    described = api(secured, "GET", f"/v1/leases/{lease:x}", user=user)
    assert (described["keys"], described["key_count"], described["may_revoke"]) == ([], None, False)
    for method, path, body in [
        ("GET", f"/v1/key?key={name}/a/secret", None),
        ("GET", f"/v1/key/history?key={name}/a/secret", None),
        ("GET", f"/v1/lock?name={name}/c/lock", None),
        ("PUT", f"/v1/key?key={name}/a/r2", {"value": "", "mod_revision": 0}),
        ("DELETE", f"/v1/key?key={name}/a/r1", None),
        ("DELETE", f"/v1/keys?prefix={name}/b", None),
        ("DELETE", f"/v1/leases/{lease:x}", None),
        ("GET", "/v1/users", None),
        ("PUT", f"/v1/user/role?name={user}&role=root", None),
    ]:
        api(secured, method, path, body, user, status=403)
    nobody = add_user(secured, f"{name}-nobody")
    api(secured, "DELETE", f"/v1/leases/{grant(secured, nobody):x}", user=nobody, status=403)
    api(secured, "DELETE", f"/v1/key?key={name}/b/1", user=user)
    assert [record["user"] for record in audited(secured, f"delete key {name}/", "root")] == [user]


def test_a_role_is_that_of_the_command_line_and_errors_hold_no_password(secured, name):
    def root(method, path, body=None, status=200):
        return api(secured, method, path, body, "root", status)

    root("POST", "/v1/roles", {"name": name})
    assert root("POST", "/v1/roles", {"name": name}, 409)["code"] == "conflict"
    for keys in [{"key": "", "prefix": True}, {"key": "a", "range_end": "b"}, {"key": {"hex": "ff"}}]:
        root("PUT", f"/v1/role/keys?name={name}", {"rights": ["read"], **keys})
    root("PUT", f"/v1/role/keys?name={name}", {"rights": ["read"], "key": "b", "range_end": "a"}, 400)
    root("PUT", f"/v1/role/services?name={name}", {"rights": ["operate"], "service": "web*"})
    role = root("GET", f"/v1/role?name={name}")
    assert role == json.loads(as_root(secured, "role", "get", name, "--output", "json").stdout)
    assert (len(role["keys"]), len(role["services"])) == (3, 1)
    for kind in ("keys", "services"):
        for permission in role[kind]:
            root("PUT", f"/v1/role/{kind}?name={name}", permission | {"rights": []})
    assert root("GET", f"/v1/role?name={name}") == {"role": name, "keys": [], "services": []}
    assert "123456" not in str(root("POST", "/v1/users", {"name": name, "password": 123456}, 400))
    root("POST", "/v1/users", {"name": name, "password": PASSWORD})
    assert PASSWORD not in json.dumps(audited(secured, name, "root"))
    root("DELETE", f"/v1/user?name={name}-missing", status=404)
    root("DELETE", "/v1/user?name=root", status=400)
