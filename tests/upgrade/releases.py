"""Runs a member with the released server or with the new one."""

import os

from servers import QUORATE, supported_version

OLD, NEW = os.environ.get("QUORATE_RELEASED"), QUORATE


def start(member, binary, *flags):
    """Starts a member with an empty log file. The binary and the flags apply to this start only."""
    usual = member.command
    member.command = [binary, *usual[1:], *map(str, flags)]
    member.log.unlink(missing_ok=True)
    member.start()
    member.command = usual
    return member


def supported(member):
    """The highest cluster version of the binary that a member is running."""
    status, metrics = member.http("/metrics")
    assert status == 200, metrics
    return supported_version(metrics)
