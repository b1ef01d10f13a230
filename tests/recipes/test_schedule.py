"""`quorate schedule`, across processes."""

import json
import socket
import time
from datetime import datetime

import pytest
from servers import QUORATE, TIMEOUT, run, until

#: No test runs across one of its times.
RARELY = "0 0 29 2 *"
#: Reports its start, runs until SIGTERM, and then exits with 0.
GRACEFUL = ["sh", "-c", 'trap "exit 0" TERM; echo "started $QUORATE_SCHEDULE_TIME"; while :; do sleep 0.02; done']


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def schedule(server):
    return lambda *line: run(QUORATE, "--endpoints", server.url, "schedule", *line, check=False)


@pytest.fixture
def result(schedule):
    return lambda *line: json.loads(schedule(*line, "--output", "json").stdout or "{}")


@pytest.fixture
def start(server, servers):
    return lambda label, *line: servers.spawn(label, QUORATE, "--endpoints", server.url, "schedule", *line)


@pytest.fixture
def replica(start, result):
    def replica(label, name, *line):
        before = result("status", name).get("replicas", 0)
        program = start(label, "run", name, *line)
        program.until(
            "it has joined", lambda: (job := result("status", name)).get("schedule") and job["replicas"] > before
        )
        return program

    return replica


def test_each_time_runs_once_among_the_replicas(replica, result):
    report = ["sh", "-c", "echo ran $QUORATE_SCHEDULE_NAME $QUORATE_SCHEDULE_TIME $QUORATE_SCHEDULE_TOKEN"]
    replicas = [replica(label, "often", "200ms", "--", *report) for label in "ab"]
    until("it has run often", lambda: len(result("status", "often")["runs"]) > 5)
    done = [run for run in result("status", "often", "--runs", 1000)["runs"] if run["outcome"] != "running"]
    lines = [line.split() for one in replicas for line in one.output().splitlines()]
    times = [round(datetime.fromisoformat(line[2].replace("Z", "+00:00")).timestamp() * 1000) for line in lines]
    assert all(times.count(run["scheduled_at_ms"]) == 1 and run["scheduled_at_ms"] % 200 == 0 for run in done)
    assert {line[1] for line in lines} == {"often"}
    assert len({int(line[3]) for line in lines}) == len(lines)


def test_a_fired_run_is_recorded_with_its_outcome_and_host(server, schedule, replica, result, tmp_path):
    code = tmp_path / "code"
    one = replica(
        "one", "reports/leap", RARELY, "--time-zone", "Asia/Tokyo", "--", "sh", "-c", 'exit $(cat "$0")', code
    )
    code.write_text("0")
    assert schedule("fire", "reports/leap").returncode == 0
    code.write_text("3")
    fired = schedule("fire", "reports/leap")
    assert (fired.returncode, "exited with code 3" in fired.stdout) == (1, True)

    job = result("status", "reports/leap")
    assert job.items() >= {"schedule": RARELY, "zone": "Asia/Tokyo", "replicas": 1}.items()
    assert time.gmtime(job["next_at_ms"] / 1000)[1:4] == (2, 28, 15)
    runs = [(run["outcome"], run["host"], run["error"]) for run in job["runs"]]
    host = socket.gethostname()
    assert runs == [("failed", host, "the command exited with code 3"), ("succeeded", host, None)]
    assert result("status", "reports/leap", "--runs", 1)["runs"] == job["runs"][:1]
    (served,) = json.loads(server.http("/v1/jobs?prefix=reports/leap&runs=10")[1])["jobs"]
    assert [problem["code"] for problem in served.pop("problems")] == ["run_failed"]
    assert served == job | {"state_prefix": "reports/__quorate/once/leap/", "running_ms": 0}

    run(QUORATE, "--endpoints", server.url, "once", "reports/cron", "--at", "1", "--", "true")
    listed = [(job["name"], job["schedule"], job["outcome"], job["host"]) for job in result("list", "reports/")]
    assert listed == [("reports/cron", None, "succeeded", host), ("reports/leap", RARELY, "failed", host)]
    assert one.stop() == 0
    assert schedule("fire", "reports/leap").returncode == 6


def test_an_interrupted_run_is_not_done_and_another_replica_takes_it_over(start, replica, result):
    first = replica("first", "moved", RARELY, "--overlap", "--", *GRACEFUL)
    firing = start("firing", "fire", "moved")
    scheduled = first.until("it runs", lambda: first.output().split()[1:])[0]
    second = replica("second", "moved", RARELY, "--", "printenv", "QUORATE_SCHEDULE_TIME")
    assert [run["outcome"] for run in result("status", "moved")["runs"]] == ["running"]
    assert (first.stop(), "not recorded as done" in first.output()) == (1, True)
    assert (firing.process.wait(TIMEOUT), second.output().strip()) == (0, scheduled)


def test_runs_overlap_on_request(replica):
    one = replica("one", "overlapping", "100ms", "--overlap", "--", *GRACEFUL)
    one.until("three runs go on", lambda: one.output().count("started") >= 3)
    assert one.stop() == 1


def test_a_replica_with_another_schedule_warns_and_stands_by(replica, result):
    old = replica("old", "changed", RARELY, "--", "true")
    new = replica("new", "changed", "100ms", "--", "echo", "new schedule")
    new.until("it warns", lambda: "other replicas follow the schedule" in new.output())
    assert result("status", "changed")["runs"] == []
    old.stop()
    new.until("it runs", lambda: "new schedule" in new.output())


def test_a_command_that_cannot_run_ends_its_replica_and_leaves_its_run_to_another(schedule, result):
    assert schedule("run", "missing", "100ms", "--", "/no/such/program").returncode == 127
    assert [run["outcome"] for run in result("status", "missing")["runs"]] == ["unfinished"]


@pytest.mark.parametrize("line", [["61 * * * *"], ["1h", "--time-zone=Europe/Londn"]])
def test_an_invalid_schedule_is_a_usage_error_and_leaves_no_job(schedule, line):
    assert schedule("run", "invalid", *line, "--", "true").returncode == 2
    assert [schedule(command, "invalid").returncode for command in ("status", "fire")] == [6, 6]
