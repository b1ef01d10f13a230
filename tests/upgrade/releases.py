"""Runs a member with the released server or with the new one, and programs with the new SDK."""

import json
import os
import sys

from observe import LOWEST_VERSION
from servers import QUORATE, until

OLD, NEW = os.environ.get("QUORATE_RELEASED"), QUORATE
#: The tests themselves have the released SDK, from PYTHONPATH, which this interpreter ignores.
NEW_PYTHON = [sys.executable, "-E"]


def start(member, binary):
    """Starts a member or an edge node with this binary, and an empty log file."""
    member.command[0] = binary
    member.log.unlink(missing_ok=True)
    return member.start()


def settled(member):
    """Waits until a member is ready. A new cluster of the release gets its cluster version a moment later."""
    identity = member.wait().data / "IDENTITY"
    until(
        "the version is recorded", lambda: json.loads(identity.read_text()).get("cluster_version", 0) >= LOWEST_VERSION
    )
    return member
