"""A producer, a worker that acknowledges by itself, or an auditor. backlogs.py describes the lines."""

import json
import random
import time

import quorate
from turns import note, settings

client = quorate.Client()
queue = client.queue(settings.guard, ttl=3)
rng = random.Random(f"{settings.guard} {settings.program}")


def job(claim):
    value = claim.value.decode().rstrip(".")
    note("begin", value)
    time.sleep(rng.choice([0, 0.02, 0.3]))
    if claim.deliveries < 3 and rng.random() < 0.2:
        return claim.postpone(0.2) if rng.random() < 0.5 else claim.release(delay=0.2, error="busy")
    note("done", value)
    claim.ack()
    note("acked", value)


def produce():
    for value, delay in json.loads(settings.items):
        note("put", f"{value} {delay}")
        try:
            queue.put(value.ljust(500, "."), delay=delay, priority=rng.randrange(3))
            note("accepted", value)
        except quorate.QuorateError as error:
            note("refused", f"{value} {error.code}")


if settings.program == "producer":
    produce()
elif settings.program == "auditor":
    status = queue.status()
    note("left", status.ready + status.claimed + status.delayed + status.dead)
else:
    queue.run(job, concurrency=int(settings.lanes))
