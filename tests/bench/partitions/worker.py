"""A worker whose function only waits. It joins at SIGUSR1, and prints `TIME PID EVENT PARTITION` for run.py."""

import asyncio
import os
import signal
import sys
import time

endpoint, name, count, ttl = sys.argv[1:]
# Before the SDK starts threads, which inherit the mask.
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])


def note(event, partition="-"):
    os.write(1, f"{time.monotonic()} {os.getpid()} {event} {partition}\n".encode())


async def work(partition):
    note("begin", partition.name)
    try:
        await partition.wait_stopping()
    finally:
        note("end", partition.name)


async def main():
    import quorate

    group = quorate.AsyncClient(endpoint).partitions(name, count=int(count), ttl=int(ttl))
    note("ready")
    signal.sigwait([signal.SIGUSR1])
    await group.run(work)


asyncio.run(main())
