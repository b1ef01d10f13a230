"""A stored Consul registration keeps its edge node, and the address that this probes.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../edge \\
    python test_consul_agents.py consul-agents/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from edge_support import edge
from servers import fetch, temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("consul-agents/*.tar.xz"))


def agent_url(servers, member):
    node = edge(servers, member, "--listen-consul", "127.0.0.1:0")
    return f"http://{node.ready()['consul'][0]}/v1/agent/service"


def rewritten(member, agent, reason):
    """The record, after the server has read it and written it again. Nothing is probed in maintenance mode."""
    assert fetch(f"{agent}/maintenance/web?enable=true&reason={reason}", method="PUT")[0] == 200

    def record():
        instances = json.loads(fetch(f"http://{member}/v1/services/web")[1]).get("instances", [])
        records = [json.loads(one["metadata"]["consul.registration"]) for one in instances]
        return next((one for one in records if one.get("maintenance") == reason), None)

    found = until("it is published", record)
    return [found["agent"], found["check"]["details"]["agent_target"]]


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_agents_open(archive, servers, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    with observe.serving("data", "--registry-warm-up", "100ms") as member:
        assert rewritten(member, agent_url(servers, member), "read") == json.loads(Path("expected.json").read_text())
        observe.assert_takes_writes(member)


if __name__ == "__main__":
    with (
        observe.writing_fixture("data", "expected.json"),
        observe.serving("data", "--registry-warm-up", "100ms") as address,
        temporary_servers() as others,
    ):
        url = agent_url(others, address)
        body = {"Name": "web", "Check": {"TCP": address, "Interval": "1h"}}
        assert fetch(f"{url}/register", json.dumps(body), "PUT")[0] == 200
        Path("expected.json").write_text(json.dumps(rewritten(address, url, "written")))
