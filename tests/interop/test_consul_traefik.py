"""Traffic through Traefik, which finds its backends in the Consul catalog with the guide's configuration."""

import json
import time
from collections import Counter

from consul_support import Backend, agents, from_guide
from servers import TOOLS, fetch


def test_traefik_splits_by_weight_and_drops_a_deregistered_instance_within_a_second(servers):
    [agent], front = agents(servers, 1), servers.address()
    for name, weight in [("stable", "90"), ("canary", "10")]:
        shop = json.loads(from_guide("shop.json").replace("weight=90", f"weight={weight}"))
        agent.register(shop | {"ID": name, "Port": Backend(servers, name).port})
    config = servers.directory / "traefik.yml"
    offline = "global: {checkNewVersion: false, sendAnonymousUsage: false}\n"
    config.write_text(offline + from_guide("traefik.yml", {8500: agent.address, 8000: front}))
    traefik = servers.spawn("traefik", TOOLS / "traefik/bin/traefik", f"--configFile={config}")

    def calls(count):
        return Counter(fetch(f"http://{front}/")[1] for _ in range(count))

    traefik.until("it routes", lambda: "canary" in calls(10))
    split = calls(500)
    assert split.keys() == {"stable", "canary"}
    assert abs(split["canary"] / 5 - 10) <= 3

    began = time.monotonic()
    agent.put("service/deregister/stable")
    traefik.until("only the canary gets calls", lambda: calls(3).keys() == {"canary"})
    assert time.monotonic() - began < 1
    assert calls(50).keys() == {"canary"}

    tags = {"consul.tags": "traefik.enable=true,traefik.http.routers.native.rule=PathPrefix(`/native`)"}
    instance = f"/v1/services/native/instances/127.0.0.1:{Backend(servers, 'native').port}"
    agent.server.http(instance, json.dumps({"ttl_ms": 600_000, "metadata": tags}), method="PUT")
    traefik.until("it routes to an instance of our own API", lambda: fetch(f"http://{front}/native")[1] == "native")
    agent.server.quorate("override", "out", "--service", "native", "--host", "127.0.0.1")
    traefik.until("it obeys an override", lambda: fetch(f"http://{front}/native")[1] == "canary")
