"""The order of updates, with a real Envoy: no call fails while clusters and routes change, or the server restarts."""

import json
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
import xds_clients
from servers import until


@pytest.mark.parametrize("api_type", ["GRPC", "DELTA_GRPC"])
def test_no_call_through_envoy_fails_during_changes(servers, monkeypatch, api_type):
    bootstrap = xds_clients.block("reference/xds.md", "yaml").replace("api_type: GRPC", f"api_type: {api_type}", 1)
    monkeypatch.setattr(xds_clients, "block", lambda *_: bootstrap)
    server = servers.start("serve", "--registry-warm-up", "3s")
    service = xds_clients.Service(servers, server, "orders", "envoy-http")
    for version in "ab":
        service.add(version, version=version)
    service.connect("ab")
    results, stopped = Counter(), threading.Event()

    def call_until_stopped():
        while not stopped.is_set():
            results[service.call()] += 1

    def switch(number):
        """Replaces the only subset, and so its cluster, and changes the cluster that stays."""
        version, subset = "ab"[number % 2], f"s{number}"
        policy = {
            "service": "shop/orders",
            "subsets": {subset: f"version={version}"},
            "routes": [{"name": "all", "to": [{"subset": subset}]}],
            "balance": {"algorithm": ["maglev", "p2c"][number % 2]},
        }
        server.quorate("policy", "apply", "-", "--wait", stdin=json.dumps(policy))
        until(f"calls reach only {version}", lambda: service.reached() == {version})

    def states():
        return [client["state"] for client in json.loads(server.quorate("xds", "status", "--output", "json").stdout)]

    with ThreadPoolExecutor(1) as pool:
        calling = pool.submit(call_until_stopped)
        try:
            for number in range(10):
                switch(number)
            server.stop()
            server.start().wait()
            for version in "ab":
                service.add(version, version=version)
            until("Envoy has reconnected", lambda: states() == ["synced"])
            switch(10)
        finally:
            stopped.set()
        calling.result()
    assert set(results) == {"a", "b"}, results
    assert "initial fetch timed out" not in service.envoy.output()
