"""The backups of members with a directory each restore together, after the leadership has moved and come back.

To write a release's fixture:
QUORATE_BINARY=SERVER PYTHONPATH=../harness:../etcd python test_gathered_backups.py gathered-backups/NAME.tar.xz
Further arguments are for the servers, such as --backup-encrypt-to with the first of `AGE_KEYS`.
"""

import json
import shutil
import sys
from pathlib import Path

import observe
import pytest
from archives import AGE_KEYS, ARCHIVING, archived, identity, put, ranges, restore
from servers import QUORATE, run, temporary_servers

ARCHIVES = sorted(Path(__file__).parent.glob("gathered-backups/*.tar.xz"))
KEY = next(iter(AGE_KEYS))


@pytest.mark.parametrize("archive", [*ARCHIVES, None], ids=lambda archive: archive.name if archive else "new")
def test_every_write_is_restored(archive, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    if archive:
        observe.extract(archive)
    else:
        write_backups("--backup-encrypt-to", KEY)
    key, listed = identity(tmp_path, KEY), ranges("backups")
    assert (len(listed), max(one["last_revision"] for one in listed)) == (3, 5)
    assert restore("backups", "latest", *key)["keys"] == 4
    with observe.serving("latest") as address:
        observe.assert_takes_writes(address)
    for revision in range(1, 6):
        rehearsed = run(QUORATE, "snapshot", "rehearse", "backups", "--to-revision", revision, "--output=json", *key)
        assert json.loads(rehearsed.stdout)[0]["keys"] == revision - 1
    alone = run(QUORATE, "snapshot", "restore", min(Path("backups").glob("*.db")), "--data-dir", "alone", *key)
    assert "later changes" in alone.stderr and "revision 5" in alone.stderr


def write_backups(*flags):
    with temporary_servers() as servers:
        members = [servers.member("serve", *ARCHIVING, *flags) for _ in range(3)]
        initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
        for member in members:
            member.backups = Path(member.name).absolute()
            member.command += ["--initial-cluster", initial, "--backup-to", member.backups]
            member.start()
        first, second, third = (member.wait() for member in members)

        def lead(member):
            member.until("it leads", lambda: not member.quorate("member", "lead", member.name, check=False).returncode)
            archived(member.backups, 1)

        for member in first, second:
            lead(member)
            archived(member.backups, put(member, member.name))
        lead(third)
        lead(second)
        put(second, "later")
        lead(first)
        archived(first.backups, put(first, "last"))
    # As after an early crash, the third has only its backup.
    for file in third.backups.glob("*-log/*.log"):
        file.unlink()
    for member in members:
        shutil.copytree(member.backups, "backups", dirs_exist_ok=True)


if __name__ == "__main__":
    with observe.writing_fixture("backups"):
        write_backups(*sys.argv[2:])
