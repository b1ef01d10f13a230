"""The soak's programs, which use the SDK with its default settings. The argument is a name, such as `writer-1`.

They append to the file `steps`, whose lines soak_judge.py describes.
"""

import contextlib
import itertools
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import quorate
import quorate.requests
import requests

from tests.soak.soak_judge import PARTITIONS, RATES, WRITERS, note

NAME = sys.argv[1]
turns = itertools.count()


def on_schedule(*operations):
    """Starts each operation at its rate, however many are still waiting. Tick N is due at N / rate seconds."""

    def attempt(operation, tick):
        began = time.monotonic()
        try:
            note(NAME, tick, operation.__name__, f"{began:.6f} {operation(tick)}")
        except (quorate.QuorateError, requests.RequestException) as error:
            note(NAME, tick, "error", f"{operation.__name__} {error!r}")
        except Exception as error:
            note(NAME, tick, "crash", repr(error))

    rate, pool = RATES[operations[0].__name__], ThreadPoolExecutor(1000)
    for tick in itertools.count(int(time.monotonic() * rate) + 1):
        for index, operation in enumerate(operations):
            time.sleep(max(0, (tick + index / len(operations)) / rate - time.monotonic()))
            pool.submit(attempt, operation, tick)


def writer(client):
    def put(tick):
        key, value = f"soak/{NAME}/{tick}", os.urandom(16).hex()
        client.put(key, value)
        return f"{key} {value}"

    def get(tick):
        """Reads what another writer was due to write half a tick ago."""
        key = f"soak/{WRITERS[WRITERS.index(NAME) - 1]}/{tick}"
        found = client.get(key)
        return f"{key} {found.value.decode() if found else 'none'}"

    on_schedule(put, get)


def auditor(client):
    start = b"soak/"
    while page := client.range(start=start, end="soak0", limit=1000).kvs:
        for found in page:
            note(NAME, 0, "found", f"{found.key.decode()} {found.value.decode()}")
        start = page[-1].key + b"\0"


def caller(client):
    session = requests.Session()
    session.mount("http://", quorate.requests.Adapter(client))

    def call(_):
        response = session.get("http://shop/", timeout=10)
        response.raise_for_status()
        return response.text

    on_schedule(call)


def provider(client):
    class Handler(BaseHTTPRequestHandler):
        protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

        def do_GET(self):
            self.send_response_only(200)
            self.send_header("Content-Length", str(len(NAME)))
            self.end_headers()
            self.wfile.write(NAME.encode())

    with ThreadingHTTPServer(("", 0), Handler) as http, client.register("shop", http.server_port):
        http.serve_forever()


@contextlib.contextmanager
def new_turn():
    turn = f"{os.getpid()}.{next(turns)}"
    try:
        yield turn
    except quorate.QuorateError as error:
        note(NAME, turn, "failed", repr(error))
        raise


def step(guard, turn, subject):
    """The time is read before the check, so a program that stalls after the check does not seem to overlap."""
    now = time.monotonic()
    if is_held := not guard.is_lost:
        note(NAME, turn, "step", f"{subject} {guard.token}", now)
    return is_held


def contender(client):
    while True:
        with contextlib.suppress(quorate.QuorateError), new_turn() as turn, client.lock("locks/ledger") as guard:
            note(NAME, turn, "begin", f"lock {guard.token} 0")
            for _ in range(30):
                if not step(guard, turn, "lock"):
                    break
                time.sleep(0.1)


def worker(client):
    def work(partition):
        subject, position = PARTITIONS[partition.index], int(partition.checkpoint or 0)
        with new_turn() as turn:
            note(NAME, turn, "begin", f"{subject} {partition.token} {position}")
            while step(partition, turn, subject) and not partition.wait_stopping(0.2):
                position += 1
                if position % 10 == 0:
                    partition.save(str(position))
                    note(NAME, turn, "saved", f"{subject} {partition.token} {position}")
            if partition.is_lost:
                note(NAME, turn, "failed", "lost")

    client.partitions("collectors", count=len(PARTITIONS)).run(work)


if __name__ == "__main__":
    with quorate.Client(os.environ["SOAK_SERVERS"]) as connected:
        globals()[NAME.split("-")[0]](connected)
