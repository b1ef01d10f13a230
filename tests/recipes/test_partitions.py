"""`quorate partitions`, across processes."""

import json
import os
import signal
from pathlib import Path

import pytest
from edge_support import FLAGS, enable_auth
from servers import QUORATE, TIMEOUT, run, until

STARTED = 'echo "started $QUORATE_PARTITION_NAME $QUORATE_PARTITION_TOKEN $$ $QUORATE_PARTITION_CHECKPOINT"'
#: Only the shell waits for the signal: `wait` returns at once for a trap.
IDLE = "while :; do sleep 600 & wait; done"
#: Saves its token at a handover.
GRACEFUL = f"""trap '"$QUORATE" partitions save $QUORATE_PARTITION_TOKEN; exit' TERM; {STARTED}; {IDLE}"""
STUBBORN = f"trap 'echo signalled' TERM; {STARTED}; {IDLE}"


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def partitions(server):
    return lambda *line, **options: run(QUORATE, "--endpoints", server.url, "partitions", *line, check=False, **options)


@pytest.fixture
def status(partitions):
    return lambda group: json.loads(partitions("status", group, "--output", "json").stdout or "{}")


@pytest.fixture
def worker(server, servers):
    def worker(label, *line, script=GRACEFUL):
        command = [QUORATE, "--endpoints", server.url, "partitions", "run", *line, "--", "sh", "-c", script]
        return servers.spawn(label, *command, env={"QUORATE": QUORATE})

    return worker


def starts(worker, count):
    """The name, token, process id and checkpoint of the worker's commands, once there are so many."""

    def found():
        lines = [line.split(" ", 4)[1:] for line in worker.output().splitlines() if line.startswith("started ")]
        return len(lines) >= count and lines

    return worker.until(f"{count} commands have started", found)


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z"
    except OSError:
        return False


def test_a_handover_carries_the_checkpoint_and_moves_only_the_newcomers_share(worker, partitions, status):
    first = worker("first", "moved", "--count", 4, "--weight", 300)
    tokens = {name: token for name, token, _, _ in starts(first, 4)}
    assert sorted(tokens) == list("0123")
    second = worker("second", "moved", "--count", 4)
    [(name, token, _, checkpoint)] = starts(second, 1)
    assert (checkpoint, int(token) > int(checkpoint), len(starts(first, 4))) == (tokens[name], True, 4)

    group = status("moved")
    assert group.items() >= {"set": "count", "total": 4, "unowned": 0, "paused": 0, "slow_handovers": 0}.items()
    shares = {one["pid"]: (one["state"], one["weight"], one["owned"]) for one in group["workers"]}
    assert shares == {first.process.pid: ("live", 300, 3), second.process.pid: ("live", 100, 1)}
    assert {one["partition"]: str(one["token"]) for one in group["partitions"]} == tokens | {name: token}
    assert ["TOKEN" in partitions("status", "moved", *all).stdout for all in ([], ["--all"])] == [False, True]
    assert partitions("run", "moved", "--count", 5, "--", "true").returncode == 8

    # A terminal sends Ctrl-C to the whole process group.
    os.killpg(first.process.pid, signal.SIGINT)
    assert first.process.wait(TIMEOUT) == 0
    assert {name: checkpoint for name, _, _, checkpoint in starts(second, 4)} == tokens
    assert "quorate:" not in first.output()


def test_only_the_owners_token_saves_and_any_bytes_reach_the_next_command(worker, partitions):
    one = worker("one", "fenced", "--count", 1, script=f"od -An -tx1; {STARTED}; {IDLE}")
    [(_, token, _, _)] = starts(one, 1)

    def save(token, *line, **options):
        variables = {"GROUP": "fenced", "NAME": "0", "TOKEN": str(token)}
        env = os.environ | {f"QUORATE_PARTITION_{name}": value for name, value in variables.items()}
        return partitions("save", *line, env=env, **options).returncode

    assert partitions("checkpoint", "fenced", 0).returncode == 6
    assert [save(token, "-7"), save(int(token) - 1, "old"), save("", "none"), save(token, "x" * 20_000)] == [0, 9, 2, 2]
    assert partitions("checkpoint", "fenced", 0).stdout == "-7\n"
    assert save(token, "-", stdin="a\0b") == 0
    assert partitions("pause", "fenced", 0).returncode == 0
    assert save(token, "late") == 9
    partitions("resume", "fenced", 0)
    assert (starts(one, 2)[1][3], "61 00 62" in one.output()) == ("a\ufffdb", True)


def test_a_handover_waits_for_the_programs_that_a_script_has_started(worker, partitions, status, tmp_path):
    gate = tmp_path / "gate"
    os.mkfifo(gate)
    inner = tmp_path / "inner.sh"
    inner.write_text(f"""trap '"$QUORATE" partitions save "$(cat {gate})"; exit' TERM; {STARTED}; {IDLE}""")
    one = worker("one", "nested", "--count", 1, script=f"sh {inner}; echo unreachable")
    starts(one, 1)
    one.process.terminate()
    # A handover is slow after 5 seconds, which is also when a job that has lost its guard is killed.
    one.until("the handover is slow", lambda: status("nested")["slow_handovers"] == 1)
    assert partitions("pause", "nested", 0, "--timeout", "500ms").returncode == 8
    gate_end = os.open(gate, os.O_WRONLY | os.O_NONBLOCK)
    os.write(gate_end, b"last")
    os.close(gate_end)
    assert (one.process.wait(TIMEOUT), partitions("checkpoint", "nested", 0).stdout) == (0, "last\n")


def test_a_command_that_ignores_the_handover_is_killed_before_the_next_one_starts(worker):
    first = worker("first", "stubborn", "--count", 1, "--handover-timeout", "300ms", "--ttl", 3, script=STUBBORN)
    [(_, _, pid, _)] = starts(first, 1)
    first.process.terminate()
    second = worker("second", "stubborn", "--count", 1, script=f"kill -0 {pid} && echo overlap; {GRACEFUL}")
    starts(second, 1)
    assert (first.process.wait(TIMEOUT), "overlap" in second.output()) == (0, False)
    assert (first.output().count("signalled"), "was lost" in first.output()) == (1, True)


def test_a_second_ctrl_c_does_not_wait_for_the_handover_timeout(worker):
    one = worker("one", "hurried", "--count", 1, "--handover-timeout", "1h", script=STUBBORN)
    [(_, _, pid, _)] = starts(one, 1)
    os.killpg(one.process.pid, signal.SIGINT)
    one.until("the handover has begun", lambda: "signalled" in one.output())
    os.killpg(one.process.pid, signal.SIGINT)
    assert (one.process.wait(TIMEOUT), is_running(pid)) == (0, False)


def test_commands_do_not_outlive_a_killed_worker(worker):
    first = worker("first", "killed", "--count", 2, "--ttl", 2, script=STUBBORN)
    pids = [pid for _, _, pid, _ in starts(first, 2)]
    first.kill()
    starts(worker("second", "killed", "--count", 2), 2)
    assert not any(map(is_running, pids))


def test_only_the_failing_partition_starts_again_and_leaves_no_process(worker):
    fails = 'sleep 600 & echo "started 0 $QUORATE_PARTITION_TOKEN $! "; exit 3'
    script = f"if [ $QUORATE_PARTITION_NAME = 0 ]; then {fails}; else {GRACEFUL}; fi"
    one = worker("one", "failing", "--count", 2, script=script)
    started = starts(one, 4)
    failing = [(int(token), pid) for name, token, pid, _ in started if name == "0"]
    assert (len(started) - len(failing), failing[0][0] < failing[1][0], is_running(failing[0][1])) == (1, True, False)
    assert 'partition "0" of "failing": the command exited with code 3' in one.output()


def test_names_are_added_paused_resumed_and_removed_while_a_worker_runs(worker, partitions, status):
    assert partitions("add", "tenants", "--lines", stdin="\ufeffacme \r\n\r\nglobex\r\n").returncode == 0
    assert (status("tenants")["set"], status("tenants")["unowned"]) == ("names", 2)
    one = worker("one", "tenants")
    tokens = {name: token for name, token, _, _ in starts(one, 2)}
    partitions("add", "tenants", "acme", "initech")
    assert starts(one, 3)[2][0] == "initech"

    assert partitions("pause", "tenants", "acme").returncode == 0
    assert partitions("checkpoint", "tenants", "acme").stdout.strip() == tokens["acme"]
    assert partitions("status", "tenants").stdout.splitlines()[-1].split()[:2] == ["acme", "paused"]
    assert partitions("resume", "tenants", "acme", "--checkpoint", "from here", "--timeout", TIMEOUT).returncode == 0
    assert starts(one, 4)[3][::3] == ["acme", "from here"]

    partitions("remove", "tenants", "acme")
    until("its command has ended", lambda: not is_running(starts(one, 4)[3][2]))
    assert [partitions("delete", "tenants").returncode, one.stop()] == [1, 0]
    assert [partitions("checkpoint", "tenants", name).returncode for name in ("acme", "globex")] == [6, 0]
    assert [partitions(command, "tenants").returncode for command in ("delete", "status")] == [0, 6]
    assert [partitions(command, "tenants", "globex").returncode for command in ("pause", "resume", "remove")] == [6] * 3


def test_a_named_worker_gets_its_partitions_back_and_is_registered_meanwhile(server, worker, status):
    def instances():
        return json.loads(server.quorate("instances", "carts", "--output", "json", check=False).stdout or "[]")

    named = ["carts", "--count", 2, "--worker", "a", "--grace", "10m"]
    first = worker("first", *named, "--register", "carts", "--address", "127.0.0.1:8080", "--zone", "eu-1")
    starts(first, 2)
    [instance] = until("it is registered", instances)
    assert (instance["address"], instance["zone"]) == ("127.0.0.1:8080", "eu-1")
    second = worker("second", *named, "--ttl", 1)
    second.until("it stands by", lambda: "stand" in second.output())
    assert [second.stop(), first.stop(), instances()] == [0, 0, []]
    until("they are reserved", lambda: {one["state"] for one in status("carts")["partitions"]} == {"reserved"})
    starts(worker("third", *named), 2)


def test_the_command_connects_as_its_worker_does(servers):
    server = servers.start("serve", *FLAGS)
    enable_auth(server, servers.directory)
    login = ["--endpoints", server.url, "--user", "root", "--password-file", "password"]
    script = f'cd /; "$0" partitions save 1 && {STARTED}; {IDLE}'
    line = [QUORATE, *login, "partitions", "run", "g", "--count", 1, "--", "sh", "-c", script, QUORATE]
    starts(servers.spawn("one", *line), 1)


def test_a_command_that_cannot_run_ends_its_worker(partitions, status):
    assert partitions("run", "missing", "--count", 30, "--", "/no/such/program").returncode == 127
    assert (status("missing")["workers"], status("missing")["unowned"]) == ([], 30)
    assert partitions("status", "missing").stdout.endswith("and 10 more; --all lists them\n")


@pytest.mark.parametrize(
    "line",
    [
        "run invalid --count 0 -- true",
        "run invalid --count 2 --weight 0 -- true",
        "run invalid --count 2 --grace 5 -- true",
        "run invalid --count 2 --register web -- true",
        "add invalid --lines",
        f"add invalid valid {'x' * 129}",
    ],
    ids=lambda line: line[:45],
)
def test_a_usage_error_leaves_no_group(partitions, line):
    assert [partitions(*line.split()).returncode, partitions("status", "invalid").returncode] == [2, 6]
