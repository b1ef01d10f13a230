"""RabbitMQ's brokers find each other with the default settings of its Consul peer discovery.

All register one ID without an address. Version 3 names its peers by their Consul nodes, and version 4 joins the
registration with the lowest CreateIndex. A broker that finds no peer starts a cluster of its own, without an error.
"""

import json
import os

import pytest
from consul_fleet import start_fleet
from servers import TIMEOUT, TOOLS, until

#: The plugin looks for peers only if one of its settings is present. `localhost` is the default.
CONFIG = """
cluster_formation.peer_discovery_backend = consul
cluster_formation.consul.host = localhost
"""


class Broker:
    def __init__(self, host, version):
        self.host, self.name, home = host, f"rabbit@{host.name}", host.directory
        (home / "rabbitmq.conf").write_text(CONFIG)
        (home / "plugins").write_text("[rabbitmq_peer_discovery_consul].")
        (home / ".erlang.cookie").write_text("cookie")
        (home / ".erlang.cookie").chmod(0o600)
        self.variables = [
            f"PATH={TOOLS}/rabbitmq-{version}/bin:{os.defpath}",
            "LANG=C.UTF-8",
            # One scheduler without busy waiting saves CPU time.
            "ERL_FLAGS=+S 1 +sbwt none +sbwtdcpu none +sbwtdio none",
            f"RABBITMQ_CONFIG_FILE={home}/rabbitmq.conf",
            f"RABBITMQ_ENABLED_PLUGINS_FILE={home}/plugins",
            f"RABBITMQ_MNESIA_BASE={home}/data",
            f"RABBITMQ_LOG_BASE={home}",
            "RABBITMQ_LOGS=-",
        ]
        self.program = host.spawn("rabbitmq", *self.variables, "rabbitmq-server")

    def wait(self):
        started = "Server startup complete"
        self.program.until(f"{self.name} has started", lambda: started in self.program.output(), 3 * TIMEOUT)
        return self

    def cluster(self):
        status = self.host.run(*self.variables, "rabbitmqctl", "cluster_status", "--formatter", "json")
        return set(json.loads(status.stdout)["running_nodes"])


@pytest.mark.parametrize("version", ["3.10.8", "4.2.5"])
def test_brokers_form_one_cluster(servers, version):
    first, *others = hosts = start_fleet(servers)

    def registered():
        return sorted(entry["Node"]["Node"] for entry in first.agent.get("health/service/rabbitmq?passing"))

    # Two start at once. The one that comes later is the first in every list.
    brokers = [Broker(host, version) for host in others]
    names = {broker.wait().name for broker in brokers}
    assert brokers[0].cluster() == names
    newcomer = Broker(first, version).wait()
    assert newcomer.cluster() == names | {newcomer.name}
    until("all are registered", lambda: registered() == [host.name for host in hosts])

    assert newcomer.program.stop() == 0
    until("only the others are registered", lambda: registered() == [host.name for host in others])
