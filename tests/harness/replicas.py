"""Waits for the registry's replicas, for tests that stop most members of a new cluster."""

import grpc
from servers import TIMEOUT, until

#: `RegistryNode.whole` on the wire, with the bits of all 1024 slots set.
ALL_SLOTS = b"\x3a\x80\x01" + b"\xff" * 128


def until_copied(members):
    """Waits until each of up to three plaintext members has its own copy of every slot.

    A member's views are complete earlier: it reads a slot from another replica until it has copied it.
    """
    with grpc.insecure_channel(members[0].client) as channel:
        slots = channel.unary_unary("/quorate.v1.RegistryAdmin/Slots")
        until("every member has all slots", lambda: slots(b"", TIMEOUT).count(ALL_SLOTS) == len(members))
