"""Reads one service for views.py, and reports at each line of its input."""

import asyncio
import json
import os
import sys
import time

how, name = sys.argv[1:]
CALLS = 500 if how == "discover" else 1
delays = []


def saw(metadata):
    delays.append(time.monotonic() - float(metadata["at"]))


async def watch(client):
    async for event in client.watch_service(name):
        for instance in event.added:
            saw(instance.metadata)


async def watch_etcd():
    import aetcd

    host, port = os.environ["ETCD_ENDPOINT"].split(":")
    client, prefix = aetcd.Client(host, int(port)), f"{name}/".encode()
    instances = {one.key: json.loads(one.value) for one in await client.get_prefix(prefix)}
    async for event in await client.watch_prefix(prefix):
        if event.kind == aetcd.EventKind.PUT:
            instances[event.kv.key] = instance = json.loads(event.kv.value)
            saw(instance["metadata"])
        else:
            del instances[event.kv.key]


async def main():
    if how != "etcd":
        import quorate

        client = quorate.AsyncClient()
        await client.discover(name)
    if how in ("etcd", "watch"):
        _task = asyncio.create_task(watch_etcd() if how == "etcd" else watch(client))
    while await asyncio.to_thread(sys.stdin.readline):
        if how in ("pick", "hash"):
            client.pick(name, hash="user" if how == "hash" else None).report(quorate.Outcome.OK)
        if how == "discover":
            for _ in range(CALLS):
                assert (await client.discover(name)).instances
        print(json.dumps([1e6 * time.process_time() / CALLS, delays]), flush=True)
        delays.clear()


asyncio.run(main())
