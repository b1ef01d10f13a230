"""Owns partitions of one group, and prints when it starts and stops working on each.

It saves its token as the checkpoint when a handover asks it to stop.
"""

import argparse
import json
import os
import time

import quorate


def tell(event: str, partition: quorate.Partition) -> None:
    checkpoint = int(partition.checkpoint or 0)
    line = {"event": event, "partition": partition.name, "token": partition.token, "checkpoint": checkpoint}
    # One write, so that the lines of several threads do not mix.
    os.write(1, json.dumps(line | {"at": time.monotonic()}).encode() + b"\n")


def work(partition: quorate.Partition) -> None:
    tell("started", partition)
    partition.wait_stopping()
    partition.save(str(partition.token))
    tell("stopped", partition)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--server", required=True)
    parser.add_argument("--count", type=int, required=True)
    parser.add_argument("--ttl", type=float, required=True)
    arguments = parser.parse_args()
    with quorate.Client(arguments.server) as client:
        client.partitions("accounts", count=arguments.count, ttl=arguments.ttl).run(work)


if __name__ == "__main__":
    main()
