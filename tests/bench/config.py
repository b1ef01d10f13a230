"""Prints the nanoseconds of one configuration read. The argument is a server that has the keys."""

import statistics
import sys
import time

import quorate

ROUNDS = 2_000


def main():
    with quorate.Client(sys.argv[1]) as client, client.config("bench/config/", json=True) as config:
        keys = list(config.snapshot()) * ROUNDS
        runs = []
        for _ in range(5):
            began = time.perf_counter_ns()
            for key in keys:
                config.get(key)
            runs.append((time.perf_counter_ns() - began) / len(keys))
        print(statistics.median(runs))


if __name__ == "__main__":
    main()
