"""Prometheus scrapes what its consul_sd finds, with the guide's configuration."""

import json

from consul_support import Backend, agents, from_guide
from servers import TOOLS, fetch


def test_prometheus_follows_the_tagged_instances(servers):
    [agent], address = agents(servers, 1), servers.address()
    agent.register({"Name": "first", "Port": Backend(servers, "orders 7\n").port, "Tags": ["metrics"]})
    untagged = Backend(servers)
    agent.register({"Name": "untagged", "Port": untagged.port})
    config = servers.directory / "prometheus.yml"
    config.write_text(from_guide("prometheus.yml", {8500: agent.address}))
    flags = [f"--config.file={config}", f"--storage.tsdb.path={servers.directory / 'tsdb'}"]
    prometheus = servers.spawn(
        "prometheus", TOOLS / "prometheus/bin/prometheus", *flags, f"--web.listen-address={address}"
    )

    def data(path, field):
        status, text = fetch(f"http://{address}/api/v1/{path}")
        return json.loads(text)["data"][field] if status == 200 else []

    def orders():
        return {one["metric"]["service"]: one["value"][1] for one in data("query?query=orders", "result")}

    prometheus.until("it scrapes the first", lambda: orders() == {"first": "7"})
    agent.register({"Name": "second", "Port": Backend(servers, "orders 8\n").port, "Tags": ["a", "metrics"]})
    prometheus.until("it scrapes the second", lambda: orders().get("second") == "8")
    agent.put("service/deregister/first")
    prometheus.until(
        "it drops the first",
        lambda: [one["labels"]["service"] for one in data("targets", "activeTargets")] == ["second"],
    )
    assert not untagged.paths
