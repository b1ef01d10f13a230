"""Above 16 members, quotas and traffic statistics need no message between every two members in every interval."""

import json
import re
import time

import pytest
import quorate
from edge_support import FLAGS
from servers import until

SIZE = 19
SLOW = (*FLAGS, "--election-timeout", "5s", "--traffic-interval", "4s", "--client-threads", "1")


@pytest.fixture(scope="module")
def members(module_servers):
    """The voter, and all members by id. The first of those collects the use of quotas."""
    module_servers.prints_logs = False
    voter = module_servers.start("serve", *SLOW)
    flags = ("--roles", "session", "--join", voter.peer, *SLOW)
    others = [module_servers.member("serve", *flags).start().wait() for _ in range(SIZE - 1)]
    return voter, sorted([voter, *others], key=lambda one: int(one.ready()["member_id"], 16))


def requests_of(member, without):
    """Its requests other than appends and the registry's, to all peers but the one of this name."""
    pattern = r'^quorate_peer_round_trip_seconds_count{.*peer="([^"]*)".*kind="other".*} (\d+)'
    counts = re.findall(pattern, member.http("/metrics")[1], re.MULTILINE)
    return sum(int(count) for peer, count in counts if peer != without)


def rate_of(member, seconds, without=None):
    """Requests per second."""
    began, before = time.monotonic(), requests_of(member, without)
    time.sleep(seconds)
    return (requests_of(member, without) - before) / (time.monotonic() - began)


def last_non_voter(members):
    voter, by_id = members
    return next(one for one in reversed(by_id) if one is not voter)


def test_statistics_are_complete_with_fewer_keepalives(members):
    voter, observer = members[0], last_non_voter(members)
    voter.http("/v1/services/web/instances/h:1", '{"ttl_ms": 600000}', method="PUT")
    # Through another name, so that the client stays at this member.
    with quorate.Client(observer.client.replace("127.0.0.1", "localhost")) as client:
        until("the client has the instance", lambda: client.discover("web").instances)
        client.pick("web").report(quorate.Outcome.OK)

        def is_complete():
            found = json.loads(voter.http("/v1/traffic/web?window=12s")[1])
            return not found.get("partial") and [row for one in found["services"] for row in one["rows"]]

        until("the statistics are complete", is_complete, timeout=120)
        # Each late heartbeat adds a probe of the voter.
        rate = rate_of(observer, 42, without=voter.name) / (SIZE - 2)
        print(f"\nwith a session: {rate:.3f} requests per second and peer")
        assert is_complete()
        # One every 5 s makes at most nine. A small cluster sends one every 4 s, and so at least ten.
        assert 0 < rate < 9.5 / 42


def test_quotas_are_exchanged_through_one_member_and_survive_its_loss(members):
    """The last test of this cluster: it loses a member."""
    (voter, by_id), observer = members, last_non_voter(members)
    voter.quorate("quota", "set", "namespace", "team", "--instances", 3)

    def register(server, port):
        path = f"/v1/services/job/instances/h:{port}?namespace=team"
        return server.http(path, '{"ttl_ms": 600000}', method="PUT")[0]

    def until_all_count(servers, count):
        line = f'quorate_quota_used{{subject="namespace",name="team",resource="instances"}} {count}'
        for one in servers:
            until(f"{one.name} counts {count}", lambda one=one: line in one.http("/metrics")[1])

    assert [register(one, port) for port, one in enumerate((by_id[0], by_id[5], observer), 1)] == [200] * 3
    until_all_count(by_id, 3)
    assert register(by_id[7], 4) == 429
    rate = rate_of(observer, 4)
    print(f"\nwith a quota: {rate:.1f} requests per second")
    assert rate < SIZE / 2

    # The other members hear of no instance at a collector that is lost.
    by_id[0].kill()
    until_all_count(by_id[1:], 2)
    # This also counts the registry's attempts to reach the lost member through others.
    assert rate_of(observer, 4) < SIZE / 2
