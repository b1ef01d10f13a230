"""Replicas of a NestJS application, whose `@Cron` jobs run each time once. Only the jobs' own effects are counted."""

import shutil
import time
from collections import Counter
from pathlib import Path

import pytest
from servers import ROOT, run, until

#: Seconds between a job's times. A takeover takes about half of that.
PERIOD = 6


@pytest.fixture(scope="module")
def project(tmp_path_factory):
    """A copy of `nest` outside the checkout, with NestJS and the SDK as it is built."""
    directory = shutil.copytree(Path(__file__).with_name("nest"), tmp_path_factory.mktemp("nest") / "project")
    run("npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", cwd=directory, timeout=500)
    (directory / "node_modules/quorate").symlink_to(ROOT / "bindings/node")
    return directory


class Replicas:
    def __init__(self, project, servers):
        self.project, self.servers, self.server = project, servers, servers.start("serve")
        self.effects, self.programs = servers.directory / "effects", {}
        self.effects.touch()

    def start(self, name):
        command = "node", self.project / "replica.mjs", name, PERIOD
        program = self.servers.spawn(name, *command, env={"QUORATE_ENDPOINTS": self.server.url})
        program.until(f"{name} has started", lambda: name in dict(self.steps("fired")))
        self.programs[name] = program

    def steps(self, wanted):
        """The replica of each such step, and the number of the period in which it came."""
        lines = map(str.split, self.effects.read_text().splitlines())
        return [(name, int(at) // (1000 * PERIOD)) for step, name, at in lines if step == wanted]

    def counts(self, step):
        return Counter(period for _, period in self.steps(step))

    def hold(self):
        """Makes the next run hang. Returns its replica and period; later runs of the others do not hang."""
        holds = {name: self.servers.directory / f"hold-{name}" for name in self.programs}
        finished = len(self.steps("finished"))
        until("a run has finished", lambda: len(self.steps("finished")) > finished)
        started = len(self.steps("started"))
        for hold in holds.values():
            hold.touch()
        name, period = until("a run has started", lambda: self.steps("started")[started:])[0]
        for other in holds.keys() - {name}:
            holds[other].unlink()
        return name, period

    def until_finished(self, period):
        until(f"period {period} has a finished run", lambda: max(self.counts("finished"), default=0) >= period)


@pytest.fixture
def replicas(project, servers):
    return Replicas(project, servers)


def test_each_time_runs_once_although_the_replica_at_work_is_killed(replicas):
    for name in ("first", "late", "third"):
        replicas.start(name)
        time.sleep(0.7)
    victim, interrupted = replicas.hold()
    replicas.programs[victim].kill()
    replicas.until_finished(interrupted + 3)

    periods = range(min(replicas.counts("finished")), interrupted + 3)
    for step, expected in [("started", {interrupted: 2}), ("finished", {}), ("failed", {})]:
        counts = replicas.counts(step)
        assert [counts[period] for period in periods] == [expected.get(period, 1) for period in periods], step
    # A call of the method, and `fireOnTick`, belong to no scheduled time.
    for step in ("called", "fired"):
        assert [name for name, _ in replicas.steps(step)] == list(replicas.programs)

    logs = "".join(program.output() for program in replicas.programs.values())
    assert logs.count("RangeError: intended") >= len(periods)
    stored = replicas.server.quorate("get", "--prefix", "", "--output=json").stdout
    assert "shop/__quorate/once/Tasks.report/" in stored and "RangeError: intended" in stored


def test_a_replica_that_waits_for_another_shuts_down_at_once(replicas):
    for name in ("first", "second"):
        replicas.start(name)
    working, _ = replicas.hold()
    (waiting,) = (program for name, program in replicas.programs.items() if name != working)
    # Nothing shows that its timer has fired too.
    time.sleep(1)
    waiting.stop()
    assert "AbortError" not in waiting.output()


def test_a_time_that_comes_during_an_outage_runs_after_it(replicas):
    replicas.start("only")
    _, period = until("a run has finished", lambda: replicas.steps("finished"))[0]
    time.sleep(max(0, (period + 1) * PERIOD - 1 - time.time()))
    replicas.server.kill()
    # The first request for the next time fails after a second.
    time.sleep(2.5)
    replicas.server.start()
    replicas.until_finished(period + 1)
    assert replicas.counts("finished")[period + 1] == 1
