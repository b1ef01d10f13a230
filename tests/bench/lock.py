"""Prints the seconds to acquire and to release an uncontended lock, one line per lock."""

import sys
import time

import quorate

LOCKS = 1000


def main() -> None:
    acquired, released = [], []
    with quorate.Client(sys.argv[1]) as client:
        client.get("connected")
        for _ in range(LOCKS):
            began = time.perf_counter()
            guard = client.lock("bench/alone").acquire()
            acquired.append(time.perf_counter() - began)
            began = time.perf_counter()
            guard.unlock()
            released.append(time.perf_counter() - began)
    for latencies in zip(acquired, released):
        print(*latencies)


if __name__ == "__main__":
    main()
