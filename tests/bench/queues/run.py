"""Prints a worker's items per second beside BullMQ on a Redis that syncs each write, and the cost of delayed items."""

import argparse
import os
import re
import socket
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import quorate
from servers import SMALL_LOG, run, temporary_servers, until

ROUNDS, CLAIMS = 3, 200
WORKER = Path(__file__).with_name("worker.mjs")


def start_redis(servers):
    host, port = servers.address().split(":")
    flags = f"--bind {host} --port {port} --appendonly yes --appendfsync always --dir {servers.directory}".split()
    servers.spawn("redis", "redis-server", *flags, "--save", "")
    until("Redis listens", lambda: socket.create_connection((host, port)), ignoring=OSError).close()
    return f"{host}:{port}"


def throughput(addresses, concurrency):
    def once(kind, number):
        return float(run("node", WORKER, kind, addresses[kind], concurrency, number, timeout=300).stdout)

    rounds = [[once(kind, number) for kind in addresses] for number in range(ROUNDS)]
    return map(statistics.median, zip(*rounds, strict=True))


def claim_times(queue, delay):
    """The median milliseconds from the end of an item's delay to its claim."""
    times = []
    for _ in range(CLAIMS):
        queue.put("item", delay=delay)
        due = time.perf_counter() + delay
        with queue.claim():
            times.append(time.perf_counter() - due)
    return 1000 * statistics.median(times)


def beside_bullmq(servers, ours):
    redis = re.search(r"v=(\S+)", run("redis-server", "--version").stdout)[1]
    bullmq = run("node", "--print", "require('bullmq/package.json').version").stdout.strip()
    addresses = {"quorate": ours, "bullmq": start_redis(servers)}
    print(f"BullMQ {bullmq} on Redis {redis}.\n\n| items per second | Quorate | BullMQ | ratio |\n|---|--:|--:|--:|")
    for concurrency in "1", "16", "64":
        own, peer = throughput(addresses, concurrency)
        print(f"| concurrency {concurrency} | {own:.0f} | {peer:.0f} | {own / peer:.2f} |", flush=True)


def delayed_items(ours):
    print("\n| delayed items | a claim | from a delay's end to its claim |\n|--:|--:|--:|")
    with quorate.Client(ours) as client, ThreadPoolExecutor(8 * os.cpu_count()) as pool:
        queue = client.queue("delayed")
        for count in 0, 1000, 100_000:
            list(pool.map(lambda number: queue.put("later", delay=3600 + number), range(queue.status().delayed, count)))
            print(f"| {count:,} | {claim_times(queue, 0):.2f} ms | {claim_times(queue, 0.02):.2f} ms |", flush=True)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--no-delayed", action="store_true", help="leave out the delayed items")
options = parser.parse_args()
with temporary_servers() as servers:
    # The tests' small log segments would add the cost of new files to these writes.
    ours = servers.start("serve", env=dict.fromkeys(SMALL_LOG, "")).client
    beside_bullmq(servers, ours)
    if not options.no_delayed:
        delayed_items(ours)
