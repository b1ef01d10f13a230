"""`quorate barrier` and `quorate once`, across processes."""

import json
import time
from datetime import datetime

import pytest
from servers import QUORATE, TIMEOUT, run, until

#: Reports its start, then runs until the file named by its argument has a number, and exits with that.
JOB = ["sh", "-c", 'echo started; while [ ! -s "$0" ]; do sleep 0.02; done; exit $(cat "$0")']
#: Runs until SIGTERM, and then exits with 0.
GRACEFUL = ["sh", "-c", 'trap "exit 0" TERM; echo started; while :; do sleep 0.02; done']


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def quorate(server):
    return lambda *line: run(QUORATE, "--endpoints", server.url, *line, check=False)


@pytest.fixture
def keys(quorate):
    return lambda prefix: json.loads(quorate("get", "--prefix", prefix, "--output", "json").stdout or "[]")


@pytest.fixture
def job(server, servers):
    """Starts a command of `quorate` that wraps JOB."""
    return lambda name, *line: servers.spawn(name, QUORATE, "--endpoints", server.url, *line, "--", *JOB, name)


def started(program):
    program.until("its command starts", lambda: "started" in program.output())
    return program


def finish(program, code=0):
    program.log.with_suffix("").write_text(str(code))


def exit_code(program):
    return program.process.wait(TIMEOUT)


def test_a_barrier_is_set_and_removed(quorate):
    def result(*line):
        done = quorate("barrier", *line, "gate", "--output", "json")
        return done.returncode, done.stdout and json.loads(done.stdout)["result"]

    assert result("set") == (0, "set")
    assert result("wait", "--timeout", "20ms") == (8, "")
    assert quorate("barrier", "hold", "gate", "--", "true").returncode == 8
    assert result("remove") == (0, "removed")
    assert result("remove") == (6, "absent")
    assert result("wait") == (0, "passed")


def test_a_held_barrier_lasts_as_long_as_its_command(quorate, job):
    holder = started(job("holder", "barrier", "hold", "held"))
    assert quorate("barrier", "wait", "held", "--timeout", "0").returncode == 8
    finish(holder, 3)
    assert quorate("barrier", "wait", "held").returncode == 0
    assert exit_code(holder) == 3

    holder = started(job("removed", "barrier", "hold", "held"))
    quorate("barrier", "remove", "held")
    assert exit_code(holder) == 9


def test_participants_start_together_and_wait_for_each_other(quorate, job, keys):
    first = job("first", "barrier", "enter", "pair", "--count", 2)
    first.until("it has entered", lambda: keys("pair/"))
    other = quorate("barrier", "enter", "pair", "--count", 3, "--", "true")
    assert (other.returncode, "a count of 2, not 3" in other.stderr) == (8, True)
    assert first.output() == ""

    second = started(job("second", "barrier", "enter", "pair", "--count", 2))
    finish(started(first))
    first.until("it has left, and waits", lambda: len(keys("pair/waiters/")) == 1)
    assert "pair" not in quorate("locks").stdout
    finish(second, 3)
    assert (exit_code(first), exit_code(second), keys("pair/")) == (0, 3, [])


def test_an_interrupted_or_failed_participant_leaves_no_key(quorate, job, keys):
    waiter = job("waiter", "barrier", "enter", "lonely", "--count", 2)
    waiter.until("it has entered", lambda: keys("lonely/"))
    assert (waiter.stop(), keys("lonely/")) == (1, [])
    assert quorate("barrier", "enter", "lonely", "--count", 1, "--", "/no/such/program").returncode == 127
    assert keys("lonely/") == []


def test_a_participant_counts_once_after_an_outage_longer_than_its_ttl(servers):
    server = servers.start("serve")
    line = [QUORATE, "--endpoints", server.url, "barrier", "enter", "outage", "--count", 2]

    def waiters():
        listed = server.quorate("get", "--prefix", "outage/waiters/", "--output", "json", check=False)
        return json.loads(listed.stdout or "[]")

    lone = servers.spawn("lone", *line, "--ttl", 2, "--", "echo", "started")
    [before] = lone.until("it has entered", waiters)
    server.kill()
    time.sleep(2)  # The client gives its lease up after the TTL, but the restarted server extends it.
    server.start().wait()
    after = lone.until("it has a new lease", lambda: [one for one in waiters() if one["lease"] != before["lease"]])
    assert (len(after), len(waiters()), "started" in lone.output()) == (1, 1, False)


def test_a_timeout_after_the_command_has_another_exit_code_than_one_before_it(quorate, job, keys):
    line = ["barrier", "enter", "slow", "--count", 2]
    assert quorate(*line, "--timeout", 0, "--", "true").returncode == 8
    slow = job("slow", *line)
    slow.until("it has entered", lambda: keys("slow/"))
    fast = quorate(*line, "--timeout", 0, "--", "true")
    assert (fast.returncode, "the command succeeded" in fast.stderr) == (1, True)


def test_an_interrupted_member_does_not_wait_for_the_others(server, servers, job):
    line = ["barrier", "enter", "stopped", "--count", 2]
    job("other", *line)
    member = started(servers.spawn("member", QUORATE, "--endpoints", server.url, *line, "--", *GRACEFUL))
    member.process.terminate()
    assert exit_code(member) == 0


def test_an_interrupted_run_is_not_done_even_if_its_command_exits_with_0(server, servers, quorate):
    line = ["once", "interrupted", "--at", 1, "--"]
    first = started(servers.spawn("first", QUORATE, "--endpoints", server.url, *line, *GRACEFUL))
    first.process.terminate()
    assert (exit_code(first), "not recorded as done" in first.output()) == (1, True)
    assert quorate(*line, "echo", "again").stdout == "again\n"


def test_another_host_takes_over_until_the_command_succeeds(quorate, job):
    line = ["once", "nightly", "--at", "2030-01-31"]
    dying = started(job("dying", *line))
    assert quorate(*line, "--timeout", 0, "--", "true").returncode == 8
    waiting = [job(name, *line) for name in "abc"]

    def next_to_run():
        [program] = until("one takes over", lambda: [one for one in waiting if "started" in one.output()])
        waiting.remove(program)
        return program

    [running] = json.loads(quorate("get", "--prefix", "__quorate/once/nightly/", "--output", "json").stdout)
    dying.kill()
    assert quorate("lease", "revoke", running["lease"]).returncode == 0
    for code in (3, 0):
        program = next_to_run()
        finish(program, code)
        assert exit_code(program) == code
    assert [(exit_code(program), program.output()) for program in waiting] == [(0, "")]


def test_the_spellings_of_a_time_name_one_run(quorate):
    spellings = ["2030-01-31", "20300131", "2030/01/31", "1896048000", "@1896048000.0", "2030-01-31 00:00"]
    spellings += ["2030-01-31t00:00:00.000z", "2030-01-31T01:00+01:00", " 2030-01-30 19:00:00 -0500 "]
    spellings += ["2030-01-31 00:00:00 UTC"]
    done = [quorate("once", "spelt", "--at", at, "--", "printenv", "QUORATE_ONCE_TIME") for at in spellings]
    assert [one.stderr for one in done if one.returncode] == []
    assert "".join(one.stdout for one in done) == "2030-01-31T00:00:00.000Z\n"


@pytest.mark.parametrize("flags", ["", "--at=1 --period=1", "--period=0", "--at=2030-02-30", "--at=-1", "--at=1e15"])
def test_a_missing_or_invalid_time_is_a_usage_error(quorate, flags):
    assert quorate("once", "invalid", *flags.split(), "--", "true").returncode == 2


def test_a_period_rounds_the_current_time_down(quorate):
    before = time.time()
    shown = quorate("once", "hourly", "--period", "1h", "--", "printenv", "QUORATE_ONCE_TIME").stdout
    scheduled = datetime.fromisoformat(shown.strip().replace("Z", "+00:00")).timestamp()
    assert scheduled in {now // 3600 * 3600 for now in (before, time.time())}
