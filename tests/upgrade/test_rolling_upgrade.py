"""Replaces the members of a released cluster one at a time, under load from the released SDK, and then enables auth.

`make upgrade-test` runs this with the release's Python SDK, and names the release's server in QUORATE_RELEASED and
etcdctl in QUORATE_ETCDCTL.
"""

import contextlib
import itertools
import json
import os
import socket
import subprocess
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate

OLD = os.environ["QUORATE_RELEASED"]
NEW = os.environ["QUORATE_BINARY"]
ETCDCTL = os.environ["QUORATE_ETCDCTL"]
#: The cluster version that the new server supports.
LATEST = 4
ROOT, READER = "root:root-password", "reader:reader-password"
HOLD = ["--max-cluster-version", "1"]
TIMEOUT = 60
INSTANCES = {f"192.0.2.{number}:80" for number in range(1, 51)}


def until(what, check):
    deadline = time.monotonic() + TIMEOUT
    while not check():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)


class Member:
    def __init__(self, name, directory, cleanup):
        self.name, self.directory, self.process = name, directory, None
        self.log = directory / f"{name}.log"
        self.client, self.peer = (self.reserve(cleanup) for _ in range(2))
        self.cluster_flags = []
        cleanup.callback(lambda: self.process and (self.process.kill(), self.process.wait()))

    @staticmethod
    def reserve(cleanup):
        """An address that stays ours while the member is down: the socket is bound, but does not listen."""
        held = cleanup.enter_context(socket.socket())
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{held.getsockname()[1]}"

    def start(self, binary, *flags):
        command = [binary, "serve", "--name", self.name, "--data-dir", self.directory / self.name]
        command += ["--listen-client", self.client, "--listen-peer", self.peer, *self.cluster_flags, *flags]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(TIMEOUT) == 0, self.log.read_text()

    def is_ready(self):
        assert self.process.poll() is None, self.log.read_text()
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{self.client}/readyz", timeout=5):
            return True
        return False

    def etcdctl(self, *arguments):
        """The output of a command, or its error, which starts with `Error:`."""
        timeouts = [f"--{name}-timeout={TIMEOUT}s" for name in ("dial", "command")]
        done = subprocess.run(
            [ETCDCTL, "--endpoints", self.client, *timeouts, *arguments], capture_output=True, text=True
        )
        return done.stderr[done.stderr.index("Error:") :] if done.returncode else done.stdout

    def versions(self, *tried_first):
        """The cluster version, and by name the version that each member supports."""
        endpoints = ",".join(member.client for member in (*tried_first, self))
        command = [NEW, "cluster-version", "--endpoints", endpoints, "--output", "json"]
        rows = json.loads(subprocess.run(command, stdout=subprocess.PIPE, timeout=TIMEOUT, check=True).stdout)
        return rows[0]["cluster_version"], {row["name"]: row["supported"] for row in rows}

    def reports(self):
        """By name, the members that `quorate status` shows as up, and whether it knows their release."""
        command = [NEW, "status", "--endpoints", self.client, "--output", "json"]
        rows = json.loads(subprocess.run(command, stdout=subprocess.PIPE, timeout=TIMEOUT, check=True).stdout)
        members = (rows[0]["cluster"] or {}).get("members", [])
        return {row["name"]: bool(row["quorate_version"]) for row in members if row["state"] == "up"}


class Load:
    """Clients that write, lock and subscribe until they are stopped. No call may fail."""

    def __init__(self, endpoints, cleanup):
        def client():
            return cleanup.enter_context(quorate.Client(endpoints, request_timeout=TIMEOUT))

        self.stopped = threading.Event()
        self.acknowledged, self.tokens, self.increments = [], [], []
        self.held = client().lock("held").acquire()
        provider = client()
        self.registrations = [provider.register("shop", address) for address in INSTANCES]
        consumer = client()
        until("all instances are listed", lambda: listed(consumer) == INSTANCES)
        self.events = consumer.watch_service("shop")
        pool = cleanup.enter_context(ThreadPoolExecutor(8))
        cleanup.callback(self.events.close)
        cleanup.callback(self.stopped.set)
        self.workers = [pool.submit(self.write, client(), name) for name in "abcd"]
        self.workers += [pool.submit(self.increment, client()) for _ in range(2)]
        self.workers.append(pool.submit(self.subscribe))

    def write(self, client, name):
        for number in itertools.takewhile(lambda _: not self.stopped.is_set(), itertools.count()):
            client.put(f"key/{name}{number}", str(number))
            self.acknowledged.append((f"key/{name}{number}".encode(), str(number).encode()))

    def increment(self, client):
        """Only the lock protects the counter, so two holders at once would lose an increment."""
        while not self.stopped.is_set():
            with client.lock("contended", timeout=TIMEOUT) as guard:
                self.tokens.append(guard.token)
                old = client.get("counter")
                new = str(int(old.value) + 1 if old else 1)
                written = client.txn(then=[quorate.Op.put("counter", new), quorate.Op.get("counter")])
                self.increments.append(written.revision)

    def subscribe(self):
        for event in self.events:
            assert not event.removed, event

    def continues(self):
        writes, increments = len(self.acknowledged) + 200, len(self.increments) + 10

        def progressed():
            for worker in self.workers:
                assert not worker.done(), worker.result()
            return len(self.acknowledged) >= writes and len(self.increments) >= increments

        until("the clients make progress", progressed)

    def stop(self):
        self.stopped.set()
        self.events.close()
        for worker in self.workers:
            worker.result(TIMEOUT)


def listed(client):
    return {instance.address for instance in client.discover("shop").instances}


@pytest.fixture
def cleanup():
    with contextlib.ExitStack() as stack:
        yield stack


def test_three_members_are_replaced_under_load_and_one_goes_back_first(tmp_path, cleanup):
    members = one, two, three = [Member(name, tmp_path, cleanup) for name in ("one", "two", "three")]
    for member in members:
        member.cluster_flags = ["--initial-cluster", ",".join(f"{each.name}={each.peer}" for each in members)]
        member.start(OLD)
    until("the cluster is ready", lambda: all(member.is_ready() for member in members))
    load = Load([member.client for member in members], cleanup)

    def replace(member, binary, *flags):
        member.stop()
        member.start(binary, *flags)
        until(f"{member.name} is ready", member.is_ready)
        load.continues()

    load.continues()
    replace(one, NEW, *HOLD)
    replace(two, NEW)
    assert one.versions(three) == (1, {"one": LATEST, "two": LATEST, "three": 1})
    for change in (["user", "add", ROOT], ["role", "add", "root"], ["auth", "enable"]):
        assert "cluster version" in one.etcdctl(*change)
    shown = {"one": True, "two": True, "three": False}
    until("status works through either release", lambda: one.reports() == three.reports() == shown)
    replace(three, NEW)
    until("the leader has seen the hold", lambda: any("holds it with" in each.log.read_text() for each in members))
    replace(two, OLD)
    assert one.versions() == (1, {"one": LATEST, "two": 1, "three": LATEST})
    replace(two, NEW)
    replace(one, NEW)
    until("the version has risen", lambda: all(member.versions()[0] == LATEST for member in members))
    load.continues()

    # Now the release can neither come back nor join, and its attempts do no harm.
    three.stop()
    three.start(OLD)
    assert three.process.wait(TIMEOUT) != 0
    assert "format" in three.log.read_text()
    three.start(NEW)
    until("three is ready", three.is_ready)
    late = Member("late", tmp_path, cleanup)
    late.start(OLD, "--join", one.peer)
    until("the release is rejected", lambda: "too old for this cluster's version" in late.log.read_text())
    assert set(one.versions()[1]) == {"one", "two", "three"}
    load.continues()
    load.stop()

    assert load.tokens == sorted(set(load.tokens))
    assert not load.held.is_lost
    for member in members:
        with quorate.Client(member.client, request_timeout=TIMEOUT) as client:
            assert {(kv.key, kv.value) for kv in client.range("key/").kvs} == set(load.acknowledged)
            assert int(client.get("counter").value) == len(load.increments)
            assert client.get(load.held.key) is not None
            assert listed(client) == INSTANCES
    print(f"{len(load.acknowledged)} writes, {len(load.increments)} locks, {len(INSTANCES)} instances: none lost")
    enable_auth_and_restart(members)


def enable_auth_and_restart(members):
    for change in (
        f"user add {ROOT}",
        "user grant-role root root",
        f"user add {READER}",
        "role add reader",
        "role grant-permission reader read key/ --prefix",
        "user grant-role reader reader",
        "auth enable",
    ):
        assert not members[0].etcdctl(*change.split()).startswith("Error:")

    def assert_enforced(member):
        assert member.etcdctl("--user", READER, "get", "key/a0") == "key/a0\n0\n"
        assert "permission denied" in member.etcdctl("--user", READER, "get", "counter")
        assert "authentication failed" in member.etcdctl("--user", "reader:wrong", "get", "key/a0")
        assert member.etcdctl("--user", ROOT, "user", "list").split() == ["reader", "root"]
        # The released SDK cannot log in.
        with quorate.Client(member.client) as client, pytest.raises(quorate.QuorateError, match="user name is empty"):
            client.get("key/a0")

    for member in members:
        assert_enforced(member)
    # One member starts from its checkpoint, and the others replay their logs.
    members[0].stop()
    for member in members:
        member.process.kill()
        member.process.wait()
    for member in members:
        member.start(NEW)
    for member in members:
        until(f"{member.name} is ready", member.is_ready)
        assert_enforced(member)
