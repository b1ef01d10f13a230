"""Fills a server with keys, to see whether a page's cost depends on their number: many_keys.py URL COUNT."""

import base64
import json
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

#: The default of --max-txn-ops.
BATCH = 128


def load_keys(url: str, count: int, prefix: str = "load/") -> None:
    """Puts half the keys directly into PREFIXflat/, and half into folders of 1,000. Authentication must be off."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def put(number: int) -> dict[str, dict[str, str]]:
        folder = "flat" if number % 2 else f"{number // 2000:04}"
        key = f"{prefix}{folder}/{number:07}"
        return {"request_put": {"key": base64.b64encode(key.encode()).decode(), "value": "dmFsdWU="}}

    def send(first: int) -> None:
        body = json.dumps({"success": [put(number) for number in range(first, min(first + BATCH, count))]})
        opener.open(f"{url}/v3/kv/txn", body.encode(), timeout=120).close()

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(send, range(0, count, BATCH)))


if __name__ == "__main__":
    load_keys(sys.argv[1], int(sys.argv[2]))
