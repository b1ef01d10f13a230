"""Fills a small quota with history, and reads what is left of it."""

import base64
import json
import re

from servers import until

QUOTA = 2 << 20
#: Takes 1/64 of the quota.
VALUE = base64.b64encode(b"x" * 32_700).decode()


def gauge(server, name):
    return int(re.search(rf"^quorate_store_{name} (\d+)$", server.http("/metrics")[1], re.MULTILINE)[1])


def used(server):
    return gauge(server, "used_bytes")


def put(server, key="key"):
    """The revision, or None at the quota."""
    request = {"key": base64.b64encode(key.encode()).decode(), "value": VALUE}
    status, text = server.http("/v3/kv/put", json.dumps(request))
    assert status == 200 or "space exceeded" in text, text
    return int(json.loads(text)["header"]["revision"]) if status == 200 else None


def is_kept(server, revision):
    status, text = server.http("/v3/kv/range", json.dumps({"key": "AA==", "revision": revision}))
    assert status == 200 or "compacted" in text, text
    return status == 200


def overwrite(server, count):
    """Writes no faster than the server compacts, and returns the revisions. Every write must succeed."""
    revisions = []
    for _ in range(count):
        revisions.append(put(server))
        assert revisions[-1], "writes have stopped"
        until("the store is below 90% of its quota", lambda: used(server) <= QUOTA * 0.9)
    return revisions


def fill(server, key="key"):
    """Writes until the alarm. `key` may have a placeholder for a number."""
    assert not all(put(server, key.format(number)) for number in range(5_000)), "writes never stop"


def assert_history_stops_writes(server):
    first = put(server)
    fill(server)
    assert is_kept(server, first) and "compacted the oldest history" not in server.output()
