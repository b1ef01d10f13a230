"""Three regions for test_regions.py. Each has a network namespace for its cluster, and one for its programs.

All packets pass through the chaos test's router, which delays and drops them: not every kernel has netem.
"""

import itertools
import json
import sys
from pathlib import Path

from regions_support import link
from routed_hosts import start_hosts
from servers import QUORATE
from xds_clients import ENVOY, block

REGIONS = ("us", "eu", "ap")
#: Between regions, in each direction: the share of lost packets, and the seconds that the others take.
LOSS, DELAY = 0.01, 0.02
PROGRAMS = Path(__file__).with_name("regions")


class Region:
    """A cluster of three members, and one process with all providers."""

    def __init__(self, name, cluster_host, program_host):
        self.name, self.cluster_host, self.program_host = name, cluster_host, program_host
        self.members = cluster_host.cluster("serve", 3, binary=[*cluster_host.launcher, QUORATE])
        self.endpoints = [member.client for member in self.members]
        link(self.members[0], "region", name)
        #: The addresses of the running providers, by service.
        self.addresses = {}
        self.start_providers()

    def start_providers(self):
        """They get new ports, so that a copy of an earlier one can be recognized."""
        arguments = [PROGRAMS / "provider.py", self.name, self.program_host.ip, *self.endpoints]
        self.providers = self.program_host.spawn("providers", sys.executable, *arguments)
        printed = self.providers.until(
            f"the providers of {self.name} are registered",
            lambda: [line for line in self.providers.output().splitlines() if line.endswith("]}")],
        )
        self.addresses = json.loads(printed[0])

    def kill_providers(self):
        self.providers.kill()
        self.addresses = {}

    def start_callers(self):
        """One process for each kind of client. The xDS clients have the documentation's configurations."""
        host = self.program_host
        config = block("reference/xds.md", "yaml").replace("shop/orders", "default/pages")
        config = config.replace("127.0.0.1, port_value: 2379", self.endpoints[0].replace(":", ", port_value: "))
        envoy = host.spawn("proxy", ENVOY, "--config-yaml", config, "--concurrency", 1, "--disable-hot-restart")
        envoy.until("Envoy is ready", lambda: "starting workers" in envoy.output())
        bootstrap = block("guides/proxyless-grpc.md", "json")
        env = {"GRPC_XDS_BOOTSTRAP_CONFIG": bootstrap.replace("127.0.0.1:2379", self.endpoints[1])}
        callers = {
            kind: host.spawn(kind, sys.executable, PROGRAMS / "caller.py", kind, *self.endpoints, env=env)
            for kind in ("python-http", "grpc-xds", "envoy")
        }
        return callers | {"node-grpc": host.spawn("node-grpc", "node", PROGRAMS / "caller.mjs", *self.endpoints)}


class Network:
    """The regions, by name, and the paths between them."""

    def __init__(self, servers):
        self.router, hosts = start_hosts(servers, 2 * len(REGIONS))
        self.regions = {name: Region(name, next(hosts), next(hosts)) for name in REGIONS}
        self.heal()

    def route(self, source, destination, loss):
        print(source.ip, destination.ip, loss, DELAY, file=self.router.stdin, flush=True)

    def heal(self):
        """Gives all paths between regions their normal delay and loss."""
        for one, other in itertools.permutations(self.regions.values(), 2):
            for source in (one.cluster_host, one.program_host):
                for destination in (other.cluster_host, other.program_host):
                    self.route(source, destination, LOSS)

    def cut(self, source, destination):
        """Drops all packets from one cluster to another. Calls between their regions still pass."""
        self.route(source.cluster_host, destination.cluster_host, 1)
