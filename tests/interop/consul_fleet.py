"""A cluster, and named hosts on which an edge node is Consul's agent."""

import os

from consul_support import Agent
from routed_hosts import Host, start_hosts
from servers import QUORATE, run

DNS_PORT = 8600


class NamedHost(Host):
    """Has a host name and resolves the others'. Its programs get neither the user's variables nor home directory."""

    def __init__(self, directory, ip, namespace):
        super().__init__(directory, ip, namespace)
        self.name = f"host{ip.split('.')[-1]}"
        self.agent, self.edge = Agent(f"{ip}:8500"), None
        script = 'hostname "$1" && mount --bind "$2" /etc/hosts && shift 2 && exec "$@"'
        self.launcher += [
            "unshare",
            "--uts",
            "--mount",
            "sh",
            "-c",
            script,
            "sh",
            self.name,
            directory.parent / "hosts",
        ]
        # CHECKPOINT_DISABLE turns off the update checks of programs that come from HashiCorp.
        self.environment = ["env", "-i", f"PATH={os.defpath}", f"HOME={directory}", "CHECKPOINT_DISABLE=1"]

    def spawn(self, name, *command):
        """The command can begin with variables, as in a shell."""
        return super().spawn(name, *self.environment, *command)

    def run(self, *command, **options):
        return run(*self.launcher, *self.environment, *command, cwd=self.directory, **options)

    def start_edge(self, member):
        """Programs use Consul's default address on loopback, and the test uses the host's own."""
        flags = ["--listen-consul", f"127.0.0.1:8500,{self.agent.address}"]
        flags += ["--listen-dns", f"{self.ip}:{DNS_PORT}", "--dns-domain", "consul"]
        self.edge = self.spawn("edge", QUORATE, "edge", "--join", member.client, "--insecure", *flags)
        self.edge.until("the view is complete", lambda: self.agent.http("catalog/services")[0] == 200)


def start_fleet(servers):
    """Returns three hosts in the order of their names and addresses. Three members run on a fourth."""
    _, (*hosts, cluster) = start_hosts(servers, 4, NamedHost)
    names = "".join(f"{host.ip} {host.name}\n" for host in (*hosts, cluster))
    (servers.directory / "hosts").write_text(f"127.0.0.1 localhost\n{names}")
    members = cluster.cluster("serve", 3, "--registry-warm-up", "1s", binary=[*cluster.launcher, QUORATE])
    for host, member in zip(hosts, members, strict=True):
        host.start_edge(member)
    return hosts
