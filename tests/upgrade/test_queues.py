"""A queue that the release's SDK shares with the new one."""

import time

import pytest
import quorate
from releases import NEW, NEW_PYTHON, start
from servers import TIMEOUT, run

NEW_PROGRAM = """
import sys, quorate
queue = quorate.Client(sys.argv[1]).queue("mail")
queue.put("spent")
queue.claim().release(error="no such address")
queue.put("retried")
queue.claim().release(error="no such address")
def fail(claim):
    queue.stop()
    raise ValueError("no database")
queue.run(fail, concurrency=2, retry_delay=3)
queue.put("delayed", delay=3, name="a/b")
queue.put("plain")
"""


def test_a_consumer_of_the_release_gets_every_item_and_none_early(servers):
    server = start(servers.member("serve"), NEW).wait()
    with quorate.Client(server.client) as client:
        queue, began, taken = client.queue("mail", max_deliveries=2), time.monotonic(), {}
        with pytest.raises(quorate.QuorateTimeoutError):
            queue.claim(timeout=0)
        run(*NEW_PYTHON, "-c", NEW_PROGRAM, server.client)
        for _ in range(3):
            with queue.claim(timeout=TIMEOUT) as claim:
                taken[claim.value, claim.name, claim.deliveries] = time.monotonic() - began
        assert taken.keys() == {(b"plain", None, 1), (b"retried", None, 2), (b"delayed", "a/b", 1)}
        assert taken[b"delayed", "a/b", 1] >= 3
        assert [item.value for item in queue.dead_letters()] == [b"spent"]
