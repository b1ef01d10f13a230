"""A member that starts while its issuer is down uses the saved keys, unless they are damaged, old or another issuer's.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_issuer_keys.py issuer-keys/NAME.tar.xz
"""

import hashlib
import json
import shutil
import time
from pathlib import Path

import observe
import pytest
from issuer import Issuer, b64, call, set_up
from servers import temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("issuer-keys/*.tar.xz"))
FILE, NAME, DAY_MS = "SERVICE_ACCOUNT_KEYS", "https://kubernetes.default.svc.cluster.local", 86_400_000


def flags(issuer):
    keys = f"{issuer.url}/jwks_uri?{__name__}"  # Never the fixture's URL, even at the same port.
    return "--bcrypt-cost", "4", "--service-account-issuer", NAME, "--service-account-keys-url", keys


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_saved_keys_open(archive, tmp_path, monkeypatch, servers):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    issuer = Issuer(servers)
    issuer.is_down = True
    server = set_up(servers.start("serve", *flags(issuer)))
    original, now = Path(FILE).read_text(), int(time.time() * 1000)
    saved = json.loads(original.split("\n")[1])
    source = saved["source"] | {"url": flags(issuer)[-1]}

    def current(**changes):
        """The fixture, as if it were fetched from this test's URL six days ago."""
        text = json.dumps(saved | {"source": source, "fetched_at_ms": now - 6 * DAY_MS} | changes)
        return f"{b64(hashlib.sha256(text.encode()).digest())}\n{text}"

    def restart(content):
        server.kill()
        (server.data / FILE).write_text(content)
        logged = len(server.output())
        return server.start().wait(quorum=False).output()[logged:]

    def log_in():
        return call(server, "/v1/login", {"user": "shop", "password": Path("token").read_text()})[0]

    assert "ignoring" not in restart(current())
    assert log_in() == 200
    for content, why in [
        (original, "another issuer, URL or CA"),
        (current(source=source | {"issuer": "https://other.example.com"}), "another issuer, URL or CA"),
        (current(source=source | {"cas": ["other"]}), "another issuer, URL or CA"),
        (current().replace("AQAB", "AQAC"), "damaged"),
        (current(format=2), "newer release"),
        (current(fetched_at_ms=now - 8 * DAY_MS), "older than 7d"),
    ]:
        assert why in restart(content)
    assert log_in() == 503


if __name__ == "__main__":
    with observe.writing_fixture(FILE, "token"), temporary_servers() as owner:
        signer = Issuer(owner)
        file = owner.start("serve", *flags(signer)).data / FILE
        until("the keys are saved", file.exists)
        shutil.copy(file, FILE)
        Path("token").write_text(signer.account_token(iss=NAME, exp=2**33))
