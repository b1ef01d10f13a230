"""Hosts that are network namespaces behind the chaos test's router. No packet leaves their network."""

import itertools
import subprocess
import sys
from pathlib import Path

from servers import ROOT, Servers

#: The test's own address, which reaches every host directly.
OBSERVER = "10.0.0.100"


class Host(Servers):
    """The processes of one network namespace."""

    def __init__(self, directory, ip, namespace):
        directory.mkdir()
        super().__init__(directory)
        self.ip, self.launcher = ip, ["nsenter", f"--net={namespace}"]
        self.ports, self.numbers = itertools.count(2379), itertools.count(1)

    def address(self):
        return f"{self.ip}:{next(self.ports)}"

    def member(self, kind, *flags, **options):
        return super().member(kind, *flags, "--insecure", **options)

    def spawn(self, name, *command, env=None):
        env = {"no_proxy": "*", "no_grpc_proxy": "10.0.0.0/24"} | (env or {})
        return super().spawn(f"{name}-{next(self.numbers)}", *self.launcher, *command, env=env)


def start_hosts(servers, count, kind=Host):
    """Returns the router's process, and an iterator over the hosts."""
    has_routes = len(Path("/proc/net/route").read_text().splitlines()) > 1
    assert not has_routes, "this test needs an empty network namespace; run it through its make target"
    ips = [f"10.0.0.{number + 1}" for number in range(count)]
    command = [sys.executable, ROOT / "tests/tests/chaos/router.py", "0", OBSERVER, *ips]
    router = servers.enter_context(subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    namespaces = zip(ips, router.stdout.readline().split(), strict=True)
    return router, (servers.enter_context(kind(servers.directory / ip, ip, path)) for ip, path in namespaces)
