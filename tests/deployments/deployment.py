"""The whole shop under load, and the steps that an operator or a fault applies to one of its services."""

import contextlib
import json
import re
import signal

import verdict
from load import Load
from servers import until
from web_hosts import Cluster, Gunicorn, Uvicorn


class Deployment:
    """Between steps the service has one host, so that no other hides its absence."""

    def __init__(self, shop, kind, draw, table):
        self.shop, self.kind, self.draw, self.table = shop, kind, draw, table
        self.variant, self.listing = draw.choice(kind.variants), shop.listings[kind.service]
        self.title = f"{kind.__name__.lower()} {self.variant}".strip()
        self.steps, self.compared = [], []
        self.ledgers = [shop.spawn(f"ledger-{number}", "./ledger") for number in range(2)]
        for other in (Cluster, Gunicorn, Uvicorn):
            if other.service != kind.service:
                other(shop).start(2)
        self.host = self.new_host()
        self.load = Load(shop, kind.service)

    def new_host(self, size=2, **options):
        return self.kind(self.shop, self.variant, **options).start(size)

    @contextlib.contextmanager
    def step(self, name, *checks, row=None, stays=None, **plan):
        """Applies the checks to the calls during the block and just after it. The host `stays` must remain listed."""
        self.steps.append(name)
        try:
            phase, view = self.load.begin(**plan), len(self.listing.views) - 1
            yield
            self.load.begin(**plan, turns=2)
            end = self.load.begin()
            turns = [turn for turn in self.load.since(phase) if turn["phase"] < end]
            self.table.calls[self.title, row or name] += verdict.echoes(turns)
            assert not stays or self.listing.has(stays.address, view), f"{stays.name} was unlisted while it served"
            for check in (verdict.assert_whole, *checks):
                check(turns)
        except Exception as error:
            error.add_note(f"{self.title}, in step {len(self.steps)}: {name}; after {self.steps[:-1]}")
            raise

    def on_one_host(self, name):
        checks = (verdict.assert_only_dropped, self.compare)
        return self.step(name, *checks, row="reload, scale, replace", stays=self.host, address=self.host.address)

    def lossless(self, name, stays=None):
        return self.step(name, verdict.assert_no_failure, row="rolling restart, stop, start", stays=stays)

    def compare(self, turns):
        """Also over all steps so far, in which small losses add up."""
        assert any(turn.get("address") == "ok" for turn in turns), "no call by address succeeded"
        self.compared += turns
        verdict.assert_no_worse(turns)
        verdict.assert_no_worse(self.compared)

    def resize(self, size):
        if size != self.host.size:
            with self.on_one_host(f"scale from {self.host.size} to {size}"):
                self.host.scale(size)

    def move_to(self, host):
        with self.lossless("stop one of two hosts", stays=host):
            self.host.program.stop()
            self.listing.assert_gone_within_ttl(self.host)
            self.host = host

    def reload(self):
        self.resize(self.draw.randint(2, 3))
        with self.on_one_host("reload"):
            self.host.reload()

    def replace_worker(self):
        self.resize(self.draw.randint(2, 3))
        with self.on_one_host("replace a worker"):
            self.host.end_worker()

    def replace_only_worker(self):
        self.resize(1)
        # If the port closes, the address rightly leaves, and the successor listens before it can register.
        restart = self.step("close and reopen the port", verdict.assert_no_worse, address=self.host.address, timeout=5)
        with self.on_one_host("replace the only worker") if self.kind.keeps_port else restart:
            self.host.end_worker()
        with self.on_one_host("reload the only worker"):
            self.host.reload()

    def recycle(self):
        """The host goes on recycling, and so may drop calls: no step can follow."""
        old, self.host = self.host, self.new_host(1, max_requests=150)
        old.program.stop()
        with self.on_one_host("reach max requests"):
            self.host.settle(until("a worker is listed", self.host.workers))

    def rolling_restart(self):
        with self.lossless("rolling restart"):
            other = self.new_host(self.draw.randint(1, 2))
            for host in self.draw.sample([self.host, other], 2):
                self.load.begin(turns=2)
                host.program.stop()
                host.start(host.size)
        self.move_to(other)

    def lose_host(self):
        survivor, frozen = self.new_host(), self.draw.choice([False, True])
        freezing = self.step("freeze a host", stays=survivor, timeout=1)
        with freezing if frozen else self.step("kill a host", verdict.assert_only_dropped, stays=survivor):
            (self.host.freeze if frozen else self.host.kill)()
            self.listing.assert_gone_within_ttl(self.host)
        with self.lossless("the host returns", stays=survivor):
            if frozen:
                self.host.signal_all(signal.SIGCONT)
                self.host.settle()
            else:
                self.host.start(self.host.size)
        self.move_to(survivor)

    def replace_ledger(self):
        with self.lossless("stop the lock's holder"):
            (holder,) = until("a ledger has the lock", lambda: [one for one in self.ledgers if "holds" in one.output()])
            assert holder.stop() == 0

    def assert_orders_booked(self):
        def booked():
            lines = re.findall(r"booked (.*)\n", "".join(ledger.output() for ledger in self.ledgers))
            return {json.loads(line)["quantity"] for line in lines}

        accepted = {turn["quantity"] for turn in self.load.turns if turn["lane"] == "orders" and turn["name"] == "ok"}
        until("every accepted order is booked", lambda: accepted <= booked())
