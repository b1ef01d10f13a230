"""Takes or releases a lock at each line of its input, for handover.py. It prints when it began or ceased to hold it."""

import sys
import time

import quorate

endpoint, name, ttl = sys.argv[1:]
with quorate.Client(endpoint) as client:
    for line in sys.stdin:
        if line == "lock\n":
            guard = client.lock(name, ttl=int(ttl)).acquire()
            at = time.monotonic()
        else:
            at = time.monotonic()
            guard.unlock()
        print(at, flush=True)
