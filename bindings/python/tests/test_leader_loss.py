"""A program on three members keeps its instance, its lock and its writes when the leader is killed."""

from canary import leader_of
from quorate import Client
from servers import TIMEOUT, until


def test_a_program_goes_on_without_the_leader(servers):
    members = servers.cluster("serve", 3)
    with Client([member.client for member in members], request_timeout=TIMEOUT) as client:
        _registration = client.register("shop", "192.0.2.1:80", ttl=TIMEOUT)
        until("the instance is listed", lambda: client.discover("shop").instances)
        with client.lock("work", ttl=TIMEOUT) as guard:
            guard.put("step/1", "before")
            leader = leader_of(members)
            leader.kill()
            with client.pick("shop") as pick:
                assert pick.address == "192.0.2.1:80"
            leader_of([member for member in members if member is not leader])
            guard.put("step/2", "after")

        with Client(leader.start().wait().client, request_timeout=TIMEOUT) as other:
            assert [kv.value for kv in other.range("step/").kvs] == [b"before", b"after"]
            until("the restarted member lists the instance", lambda: other.discover("shop").instances)
            with other.lock("work", timeout=TIMEOUT) as next_guard:
                assert next_guard.token > guard.token
