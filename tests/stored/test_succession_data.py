"""An edge node's join token still leads to the CA of a stored cluster, after two replacements.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_succession_data.py successions/NAME.tar.xz
"""

import base64
import hashlib
from pathlib import Path

import observe
import pytest
from servers import QUORATE, temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("successions/*.tar.xz"))
#: The bytes of a join token before its role.
HEAD = 56


def start(servers):
    member = servers.member("serve", "--secure", scheme="https", data=Path("data").absolute())
    return member.start().wait(quorum=False)


def with_address(token, address):
    prefix, data = token[:26], base64.urlsafe_b64decode(token[26:] + "==")[:HEAD] + f"edge {address}".encode()
    checksum = hashlib.sha256(prefix.split("-")[2].encode() + data).digest()[:4]
    return prefix + base64.urlsafe_b64encode(data + checksum).decode().rstrip("=")


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_successions_open(archive, tmp_path, monkeypatch, servers):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    member = start(servers)
    token = with_address(Path("token").read_text(), member.client)
    edge = servers.spawn("edge", QUORATE, "edge", "--join", token, "--listen-client", servers.address())
    edge.until("it has joined", lambda: "ready to serve" in edge.output())
    observe.assert_takes_writes(member.url, "--credentials", "data/root.pem")


if __name__ == "__main__":
    with observe.writing_fixture("data", "token"), temporary_servers() as owner:
        member = start(owner)

        def run(command):
            def attempt():
                return [member.quorate(*command.split(), "--credentials", "data/root.pem").stdout.strip()]

            return until(command, attempt, ignoring=AssertionError)[0]

        Path("token").write_text(run("token create --role edge --ttl 3650d"))
        for step in 2 * ("add", "switch", "drop"):
            run(f"cert ca {step}")
        member.stop()
