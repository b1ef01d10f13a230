"""The demo's chapter on partitions: a worker joins two others, and then one is killed."""

import json
import statistics
import time
from typing import TYPE_CHECKING

from programs import PATIENCE, Event, Failed, Program

if TYPE_CHECKING:
    from demo import Demo

COUNT = 12
TTL = 3.0


def run(demo: "Demo") -> None:
    def start(number: int) -> Program:
        return demo.start(f"worker-{number}", "worker.py", "--count", str(COUNT), "--ttl", str(TTL))

    print(f"\nTwo workers in Python divide {COUNT} partitions; a third joins, and then one is killed", flush=True)
    first, second = start(1), start(2)
    before = settled(demo, 2)
    joined = time.monotonic()
    third = start(3)
    after = settled(demo, 3)
    share = COUNT // 3
    moved = sum(before[name] != after[name] for name in before)
    demo.show("partitions that moved or restarted", str(moved), moved == share, f"{share}, the newcomer's share")

    def stop(worker: Program) -> Event:
        return worker.next(lambda event: event["event"] == "stopped" and event["at"] > joined)

    stops = {event["partition"]: event for event in [stop(old) for old in (first, second) for _ in range(share // 2)]}
    handovers = [(stops[event["partition"]], event) for event in (third.until_told("event") for _ in range(share))]
    gaps = [new["at"] - old["at"] for old, new in handovers]
    overlaps = sum(gap < 0 for gap in gaps)
    demo.show("partitions with two owners at once", str(overlaps), overlaps == 0, "0")
    received = sum(new["checkpoint"] == old["token"] for old, new in handovers)
    demo.show("last checkpoints that the new owner received", str(received), received == share, str(share))
    demo.show("median time without an owner", f"{statistics.median(gaps) * 1000:.1f} ms")

    since_killed = demo.clock.start()
    third.kill()
    settled(demo, 2)
    took = since_killed(time.monotonic())
    limit = f"at most TTL {TTL:.0f} s + 1.5 s"
    demo.show("time until all had owners again after SIGKILL", f"{took:.2f} s", took <= TTL + 1.5, limit)
    first.kill()
    second.kill()


def settled(demo: "Demo", workers: int) -> dict[str, int]:
    """Waits until this many workers have equal shares, and returns each partition's token."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        output = demo.server.command("partitions", "status", "accounts", "--output", "json", exit_codes=(0, 6))
        group = json.loads(output or '{"workers": []}')
        shares = [worker["owned"] for worker in group["workers"]]
        if shares == [COUNT // workers] * workers:
            demo.show(f"shares of {workers} workers", ", ".join(map(str, shares)))
            return {partition["partition"]: partition["token"] for partition in group["partitions"]}
        time.sleep(0.1)
    raise Failed(f"{workers} workers did not get equal shares within {PATIENCE:.0f} s")
