"""Replaces the members of a released cluster one at a time, under load from the released SDK, and then enables auth.

`make upgrade-test` runs this with the release's Python SDK, and names the release's server in QUORATE_RELEASED.
"""

import contextlib
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import quorate
from observe import await_recorded_version
from releases import NEW, OLD, settled, start
from servers import TIMEOUT, run, until

ROOT, READER = "root:root-password", "reader:reader-password"
INSTANCES = {f"192.0.2.{number}:80" for number in range(1, 51)}


def etcdctl(member, *arguments):
    """The output of a command, or its error, which starts with `Error:`."""
    done = member.etcdctl(*arguments, check=False)
    return done.stderr[done.stderr.index("Error:") :] if done.returncode else done.stdout


def releases(member):
    """By name, the release of each member that `quorate status` shows as up."""
    rows = json.loads(run(NEW, "status", "--endpoints", member.client, "--output", "json").stdout)
    members = (rows[0]["cluster"] or {}).get("members", [])
    return {row["name"]: row["quorate_version"] for row in members if row["state"] == "up"}


def released_cluster(servers):
    members = [servers.member("serve", name=name) for name in ("one", "two", "three")]
    for member in members:
        member.command += ["--initial-cluster", ",".join(f"{each.name}={each.peer}" for each in members)]
        start(member, OLD)
    return [settled(member) for member in members]


def stop(member):
    assert member.stop() == 0, member.output()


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


def test_three_members_are_replaced_under_load_and_one_can_go_back(servers, cleanup):
    members = one, two, three = released_cluster(servers)
    load = Load([member.client for member in members], cleanup)
    versions = {binary: run(binary, "--version").stdout.split()[1] for binary in (OLD, NEW)}

    def lead(member):
        member.until("it leads", lambda: not member.quorate("member", "lead", member.name, check=False).returncode)
        load.continues()

    def replace(member, binary):
        stop(member)
        start(member, binary).wait()
        load.continues()
        shown = {each.name: versions[each.command[0]] for each in members}
        until("status works through either release", lambda: all(releases(each) == shown for each in members))

    load.continues()
    run(OLD, "cluster-version", "hold", "--endpoints", one.client)
    replace(one, NEW)
    lead(one)
    replace(two, NEW)
    lead(three)
    replace(three, NEW)
    replace(two, OLD)
    replace(two, NEW)
    replace(three, OLD)
    lead(three)
    replace(three, NEW)
    one.quorate("cluster-version", "release")
    for member in members:
        await_recorded_version(member.data)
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


def test_users_of_the_release_are_enforced_throughout_an_upgrade(servers):
    members = released_cluster(servers)
    etcdctl(members[0], "put", "key/a0", "0")
    enable_auth(members[0])
    for member in members:
        stop(member)
        start(member, NEW).wait()
        for each in members:
            assert_enforced(each)
    with quorate.Client(
        members[0].client, user="reader", password="reader-password", request_timeout=TIMEOUT
    ) as client:
        assert client.get("key/a0").value == b"0"


def enable_auth(member):
    for change in (
        f"user add {ROOT}",
        "user grant-role root root",
        f"user add {READER}",
        "role add reader",
        "role grant-permission reader read key/ --prefix",
        "user grant-role reader reader",
        "auth enable",
    ):
        assert not etcdctl(member, *change.split()).startswith("Error:")


def assert_enforced(member):
    assert etcdctl(member, "--user", READER, "get", "key/a0") == "key/a0\n0\n"
    assert "permission denied" in etcdctl(member, "--user", READER, "get", "counter")
    assert "authentication failed" in etcdctl(member, "--user", "reader:wrong", "get", "key/a0")
    assert etcdctl(member, "--user", ROOT, "user", "list").split() == ["reader", "root"]
    with quorate.Client(member.client) as client, pytest.raises(quorate.QuorateError, match="user name is empty"):
        client.get("key/a0")


def enable_auth_and_restart(members):
    enable_auth(members[0])
    for member in members:
        assert_enforced(member)
    # One member starts from its checkpoint, and the others replay their logs.
    stop(members[0])
    for member in members:
        member.kill()
    for member in members:
        start(member, NEW)
    for member in members:
        assert_enforced(member.wait())
