"""The v2 API on one member: against etcd 3.5, with python-etcd, and with bad input."""

import json
import threading

import etcd
import pytest
from servers import until
from v2 import EVERYTHING, Keys, compare


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", "--enable-v2", "--cors", "http://allowed.example")


@pytest.fixture
def keys(server):
    return Keys(server)


@pytest.fixture
def client(server):
    host, port = server.client.split(":")
    return etcd.Client(host, int(port), allow_reconnect=True)


def test_random_requests_get_the_same_responses_as_from_etcd(servers):
    ours, theirs = (servers.start(kind, "--enable-v2") for kind in ("quorate-etcd", "etcd"))
    assert compare(ours, theirs, seed=1, steps=900, updates_directories=False) == EVERYTHING


def test_python_etcd_writes_compares_and_lists(client):
    first = client.write("/py/a", "1", ttl=1000)
    assert client.test_and_set("/py/a", "2", "1").modifiedIndex > first.modifiedIndex
    with pytest.raises(etcd.EtcdCompareFailed):
        client.update(first)
    with pytest.raises(etcd.EtcdAlreadyExist):
        client.write("/py/a", "3", prevExist=False)
    assert client.refresh("/py/a", 2000).ttl == 2000
    queued = [client.write("/py/queue", job, append=True).key for job in "xyz"]
    listed = client.read("/py", recursive=True, sorted=True)
    assert [(node.key, node.value) for node in listed.leaves] == [("/py/a", "2"), *zip(queued, "xyz", strict=True)]
    assert client.watch("/py", first.modifiedIndex + 1, recursive=True).action == "compareAndSwap"
    with pytest.raises(etcd.EtcdDirNotEmpty):
        client.delete("/py", dir=True)
    client.delete("/py", recursive=True)
    assert "/py/a" not in client


def test_python_etcd_sees_the_cluster(client, server):
    assert client.machines == [server.url]
    assert client.leader["name"] == server.name
    assert list(client.members) == [client.leader_stats["leader"]]
    assert client.stats["state"] == "StateLeader"
    before = client.store_stats["setsSuccess"]
    client.write("/counted", "1")
    assert client.store_stats["setsSuccess"] == before + 1


def test_python_etcds_lock_passes_to_the_next_holder(client):
    first, second = etcd.Lock(client, "job"), etcd.Lock(client, "job")
    assert first.acquire(lock_ttl=1000)
    waiting = threading.Thread(target=second.acquire, kwargs={"lock_ttl": 1000}, daemon=True)
    waiting.start()
    until("the second holder waits", lambda: client.store_stats["watchers"] == 1)
    assert not second.is_acquired
    first.release()
    until("the second holder has the lock", lambda: second.is_acquired)
    until("its watcher is gone", lambda: client.store_stats["watchers"] == 0)


def test_an_expired_directory_notifies_the_watchers_below_it(keys):
    keys.put("/ttl/dir/key", value="v", ttl=1000)
    keys.put("/ttl/kept", value="v", ttl=1000)
    below, above = keys.stream("/ttl/dir/key"), keys.stream("/ttl", recursive="true")
    keys.put("/ttl/kept", refresh="true", ttl=2000)
    keys.put("/ttl/dir", dir="true", prevExist="true", ttl=1)
    assert [next(above)["action"] for _ in range(2)] == ["update", "expire"]
    assert next(below)["node"]["key"] == "/ttl/dir"
    assert [node["key"] for node in keys.get("/ttl").body["node"]["nodes"]] == ["/ttl/kept"]


def test_a_stream_goes_on_from_the_history_and_skips_hidden_nodes_and_namesakes(keys):
    since = keys.put("/hist/a", value="1").index
    keys.put("/hist/_hidden", value="no")
    keys.put("/his", dir="true")
    keys.delete("/his", dir="true")
    keys.put("/hist/a", value="2")
    events = keys.stream("/hist", recursive="true", waitIndex=since)
    keys.put("/hist/a", value="3")
    assert [next(events)["node"].get("value") for _ in range(3)] == ["1", "2", "3"]


def test_bad_input_gets_an_error_and_changes_nothing(keys, server):
    before = keys.get("/").index
    for reply, code in [
        (keys.put("/a" * 129), 209),
        (keys.post("/a" * 128), 209),
        (keys.put("/" + "k" * 4096), 209),
        (keys.put("/k", ttl=2**63), 202),
        (keys.send("PUT", "/k", "value=100%"), 210),
        (keys.put("/k", value="v" * (2 << 20)), 210),
        (keys.put("/k/..", value="v"), 107),
    ]:
        assert (reply.status, reply.body["errorCode"]) == (400, code), reply
    assert server.http("/v2/keys/%ff", "", method="PUT")[0] == 400
    assert server.http("/v2/keys/k", "", method="PATCH")[0] == 405
    assert server.http("/v2/keys/k", "value=v", headers={"Origin": "http://other.example"})[0] == 403
    assert keys.get("/").index == before
    assert server.http("/v2/keys/k", "value=v", headers={"Origin": "http://allowed.example"})[0] == 201
    assert keys.put("/a" * 128).status == 201
    assert keys.get("/a", recursive="true").status == 200


def test_members_are_added_moved_and_removed(server):
    def send(method, path="", url=None, kind="application/json"):
        body = url and json.dumps({"peerURLs": [url]})
        return server.http(f"/v2/members{path}", body, method=method, headers={"Content-Type": kind})

    assert send("POST", url=server.peer_url)[0] == 409
    assert send("POST", url="nonsense")[0] == 400
    assert send("POST", url="http://127.0.0.1:1", kind="text/plain")[0] == 415
    status, added = send("POST", url="http://127.0.0.1:1")
    assert status == 201
    member = "/" + json.loads(added)["id"]
    assert send("PUT", member, "http://127.0.0.1:2")[0] == 204
    assert "127.0.0.1:2" in send("GET")[1]
    assert [send("DELETE", member)[0] for _ in range(2)] == [204, 404]


def test_the_api_is_off_by_default(servers):
    status, text = servers.start("serve").http("/v2/keys/")
    assert status == 404 and "--enable-v2" in text


def test_v3_writes_to_the_trees_keys_do_not_stop_it(servers):
    server = servers.start("serve", "--enable-v2")
    keys = Keys(server)
    keys.put("/dir/key", value="v")
    for key in ["_v2/expiry/0", "_v2/nodes/dir//junk", "_v2/nodes/lost//orphan", "_v2/events/001"]:
        server.quorate("put", key, "\x7fjunk")
    assert [node["key"] for node in keys.get("/dir").body["node"]["nodes"]] == ["/dir/key"]
    events = keys.stream("/dir", recursive="true", waitIndex=1)
    keys.put("/dir/brief", ttl=0)
    assert [next(events)["action"] for _ in range(2)] == ["set", "expire"]
