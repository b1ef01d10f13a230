"""Hedging changes no result: one caller's reads and writes match a dictionary, although the service stalls."""

import http.server
import json
import random
import threading
import time

import httpx
import pytest
import quorate
import quorate.httpx
from servers import TIMEOUT, until

#: Longer than the delay of a copy.
STALL = 0.15


class Store(http.server.BaseHTTPRequestHandler):
    """Stalls the first attempt of a request, before or after its work, if the header says so."""

    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def log_message(self, *_):
        pass

    def respond(self):
        records, attempts, finished = self.server.shared
        value, number = self.rfile.read(int(self.headers.get("content-length", 0))), self.headers["number"]
        stall = self.headers["stall"] if (self.command, number) not in attempts else ""
        attempts.append((self.command, number))
        time.sleep(STALL * (stall == "before"))
        result = apply(records, self.command, self.path, value)
        time.sleep(STALL * (stall == "after"))
        finished.append(number)
        self.send_response(404 if result is None else 200)
        self.send_header("content-length", str(len(result or b"")))
        self.end_headers()
        self.wfile.write(result or b"")

    do_GET = do_PUT = do_DELETE = respond


def apply(records, method, key, value):
    if method == "PUT":
        records[key] = value
    return records.pop(key, None) if method == "DELETE" else records.get(key)


@pytest.mark.parametrize("seed", [1, 2])
def test_a_history_of_hedged_reads_and_writes_is_sequential(servers, seed):
    server = servers.start("serve")
    server.quorate("policy", "apply", "-", stdin=json.dumps({"service": "store", "call": {"hedge": True}}))
    client = servers.enter_context(quorate.Client(server.client, request_timeout=TIMEOUT))
    shared = records, attempts, finished = {}, [], []
    for _ in range(3):
        instance = servers.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Store))
        instance.shared, instance.handle_error = shared, lambda *_: None
        threading.Thread(target=instance.serve_forever, args=(0.01,), daemon=True).start()
        servers.callback(instance.shutdown)
        client.register("store", f"127.0.0.1:{instance.server_port}")
    until("all are listed", lambda: len(client.discover("store").instances) == 3)
    web = servers.enter_context(httpx.Client(transport=quorate.httpx.Transport(client), timeout=TIMEOUT))

    rng, model = random.Random(seed), {}
    for number in range(700):
        method, key, value = rng.choice(["GET", "PUT", "DELETE"]), f"/{rng.randrange(2)}", str(number).encode()
        # The delay is a high percentile, so stalls must be rare and begin late.
        stall = rng.choice(["before", "after"]) if number > 400 and number % 25 == 0 else ""
        response = web.request(method, f"http://store{key}", content=value, headers={"number": value, "stall": stall})
        assert (response.content or None) == apply(model, method, key, value), (number, method)
    until("the losers have ended", lambda: len(finished) == len(attempts))
    assert records == model
    assert {method for method, number in attempts if attempts.count((method, number)) > 1} == {"GET"}
