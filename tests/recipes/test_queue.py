"""`quorate queue`, across processes."""

import json

import pytest
from servers import QUORATE, TIMEOUT, run, until

#: Prints its item and delivery, then runs until it is terminated.
BUSY = ["sh", "-c", 'echo "got $(cat) $QUORATE_ITEM_DELIVERIES"; exec sleep 600']


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def queue(server):
    return lambda *line, stdin="": run(QUORATE, "--endpoints", server.url, "queue", *line, stdin=stdin, check=False)


@pytest.fixture
def result(queue):
    return lambda *line, **options: json.loads(queue(*line, "--output", "json", **options).stdout)


@pytest.fixture
def worker(server, servers):
    return lambda name, *line: servers.spawn(name, QUORATE, "--endpoints", server.url, "queue", "run", *line)


def test_items_are_taken_by_priority_with_their_names(queue, result):
    assert result("put", "mail", "-", "--priority", "9", stdin="two\nlines") == {"added": 1}
    queue("put", "mail", "-5", "--priority", "1", "--name", "a/b")
    assert result("take", "mail") == {"name": "a/b", "priority": 1, "deliveries": 1, "value": "-5"}
    assert queue("take", "mail").stdout == "two\nlines\n"
    assert queue("take", "mail", "--timeout", "0").returncode == 8


def test_lines_are_added_once_and_not_at_all_if_one_is_too_long(queue, result):
    put = ["put", "lines", "--lines", "--idempotency-key", "import"]
    assert queue(*put, stdin="a\n" + "x" * (2**20 + 1)).returncode == 2
    assert result(*put, stdin="\ufeffa\r\n\na\n") == {"added": 2}
    assert result(*put, stdin="\ufeffa\r\n\na\nb") == {"added": 1}
    done = queue("run", "lines", "--timeout", "0", "--", "cat")
    assert (done.returncode, done.stdout) == (0, "aab")


def test_a_command_need_not_read_a_large_item(queue, result):
    queue("put", "large", "-", stdin="x" * 2**20)
    assert queue("run", "large", "--count", "1", "--", "true").returncode == 0
    assert result("status", "large")["ready"] == 0


def test_a_failing_item_is_set_aside_and_the_others_are_acknowledged(queue, result):
    queue("put", "codes", "--lines", "--max-deliveries", "2", stdin="3\n0\n")
    work = ["run", "codes", "--timeout", "0", "--retry-delay", "0", "--", "sh", "-c", "exit $(cat)"]
    assert queue(*work).returncode == 3
    status = {"name": "codes", "ready": 0, "claimed": 0, "dead": 1, "waiting": 0, "open": True}
    assert result("status", "codes") == {**status, "kind": "fifo", "max_deliveries": 2, "opens": None}
    assert result("dead-letters", "codes") == [{"name": None, "priority": 0, "deliveries": 2, "value": "3"}]
    assert result("requeue", "codes") == {"requeued": 1}
    assert queue("run", "codes", "--", "/no/such/program").returncode == 127
    assert result("purge", "codes", "--dead-letters") == {"deleted": 0}
    assert result("purge", "codes") == {"deleted": 1}


def test_a_queue_waits_for_its_release_and_rejects_other_settings(queue, result, worker):
    queue("put", "gated", "a", "--opens-on-release")
    conflict = queue("put", "gated", "b", "--opens-at-size", "2")
    assert conflict.returncode == 8 and "quorate queue reset" in conflict.stderr
    waiting = worker("waiting", "gated", "--count", "1", "--", "cat")
    until("it waits", lambda: result("status", "gated")["waiting"] == 1)
    queue("release", "gated")
    assert (waiting.process.wait(TIMEOUT), waiting.output()) == (0, "a")
    queue("reset", "gated")
    queue("put", "gated", "b", "--opens-at-size", "2")
    assert result("status", "gated")["open"] is False


def test_a_reset_leaves_a_closed_priority_queue_as_it_is(queue, result):
    queue("put", "held", "a", "--priority", "1", "--opens-at-size", "3", "--max-deliveries", "2")
    queue("reset", "held")
    assert result("put", "held", "b", "--max-deliveries", "5") == {"added": 1}
    expected = {"ready": 2, "open": False, "kind": "priority", "max_deliveries": 5, "opens": {"at_size": 3}}
    assert result("status", "held").items() >= expected.items()


def test_a_release_needs_a_condition(queue, result):
    refused = queue("release", "typo")
    assert refused.returncode != 0 and "no condition" in refused.stderr
    assert result("release", "early", "--opens-on-release") == {"name": "early", "result": "released"}
    queue("put", "early", "a", "--opens-on-release")
    assert result("status", "early")["open"] is True


def test_a_worker_does_not_take_a_slow_claim_for_an_empty_queue(queue):
    queue("put", "slow", "a")
    assert queue("run", "slow", "--timeout", "1ms", "--", "cat").stdout == "a"


def test_an_item_outlives_its_workers(server, queue, result, worker):
    queue("put", "work", "item")
    first = worker("first", "work", "--ttl", "600", "--", *BUSY)
    first.until("it has the item", lambda: "got item 1" in first.output())
    second = worker("second", "work", "--ttl", "600", "--", *BUSY)
    until("it waits", lambda: result("status", "work")["waiting"] == 1)
    first.kill()
    (owner,) = json.loads(server.quorate("get", "--prefix", "__quorate/queue/work/owners/", "--output", "json").stdout)
    server.etcdctl("lease", "revoke", f"{owner['lease']:x}")
    second.until("it has the item", lambda: "got item 2" in second.output())
    assert second.stop() == 143
    assert result("take", "work", "--timeout", "0")["deliveries"] == 3


def test_a_killed_waiter_is_overtaken_before_its_lease_ends(queue, result, worker):
    dead = worker("dead", "idle", "--ttl", "600", "--", "cat")
    until("it waits", lambda: result("status", "idle")["waiting"] == 1)
    dead.kill()
    queue("put", "idle", "item")
    assert queue("take", "idle").stdout == "item\n"
    assert result("status", "idle")["waiting"] == 0


def test_a_role_for_the_directory_is_enough(servers):
    server = servers.start("serve", "--bcrypt-cost", "4")
    for line in [
        "user add root:root",
        "user grant-role root root",
        "role add app",
        "role add viewer",
        "user add app:app",
        "user add viewer:viewer",
        "user grant-role app app",
        "user grant-role viewer viewer",
        "role grant-permission app readwrite app/ --prefix",
        "role grant-permission viewer read app/ --prefix",
        "auth enable",
    ]:
        server.etcdctl(*line.split())

    def queue(user, *line):
        return run(
            QUORATE,
            "--endpoints",
            server.url,
            "--user",
            user,
            "--password-file",
            "-",
            "queue",
            *line,
            stdin=user,
            check=False,
        )

    assert queue("app", "put", "app/jobs", "a", "--priority", "1", "--idempotency-key", "k").returncode == 0
    assert json.loads(queue("viewer", "status", "app/jobs", "--output", "json").stdout)["ready"] == 1
    assert "permission_denied" in queue("viewer", "take", "app/jobs").stderr
    assert queue("app", "run", "app/jobs", "--timeout", "0", "--", "cat").stdout == "a"
