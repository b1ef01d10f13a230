"""Snapshots that a release wrote in etcd's format restore whole, and a directory that it imported from etcd opens.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_etcd_format.py etcd-format/NAME.tar.xz
It converts the snapshots of the cluster-version-3 archives, so those say what to expect.
"""

import json
import os
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

import observe
import pytest
from observe import QUORATE, cli, run, serving
from servers import ROOT, temporary_servers
from test_secure_data import check

HERE = Path(__file__).parent.absolute()
ARCHIVES = sorted(HERE.glob("etcd-format/*.tar.xz"))


def unpack(*archives):
    for path in archives:
        observe.extract(path)


def restored(file, **options):
    run(QUORATE, "snapshot", "restore", file, "--data-dir", f"{file}.restored", "--bump-revision", "0")
    return serving(f"{file}.restored", **options)


def write_imported():
    run(ROOT / ".venv/etcdutl", "snapshot", "restore", "single.etcd.db", "--data-dir", "imported")
    with temporary_servers() as servers:
        server = servers.member("quorate-etcd", data=Path("imported").absolute()).start()
        server.until("it has a log", lambda: list(Path("imported").glob("wal/*.wal")))
        server.stop()
    # Mostly zeros, and read only by the import.
    shutil.rmtree("imported/member/wal")


def write(target):
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        unpack(HERE / "cluster-version-3.tar.xz")
        with restored("snapshot.db") as address:
            cli(address, "snapshot", "save", "single.etcd.db", "--format=etcd")
        with restored("secured.db") as address, observe.logged_in("root", "root"):
            cli(address, "snapshot", "save", "secured.etcd.db", "--format=etcd")
        shutil.rmtree("snapshot.db.restored")
        unpack(HERE / "secure/cluster-version-3.tar.xz")
        with restored("snapshot.db", tls=True) as address:
            cli(address, "snapshot", "save", "ca.etcd.db", "--format=etcd", "--credentials=admin.pem")
        write_imported()
        with tarfile.open(target, "w:xz") as archive:
            for name in ("single.etcd.db", "secured.etcd.db", "ca.etcd.db", "imported"):
                archive.add(name)


@pytest.fixture(params=ARCHIVES, ids=lambda archive: archive.name)
def expected(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    unpack(HERE / "cluster-version-3.tar.xz", request.param)
    return json.loads(Path("expected.json").read_text())


def test_keys_leases_and_the_catalog_are_restored(expected):
    with restored("single.etcd.db") as address:
        assert observe.contents(address) == expected["single"]["contents"]
        observe.assert_takes_writes(address)


def test_users_roles_and_rights_on_services_are_restored(expected):
    with restored("secured.etcd.db") as address, observe.logged_in("root", "root"):
        assert observe.users_and_roles(address) == expected["secured"]["auth"]
        observe.assert_takes_writes(address)


@pytest.mark.usefixtures("expected")
def test_the_ca_and_its_revocations_are_restored():
    unpack(HERE / "secure/cluster-version-3.tar.xz")
    with restored("ca.etcd.db", tls=True) as address:
        check(address)
        observe.assert_takes_writes(address, "--credentials", "admin.pem")


def test_an_imported_directory_opens(expected):
    with serving("imported") as address:
        assert observe.contents(address) == expected["single"]["contents"]
        observe.assert_takes_writes(address)


if __name__ == "__main__":
    write(Path(sys.argv[1]).absolute())
