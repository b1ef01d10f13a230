"""A simulated shop that gives every page of the web console something to show.

Its services use the real SDK to register, pick instances and report outcomes, but make no network calls to each other.
"""

import argparse
import contextlib
import itertools
import json
import math
import random
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

import quorate
from programs import Server

#: Each service's number of instances, and its usual latency in seconds.
SERVICES = {
    "storefront": (4, 0.045),
    "catalog": (6, 0.008),
    "search": (3, 0.022),
    "cart": (3, 0.004),
    "checkout": (4, 0.060),
    "payments": (3, 0.120),
    "inventory": (3, 0.006),
    "orders": (4, 0.015),
}
#: Calls per second, by caller and service.
CALLS = {
    "gateway": {"storefront": 240},
    "storefront": {"catalog": 320, "cart": 90, "checkout": 60},
    "catalog": {"search": 110, "inventory": 70},
    "checkout": {"payments": 45, "inventory": 50, "orders": 40, "cart": 30},
}
ZONES = ["eu-1a", "eu-1b", "eu-1c"]
KEYS = {
    "config/checkout/settings": json.dumps({"currency": "EUR", "max_items": 50, "guest_checkout": True}, indent=2),
    "config/payments/providers": "primary: cards\nfallback: invoice\ntimeout: 2s\n",
    "config/search/synonyms": "sofa, couch\ntrainers, sneakers\n",
    "flags/new-cart": "on",
    "flags/recommendations": "off",
}
POLICIES = """
service: payments
alerts: {error_rate: 2%}
---
service: postgres
alerts: {min_healthy: 2}
---
service: checkout
subsets:
  stable: version=1.4
  canary: version=1.5
routes:
  - name: main
    to: [{subset: canary, weight: 0}, {subset: stable, weight: 100}]
rollout: {route: main, subset: canary, steps: [10, 25, 50, 100], hold: 2m, min_calls: 300}
"""
#: This instance fails half of its calls during one minute in three.
FAULTY = "10.0.5.3:8080"
STEP = 0.1


class Shop(contextlib.ExitStack):
    def __init__(self, server: Server) -> None:
        super().__init__()
        self.server = server
        self.callers = {name: self.connect(name) for name in CALLS}
        self.providers = self.connect("providers")

    def connect(self, name: str) -> quorate.Client:
        return self.enter_context(quorate.Client(self.server.address, caller=name, client_name=name))

    def register(self, service: str, number: int, version: str = "1.4") -> quorate.Registration:
        address = f"10.0.{list(SERVICES).index(service)}.{number + 1}:8080"
        zone, metadata = ZONES[number % len(ZONES)], {"node": f"node-{number + 1}"}
        return self.providers.register(service, address, zone=zone, version=version, metadata=metadata)

    def set_up(self) -> None:
        for service, (instances, _) in SERVICES.items():
            for number in range(instances):
                self.register(service, number)
        self.register("checkout", 10, version="1.5")
        for caller, services in CALLS.items():
            for service in services:
                self.callers[caller].discover(service)
        for key, value in KEYS.items():
            self.providers.put(key, value)
        # One probe passes, and one finds a closed port.
        for address in (self.server.address, "127.0.0.1:1"):
            self.server.command("persistent", "add", "postgres", address, "--probe", "tcp")
        self.server.command("policy", "apply", "-", stdin=POLICIES)
        self.server.command("rollout", "start", "checkout", "--why", "release 1.5")
        for worker in ("worker-1", "worker-2", "worker-3"):
            for work in (lead, hold_lock):
                threading.Thread(target=work, args=(self.connect(worker), worker), daemon=True).start()

    def call(self, elapsed: float) -> None:
        """Makes the calls of one step."""
        load = 1 + 0.3 * math.sin(elapsed / 40)
        for caller, services in CALLS.items():
            for service, rate in services.items():
                for _ in range(int(rate * load * STEP + random.random())):
                    # A visitor may have taken every instance out of service, or set a limit.
                    with contextlib.suppress(quorate.QuorateError):
                        pick = self.callers[caller].pick(service)
                        is_faulty = pick.instance.address == FAULTY and elapsed % 180 < 60
                        fails = random.random() < (0.5 if is_faulty else 0.001)
                        latency = SERVICES[service][1] * load * random.lognormvariate(0, 0.4)
                        pick.report(quorate.Outcome.FAIL if fails else quorate.Outcome.OK, latency=latency)

    def keep_busy(self) -> None:
        began, extra = time.monotonic(), None
        for step in itertools.count():
            self.call(time.monotonic() - began)
            # Twice a minute, the catalog scales out or in, and a key changes.
            if step % round(30 / STEP) == 0:
                with contextlib.suppress(quorate.QuorateError):
                    extra = extra.deregister() if extra else self.register("catalog", 20)
                    self.providers.put("jobs/reindex/last-run", time.strftime("%Y-%m-%d %H:%M:%S"))
            time.sleep(STEP)


def lead(client: quorate.Client, name: str) -> None:
    with contextlib.suppress(quorate.QuorateError):
        while True:
            with client.election("elections/scheduler").campaign(name):
                time.sleep(60)


def hold_lock(client: quorate.Client, _name: str) -> None:
    with contextlib.suppress(quorate.QuorateError):
        while True:
            with client.lock("locks/ledger"):
                time.sleep(8)


def run(server: Server) -> None:
    """Keeps the server busy until Ctrl-C."""
    with contextlib.suppress(KeyboardInterrupt), Shop(server) as shop:
        shop.set_up()
        print(
            "\nA simulated shop is running, with a canary rollout and an instance of payments that fails at times."
            f"\n\n  Console   {server.console}"
            f"\n  CLI       {server.binary} top --endpoints {server.address}"
            "\n\nPress Ctrl-C to stop.",
            flush=True,
        )
        shop.keep_busy()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quorate", default="target/debug/quorate", help="path of the quorate binary")
    binary = parser.parse_args().quorate
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="quorate-demo-") as directory:
        server = Server(binary, Path(directory))
        try:
            server.start(traffic_interval="2s")
            run(server)
        finally:
            server.kill()


if __name__ == "__main__":
    main()
