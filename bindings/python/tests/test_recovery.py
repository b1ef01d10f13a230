"""Waits, releases and leaders outlast an outage of the servers."""

import contextvars
from concurrent.futures import ThreadPoolExecutor

import pytest
from canary import leader_of
from quorate import Client, LockLostError, QuorateError, QuorateTimeoutError, UnavailableError
from servers import TIMEOUT, until


def test_waits_with_a_timeout_and_the_next_claim_outlast_an_outage(own_server):
    with Client(own_server.client, request_timeout=0.5) as client, ThreadPoolExecutor(7) as pool:
        client.queue("items").put("one")
        own_server.kill()
        waits = [
            pool.submit(client.lock("lock", timeout=50).acquire),
            pool.submit(client.semaphore("permits", 2, timeout=50).acquire),
            pool.submit(client.election("leader").campaign, "", timeout=50),
            pool.submit(client.once("job", 2e9, timeout=50).acquire),
            pool.submit(client.barrier("barrier").wait, 50),
            pool.submit(client.double_barrier("round", 1, timeout=50).enter),
            pool.submit(client.queue("items").claim),
        ]
        # This lasts for several request timeouts. Its error is not that of a lock that is taken.
        with pytest.raises(UnavailableError):
            client.lock("other", timeout=2).acquire()
        assert not any(wait.done() for wait in waits)
        own_server.start().wait()
        for wait in waits:
            wait.result()
        client.close()


def test_a_first_claim_without_a_timeout_reports_a_wrong_address(nowhere):
    with Client(nowhere, request_timeout=0.5) as client, pytest.raises(UnavailableError):
        client.queue("items").claim()


def test_a_leader_that_first_loses_a_lease_of_its_own_leads_again(own_server):
    def job(_):
        if not turns:
            with client.lease(2) as lease:
                turns.append(own_server.kill())
                assert lease.lost.wait(30)
                # In an empty context, because a child process of the job would delay its next turn.
                contextvars.Context().run(own_server.start).wait()
        return "again"

    turns = []
    with Client(own_server.client) as client:
        assert client.election("leader", ttl=120).run(job) == "again"


def test_a_release_in_an_outage_takes_effect_when_the_server_returns(own_server):
    with Client(own_server.client, request_timeout=0.5) as client:
        with client.lock("a", ttl=600) as guard:
            own_server.kill()
        # Outlasts the first attempt in the background.
        with pytest.raises(UnavailableError):
            client.lock("other", timeout=1.5).acquire()
        own_server.start().wait()
        until("the lock is free", lambda: not client.get(guard.key), ignoring=QuorateError)


def test_a_leader_without_a_majority_ends_no_lease(servers):
    members = servers.cluster("serve", 3)
    leader = leader_of(members)
    followers = [member for member in members if member is not leader]
    client = Client(leader.client, request_timeout=2)
    with client, pytest.raises(LockLostError), client.lock("work", ttl=3) as guard:
        for member in followers:
            member.kill()
        # These outlast the TTL. With a longer log than the others, the leader keeps its term.
        for _ in range(3):
            with pytest.raises((UnavailableError, QuorateTimeoutError)):
                client.put("pending", "")
        assert guard.lost.wait(TIMEOUT)
        # In an empty context, because a child process of the block would delay the release.
        contextvars.Context().run(followers[0].start).wait()
        with pytest.raises(QuorateTimeoutError):
            client.lock("work", timeout=6).acquire()
