"""Fills a cluster, reads all of it back, and restores snapshots: for the tests of etcd's snapshot format."""

import json
from pathlib import Path

from servers import ETCDCTL, ETCDUTL, QUORATE, run

#: etcd 3.4 has no etcdutl.
OFFLINE = ETCDUTL if Path(ETCDUTL).exists() else ETCDCTL
ROOT_USER = "--user=root:secret"
FAST_LOGIN = "--bcrypt-cost=4"


def ctl(server, *arguments, **options):
    return json.loads(server.etcdctl(ROOT_USER, "-w", "json", *arguments, **options).stdout)


def fill(server):
    """Writes a history, leases, users and roles, and enables authentication. Returns the compacted revision."""
    # Two levels of branch pages, and a value of many pages.
    for batch in range(4):
        puts = "".join(f"put bulk/{batch}/{number} {'x' * 20 * (number + 50)}\n" for number in range(100))
        server.etcdctl("txn", stdin=f"\n{puts}\n\n")
    server.etcdctl("put", "large", stdin="y" * 300_000)
    for lease in (7, -7):
        assert server.http("/v3/lease/grant", json.dumps({"ID": lease, "TTL": 3600}))[0] == 200
        put = {"key": "AP8=" if lease < 0 else "bGVhc2Vk", "value": "/wA=", "lease": lease}
        assert server.http("/v3/kv/put", json.dumps(put))[0] == 200
    server.etcdctl("put", "app/colour", "red")
    server.etcdctl("del", "--prefix", "bulk/0/1")
    compacted = json.loads(server.etcdctl("put", "app/colour", "teal", "-w", "json").stdout)["header"]["revision"]
    server.etcdctl("compact", "--physical", compacted)
    for command in ("put app/colour blue", "del bulk/1/1", "put bulk/1/1 again", "del bulk/2/2"):
        server.etcdctl(*command.split())
    for command in (
        "user add root:secret",
        "user grant-role root root",
        "user add app:hunter2",
        "user add by-certificate --no-password",
        "role add reader",
        "role grant-permission reader read app/ --prefix",
        "user grant-role app reader",
        "auth enable",
    ):
        server.etcdctl(*command.split())
    return compacted


def keys(server, *flags):
    """The revision, and every key with its revisions, version and lease."""
    response = ctl(server, "get", "", "--from-key", *flags)
    return response["header"]["revision"], response.get("kvs", [])


def state(server, compacted):
    """All that a client can see of a filled cluster."""
    revision, now = keys(server)
    text = lambda *command: server.etcdctl(ROOT_USER, *command).stdout  # noqa: E731
    succeeds = lambda *command: server.etcdctl(*command, check=False).returncode == 0  # noqa: E731
    lease = ctl(server, "lease", "timetolive", "7", "--keys")
    return {
        "revision": revision,
        "keys": now,
        "history": [keys(server, "--rev", at)[1] for at in (compacted, compacted + 2)],
        "is compacted": not succeeds(ROOT_USER, "get", "large", "--rev", compacted - 1),
        # etcd 3.5.1 forgets a lease with a negative ID when it restarts.
        "lease": (lease["granted-ttl"], lease["keys"]),
        "auth": [text("user", "list"), text("user", "get", "app"), text("role", "get", "reader")],
        "logins": [
            succeeds("get", "app/colour"),
            succeeds("--user=app:hunter2", "get", "app/colour"),
            succeeds("--user=app:hunter2", "get", "large"),
            succeeds("--user=app:wrong", "get", "app/colour"),
        ],
    }


def status(file, *flags):
    return json.loads(run(QUORATE, "snapshot", "status", file, "--output=json", *flags).stdout)[0]


def restore_quorate(servers, file, *flags, kind="serve"):
    """Starts a server on an exact copy from `quorate snapshot restore`, unless the flags give a bump."""
    server = servers.member(kind)
    exact = [] if any("--bump-revision" in str(flag) for flag in flags) else ["--bump-revision", 0]
    run(QUORATE, "snapshot", "restore", file, "--data-dir", server.data, *exact, *flags)
    return server.start().wait()


def restore_etcd(servers, file, kind, size=1, *flags):
    """Members that are not started yet, on the results of `etcdutl snapshot restore`."""
    members = [servers.member(kind) for _ in range(size)]
    cluster = ["--initial-cluster", ",".join(f"{member.name}={member.peer_url}" for member in members)]
    for member in members:
        own = ["--name", member.name, "--data-dir", member.data, "--initial-advertise-peer-urls", member.peer_url]
        run(OFFLINE, "snapshot", "restore", file, *own, *cluster, "--initial-cluster-token=restored", *flags)
        member.command += cluster
    return members
