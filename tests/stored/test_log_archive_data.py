"""A stored backup and its log archive still restore, to each revision.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness:../etcd python test_log_archive_data.py log-archive/NAME.tar.xz
Further arguments are for the server, such as --backup-encrypt-to with the first of `AGE_KEYS`.
"""

import os
import sys
import tarfile
import tempfile
from pathlib import Path

import observe
import pytest
from archives import AGE_KEYS, ARCHIVING, archived, identity, put, restore
from observe import cli, serving
from servers import temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("log-archive/*.tar.xz"))
ROOT_USER = {"QUORATE_USER": "root", "QUORATE_PASSWORD": "password"}


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_the_log_still_replays(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    observe.extract(archive)
    key = identity(tmp_path, next(iter(AGE_KEYS))) if "age" in archive.name else []
    assert restore("backups", "latest", *key)["keys"] == 0
    reached = restore("backups", "data", "--to-revision", 3, *key)
    assert (reached["keys"], reached["leases"]) == (2, 1)
    for name, value in ROOT_USER.items():
        monkeypatch.setenv(name, value)
    with serving("data") as address:
        assert [one["key"] for one in cli(address, "get", "app/", "--prefix")] == ["app/a", "app/b"]
        assert "10.0.0.1" in str(cli(address, "override"))
        assert "root" in str(cli(address, "user", "list"))
        observe.assert_takes_writes(address)


def write_backups():
    backups = Path("backups").absolute()
    with temporary_servers() as servers:
        server = servers.start("serve", "--bcrypt-cost", 4, "--backup-to", backups, *ARCHIVING, *sys.argv[2:])
        archived(backups, 1)
        archived(backups, put(server, "app/a"))
        put(server, "app/b")
        server.etcdctl("lease", "grant", 3600)
        server.quorate("override", "out", "--host", "10.0.0.1")
        server.quorate("user", "add", "root", stdin="password\n")
        server.quorate("user", "grant-role", "root", "root")
        server.quorate("auth", "enable")
        server.quorate("del", "app/", "--prefix", env=ROOT_USER)
        archived(backups, 4)


if __name__ == "__main__":
    with tarfile.open(sys.argv[1], "w:xz") as output, tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        write_backups()
        output.add("backups")
