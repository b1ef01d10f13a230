"""Writes a release's fixture: data directories, a snapshot, a client cache, and what they hold.

usage: QUORATE_BINARY=RELEASED_SERVER PYTHONPATH=../harness \\
    unshare -rn sh -c 'ip link set lo up; RELEASED_PYTHON write.py NAME.tar.xz'

RELEASED_PYTHON is an interpreter with the release's SDK. Members record each other's addresses, and will dial them
when a test opens their directories. The network namespace lets them use the fixed ports that moved_ports.c redirects.
"""

import contextlib
import json
import os
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

import observe
import quorate
from observe import cli, etcdctl, serving
from servers import until

PEERS = {"initial": "127.0.0.1:1", "other": "127.0.0.1:2", "joined": "127.0.0.1:3"}
YEAR = str(365 * 24 * 3600)


def fill(address):
    """Stores something of every kind."""
    etcdctl(address, "put", "compacted", "1")
    etcdctl(address, "put", "compacted", "2")
    etcdctl(address, "put", "rewritten", "1")
    observe.run(observe.ETCDCTL, "--endpoints", address, "compact", "--physical", "4")
    etcdctl(address, "put", "rewritten", "2")
    etcdctl(address, "put", "deleted", "gone")
    etcdctl(address, "del", "deleted")
    with quorate.Client(address) as client:
        client.put(b"\x00\xffbinary", bytes(range(256)))
        client.put("empty", "")
        client.put("large", "0123456789" * 1000)
    etcdctl(address, "txn", stdin='\nput txn/a "in one"\nput txn/b "revision"\n\n\n')
    kept, revoked, _unused = (f"{etcdctl(address, 'lease', 'grant', YEAR)['ID']:x}" for _ in range(3))
    etcdctl(address, "put", "leased", "kept", "--lease", kept)
    etcdctl(address, "put", "revoked", "gone", "--lease", revoked)
    etcdctl(address, "lease", "revoke", revoked)
    signed = ["--by", "operator", "--why", "fixture"]
    cli(address, "override", "out", "--host", "192.0.2.1", *signed)
    cli(address, "override", "weight", "7", "--service", "shop", "--zone", "b", *signed)
    cli(address, "persistent", "add", "db", "192.0.2.2:5432", "--zone", "a", "--metadata", "tier=gold", *signed)


def fill_more(address):
    """Writes that only the log has when the server is killed."""
    etcdctl(address, "put", "rewritten", "3")
    etcdctl(address, "put", "last", "in the log")
    etcdctl(address, "txn", stdin='\nput txn/c "in the log"\nget txn/ --prefix\n\n\n')


def put_v2(address, key):
    url = f"http://{address}/v2/keys/{key}"
    observe.run("curl", "-fsS", "--noproxy", "*", "-X", "PUT", url, "-d", "value=v", "-d", "ttl=999999999")


def describe(address):
    return {"contents": observe.contents(address), "identity": observe.identity(address)}


def write_single():
    with serving("single", "--enable-v2") as address:
        fill(address)
        put_v2(address, "directory/stored")
        # The new file is a checkpoint, so both the store and the log hold data.
        cli(address, "defrag")
        fill_more(address)
        put_v2(address, "directory/logged")
        cli(address, "snapshot", "save", "snapshot.db")
        return describe(address)


def write_cluster():
    initial = ["--initial-cluster", f"initial={PEERS['initial']},other={PEERS['other']}"]
    with contextlib.ExitStack() as servers:
        addresses = {}
        for name, peer in PEERS.items():
            flags = ["--join", PEERS["initial"]] if name == "joined" else initial
            addresses[name] = servers.enter_context(serving(name, "--name", name, *flags, peer=peer, quorum=False))
        for name in PEERS:
            observe.await_recorded_version(name)
        fill(addresses["initial"])
        for address in addresses.values():
            cli(address, "defrag")
        fill_more(addresses["initial"])
        return {name: describe(addresses[name]) for name in ("initial", "joined")}


def write_secured():
    with serving("secured", "--bcrypt-cost", "4") as address:
        fill(address)
        for line in ("user add root:root", "user grant-role root root", "user add alice:old", "role add own"):
            observe.run(observe.ETCDCTL, "--endpoints", address, *line.split())
        etcdctl(address, "role", "grant-permission", "own", "readwrite", "alice/", "--prefix")
        etcdctl(address, "user", "grant-role", "alice", "own")
        cli(address, "user", "add-service", "shop", "--no-password")
        cli(address, "defrag")
        # From here on, only the log has the changes.
        observe.run(observe.ETCDCTL, "--endpoints", address, "auth", "enable")
        with observe.logged_in("root", "root"):
            etcdctl(address, "user", "passwd", "alice", "--interactive=false", stdin="new\n")
            cli(address, "override", "out", "--host", "192.0.2.9", "--by", "operator")
            foreign = next(name for name, lease in observe.leases(address).items() if lease["keys"])
        with observe.logged_in("alice", "new"):
            etcdctl(address, "put", "alice/key", "allowed")
            # The log has this command, which is rejected on apply.
            with contextlib.suppress(subprocess.CalledProcessError):
                etcdctl(address, "lease", "revoke", foreign)
        with observe.logged_in("root", "root"):
            cli(address, "snapshot", "save", "secured.db")
            return {"auth": observe.users_and_roles(address), "history": observe.history(address)}


def write_cache():
    with serving("registry") as address, quorate.Client(address) as provider:
        _registrations = [
            provider.register("shop", "192.0.2.3:80"),
            provider.register("shop", "192.0.2.4:80", id="two", weight=3, zone="b", version="2", metadata={"k": "v"}),
        ]
        with quorate.Client(address, cache_dir="cache") as consumer:
            view = consumer.discover("shop")
            until("the view is cached", lambda: any(Path("cache").rglob("*.view")))
        return observe.instances(view)


def main():
    with tarfile.open(sys.argv[1], "w:xz") as archive, tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        expected = {"single": write_single(), **write_cluster(), "secured": write_secured(), "cache": write_cache()}
        Path("expected.json").write_text(json.dumps(expected))
        for name in [*expected, "snapshot.db", "secured.db", "expected.json"]:
            archive.add(name)


if __name__ == "__main__":
    main()
