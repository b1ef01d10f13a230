"""Stored gateway documents open unchanged, from a directory and from a snapshot.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_gateway_data.py gateways/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from observe import cli, serving

ARCHIVES = sorted(Path(__file__).parent.glob("gateways/*.tar.xz"))
GATEWAY = """
gateway: shop/edge
https_port: 443
hosts:
  - names: [shop.example.com, "*.shop.example.com"]
    tls: {cert_file: shop.crt, key_file: shop.key}
    routes: [{prefix: /api, service: orders, strip_prefix: true}, {exact: /health, service: ops/status}]
"""


def describe(address):
    return {"list": cli(address, "gateway", "list"), "get": cli(address, "gateway", "get", "shop/edge")}


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_gateway_opens(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.run("tar", "-xf", archive)
    observe.run(observe.QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    for directory in ("data", "restored"):
        with serving(directory) as address:
            assert describe(address) == json.loads(Path("expected.json").read_text())
            observe.assert_takes_writes(address)


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "expected.json"):
        Path("edge.yaml").write_text(GATEWAY)
        with serving("data") as server:
            cli(server, "gateway", "apply", "edge.yaml", "--by", "ci")
            cli(server, "snapshot", "save", "backup.db")
            Path("expected.json").write_text(json.dumps(describe(server)))
