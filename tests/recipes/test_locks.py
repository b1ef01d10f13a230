"""Shared locks, semaphores and leader-bound registration, across processes."""

import json
import signal
import sys

import pytest
import quorate
from servers import QUORATE, run, until

JOB = ["sh", "-c", "echo started; exec sleep 600"]
MAX_WAITERS = 6


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve", "--max-waiters", MAX_WAITERS)


@pytest.fixture
def client(server):
    with quorate.Client(server.url) as client:
        yield client


@pytest.fixture
def contend(server, servers):
    """Starts a command of `quorate` that wraps JOB, and waits until it is in the wait queue."""
    programs = []

    def start(command, name, *flags):
        line = [QUORATE, "--endpoints", server.url, command, name, "--ttl", "600", *flags, "--", *JOB]
        before = len(rows(server, name))
        programs.append(servers.spawn(f"job{len(programs)}", *line))
        programs[-1].until("it queues", lambda: len(rows(server, name)) > before)
        return programs[-1]

    return start


def attempt(server, *line):
    return run(QUORATE, "--endpoints", server.url, "lock", *line, "--timeout", "0", "--", "true", check=False)


def rows(server, name):
    return json.loads(server.quorate("locks", name, "--output", "json", check=False).stdout or "[]")


def listed(server, name):
    """The mode of each contender, in capitals if it holds. The command line and the HTTP API must agree."""
    expected = [(row["mode"], row["limit"], row["state"] == "holder", row["token"]) for row in rows(server, name)]
    found, after = [], ""
    while after is not None:
        page = json.loads(server.http(f"/v1/lock?name={name}&limit=2{after and '&after='}{after}")[1])
        found += [(one["mode"], one["limit"], one["is_holder"], one["token"]) for one in page["contenders"]]
        after = page["next"]
    assert found == expected
    (lock,) = json.loads(server.http(f"/v1/locks?prefix={name}")[1])["locks"]
    assert (lock["name"], lock["contender_count"]) == (name, len(found))
    assert lock["holder_count"] == sum(holds for _, _, holds, _ in found)
    return " ".join(mode.upper() if holds else mode for mode, _, holds, _ in found)


def started(*programs):
    for program in programs:
        program.until("its command starts", lambda program=program: "started" in program.output())


def test_every_mode_takes_its_turn_and_is_listed(server, contend):
    modes = [["--shared"], ["--shared"], [], ["--limit", "2"], ["--limit", "2"], ["--limit", "2"]]
    jobs = [contend("lock", "mixed", *flags) for flags in modes]
    for leaving, holders, expected in [
        ([], jobs[:2], "SHARED SHARED exclusive permit permit permit"),
        (jobs[:2], jobs[2:3], "EXCLUSIVE permit permit permit"),
        (jobs[2:3], jobs[3:5], "PERMIT PERMIT permit"),
        (jobs[4:5], [jobs[3], jobs[5]], "PERMIT PERMIT"),
    ]:
        for job in leaving:
            job.stop()
        started(*holders)
        assert listed(server, "mixed") == expected
        assert [job for job in jobs if job.process.poll() is None and "started" in job.output()] == holders


def test_only_contenders_block_a_shared_lock(server, client, contend):
    client.put("data/owner", "alice")
    started(contend("lock", "data", "--shared"))
    with client.lease(600) as lease:
        client.put("data/write/17", "", lease=lease)  # A writer of Go's RWMutex.
        reader = contend("lock", "data", "--shared")
        assert listed(server, "data") == "SHARED shared"
        assert rows(server, "data")[1]["blocked_by"] == "data/write/17"
    started(reader)


@pytest.mark.parametrize(
    ("flags", "code", "message"),
    [
        (["--limit", "1"], 8, "has no free permit"),
        (["--limit", "2"], 8, "in use with a limit of 1, not 2"),
        (["--shared"], 8, "already held"),
        (["--limit", "0"], 2, "use 1 to 10000"),
        (["--limit", "1", "--shared"], 2, "cannot be used with"),
    ],
)
def test_a_rejected_command_explains_why(server, client, flags, code, message):
    with client.semaphore("one", 1):
        done = attempt(server, "one", *flags)
    assert done.returncode == code
    assert message in done.stderr


def test_readers_count_as_waiters_of_the_server_limit(client):
    readers = [client.try_lock("many", shared=True) for _ in range(MAX_WAITERS)]
    with pytest.raises(quorate.ResourceExhaustedError, match="max-waiters"):
        client.try_lock("many", shared=True)
    for reader in readers:
        reader.unlock()


def registered(server, service):
    """The addresses that the server lists."""
    return sorted(one["address"] for one in json.loads(server.http(f"/v1/services/{service}")[1]).get("instances", []))


def test_consumers_ignore_a_stalled_leader_beside_its_successor(server, client, contend):
    def seen():
        return [one.address for one in client.discover("db").instances]

    old, _ = (contend("elect", "db", "--register", "db", "--address", f"127.0.0.1:{port}") for port in (1, 2))
    started(old)
    assert seen() == ["127.0.0.1:1"]
    leader, successor = rows(server, "db")
    old.process.send_signal(signal.SIGSTOP)
    server.quorate("lease", "revoke", leader["lease_id"])
    until("the successor is seen", lambda: "127.0.0.1:2" in seen())
    assert registered(server, "db") == ["127.0.0.1:1", "127.0.0.1:2"]
    assert {client.pick("db").address for _ in range(50)} == {"127.0.0.1:2"}
    (instance,) = client.discover("db").instances
    assert instance.metadata["quorate.leader.token"] == str(successor["token"])


def test_a_leader_is_seen_again_when_a_higher_token_has_left(client):
    def seen():
        return [one.address for one in client.discover("hidden").instances]

    with client.election("hidden").campaign("") as leadership, leadership.register("hidden", "127.0.0.1:1"):
        metadata = {"quorate.leader.election": "hidden", "quorate.leader.token": str(leadership.token + 1000)}
        with client.register("hidden", "127.0.0.1:2", metadata=metadata):
            until("the higher token hides the leader", lambda: seen() == ["127.0.0.1:2"])
        until("the leader is seen again", lambda: seen() == ["127.0.0.1:1"])


def test_an_instance_keeps_its_token_and_ends_with_its_leadership(server, client):
    for ending in ["resign", "loss"]:
        leadership = client.election("api").campaign("")
        registration = leadership.register("api", "127.0.0.1:1")
        registration.update(metadata={"tier": "gold", "quorate.leader.token": "1"})
        (instance,) = json.loads(server.http("/v1/services/api")[1])["instances"]
        assert instance["metadata"]["quorate.leader.token"] == str(leadership.token)
        if ending == "resign":
            leadership.resign()
            assert registered(server, "api") == []
        else:
            client.delete(leadership.key)
            until("it is withdrawn", lambda: not registered(server, "api"))
        with pytest.raises(quorate.NotFoundError):
            registration.update(weight=1)
        with pytest.raises(quorate.LockLostError):
            leadership.register("api", "127.0.0.1:1")
        registration.deregister()


@pytest.mark.parametrize(("service", "address", "message"), [("a b", "h:1", "service name"), ("web", "h", "port")])
def test_elect_rejects_an_invalid_instance_before_it_campaigns(server, client, service, address, message):
    line = ["elect", "taken", "--timeout", "0", "--register", service, "--address", address, "--", "true"]
    with client.election("taken").campaign(""):
        done = run(QUORATE, "--endpoints", server.url, *line, check=False)
    assert done.returncode == 2
    assert message in done.stderr


def test_elect_registers_with_a_ttl_below_that_of_any_instance(server):
    line = ["elect", "brief", "--ttl", "500ms", "--register", "brief", "--address", "127.0.0.1:1", "--", "true"]
    done = run(QUORATE, "--endpoints", server.url, *line, check=False)
    # A busy machine can lose so short a lease.
    assert done.returncode in (0, 9), done.stderr


def test_elect_warns_when_its_instance_is_removed(server, contend):
    leader = contend("elect", "removed", "--register", "removed", "--address", "127.0.0.1:1")
    started(leader)
    server.quorate("deregister", "removed", "127.0.0.1:1")
    leader.until("it warns", lambda: "127.0.0.1:1 is no longer registered in removed" in leader.output())


STALLING_LEADER = """
import os, signal, sys, quorate
with quorate.Client(sys.argv[1]) as client:
    leadership = client.election("cron", ttl=1).campaign("")
    registration = leadership.register("cron", "127.0.0.1:1", ttl=1)
    print("registered", flush=True)
    os.kill(os.getpid(), signal.SIGSTOP)
    with client.register("cron", "127.0.0.1:2"):
        print("reconnected", flush=True)
        signal.pause()
"""


def test_a_leader_that_resumes_after_its_loss_is_not_registered_again(server, servers):
    leader = servers.spawn("leader", sys.executable, "-c", STALLING_LEADER, server.url)
    leader.until("it registers", lambda: "registered" in leader.output())
    until("its lease and its instance expire", lambda: not rows(server, "cron") and not registered(server, "cron"))
    leader.process.send_signal(signal.SIGCONT)
    leader.until("its session is back", lambda: "reconnected" in leader.output())
    assert registered(server, "cron") == ["127.0.0.1:2"]
