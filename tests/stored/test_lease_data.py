"""Stored leases keep their holders: the user who filled the limit stays rejected, and another gets a share.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_lease_data.py leases/NAME.tar.xz
"""

import json
from pathlib import Path

import observe
import pytest
from servers import QUORATE, run, temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("leases/*.tar.xz"))
LIMIT = 8
PASSWORD = {"QUORATE_PASSWORD": "password"}


def grant(server, user):
    token = json.loads(server.http("/v1/login", json.dumps({"user": user, "password": "password"}))[1])["token"]
    return server.http("/v3/lease/grant", '{"TTL": 1000000}', headers={"Authorization": token})


@pytest.mark.parametrize("source", ["data", "backup.db", "etcd.db"])
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_leases_still_count_against_their_holder(archive, source, servers):
    observe.extract(archive, servers.directory)
    data = servers.directory / ("data" if source == "data" else "restored")
    if source != "data":
        run(QUORATE, "snapshot", "restore", servers.directory / source, "--data-dir", data)
    server = servers.start("serve", "--max-leases", LIMIT, data=data)
    assert "lease limit reached" in grant(server, "noisy")[1]
    assert grant(server, "quiet")[0] == 200
    with observe.logged_in("root", "password"):
        observe.assert_takes_writes(server.client)


def write_leases():
    with temporary_servers() as servers:
        server = servers.start("serve", "--bcrypt-cost", 4, data=Path("data").absolute())
        for user in ("noisy", "quiet", "root"):
            server.quorate("user", "add", user, stdin="password\n")
        server.quorate("user", "grant-role", "root", "root")
        server.quorate("auth", "enable")
        for _ in range(LIMIT):
            assert grant(server, "noisy")[0] == 200
        server.quorate("snapshot", "save", "backup.db", "--user", "root", env=PASSWORD)
        server.quorate("snapshot", "save", "etcd.db", "--format", "etcd", "--user", "root", env=PASSWORD)
        # The leases are then in the store, and not only in the log.
        server.stop()


if __name__ == "__main__":
    with observe.writing_fixture("data", "backup.db", "etcd.db"):
        write_leases()
