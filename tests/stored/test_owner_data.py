"""Stored persistent instances keep their owners: one whose user has only `register` still goes with that user.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_owner_data.py owners/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from observe import QUORATE, cli, run, serving
from servers import fetch, temporary_servers, until

ARCHIVES = sorted(Path(__file__).parent.glob("owners/*.tar.xz"))
RIGHTS = {"program": "register", "operator": "register,operate"}


@pytest.mark.parametrize("directory", ["data", "restored"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_an_instance_still_goes_with_its_user(archive, directory, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("QUORATE_USER", "root")
    monkeypatch.setenv("QUORATE_PASSWORD", "password")
    observe.extract(archive)
    run(QUORATE, "snapshot", "restore", "backup.db", "--data-dir", "restored")
    with serving(directory) as address:
        assert {one["id"] for one in cli(address, "persistent")} == RIGHTS.keys()
        for user in reversed(RIGHTS):
            run(QUORATE, "user", "delete", user, "--endpoints", address)
        until("one is left", lambda: [one["id"] for one in cli(address, "persistent")] == ["operator"])
        observe.assert_takes_writes(address)


def write_instances():
    with temporary_servers() as servers:
        consul = servers.address()
        server = servers.start("serve", "--bcrypt-cost", 4, "--listen-consul", consul, data=Path("data").absolute())
        for user, rights in RIGHTS.items():
            server.quorate("role", "add", user)
            server.quorate("role", "grant-service", user, rights, "web")
        for user in [*RIGHTS, "root"]:
            server.quorate("user", "add", user, stdin="password\n")
            server.quorate("user", "grant-role", user, user)
        server.quorate("auth", "enable")
        for user in RIGHTS:
            token = json.loads(server.http("/v1/login", json.dumps({"user": user, "password": "password"}))[1])["token"]
            body, headers = json.dumps({"Name": "web", "ID": user}), {"X-Consul-Token": token}
            assert fetch(f"http://{consul}/v1/agent/service/register", body, "PUT", headers)[0] == 200
        server.quorate("snapshot", "save", "backup.db", "--user", "root", env={"QUORATE_PASSWORD": "password"})


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db"):
        write_instances()
