"""Packed tags, a host that has left, and the saved states of TTL checks.

To write a release's fixture, for 0.5.0 with QUORATE_PROTOCOL_RULES=exact:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../edge \\
    python test_consul_left_hosts.py consul-left-hosts/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from edge_support import edge
from servers import fetch, temporary_servers, until
from test_consul_lost_hosts import get, serving

ARCHIVES = sorted(Path(__file__).parent.glob("consul-left-hosts/*.tar.xz"))
TAGS = [f"traefik.http.routers.r{number}.rule=Host(`{number}.example.com`)" * 2 for number in range(100)]


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_left_hosts_open(archive, servers, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    # The fixture's TTL has long ended.
    saved = Path("data/consul-heartbeats/states.json")
    saved.write_text(saved.read_text().replace('"ends_at_ms":', '"ends_at_ms":9'))
    with serving(consul := servers.address()) as address:
        [entry] = until("its state is restored", lambda: get(consul, "health/service/web?passing"))
        assert (entry["Service"]["Tags"], entry["Checks"][1]["Output"]) == (TAGS, "fine")
        assert fetch(f"http://{consul}/v1/health/service/left") == (200, "[]")
        assert "left" in str(observe.cli(address, "persistent", "list"))
        observe.assert_takes_writes(address)


def write(servers, member, consul):
    def put(address, path, body=None):
        assert fetch(f"http://{address}/v1/agent/{path}", json.dumps(body), "PUT")[0] == 200

    node = edge(servers, member, "--listen-consul", "127.0.0.1:0")
    put(node.ready()["consul"][0], "service/register", {"Name": "left"})
    node.stop()
    put(consul, "service/register", {"Name": "web", "Tags": TAGS, "Check": {"TTL": "1h"}})
    put(consul, "check/pass/service:web?note=fine")
    until("it is saved", lambda: "fine" in Path("data/consul-heartbeats/states.json").read_text(), ignoring=OSError)


if __name__ == "__main__":
    with (
        observe.writing_fixture("data"),
        temporary_servers() as others,
        serving(port := others.address()) as address,
    ):
        write(others, address, port)
