"""Directs the two caller programs, and collects their results.

Each lane of a caller repeats a turn: it reads the plan, sends one request by name and by address in a random order, and
prints a line of JSON. Its fields `name` and `address` are `ok`, or begin with `dropped` (a refused or broken
connection), `corrupt` (a wrong body) or `error`. The lane `orders` instead places orders, which pass every service.
"""

import json
from collections import Counter
from pathlib import Path

from servers import TIMEOUT, until

LANES = ("httpx", "requests", "axios", "fetch", "orders")
#: A lane's mean pause between turns, in seconds.
PAUSE = 0.08
#: A POST repeats a few bytes one of these numbers of times. Express accepts 100 KiB.
REPEATS = (1, 100, 9000)


class Load:
    def __init__(self, shop, service):
        self.path, self.turns = shop.servers.directory / "plan.json", []
        self.plan = {"phase": 0, "name": service, "pause": PAUSE, "repeats": REPEATS}
        self.write(address=None, timeout=TIMEOUT)
        callers = [
            shop.spawn("python-caller", "python", Path(__file__).with_name("caller.py"), self.path),
            shop.spawn("node-caller", "node", "tests/caller.mjs", self.path),
        ]
        self.unparsed = {shop.servers.enter_context(caller.log.open()): "" for caller in callers}

    def write(self, **changes):
        self.plan |= {"phase": self.plan["phase"] + 1, **changes}
        draft = self.path.with_suffix(".new")
        draft.write_text(json.dumps(self.plan))
        draft.replace(self.path)

    def begin(self, address=None, timeout=TIMEOUT / 2, turns=1):
        """Begins a phase, and returns its number once every lane has had turns in it: no earlier call is in flight."""
        self.write(address=address, timeout=timeout)

        def begun():
            counts = Counter(turn["lane"] for turn in self.since(self.plan["phase"]))
            return all(counts[lane] >= turns for lane in LANES)

        until("every lane has made its calls", begun)
        return self.plan["phase"]

    def since(self, phase):
        for log, rest in self.unparsed.items():
            *lines, self.unparsed[log] = (rest + log.read()).split("\n")
            self.turns += [json.loads(line) for line in lines if line.startswith('{"lane"')]
        return [turn for turn in self.turns if turn["phase"] >= phase]
