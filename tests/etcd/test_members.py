"""Membership changes and per-member limits, as etcd's clients see them."""

import json
import re

import pytest
from gateway import call
from servers import until

UNHEALTHY = "etcdserver: unhealthy cluster"


def add(servers, server, *flags):
    return server.etcdctl("member", "add", "new", "--peer-urls", f"http://{servers.address()}", *flags, check=False)


def members(server):
    return json.loads(server.etcdctl("member", "list", "-w", "json").stdout)["members"]


def id_of(server, other):
    return next(f"{member['ID']:x}" for member in members(server) if member.get("name") == other.name)


def test_a_future_voter_is_listed_as_a_voter_but_does_not_count_yet(servers):
    for kind, learners in [("quorate-etcd", 0), ("serve", 1)]:
        server = servers.start(kind)
        assert "isLearner" not in json.loads(add(servers, server, "-w", "json").stdout)["member"]
        assert sum("isLearner" in member for member in members(server)) == learners
        assert "learner" in server.quorate("member", "list").stdout
        server.etcdctl("put", "still", "available")


def test_a_new_member_is_listed_with_its_name_once_it_is_healthy(servers):
    first, second = servers.start("quorate-etcd"), servers.member("quorate-etcd")
    printed = first.etcdctl("member", "add", second.name, "--peer-urls", second.peer_url).stdout
    second.env = dict(re.findall(r'(ETCD_INITIAL_CLUSTER\w*)="(.*)"', printed))
    second.start().wait()
    assert {member.get("name") for member in members(first)} == {first.name, second.name}


@pytest.mark.parametrize("_attempt", range(5))
def test_a_learner_can_be_promoted_as_soon_as_it_is_ready(servers, _attempt):
    """The promotion races with the learner's publication of its name."""
    first, second = servers.start("quorate-etcd"), servers.member("quorate-etcd")
    added = call(first, "cluster/member/add", {"peerURLs": [second.peer_url], "isLearner": True})["member"]
    cluster = ",".join(f"{member.name}={member.peer_url}" for member in (first, second))
    second.command += ["--initial-cluster", cluster, "--initial-cluster-state=existing"]
    second.start().until("it is ready", lambda: "ready to serve client requests" in second.output())
    promoted = call(first, "cluster/member/promote", {"ID": added["ID"]})
    assert not any(member.get("isLearner") for member in promoted["members"])


def test_max_learners_counts_only_those_that_wait_for_a_promotion(servers):
    for flags, allowed in [([], 1), (["--max-learners", 2], 2)]:
        server = servers.start("quorate-etcd", *flags)
        assert add(servers, server).returncode == 0
        assert all(add(servers, server, "--learner").returncode == 0 for _ in range(allowed))
        assert "etcdserver: too many learner members in cluster" in add(servers, server, "--learner").stderr


def test_a_change_needs_a_healthy_cluster_but_joining_does_not(servers):
    lenient, strict, down = cluster = [servers.member("quorate-etcd") for _ in range(3)]
    lenient.command.append("--strict-reconfig-check=false")
    for member in cluster:
        member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer_url}" for one in cluster)]
        member.start()
    for member in cluster:
        member.wait()
    until("the cluster counts as healthy", lambda: add(servers, strict).returncode == 0)
    down.kill()
    until("the cluster counts as unhealthy", lambda: UNHEALTHY in add(servers, strict).stderr)
    assert UNHEALTHY in strict.etcdctl("member", "remove", id_of(strict, lenient), check=False).stderr
    until("a member without the check adds one", lambda: add(servers, lenient).returncode == 0)
    servers.member("serve", "--join", strict.peer, "--role", "learner").start().wait()
    strict.etcdctl("member", "remove", id_of(strict, down))


def test_max_txn_ops_is_that_of_the_member_that_receives_the_request(servers):
    def txn(server, count):
        puts = "".join(f"put k{number} v\n" for number in range(count))
        return server.etcdctl("txn", stdin=f"\n{puts}\n\n", check=False)

    leader = servers.start("serve", "--max-txn-ops", 3)
    follower = servers.member("serve", "--join", leader.peer, "--role", "learner", "--max-txn-ops", 200).start().wait()
    for server, limit in [(leader, 3), (follower, 200)]:
        assert "SUCCESS" in txn(server, limit).stdout
        assert "etcdserver: too many operations in txn request" in txn(server, limit + 1).stderr


def test_corrupt_check_time_sets_the_period_of_the_corruption_check(servers):
    server = servers.start("quorate-etcd", "--corrupt-check-time", "1s", "--log-level", "debug")
    server.until("two checks have passed", lambda: server.output().count("corruption check passed") >= 2)
