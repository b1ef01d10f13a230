"""A cached policy is in force with no server: its routes for picks, and its caller lists for admit.

To write a release's fixture:
QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness RELEASED_PYTHON test_policy_cache.py policy-cache/NAME.tar.xz
"""

import json
import os
import socket
import sys
import tarfile
import tempfile
from pathlib import Path

import observe
import pytest
import quorate

ARCHIVES = sorted(Path(__file__).parent.glob("policy-cache/*.tar.xz"))
POLICY = {
    "service": "shop",
    "subsets": {"stable": "version=1", "canary": "version=2"},
    "routes": [{"name": "main", "to": [{"subset": "canary"}], "call": {"timeout": "2s"}}],
    "callers": {"verified": False, "deny": ["crawler"]},
}


def assert_in_force(client):
    client.discover("shop")
    with client.pick("shop") as pick:
        assert (pick.address, pick.subset, pick.timeout) == ("192.0.2.2:80", "canary", 2)
    with pytest.raises(quorate.PermissionDeniedError):
        client.admit("shop", caller="crawler")
    assert client.policy("shop").revision == 1


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_cached_policy_is_in_force(archive, tmp_path):
    observe.extract(archive, tmp_path)
    with socket.socket() as unreachable:
        unreachable.bind(("127.0.0.1", 0))
        endpoint = f"127.0.0.1:{unreachable.getsockname()[1]}"
        with quorate.Client(endpoint, cache_dir=tmp_path / "cache", request_timeout=observe.TIMEOUT) as client:
            assert_in_force(client)


def main():
    with tarfile.open(sys.argv[1], "w:xz") as archive, tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        with observe.serving("data") as address, quorate.Client(address) as provider:
            observe.run(observe.QUORATE, "policy", "apply", "-", "--endpoints", address, stdin=json.dumps(POLICY))
            _instances = [provider.register("shop", f"192.0.2.{n}:80", version=str(n)) for n in (1, 2)]
            with quorate.Client(address, cache_dir="cache") as consumer:
                assert_in_force(consumer)
        archive.add("cache")


if __name__ == "__main__":
    main()
