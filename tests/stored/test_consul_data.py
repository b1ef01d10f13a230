"""Stored Consul registrations open with their tags, weights, checks and maintenance mode.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../frontends \\
    python test_consul_data.py consul/NAME.tar.xz
"""

import contextlib
import json
import socket
from pathlib import Path

import consul
import observe
import pytest
from observe import serving

ARCHIVES = sorted(Path(__file__).parent.glob("consul/*.tar.xz"))


@contextlib.contextmanager
def consul_client(data="data", *flags):
    with socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        host, port = reserved.getsockname()
        with serving(data, "--listen-consul", f"{host}:{port}", "--registry-warm-up", "100ms", *flags) as address:
            yield consul.Consul(host=host, port=port), address


def describe(client):
    client.agent.check.ttl_warn("service:ttl")
    # With an index, the query waits for the warm-up.
    entries = client.health.service("web", index="1")[1]
    for entry in entries:
        for part in (entry["Service"], *entry["Checks"]):
            part["CreateIndex"] = part["ModifyIndex"] = 0
        # Outputs are not stored.
        for check in entry["Checks"]:
            check["Output"] = ""
    return entries


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_registrations_open(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    with consul_client() as (client, address):
        assert describe(client) == json.loads(Path("expected.json").read_text())
        observe.assert_takes_writes(address)


def write_registrations():
    from consul_support import Agent, Host

    with consul_client() as (client, _), socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        service = client.agent.service
        service.register("web", "plain", port=1, tags=["b", "a,c"], meta={"zone": "eu-1"})
        service.register("web", "ttl", port=2, check={"TTL": "10m"}, weights={"Passing": 5, "Warning": 2})
        service.register("web", "probed", port=3, check=consul.Check.tcp(*closed.getsockname(), "1h", deregister="1h"))
        # Nothing is probed in maintenance mode.
        service.maintenance("probed", "true", "upgrade")
        checks = [{"CheckID": "beat", "TTL": "1h", "Notes": "by the program"}, {"CheckID": "slow", "TTL": "30m"}]
        checks.append({"HTTP": f"http://127.0.0.1:{closed.getsockname()[1]}/?a=b", "Interval": "1h", "Body": "b"})
        body = {"Name": "web", "ID": "ttl", "Checks": checks, "TaggedAddresses": {"wan": {"Address": "a", "Port": 4}}}
        other = Host(Agent(f"{client.http.host}:{client.http.port}"), "127.0.0.11")
        # Another host has the same ID, in maintenance mode.
        client.agent.check.ttl_pass("service:ttl")
        other.register(body)
        other.put("service/maintenance/ttl?enable=true")
        return describe(client)


if __name__ == "__main__":
    with observe.writing_fixture("data", "expected.json"):
        Path("expected.json").write_text(json.dumps(write_registrations()))
