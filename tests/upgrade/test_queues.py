"""A released cluster with items in every state is upgraded under its producer and worker. Then the workers are."""

import collections
import itertools
import threading

import quorate
from releases import NEW, NEW_PYTHON, OLD, settled, start
from servers import until

NEW_WORKER = """
import os, sys, quorate
queue = quorate.Client(sys.argv[1]).queue("mail")
queue.run(lambda claim: os.write(1, b"got " + claim.value + b"\\n"), concurrency=4)
"""


def test_no_item_is_lost_or_repeated(servers):
    members = servers.cluster("serve", 3, binary=[OLD])
    endpoints = ",".join(settled(member).client for member in members)
    with quorate.Client(endpoints, request_timeout=30) as client:
        queue, acked, accepted, stopping = client.queue("mail", ttl=60), [], [], threading.Event()
        queue.put("dead")
        for _ in range(10):
            queue.claim(timeout=30).release(error="bounced")
        for value in "held", "dropped", "returned":
            queue.put(value)
        held, dropped, returned = (queue.claim(timeout=30) for _ in range(3))
        returned.release()
        queue.put("delayed", delay=3600)

        def produce():
            for number in itertools.takewhile(lambda _: not stopping.wait(0.02), itertools.count()):
                queue.put(f"item{number}", delay=number % 3, idempotency_key=str(number))
                accepted.append(f"item{number}")

        def work(claim):
            claim.ack()
            acked.append(claim.value.decode())

        producer, worker = threading.Thread(target=produce), threading.Thread(target=queue.run, args=[work])
        producer.start(), worker.start()
        try:
            # It waits for the last member.
            new = servers.spawn("worker", *NEW_PYTHON, "-c", NEW_WORKER, endpoints)

            def got():
                return [line[4:] for line in new.output().splitlines() if line.startswith("got ")]

            for member in members:
                assert not got()
                member.stop()
                start(member, NEW).wait()
            before = len(acked)
            until("both workers get items", lambda: len(got()) > 20 and len(acked) > before + 20)
            held.ack()
        finally:
            queue.stop()
            worker.join()
            stopping.set()
            producer.join()
        members[0].etcdctl("lease", "revoke", f"{client.get(dropped.key).lease:x}")
        members[0].quorate("queue", "requeue", "mail")
        (delayed,) = until("one delay is left", lambda: only(members[0], "delayed"))
        members[0].quorate("queue", "retry", "mail", delayed)
        expected = collections.Counter([*accepted, "dead", "dropped", "returned", "delayed"])
        until("all are done", lambda: len(acked) + len(got()) >= expected.total())
        assert collections.Counter(acked + got()) == expected


def only(member, state):
    rows = member.quorate("queue", "items", "mail", "--state", state).stdout.splitlines()[1:]
    return [row.split()[0] for row in rows] if len(rows) == 1 else None
