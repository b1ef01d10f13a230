"""The cluster version rises although the catalog is never idle."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor

from canary import leader_of
from faults import delay_syncs, delayed, start
from servers import is_settled, until


def test_a_flood_of_catalog_changes_does_not_hold_the_cluster_version(servers):
    members = start(delayed([servers.member("serve", "--max-cluster-version", 4) for _ in range(3)]))

    def release(member):
        member.stop()
        at = member.command.index("--max-cluster-version")
        del member.command[at : at + 2]
        member.start().wait(version=4)

    last = members.pop()
    for member in members:
        release(member)
    last.stop()
    leader = leader_of(members)
    is_over, done = threading.Event(), []

    def flood(member, name):
        target = {"namespace": "default", "service": "web", "instance": name}
        while not is_over.is_set():
            body = {"target": target, "effect": "weight", "value": 1 + len(done) % 100}
            if member.http("/v1/overrides", json.dumps(body))[0] == 200:
                done.append(name)

    # With slow disks, a change is in flight at almost every moment.
    for member in members:
        delay_syncs(member, 50)
    with ThreadPoolExecutor(4) as pool:
        floods = [pool.submit(flood, leader, f"n{number}") for number in range(4)]
        try:
            until("every writer has had a turn", lambda: len(set(done)) == len(floods))
            release(last)
            until("the version rises", lambda: is_settled(leader.url))
        finally:
            is_over.set()
    for one in floods:
        one.result()
