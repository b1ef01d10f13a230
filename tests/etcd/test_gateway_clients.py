"""Clients of the JSON gateway: etcd3gw unmodified, and the requests of APISIX's lua-resty-etcd."""

import itertools
import json

import etcd3gw
import pytest
from gateway import Stream, b64, call, enable_auth
from servers import TIMEOUT


@pytest.fixture(scope="module")
def client(module_servers):
    host, port = module_servers.start("serve").client.split(":")
    # It chooses its path prefix from /version.
    client = etcd3gw.client(host, int(port), timeout=TIMEOUT)
    client.session.trust_env = False
    with client.session:
        yield client


def test_etcd3gw_reads_and_writes(client):
    assert client.status()["leader"] == client.members()[0]["ID"]
    assert client.create("kv/a", "1") and not client.create("kv/a", "2")
    assert client.put("kv/b", b"\xff\0")
    assert client.replace("kv/a", "1", "3") and not client.replace("kv/a", "1", "4")
    assert [value for value, _ in client.get_prefix("kv/", sort_order="descend")] == [b"\xff\0", b"3"]
    assert client.delete("kv/a") and not client.delete("kv/a")
    assert client.delete_prefix("kv/") and client.get("kv/b") == []


def test_etcd3gw_holds_leases_and_locks(client):
    lease = client.lease(600)
    client.put("leased", "v", lease=lease)
    assert (lease.refresh(), lease.keys()) == (600, [b"leased"])
    assert 0 < lease.ttl() <= 600
    assert lease.revoke() and client.get("leased") == []
    assert lease.refresh() == -1
    with client.lock("one", 600) as lock:
        assert lock.is_acquired() and not client.lock("one", 600).acquire()
    assert client.lock("one", 600).acquire()


def test_etcd3gw_watches(client):
    events, cancel = client.watch_prefix("watched/")
    values = [b"small", b"large" * 100_000, *(b"%d" % number for number in range(20))]
    for value in values:
        client.put("watched/k", value)
    client.delete("watched/k")
    *puts, deletion = itertools.islice(events, len(values) + 1)
    cancel()
    assert ([event["kv"]["value"] for event in puts], deletion["type"]) == (values, "DELETE")


def test_the_calls_of_lua_resty_etcd(servers):
    """It sends no content type, spells out default values, escapes slashes, and omits an empty body."""
    server = servers.start("serve")
    assert json.loads(server.http("/version")[1])["etcdcluster"] >= "3.4.0"
    headers = {}

    def lua(path, **body):
        return call(server, path, json.dumps(body).replace("/", "\\/") if body else "", headers)

    key, value = b64("/apisix/routes/1"), b64('{"uri":"/???"}')
    directory = {"key": b64("/apisix/"), "range_end": b64("/apisix0")}
    lease = lua("lease/grant", TTL=600, ID=0)["ID"]
    revision = int(lua("kv/put", key=key, value=value, lease=lease, prev_kv=True)["header"]["revision"])
    with Stream(server, "watch", {"create_request": directory | {"start_revision": revision}}, "") as watch:
        assert watch.line()["result"]["created"]
        assert watch.line()["result"]["events"][0]["kv"]["value"] == value
    headers["Authorization"] = enable_auth(server)
    zeros = "limit revision sort_order sort_target min_mod_revision max_mod_revision min_create_revision"
    defaults = dict.fromkeys(zeros.split(), 0) | dict.fromkeys(["serializable", "keys_only", "count_only"], False)
    (found,) = lua("kv/range", **directory, **defaults)["kvs"]
    assert (found["value"], found["lease"]) == (value, lease)
    put = [{"requestPut": {"key": key, "value": value, "lease": lease}}]
    assert "succeeded" not in lua(
        "kv/txn", compare=[{"key": key, "target": "CREATE", "createRevision": 0}], success=put
    )
    unchanged = {"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": found["mod_revision"]}
    assert lua("kv/txn", compare=[unchanged], success=put)["succeeded"]
    assert lua("lease/keepalive", ID=lease)["result"]["TTL"] == "600"
    assert lua("kv/lease/timetolive", ID=lease, keys=True)["keys"] == [key]
    assert lua("lease/leases")["leases"] == [{"ID": lease}]
    assert lua("kv/deleterange", key=key, prev_kv=True)["deleted"] == "1"
    lua("kv/lease/revoke", ID=lease)
    lua("kv/compaction", revision=revision + 1)
