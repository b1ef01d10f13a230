"""Prints the speed of queues beside BullMQ on a Redis that syncs each write, through each interface, and when long."""

import argparse
import itertools
import os
import re
import socket
import statistics
import time
from pathlib import Path

import quorate
from servers import SMALL_LOG, run, temporary_servers, until

ROUNDS, LIMIT = 3, 600
VALUE = "x" * 100
NODE_WORKER = Path(__file__).with_name("worker.mjs")
#: The arguments of worker.mjs: the task, the items, the lanes and the processes.
LOADS = {
    "one worker, 1 at a time": ("work", 3000, 1, 1),
    "one worker, 16 at a time": ("work", 20_000, 16, 1),
    "one worker, 64 at a time": ("work", 20_000, 64, 1),
    "8 competing workers, 8 at a time each": ("work", 20_000, 8, 8),
    "puts, 64 at a time": ("puts", 20_000, 64),
    "puts, 1,000 in a call": ("bulk", 20_000),
}
names = (f"items-{number}" for number in itertools.count())


def start(servers, size=1):
    # The tests' small log segments would add the cost of new files to these writes.
    return servers.cluster("serve", size, env=dict.fromkeys(SMALL_LOG, ""))


def start_redis(servers):
    host, port = servers.address().split(":")
    flags = f"--bind {host} --port {port} --appendonly yes --appendfsync always --dir {servers.directory}".split()
    servers.spawn("redis", "redis-server", *flags, "--save", "")
    until("Redis listens", lambda: socket.create_connection((host, port)), ignoring=OSError).close()
    return f"{host}:{port}"


def table(*header):
    print(f"\n| {' | '.join(header)} |\n|---|{'--:|' * (len(header) - 1)}")


def node(kind, address, load):
    return float(run("node", NODE_WORKER, kind, address, next(names), *load, timeout=LIMIT).stdout)


def median(measure, *arguments, rounds=ROUNDS):
    return statistics.median(measure(*arguments) for _ in range(rounds))


def rate(items, work):
    began = time.perf_counter()
    work()
    return items / (time.perf_counter() - began)


def c_worker(server, queue, items, lanes):
    queue.put_all([VALUE] * items)
    return float(run(os.environ["C_WORKER"], server.client, queue.name, items, lanes, timeout=LIMIT).stdout)


def python_worker(_server, queue, items, lanes):
    queue.put_all([VALUE] * items)
    count = itertools.count(1)
    return rate(items, lambda: queue.run(lambda _: next(count) == items and queue.stop(), concurrency=lanes))


def bullmq(servers):
    redis = re.search(r"v=(\S+)", run("redis-server", "--version").stdout)[1]
    version = run("node", "--print", "require('bullmq/package.json').version").stdout.strip()
    addresses = {"quorate": start(servers)[0].client, "bullmq": start_redis(servers)}
    print(f"BullMQ {version} on Redis {redis}.")
    table("items per second", "Quorate", "BullMQ", "ratio")
    for label, load in LOADS.items():
        rounds = [[node(*side, load) for side in addresses.items()] for _ in range(ROUNDS)]
        own, peer = map(statistics.median, zip(*rounds, strict=True))
        print(f"| {label} | {own:.0f} | {peer:.0f} | {own / peer:.2f} |", flush=True)


def members(servers):
    addresses = ",".join(member.client for member in start(servers, 3))
    table("Node.js, three members", "items per second")
    for label, load in LOADS.items():
        print(f"| {label} | {median(node, 'quorate', addresses, load):.0f} |", flush=True)


def interfaces(servers):
    [server] = start(servers)
    table("interface", "items per second")
    with quorate.Client(server.client) as client:

        def row(label, measure):
            print(f"| {label} | {median(lambda: measure(client.queue(next(names)))):.0f} |", flush=True)

        for language, worker in ("Python", python_worker), ("C", c_worker):
            for lanes, items in (1, 3000), (64, 20_000):
                row(f"{language}, {lanes} at a time", lambda queue, w=worker, n=items, k=lanes: w(server, queue, n, k))
        row("Python, put", lambda queue: rate(3000, lambda: [queue.put(VALUE) for _ in range(3000)]))
        row("Python, put_all", lambda queue: rate(20_000, lambda: queue.put_all([VALUE] * 20_000)))

        def put_lines(queue, items=20_000):
            return rate(
                items, lambda: server.quorate("queue", "put", queue.name, "--lines", stdin=f"{VALUE}\n" * items)
            )

        def run_commands(queue, items=2000):
            put_lines(queue, items)
            flags = "--endpoints", server.client, "--concurrency", 16
            worker = servers.spawn(queue.name, server.command[0], "queue", "run", queue.name, *flags, "--", "true")
            measured = rate(items, lambda: until("it is drained", lambda: not queue.status().ready, LIMIT))
            worker.stop()
            return measured

        row("queue put --lines", put_lines)
        row("queue run -- true, 16 at a time", run_commands)


def backlogs(servers):
    [server] = start(servers)
    table("other items in the queue", "items per second, C, 64 at a time")
    with quorate.Client(server.client) as client:
        for state, options in ("ready", {"priority": 1}), ("delayed", {"delay": 86_400}):
            queue = client.queue(state)
            for count, added in (1000, 1000), (1_000_000, 999_000):
                queue.put_all([quorate.NewItem(VALUE, **options)] * added)
                print(
                    f"| {count:,} {state} | {median(c_worker, server, queue, 20_000, 64, rounds=5):.0f} |", flush=True
                )
            queue.purge()


def memory(servers):
    [server] = start(servers)
    table("finished items", "seconds", "resident, MB", "at most, MB", "data directory, MB")
    began = time.monotonic()
    with quorate.Client(server.client) as client:
        for millions in range(1, 11):
            for _ in range(10):
                c_worker(server, client.queue("finished"), 100_000, 256)
            status = Path(f"/proc/{server.process.pid}/status").read_text()
            now, peak = (int(re.search(rf"{field}:\s+(\d+)", status)[1]) // 1024 for field in ("VmRSS", "VmHWM"))
            stored = run("du", "-sm", server.data, check=False).stdout.split()[0]
            print(f"| {millions},000,000 | {time.monotonic() - began:.0f} | {now} | {peak} | {stored} |", flush=True)


PARTS = {part.__name__: part for part in (bullmq, members, interfaces, backlogs, memory)}
parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="the parts to run")
for part in parser.parse_args().only:
    with temporary_servers() as servers:
        PARTS[part](servers)
