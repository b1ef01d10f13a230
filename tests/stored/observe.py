"""Starts a server on stored data, and reads everything that the data holds through public commands."""

import contextlib
import dataclasses
import functools
import json
import os
import socket
import ssl
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path
from unittest import mock

import quorate
from servers import ETCDCTL, QUORATE, TIMEOUT, temporary_servers, until

#: Stored data of any cluster version comes up at the first, and moves to the second once all members are up.
LOWEST_VERSION, NEWEST_VERSION = 8, 9


@contextlib.contextmanager
def serving(data, *flags, peer=None, quorum=True, tls=False):
    """Yields the client address of a server, and then kills it: its log keeps entries that no checkpoint has."""
    context = None
    if tls:
        # Only for the readiness probe, before a restored or new directory has a CA file.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with temporary_servers() as servers:
        scheme = "https" if tls else "http"
        server = servers.member("serve", *flags, data=Path(data).absolute(), peer=peer, scheme=scheme)
        yield server.start().wait(context, quorum=quorum).client


def copy_sparse(source, target):
    subprocess.run(["cp", "-a", "--sparse=always", f"{source}/.", target], check=True)


@functools.cache
def unpacked(archive):
    """Log segments are hundreds of MiB of zeros. They are decompressed once, and then are holes in their files."""
    kept = tempfile.TemporaryDirectory()
    with tarfile.open(archive) as files, tempfile.TemporaryDirectory() as scratch:
        files.extraction_filter = getattr(tarfile, "data_filter", None)
        files.extractall(scratch)
        copy_sparse(scratch, kept.name)
    return kept


def extract(archive, directory="."):
    copy_sparse(unpacked(archive).name, directory)


@functools.cache
def compiled_preload():
    kept = tempfile.TemporaryDirectory()
    run("cc", "-shared", "-fPIC", "-o", f"{kept.name}/moved_ports.so", Path(__file__).with_name("moved_ports.c"))
    return kept


def moved_ports(ports):
    """The variables with which a server's connections to these stored ports go to other ones."""
    variables = {f"MOVED_PORT_{stored}": str(moved) for stored, moved in ports.items()}
    return variables | {"LD_PRELOAD": f"{compiled_preload().name}/moved_ports.so"}


@contextlib.contextmanager
def writing_fixture(*names):
    """Runs the block in an empty directory, and packs these files into the archive that the command line names."""
    with tarfile.open(sys.argv[1], "w:xz") as output, tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        yield
        for name in names:
            output.add(name)


def run(*command, stdin=""):
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, timeout=TIMEOUT, check=True).stdout


def etcdctl(address, *arguments, stdin=""):
    options = ["--endpoints", address, "--write-out", "json", "--command-timeout", f"{TIMEOUT}s"]
    return json.loads(run(ETCDCTL, *options, *arguments, stdin=stdin))


def cli(address, *arguments):
    options = ["--endpoints", address, "--output", "json", "--request-timeout", str(TIMEOUT)]
    return json.loads(run(QUORATE, *arguments, *options))


def assert_takes_writes(address, *options):
    """Writes a key, and a document in a format that cluster version 8 has added."""
    options = ["--endpoints", address, "--request-timeout", str(TIMEOUT), *options]
    run(QUORATE, "put", "written", "afterwards", *options)
    run(QUORATE, "config", "publish", "-", "--name", "written.env", *options, stdin="WHEN=afterwards\n")


def await_recorded_version(data, version=NEWEST_VERSION):
    """The stamp in a directory follows the cluster's record, and keeps older releases from opening it."""
    file = Path(data) / "IDENTITY"
    until("the version is recorded", lambda: json.loads(file.read_text()).get("cluster_version") == version)


def identity(address):
    header = etcdctl(address, "get", "any", "--consistency=s")["header"]
    return {name: f"{header[name]:016x}" for name in ("cluster_id", "member_id")}


def history(address):
    """All keys at each revision, from the newest back to the compacted one. Needs no quorum."""
    everything = ["get", "", "--prefix", "--consistency=s"]
    revisions = {}
    for revision in range(etcdctl(address, *everything)["header"]["revision"], 0, -1):
        try:
            revisions[str(revision)] = etcdctl(address, *everything, f"--rev={revision}").get("kvs", [])
        except subprocess.CalledProcessError:
            break
    return revisions


def catalog(address):
    """Overrides, persistent instances and the audit log. Needs no quorum."""
    commands = ("override", "persistent", "audit")

    def stored(row):
        # Releases without authentication print no user.
        return without("seconds_ago", row if row.get("user") else without("user", row))

    return {command: [stored(row) for row in cli(address, command)] for command in commands}


def persistent_instances(address):
    """The service "db" as consumers see it, once the server has registered it from the catalog."""
    with quorate.Client(address) as client:
        view = next(event.view for event in client.watch_service("db") if event.view.instances)
    return [without("revision", one) for one in instances(view)]


def without(name, row):
    return {key: value for key, value in row.items() if key != name}


def leases(address):
    found = {}
    for lease in etcdctl(address, "lease", "list")["leases"]:
        name = f"{lease['id']:x}"
        details = etcdctl(address, "lease", "timetolive", name, "--keys")
        found[name] = {"ttl": details["granted-ttl"], "keys": sorted(details["keys"] or [])}
    return found


def contents(address):
    # Listing leases is linearizable, so the local reads after it see the whole log.
    return {read.__name__: read(address) for read in (leases, history, catalog, persistent_instances)}


@contextlib.contextmanager
def logged_in(user, password):
    """The commands above run as this user."""
    variables = {"ETCDCTL_USER": f"{user}:{password}", "QUORATE_USER": user, "QUORATE_PASSWORD": password}
    with mock.patch.dict(os.environ, variables):
        yield


def users_and_roles(address):
    """The auth revision, each user's roles and each role's rights. Needs root."""

    def body(*arguments):
        return without("header", etcdctl(address, *arguments))

    return {
        "status": body("auth", "status"),
        "users": {name: body("user", "get", name) for name in body("user", "list")["users"]},
        "keys": {name: body("role", "get", name) for name in body("role", "list")["roles"]},
        "services": cli(address, "role", "get", "service/shop"),
    }


def cached_instances(cache):
    """The instances of the service "shop" that a client finds on disk when no server is reachable."""
    with socket.socket() as unreachable:
        unreachable.bind(("127.0.0.1", 0))
        with quorate.Client(f"127.0.0.1:{unreachable.getsockname()[1]}", cache_dir=cache) as client:
            view = client.discover("shop", timeout=TIMEOUT)
    assert view.freshness.state == "snapshot"
    return instances(view)


def instances(view):
    names = [field.name for field in dataclasses.fields(quorate.Instance)]
    found = [{name: getattr(one, name) for name in names} | {"metadata": dict(one.metadata)} for one in view.instances]
    return sorted(found, key=lambda one: one["id"])
