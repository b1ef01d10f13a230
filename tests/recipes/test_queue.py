"""`quorate queue`, across processes."""

import json
import os
import re
import signal
import time
from pathlib import Path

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
    assert result("put", "mail", "-", "--priority", "9", stdin="two\nlines")["added"] == 1
    queue("put", "mail", "-5", "--priority", "1", "--name", "a/b")
    assert result("take", "mail") == {"name": "a/b", "priority": 1, "deliveries": 1, "value": "-5"}
    assert queue("take", "mail").stdout == "two\nlines\n"
    assert queue("take", "mail", "--timeout", "0").returncode == 8


def test_lines_are_added_once_and_up_to_one_that_is_too_long(queue, result):
    put = ["put", "lines", "--lines", "--idempotency-key", "import"]
    failed = queue(*put, stdin="a\n" + "x" * (2**20 + 1))
    assert failed.returncode == 2 and "line 2, after 1 added" in failed.stderr
    assert result(*put, stdin="\ufeffa\r\n\na\n") == {"added": 1}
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
    status = {"name": "codes", "ready": 0, "claimed": 0, "dead": 1, "waiting": 0, "open": True, "delayed": 0}
    assert result("status", "codes") == {**status, "paused": False, "max_deliveries": 2, "opens": None}
    letter = {"name": None, "priority": 0, "deliveries": 2, "value": "3"}
    assert result("dead-letters", "codes") == [{**letter, "last_error": "the command exited with code 3"}]
    heading, row = (line.split() for line in queue("status", "codes").stdout.splitlines())
    assert (heading[3], row[3], heading[-1]) == ("DEAD", "1", "DELAYED")
    assert queue("dead-letters", "codes").stdout.rstrip().endswith("exited with code 3")
    assert result("requeue", "codes") == {"requeued": 1}
    assert queue("run", "codes", "--", "/no/such/program").returncode == 127
    assert result("purge", "codes", "--dead-letters") == {"deleted": 0}
    assert result("purge", "codes") == {"deleted": 1}


def test_a_delayed_item_is_counted_and_comes_after_its_delay(queue, result):
    queue("put", "later", "far", "--delay", "1h")
    start = time.monotonic()
    queue("put", "later", "near", "--delay", "1")
    assert queue("take", "later").stdout == "near\n"
    assert time.monotonic() - start >= 1
    assert result("status", "later").items() >= {"ready": 0, "claimed": 0, "delayed": 1}.items()
    assert queue("put", "later", "never", "--delay", "400d").returncode == 2


@pytest.mark.parametrize("concurrency", [1, 3])
def test_without_a_delay_a_failed_item_returns_to_the_front(queue, concurrency):
    name = f"ordered{concurrency}"
    queue("put", name, "--lines", stdin="a\nb" if concurrency == 1 else "a")
    flags = ["--count", 3, "--retry-delay", 0, "--concurrency", concurrency]
    done = queue("run", name, *flags, "--", "sh", "-c", "cat; exit 4")
    assert (done.returncode, done.stdout) == (4, "aaa")


def test_a_failed_item_waits_and_the_worker_goes_on(queue, result):
    queue("put", "backoff", "--lines", stdin="5\n0\n0\n")
    flags = ["--retry-delay", "1h", "--timeout", 0]
    assert queue("run", "backoff", *flags, "--", "sh", "-c", "exit $(cat)").returncode == 5
    assert result("status", "backoff").items() >= {"ready": 0, "claimed": 0, "delayed": 1}.items()


@pytest.mark.parametrize("flags", ["--concurrency=0", "--concurrency=2000"])
def test_invalid_options_of_a_worker_are_usage_errors(queue, flags):
    assert queue("run", "invalid", flags, "--", "true").returncode == 2


def test_concurrent_commands_get_each_item_once_and_keep_to_the_count(queue, result):
    queue("put", "many", "--lines", stdin="\n".join(map(str, range(30))))
    work = ["--concurrency", 6, "--", "sh", "-c", "echo $(cat); true &"]
    first, rest = (queue("run", "many", limit, *work) for limit in ("--count=20", "--timeout=0"))
    assert (first.returncode, first.stderr, rest.returncode, rest.stderr) == (0, "", 0, "")
    assert [sorted(map(int, done.stdout.split())) for done in (first, rest)] == [[*range(20)], [*range(20, 30)]]


def test_a_worker_outlasts_its_timeout_while_a_command_runs_and_signals_all_commands(queue, result, worker):
    queue("put", "busy", "a")
    busy = worker("busy", "busy", "--concurrency", "3", "--timeout", "50ms", "--retry-delay", "0", "--", *BUSY)
    for item, following in ["ab", "bc", "cd"]:
        busy.until("it has the item", lambda item=item: f"got {item} 1" in busy.output())
        queue("put", "busy", following)
    assert result("status", "busy").items() >= {"ready": 1, "claimed": 3}.items()
    assert busy.stop() == 143
    assert result("status", "busy").items() >= {"ready": 4, "claimed": 0}.items()


def test_a_job_that_loses_its_supervisor_takes_no_other_job_with_it_and_orphans_are_reaped(queue, result, worker):
    script = """item=$(cat)
        if [ $item = brief ]; then sleep 0.1 & echo "brief $!"; else echo "$item $PPID $$"; exec sleep 600; fi"""
    flags = ["--concurrency", "3", "--retry-delay", "1h"]
    mixed = worker("mixed", "mixed", *flags, "--", "sh", "-c", script)

    def pids(item):
        queue("put", "mixed", item)
        line = mixed.until("it runs", lambda: re.search(f"^{item} (.*)\n", mixed.output(), re.MULTILINE))
        return map(int, line[1].split())

    (supervisor, doomed), (_, spared), (orphan,) = pids("first"), pids("second"), pids("brief")
    until("the orphan has ended", lambda: state(orphan) in ("Z", None))
    until("its item is acknowledged", lambda: result("status", "mixed")["claimed"] == 2)
    os.kill(supervisor, signal.SIGKILL)
    until("the item is delayed", lambda: result("status", "mixed")["delayed"] == 1)
    assert (state(doomed), state(orphan), state(spared)) == (None, None, "S")


def state(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")")[-1].split()[0]
    except (FileNotFoundError, ProcessLookupError):
        return None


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


def test_a_reset_leaves_a_closed_queue_as_it_is(queue, result):
    queue("put", "held", "a", "--priority", "1", "--opens-at-size", "3", "--max-deliveries", "2")
    queue("reset", "held")
    assert result("put", "held", "b", "--max-deliveries", "5")["added"] == 1
    expected = {"ready": 2, "open": False, "max_deliveries": 5, "opens": {"at_size": 3}}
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
    second = worker("second", "work", "--ttl", "600", "--retry-delay", "0", "--", *BUSY)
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
    second = worker("second", "idle", "--count", "1", "--", "cat")
    until("both wait", lambda: result("status", "idle")["waiting"] == 2)
    queue("put", "idle", "item")
    assert (second.process.wait(TIMEOUT), second.output()) == (0, "item")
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
