"""A stored registration keeps its age and its host's loss, and a session keeps its edge node.

To write a release's fixture, for 0.5.0 with QUORATE_PROTOCOL_RULES=exact:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../edge \\
    python test_consul_lost_hosts.py consul-lost-hosts/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from edge_support import edge
from servers import fetch, temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("consul-lost-hosts/*.tar.xz"))


def serving(consul):
    return observe.serving("data", "--registry-warm-up", "100ms", "--listen-consul", consul)


def get(consul, path):
    status, text = fetch(f"http://{consul}/v1/{path}")
    return json.loads(text) if status == 200 else []


def describe(consul):
    [entry] = until("it is listed", lambda: get(consul, "health/service/web"))
    return [entry["Service"]["CreateIndex"], entry["Checks"][0]["Status"]]


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_lost_hosts_open(archive, servers, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    with serving(consul := servers.address()) as address:
        assert [one["Node"] for one in get(consul, "session/list")] == ["e2"]
        assert describe(consul) == json.loads(Path("expected.json").read_text())
        until("the session ends", lambda: fetch(f"http://{consul}/v1/session/list") == (200, "[]"))
        observe.assert_takes_writes(address)


def write(servers, member, consul):
    def put_at_edge(path, body):
        node = edge(servers, member, "--listen-consul", "127.0.0.1:0")
        assert fetch(f"http://{node.ready()['consul'][0]}/v1/{path}", json.dumps(body), "PUT")[0] == 200
        node.kill()

    put_at_edge("agent/service/register", {"Name": "web", "Port": 80})
    until("the host is lost", lambda: describe(consul)[1] == "critical")
    put_at_edge("session/create", {})
    # Both edge nodes have one address, so the second can end the loss.
    assert (expected := describe(consul))[1] == "critical", "write the fixture again"
    Path("expected.json").write_text(json.dumps(expected))


if __name__ == "__main__":
    with (
        observe.writing_fixture("data", "expected.json"),
        temporary_servers() as others,
        serving(port := others.address()) as address,
    ):
        write(others, address, port)
