"""The v2 keys API against Debian's etcd 3.4, on seeded random requests. V2_SEEDS=FIRST-LAST runs others."""

import json
import os
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import TOOLS, run
from v2 import EVERYTHING, Keys, compare

ETCD_3_4 = str(TOOLS / "etcd-3.4/usr/bin/etcd")
FIRST, LAST = map(int, os.environ.get("V2_SEEDS", "1-5").split("-"))


@pytest.fixture(scope="module")
def pair(module_servers):
    assert "etcd Version: 3.4." in run(ETCD_3_4, "--version").stdout
    theirs = module_servers.member("etcd", "--enable-v2")
    theirs.command[0] = ETCD_3_4
    theirs.command += ["--initial-cluster", f"{theirs.name}={theirs.peer_url}"]
    return module_servers.start("quorate-etcd", "--enable-v2"), theirs.start().wait()


@pytest.mark.parametrize("seed", range(FIRST, LAST + 1))
def test_random_requests(pair, seed):
    assert len(compare(*pair, seed, steps=1500) & EVERYTHING) >= len(EVERYTHING) - 2


def test_both_keep_the_same_history(pair):
    compare(*pair, seed=0, steps=10)
    replies = []
    for keys in map(Keys, pair):
        last = [keys.put("/history", value=number).index for number in range(1001)][-1]
        replies.append([keys.get("/history", wait="true", waitIndex=last - back) for back in (999, 1000)])
    assert replies[0] == replies[1]
    assert [reply.status for reply in replies[0]] == [200, 400]


def test_members_and_counters_have_the_same_fields(pair):
    for path in ["/v2/members", "/v2/members/leader", "/v2/stats/store", "/v2/stats/leader"]:
        ours, theirs = (json.loads(server.http(path)[1]) for server in pair)
        assert ours.keys() == theirs.keys(), path


@pytest.mark.parametrize("has_v3_writes", [False, True])
def test_a_store_compacts_itself_only_if_v2_alone_writes_to_it(servers, has_v3_writes):
    server = servers.start("quorate-etcd", "--enable-v2")
    if has_v3_writes:
        server.etcdctl("put", "k", "v")

    def write(_):
        keys = Keys(server)
        for _ in range(320):
            keys.put("/k")

    with ThreadPoolExecutor(32) as pool:
        list(pool.map(write, range(32)))
    # The task that compacts also expires keys, so after two expiries it has had its turn.
    keys = Keys(server)
    for _ in range(2):
        keys.get("/brief", wait="true", waitIndex=keys.put("/brief", ttl=0).index + 1)
    old = server.etcdctl("get", "k", "--rev", 2, check=False)
    assert ("compacted" in old.stderr) != has_v3_writes, old.stderr
