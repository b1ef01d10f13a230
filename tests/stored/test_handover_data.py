"""A stored standby takes over its source's edge token and link, and keeps its own token.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_handover_data.py handover/NAME.tar.xz
"""

from pathlib import Path

import observe
import pytest
from servers import QUORATE, run, temporary_servers, until
from test_succession_data import start, with_address

ARCHIVES = sorted(Path(__file__).parent.glob("handover/*.tar.xz"))


def as_root(member, command):
    def attempt():
        return [member.quorate(*command.split(), "--credentials", member.data / "root.pem").stdout.strip()]

    return until(command, attempt, ignoring=AssertionError)[0]


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_handover_opens(archive, tmp_path, monkeypatch, servers):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    member = start(servers)
    as_root(member, "standby promote")
    assert "shop" in as_root(member, "link list")
    for name in "source-token", "own-token":
        token = with_address(Path(name).read_text(), member.client)
        edge = servers.spawn(name, QUORATE, "edge", "--join", token, "--listen-client", servers.address())
        edge.until("it has joined", lambda edge=edge: "ready to serve" in edge.output())
    observe.assert_takes_writes(member.url, "--credentials", "data/root.pem")


if __name__ == "__main__":
    with observe.writing_fixture("data", "source-token", "own-token"), temporary_servers() as owner:
        source, standby = owner.member("serve", "--secure", scheme="https").start().wait(quorum=False), start(owner)
        for name, member in ("source-token", source), ("own-token", standby):
            Path(name).write_text(as_root(member, "token create --role edge --ttl 3650d"))
        as_root(source, "link region eu")
        as_root(source, "link export us shop")
        sides = "--from", source.url, "--from-credentials", source.data / "root.pem", "--to", standby.url
        run(QUORATE, "mirror", *sides, "--to-credentials", "data/root.pem", "--once", "--announce")
        standby.stop()
