"""Many edge nodes, and many data nodes, as real processes. `make verify-edge` sets the sizes."""

import asyncio
import contextlib
import os
import re
import threading
import time
from pathlib import Path

import pytest
import quorate
from edge_support import FLAGS, edge, expect, upstream
from servers import until

EDGES = int(os.environ.get("EDGE_NODES", 50))
INSTANCES = int(os.environ.get("EDGE_INSTANCES", 20_000))
DATA_NODES = int(os.environ.get("DATA_NODES", 20))
CLIENTS = int(os.environ.get("EDGE_CLIENTS", 500))
PER_SERVICE = 100
PER_CLIENT = 5_000
TTL = 10
#: Until the instances of a dead node would have expired.
EXPIRY = TTL + 15


def mebibytes(program, field):
    status = Path(f"/proc/{program.process.pid}/status").read_text()
    return int(re.search(rf"{field}:\s+(\d+)", status)[1]) / 1024


def cpu_share(programs, seconds=10):
    """Their mean share of a core, in percent."""

    def used():
        threads = (path for one in programs for path in Path(f"/proc/{one.process.pid}/task").glob("*/schedstat"))
        return sum(int(path.read_text().split()[0]) for path in threads)

    before = used()
    time.sleep(seconds)
    return (used() - before) / 1e7 / seconds / len(programs)


def report(name, programs):
    memory = sum(mebibytes(one, "RssAnon") for one in programs) / len(programs)
    print(f"{name}: {cpu_share(programs):.2f} % CPU, {memory:.1f} MiB anonymous", flush=True)


async def provide(endpoints, numbers, stack):
    for start in range(0, len(numbers), 200):
        if start % PER_CLIENT == 0:
            client = await stack.enter_async_context(quorate.AsyncClient(endpoints, request_timeout=120))
        batch = numbers[start : start + 200]
        await asyncio.gather(*(client.register(f"s{one // PER_SERVICE}", f"h{one}:80", ttl=TTL) for one in batch))


@pytest.mark.timeout(3600)
def test_no_view_shrinks_in_a_fleet(servers):
    servers.prints_logs = False
    members = servers.cluster("serve", 3, *FLAGS, "--max-instances", 2 * INSTANCES)
    alone, began = cpu_share(members), time.monotonic()
    nodes = [edge(servers, members[0], "--client-threads", 2) for _ in range(EDGES)]
    print(f"\n{EDGES} edge nodes, each ready in {(time.monotonic() - began) / EDGES:.2f} s")
    print(f"idle CPU of a member: {alone:.1f} % alone, {cpu_share(members):.1f} % with them")
    print(f"idle edge node: {cpu_share(nodes):.2f} % CPU, {max(mebibytes(one, 'RssAnon') for one in nodes):.1f} MiB")
    print(f"anonymous, {max(mebibytes(one, 'VmRSS') for one in nodes):.1f} MiB with the shared program")
    assert {upstream(one, members) for one in nodes} == set(members)

    def endpoints(number):
        return [nodes[(number + step) % EDGES].client for step in range(4)]

    smallest, done = [], threading.Event()

    def consume(readers):
        while not done.wait(0.02):
            for client, service in readers:
                smallest.append(len(client.discover(service).instances))
                with client.pick(service):
                    pass

    async def scenario():
        async with contextlib.AsyncExitStack() as stack:
            began = time.monotonic()
            for number in range(EDGES):
                await provide(endpoints(number), range(number, INSTANCES, EDGES), stack)
            print(f"registered in {time.monotonic() - began:.0f} s", flush=True)
            await asyncio.to_thread(report, "member with the instances", members)
            await asyncio.to_thread(report, "edge node with the instances", nodes)
            clients = [stack.enter_context(quorate.Client(endpoints(number))) for number in range(EDGES)]
            readers = [(client, f"s{number % (INSTANCES // PER_SERVICE)}") for number, client in enumerate(clients)]
            for client, service in readers:
                until("all are seen", lambda c=client, s=service: len(c.discover(s).instances) == PER_SERVICE)
            consuming = asyncio.create_task(asyncio.to_thread(consume, readers))
            stack.callback(done.set)
            for node in nodes[::5]:
                node.kill()
                await asyncio.sleep(0.3)
            members.pop(0).kill()
            await asyncio.sleep(EXPIRY)
            done.set()
            await consuming
            # The views are still current.
            readers[1][0].register(readers[1][1], "new:80")
            expect(nodes[2], readers[1][1], "new:80", *(f"h{PER_SERVICE + one}:80" for one in range(PER_SERVICE)))

    asyncio.run(scenario())
    print(f"{INSTANCES} instances; {len(smallest)} reads while {len(nodes[::5])} edge nodes and a member were killed")
    assert min(smallest) == PER_SERVICE


@pytest.mark.timeout(3600)
def test_an_edge_node_takes_many_clients(servers):
    """Each client provides one instance, and subscribes to 10 of 100 services."""
    servers.prints_logs = False
    member = servers.start("serve", *FLAGS)
    node = edge(servers, member, "--client-threads", 2)
    report("\nmember without clients", [member])
    report("edge node without clients", [node])
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(quorate.Client(node.client)) for _ in range(CLIENTS)]
        for number, client in enumerate(clients):
            client.register(f"s{number % 100}", f"h{number}:80", ttl=TTL)
        for number, client in enumerate(clients):
            for service in range(number % 10, 100, 10):
                expected = len(range(service, CLIENTS, 100))
                until("all are seen", lambda c=client, s=service, n=expected: len(c.discover(f"s{s}").instances) == n)
        report(f"member with {CLIENTS} clients at the edge node", [member])
        report(f"edge node with {CLIENTS} clients", [node])


@pytest.mark.timeout(3600)
def test_a_cluster_takes_many_data_nodes(servers):
    servers.prints_logs = False
    slow = ("--heartbeat-interval", "1s", "--election-timeout", "10s", "--client-threads", 1, *FLAGS)
    voter = servers.start("serve", *slow)
    for _ in range(DATA_NODES):
        servers.member("serve", "--roles", "data", "--join", voter.peer, *slow).start().wait()
    voter.quorate("slots", "--wait", timeout=1800)
    first, second = edge(servers, voter), edge(servers, voter)
    with quorate.Client(first.client) as client:
        for number in range(100):
            client.register(f"s{number}", "10.0.0.1:80")
        for number in range(100):
            expect(second, f"s{number}", "10.0.0.1:80")
