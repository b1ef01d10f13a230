"""The state files of edge nodes open. A fixture is the `--state-file` of an edge node whose cluster has a standby."""

import json
import re
from pathlib import Path

import pytest
from edge_support import Edge
from servers import TIMEOUT

FILES = sorted(Path(__file__).parent.glob("edge-state/*.state"))


@pytest.mark.parametrize("fixture", FILES, ids=lambda fixture: fixture.name)
def test_a_stored_edge_node_keeps_to_its_installation_until_its_join_changes(fixture, tmp_path, servers):
    stranger, file = servers.start("serve"), tmp_path / "state"
    text = re.sub(r"http://[\d.:]+", lambda _: f"http://{servers.address()}", fixture.read_text())
    stored = json.loads(text) | {"members": [stranger.url]}
    file.write_text(json.dumps(stored))
    node = Edge(servers, stored["join"][0], "--state-file", file).start()
    node.until("it rejects the stranger", lambda: f"{stranger.url} belongs to another" in node.http("/readyz")[1])
    assert node.stop() == 0 and json.loads(file.read_text()) == stored
    Edge(servers, stranger, "--state-file", file).start().wait()


def test_another_file_is_not_overwritten(tmp_path, servers):
    (file := tmp_path / "state").write_text("precious")
    node = Edge(servers, servers.address(), "--state-file", file).start()
    assert node.process.wait(TIMEOUT) == 2 and file.read_text() == "precious"
    assert "cannot read --state-file" in node.output()
