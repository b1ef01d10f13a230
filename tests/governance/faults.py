"""Gives members disks that are slow or small, and shows what they report."""

import struct
from pathlib import Path

import pytest
from canary import shown
from servers import QUORATE, ROOT, run


def start(members):
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    for member in members:
        member.command += ["--initial-cluster", initial]
        member.start()
    return [member.wait() for member in members]


def delay_file(member):
    return member.log.with_suffix(".delay")


def delayed(members):
    """Prepares members that are not started yet for `delay_syncs`."""
    library = members[0].log.with_name("preload.so")
    run("cc", "-shared", "-fPIC", "-o", library, ROOT / "tests/tests/chaos/preload.c")
    for member in members:
        delay_file(member).write_bytes(bytes(8))
        member.env |= {"LD_PRELOAD": str(library), "SYNC_DELAY_FILE": str(delay_file(member))}
    return members


def delay_syncs(member, millis):
    """With a negative time they hang."""
    with delay_file(member).open("r+b") as file:
        file.write(struct.pack("q", millis))


def with_tmpfs(directory, size):
    """The command of a server that sees an empty file system of its own in a directory."""
    unshare = ["unshare", "--user", "--map-root-user", "--mount"]
    script = [*unshare, "sh", "-c", f'mount -t tmpfs -o size={size} none {directory} && exec "$@"', "sh"]
    if run(*script, "true", check=False).returncode:
        pytest.skip("Missing: unprivileged user namespaces")
    return [*script, QUORATE]


def seen_by(member, directory):
    return Path(f"/proc/{member.process.pid}/root{directory}")


def put(member):
    return member.http("/v3/kv/put", '{"key": "YQ=="}')


def alert(member, name):
    return next((one["summary"] for one in shown(member, "alerts") if one["name"] == name), "")
