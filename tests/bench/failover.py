"""Prints what a silent member costs, the elections of a disturbed cluster, and the cost of waiting clients.

Three members with default flags run on hosts behind the chaos test's router, which is a Python program. A fault lasts
2 s, or until every client has recovered. QUORATE_BINARY and the package `quorate` may be those of another release.
"""

import argparse
import asyncio
import contextlib
import http.client
import json
import os
import random
import re
import resource
import signal
import statistics
import struct
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import hosts
import quorate
from servers import ETCD, QUORATE, SMALL_LOG, Servers, until

MEMBERS, EDGE = hosts.ADDRESSES[:3], hosts.ADDRESSES[3]
#: Each client picks its member at random. With so many, the victim has none in 0.8% of the trials.
CLIENTS = 12
SYNC_DELAY = Path("sync-delay")


def row(*cells):
    print(f"| {' | '.join(map(str, cells))} |", flush=True)


def table(*header):
    print(f"\n| {' | '.join(header)} |\n|---|{'--:|' * (len(header) - 1)}")


def spread(values):
    return f"{statistics.median(values):.2f} ({max(values):.2f})"


def post(member, path, body):
    with contextlib.closing(http.client.HTTPConnection(member.client, timeout=15)) as connection:
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        return json.load(connection.getresponse())


def put(member):
    return "header" in post(member, "kv/put", {"key": "aw==", "value": "dg=="})


class Cluster(Servers):
    def __init__(self, network, kind="serve", size=3):
        super().__init__(Path(tempfile.mkdtemp(dir=".")).resolve())
        self.network, self.prints_logs = network, False
        self.addresses = (f"{host}:{port}" for host in [*MEMBERS[:size], EDGE] for port in (2379, 2380))
        SYNC_DELAY.write_bytes(bytes(8))
        env = dict.fromkeys(SMALL_LOG, "") | {"SYNC_DELAY_FILE": str(SYNC_DELAY.resolve()), "QUORATE_INSECURE": "true"}
        binary = ETCD if kind == "etcd" else QUORATE
        self.members = [self.member(kind, binary=[*network.launcher(one), binary], env=env) for one in MEMBERS[:size]]
        for member in self.members:
            member.command += ["--initial-cluster", ",".join(f"{one.name}={one.peer_url}" for one in self.members)]
            member.start()
        self.endpoints = ",".join(member.wait().client for member in self.members)

    def address(self):
        return next(self.addresses)

    def by_role(self):
        """The leader, then the followers."""

        def agreed():
            found = [post(member, "maintenance/status", {}) for member in self.members]
            ids, leaders = [one["header"]["member_id"] for one in found], {one.get("leader") for one in found}
            return len(leaders) == 1 and None not in leaders and [ids.index(leaders.pop())]

        first = until("all follow one leader", agreed, ignoring=(OSError, KeyError))[0]
        return self.members[first:] + self.members[:first]

    def term(self):
        return int(post(self.by_role()[0], "maintenance/status", {})["raftTerm"])

    @contextlib.contextmanager
    def silent(self, member, how):
        """Yields the time at which the member went silent."""
        time.sleep(random.random())
        if how == "cut off":
            self.network.cut(member.client.split(":")[0], [*MEMBERS, EDGE, hosts.OPERATOR])
        else:
            member.pause()
        yield (began := time.monotonic())
        time.sleep(max(0, began + 2 - time.monotonic()))
        self.network.heal()
        member.process.send_signal(signal.SIGCONT)
        for one in self.members:
            until("it takes writes", lambda one=one: put(one))
        time.sleep(2)


def writes(network, rounds):
    """etcd's JSON gateway at a follower. An open loop starts a put every 20 ms; a closed one waits for each."""

    def open_loop(member, began):
        with ThreadPoolExecutor(500) as pool:
            ends = []
            while not ends:
                pool.submit(lambda: put(member) and ends.append(time.monotonic()))
                time.sleep(0.02)
        return min(ends) - began

    def closed_loop(member, began):
        while not put(member):
            pass
        return time.monotonic() - began

    table("seconds until a write succeeds: median (most)", "Quorate", "etcd")
    pace = {open_loop: "a put starts every 20 ms", closed_loop: "each put waits for the one before"}
    for how, loop in ("frozen", open_loop), ("cut off", open_loop), ("frozen", closed_loop):
        cells = []
        for kind in "serve", "etcd":
            with Cluster(network, kind) as cluster:
                times = []
                for _ in range(rounds):
                    leader, follower, _ = cluster.by_role()
                    with cluster.silent(leader, how) as began:
                        times.append(loop(follower, began))
                cells.append(spread(times))
        row(f"the leader is {how}, and {pace[loop]}", *cells)


def trial(cluster, endpoints, victim, how):
    """The slowest client's seconds until it has read, got a free lock, and seen a new instance. Each does only one."""
    name = f"trial-{time.monotonic_ns()}"
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(4 * CLIENTS) as pool:
        other = stack.enter_context(quorate.Client(next(one for one in cluster.members if one is not victim).client))
        readers, waiters, consumers = (
            [stack.enter_context(quorate.Client(endpoints)) for _ in range(CLIENTS)] for _ in range(3)
        )

        def read(client):
            until("it reads", lambda: client.get(name) is None, ignoring=quorate.QuorateError)
            return time.monotonic()

        def wait(client, number):
            with client.lock(f"{name}/{number}"):
                return time.monotonic()

        def consume(client):
            until("it sees the instance", lambda: client.discover(name).instances, max_pause=0.02)
            return time.monotonic()

        guards = [other.lock(f"{name}/{number}").acquire() for number in range(CLIENTS)]
        locked = [pool.submit(wait, client, number) for number, client in enumerate(waiters)]
        for reader, consumer in zip(readers, consumers, strict=True):
            read(reader)
            consumer.discover(name)
        time.sleep(3)
        with cluster.silent(victim, how) as began:
            reads = [pool.submit(read, client) for client in readers]
            seen = [pool.submit(consume, client) for client in consumers]
            for guard in guards:
                pool.submit(guard.unlock)
            with other.register(name, "10.0.0.99:80"):
                return [max(one.result() for one in some) - began for some in (reads, locked, seen)]


def programs(network, rounds):
    table("seconds for the slowest program: median (most)", "a read", "a free lock", "a new instance")
    with Cluster(network) as cluster:
        for how in "frozen", "cut off":
            for index, role in enumerate(["the leader", "a follower"]):
                trials = [trial(cluster, cluster.endpoints, cluster.by_role()[index], how) for _ in range(rounds)]
                row(f"{role} is {how}", *map(spread, zip(*trials, strict=True)))
        address = cluster.address()
        flags = "edge", "--join", cluster.endpoints, "--listen-client", address
        edge = cluster.spawn("edge", *network.launcher(EDGE), QUORATE, *flags, env={"QUORATE_INSECURE": "true"})

        def upstream():
            urls = re.findall(r"connected to a member.*url=\"?([^\"\s]+)", edge.output())
            return urls and next(one for one in cluster.members if one.client in urls[-1])

        until("the edge node has joined", upstream)
        trials = [trial(cluster, address, upstream(), "frozen") for _ in range(rounds)]
        row("their edge node's upstream is frozen", *map(spread, zip(*trials, strict=True)))


def disturbances(cluster, seconds):
    """Each runs for so many seconds."""

    def pause(members, length):
        for _ in range(int(seconds / (length + 0.5))):
            for sign, wait in (signal.SIGSTOP, length), (signal.SIGCONT, random.uniform(0.3, 0.7)):
                for member in random.sample(members, len(members)):
                    member.process.send_signal(sign)
                time.sleep(wait)

    def slow_disks(millis):
        with SYNC_DELAY.open("r+b", buffering=0) as file:
            file.write(struct.pack("q", millis))
            time.sleep(seconds)
            file.seek(0)
            file.write(bytes(8))

    def links(length, loss, delay=0):
        for host in MEMBERS:
            cluster.network.cut(host, MEMBERS, loss, delay)
        time.sleep(length)
        cluster.network.heal()

    def outages(length):
        for _ in range(int(seconds / 2)):
            links(length, 1)
            time.sleep(2 - length)

    def saturate():
        loops = [cluster.spawn("loop", "sh", "-c", "while :; do :; done") for _ in range(8 * os.cpu_count())]
        time.sleep(seconds)
        for loop in loops:
            loop.kill()

    return {
        "eight busy loops for each core": saturate,
        "the leader pauses for 200 ms": lambda: pause(cluster.by_role()[:1], 0.2),
        "a follower pauses for 600 ms": lambda: pause(cluster.by_role()[-1:], 0.6),
        "all pause for 200 ms": lambda: pause(cluster.members, 0.2),
        "all pause for 600 ms": lambda: pause(cluster.members, 0.6),
        "all syncs take 300 ms": lambda: slow_disks(300),
        "all syncs take 800 ms": lambda: slow_disks(800),
        "a round trip of 160 ms, with 1% loss": lambda: links(seconds, 0.01, 0.08),
        "the members' network is out for 500 ms": lambda: outages(0.5),
    }


def elections(network, rounds):
    """Each disturbance has a new cluster, which has not adapted to an earlier one."""

    def write(client, failures, over):
        while not over:
            try:
                client.put("key", "value")
            except quorate.QuorateError as error:
                failures.append(error)
            time.sleep(0.02)

    table(f"disturbance of {4 * rounds} s", "new terms", "failed puts of 6 programs")
    for name in disturbances(None, 0):
        with Cluster(network) as cluster, ThreadPoolExecutor(6) as pool:
            before, failures, over = cluster.term(), [], []
            clients = [quorate.Client(cluster.endpoints) for _ in range(6)]
            writers = [pool.submit(write, client, failures, over) for client in clients]
            time.sleep(1)
            disturbances(cluster, 4 * rounds)[name]()
            over.append(True)
            for writer, client in zip(writers, clients, strict=True):
                writer.result()
                client.close()
            row(name, cluster.term() - before, len(failures))


def waiters(network, count):
    """Each waits for a lock. The member runs on the clients' host, because the router could not carry them."""

    def usage(member):
        fields = Path(f"/proc/{member.process.pid}/stat").read_text().split()
        loopback = re.search(r"lo: *(\d+)", Path("/proc/net/dev").read_text())
        return (int(fields[13]) + int(fields[14])) * 1000 / os.sysconf("SC_CLK_TCK"), int(loopback[1]) / 1000

    async def measure(member):
        async def wait(client, number):
            async with client.lock(f"locks/{number % 100}"):
                await asyncio.Future()

        tasks, first = [], quorate.AsyncClient(member.client)
        for number in range(count):
            tasks.append(asyncio.create_task(wait(quorate.AsyncClient(member.client), number)))
            while number % 100 == 99 and (await first.range(prefix="locks/", limit=1)).count <= number:
                await asyncio.sleep(0.05)
        await asyncio.sleep(15)
        before = usage(member)
        await asyncio.sleep(30)
        assert not any(task.done() for task in tasks)
        row(count, *(f"{(end - start) / 30:.0f}" for start, end in zip(before, usage(member), strict=True)))

    table("waiting clients", "the member's CPU, ms/s", "traffic, kB/s")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with Servers(Path(tempfile.mkdtemp(dir=".")).resolve()) as servers:
        servers.prints_logs = False
        asyncio.new_event_loop().run_until_complete(measure(servers.start("serve")))
    # The clients would each try to release their locks.
    os._exit(0)


def main():
    parts = {part.__name__: part for part in (writes, programs, elections, waiters)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", nargs="+", choices=parts, default=parts)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--clients", type=int, default=10_000, help="the number of waiters")
    parser.add_argument("--inside", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.inside:
        with tempfile.TemporaryDirectory() as directory:
            sys.exit(hosts.run_inside(Path(directory), Path(__file__).resolve(), *sys.argv[1:], "--inside").returncode)
    network = hosts.Hosts(1)
    for name, part in parts.items():
        if name in options.only:
            part(network, options.clients if part is waiters else options.rounds)


if __name__ == "__main__":
    main()
