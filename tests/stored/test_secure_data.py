"""A secure cluster's directory and snapshot open with their CA, certificates, revocations and tokens.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness python test_secure_data.py secure/NAME.tar.xz
Its certificates are valid for ten years, and protect nothing else.
"""

import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import pytest
from observe import QUORATE, assert_takes_writes, cli, extract, run, serving

ARCHIVES = sorted(Path(__file__).parent.glob("secure/*.tar.xz"))
HOLDERS = {"admin.pem": "--for-user=root", "kept.pem": "--service=shop", "revoked.pem": "--service=shop"}


def write(target):
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        with serving("single", "--secure", tls=True) as address:
            root = ["--credentials", "single/root.pem"]
            for file, holder in HOLDERS.items():
                cli(address, "cert", "issue", holder, "--ttl=3650d", "--out", file, *root)
            cli(address, "cert", "revoke", "--file", "revoked.pem", *root)
            cli(address, "cert", "ca", "add", *root)
            Path("token-id").write_text(cli(address, "token", "create", *root)["id"])
            cli(address, "snapshot", "save", "snapshot.db", *root)
        with tarfile.open(target, "w:xz") as archive:
            for name in sorted(os.listdir()):
                archive.add(name)


def check(address):
    admin = ["--credentials", "admin.pem"]
    assert [one["revoked"] for one in cli(address, "cert", "list", *admin)] == [False, False, True]
    assert [one["signs"] for one in cli(address, "cert", "ca", *admin)] == [True, False]
    assert cli(address, "services", "--credentials", "kept.pem") == []
    with pytest.raises(subprocess.CalledProcessError):
        cli(address, "services", "--credentials", "revoked.pem")


@pytest.mark.parametrize("path", ARCHIVES, ids=lambda path: path.name)
def test_a_secure_directory_and_its_snapshot_open(path, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    extract(path)
    with serving("single", tls=True) as address:
        check(address)
        cli(address, "token", "revoke", Path("token-id").read_text(), "--credentials", "admin.pem")
        assert_takes_writes(address, "--credentials", "admin.pem")
    run(QUORATE, "snapshot", "restore", "snapshot.db", "--data-dir", "restored")
    with serving("restored", tls=True) as address:
        check(address)
        assert_takes_writes(address, "--credentials", "admin.pem")


if __name__ == "__main__":
    write(Path(sys.argv[1]).absolute())
