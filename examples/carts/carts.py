"""Shopping carts in memory, divided among the live processes: ``ADDRESS=8080 uvicorn carts:app --port 8080``."""

import asyncio
import json
import os
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import quorate
from fastapi import FastAPI, HTTPException

#: In seconds, on a busy host.
LONGEST_HANDOVER = 10

client = quorate.AsyncClient()
carts = client.partitions("carts", count=64).register("carts", os.environ["ADDRESS"])
#: For each partition that this process works on: the number of items in each user's cart.
owned: dict[str, dict[str, int]] = {}
#: When this process has last given each partition up.
left: dict[str, float] = {}


async def own(partition: quorate.AsyncPartition) -> None:
    items = owned[partition.name] = json.loads(partition.checkpoint or "{}")
    try:
        await partition.wait_stopping()
    finally:
        del owned[partition.name]
        left[partition.name] = time.monotonic()
    await partition.save(json.dumps(items))


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    running = asyncio.create_task(carts.run(own))
    yield
    # Cancelling the task would skip the last checkpoints.
    carts.stop()
    await running
    await client.close()


app = FastAPI(lifespan=lifespan)


async def items_beside(user: str) -> dict[str, int]:
    """In a handover, a call can arrive before its partition, and then waits for it. One that arrives just after its
    partition has left waits only until its caller knows the next owner."""
    name, began = carts.partition_of(user), time.monotonic()
    has_just_left = name in left and began < left[name] + LONGEST_HANDOVER
    while time.monotonic() < began + (1 if has_just_left else LONGEST_HANDOVER):
        if (items := owned.get(name)) is not None:
            return items
        await asyncio.sleep(0.02)
    raise HTTPException(503, headers={"Retry-After": "1"})


@app.post("/carts/{user}")
async def add_item(user: str) -> int:
    items = await items_beside(user)
    items[user] = items.get(user, 0) + 1
    return items[user]
