"""Stored Consul nodes keep their metadata, services, checks, maintenance mode and sessions.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_consul_node_data.py consul-nodes/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from servers import fetch, temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("consul-nodes/*.tar.xz"))
QUERIES = ["health/service/Big%20Db", "agent/checks", "session/list", "kv/beside"]


def serving(address):
    return observe.serving("data", "--registry-warm-up", "100ms", "--listen-consul", address)


def contents(address):
    until("the view is complete", lambda: fetch(f"http://{address}/v1/catalog/services")[0] == 200)
    return [json.loads(fetch(f"http://{address}/v1/{query}")[1]) for query in QUERIES]


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_nodes_open(archive, servers, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    address = servers.address()
    with serving(address) as member:
        assert contents(address) == json.loads(Path("expected.json").read_text())
        observe.assert_takes_writes(member)


def write(address):
    node = {"Node": "n", "Address": "127.0.0.2", "NodeMeta": {"rack": "a"}, "TaggedAddresses": {"wan": "127.0.0.3"}}
    node |= {"ID": "e0155642-135d-4739-9853-a1ee6c9f945b", "Check": {"Name": "ping", "Status": "warning"}}
    service = {"Service": "Big Db", "ID": "db", "SocketPath": "/run/db", "Weights": {"Passing": 1000, "Warning": 2}}
    check = {"Node": "n", "Name": "up", "ServiceID": "db", "Status": "passing", "Notes": "a", "Output": "b"}
    check["Definition"] = {"TCP": "127.0.0.2:1", "Interval": "90s"}
    for path, body in [
        ("catalog/register", node | {"Service": service}),
        ("txn", [{"Check": {"Verb": "set", "Check": check}}, {"KV": {"Verb": "set", "Key": "beside"}}]),
        ("session/create", {"Node": "n", "ServiceChecks": [{"ID": "up"}]}),
        ("agent/maintenance?enable=true&reason=why", {}),
    ]:
        assert fetch(f"http://{address}/v1/{path}", json.dumps(body), "PUT")[0] == 200
    Path("expected.json").write_text(json.dumps(contents(address)))


if __name__ == "__main__":
    with observe.writing_fixture("data", "expected.json"), temporary_servers() as others:
        consul = others.address()
        with serving(consul):
            write(consul)
