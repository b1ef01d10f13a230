"""Three members, the installed shop's programs, and a subscriber's record of what is listed."""

import json
import os
import threading

import quorate
from servers import ROOT, Program, until

#: The SDKs' default, which the shop keeps.
TTL_MS = 10_000


class Shop:
    directory = ROOT / "target/shop"

    def __init__(self, servers):
        self.servers = servers
        members = servers.cluster("serve", 3, "--log-level", "warn")
        self.endpoints = [member.client for member in members]
        # Nothing else is inherited: no proxy, no path to an SDK's sources, no account of PM2.
        self.env = {
            "PATH": f"{self.directory}/venv/bin:{self.directory}/tests/node_modules/.bin:{os.environ['PATH']}",
            "HOME": str(servers.directory),
            "QUORATE_ENDPOINTS": ",".join(self.endpoints),
        }
        client = servers.enter_context(quorate.Client(self.endpoints))
        self.listings = {name: Listing(client, members[0], name) for name in ("storefront", "orders", "pricing")}
        for listing in self.listings.values():
            servers.callback(listing.close)

    def spawn(self, name, *command, env=None):
        program = Program(command, self.servers.directory / f"{name}.log", env)
        program.inherited, program.cwd = self.env, self.directory
        return self.servers.own(program).start()


class Listing:
    """Every view of a service that a subscriber has received, as the instances that are up."""

    def __init__(self, client, member, service):
        self.member, self.service, self.views = member, service, [[]]
        self.watch = client.watch_service(service)
        self.thread = threading.Thread(target=self.record)
        self.thread.start()

    def record(self):
        for event in self.watch:
            self.views.append([instance for instance in event.view.instances if instance.status == "up"])

    def close(self):
        self.watch.close()
        self.thread.join()

    def pids(self, address):
        return {int(each.id.partition("#")[2] or 0) for each in self.views[-1] if each.address == address} - {0}

    def has(self, address, since=-1):
        """Whether every view from that index on lists the address."""
        return all(any(each.address == address for each in view) for view in self.views[since:])

    def assert_gone_within_ttl(self, *hosts):
        """The clock is an instance without heartbeats, so that a stalled machine delays both evictions.

        Its extra second is for heartbeats that are still in flight.
        """
        clock, body = hosts[0].shop.servers.address(), json.dumps({"ttl_ms": TTL_MS + 1000, "weight": 0})
        status, text = self.member.http(f"/v1/services/{self.service}/instances/{clock}", body, method="PUT")
        assert status == 200, text

        def listed():
            return [host.name for host in hosts if self.has(host.address)]

        until("the clock is listed", lambda: self.has(clock))
        until("the hosts or the clock have expired", lambda: not listed() or not self.has(clock))
        assert not listed(), f"{listed()} still listed after one TTL"
        self.member.http(f"/v1/services/{self.service}/instances/{clock}", method="DELETE")
