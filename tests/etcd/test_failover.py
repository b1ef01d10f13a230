"""A leader whose process dies is replaced without the election timeout, and one behind a stopped proxy is not."""

import re
import time

import pytest
from gateway import call
from servers import until
from tcp_proxy import proxy

#: No test waits as long as this timeout, so only evidence can start an election.
PATIENT = ("--election-timeout", "50s")
WITHIN = 20


def grow(first, others):
    """Starts a cluster that `first` leads. Members that start together could need a second election."""
    first.start().wait()
    for member in others:
        member.command += ["--join", first.peer_url]
        member.start().wait()
    for member in (first, *others):
        until("all members vote", lambda member=member: "learner" not in member.quorate("member", "list").stdout)
        until_connected(member, len(others))


def until_connected(member, peers):
    def connected():
        return len(re.findall(r"^quorate_peer_up{.*} 1$", member.http("/metrics")[1], re.MULTILINE))

    until(f"{member.name} has {peers} connections", lambda: connected() == peers)


def term(member):
    return call(member, "maintenance/status", {})["raftTerm"]


@pytest.mark.parametrize("flags", [(), ("--peer-auto-tls", "--lease-reads")], ids=["plain", "tls-lease-reads"])
def test_a_killed_leader_is_replaced_without_the_election_timeout(servers, flags):
    leader, *others = [servers.member("serve", *PATIENT, *flags) for _ in range(3)]
    if flags:
        leader.peer_url = f"https://{leader.peer}"
    grow(leader, others)
    leader.etcdctl("put", "before", "kept")
    leader.etcdctl("get", "before")
    before = term(leader)

    leader.kill()
    until("a write succeeds", lambda: others[0].etcdctl("put", "a", "b", check=False, timeout=WITHIN).stdout, WITHIN)
    assert others[1].etcdctl("get", "before", "--print-value-only").stdout == "kept\n"
    assert term(others[1]) != before


def test_a_leader_stays_while_its_proxy_refuses_all_followers(servers):
    front = servers.address()
    leader = servers.member("serve", *PATIENT, "--advertise-peer", f"http://{front}")
    others = [servers.member("serve", *PATIENT) for _ in range(2)]
    with proxy(leader.peer, front):
        grow(leader, others)
        before = term(leader)

    for member in others:
        until_connected(member, 1)
    # Several times as long as a failover takes.
    end = time.monotonic() + 0.7
    while time.monotonic() < end:
        leader.etcdctl("put", "without", "proxy")
    servers.enter_context(proxy(leader.peer, front))
    others[0].etcdctl("put", "with", "proxy")
    assert {term(member) for member in (leader, *others)} == {before}
