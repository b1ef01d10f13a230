"""The format of a member's store. `make test` uses this too, so it imports only the standard library."""

from pathlib import Path


def formats(data):
    """The format numbers in a store's file, also those in pages that are free by now."""
    content = (Path(data) / "store/store.redb").read_bytes()
    return {int.from_bytes(rest[:4], "little") for rest in content.split(b"quorstor")[1:]}
