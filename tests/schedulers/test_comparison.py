"""The same programs run alone with the framework's scheduler, and as replicas with Quorate's. The effects are equal."""

import json
import sys
import time
from base64 import b64decode
from collections import Counter
from datetime import datetime, timezone

import pytest
from servers import TIMEOUT, Program, until

FIRST_DAY = datetime(2030, 3, 30, tzinfo=timezone.utc).timestamp()


class Beats:
    """Processes of compared_beat.py that share a clock and a broker."""

    def __init__(self, servers, python_path, scheduler):
        self.servers, self.scheduler, self.replicas, self.sent = servers, scheduler, {}, Counter()
        self.directory = servers.directory / scheduler.partition(".")[0]
        (self.directory / "broker").mkdir(parents=True)
        self.environment = {"PYTHONPATH": python_path, "TZ": "America/New_York"}

    def set_clock(self, hour):
        self.hour, self.now = hour, FIRST_DAY + 3600 * hour
        (self.directory / "next").write_text(str(self.now))
        (self.directory / "next").replace(self.directory / "clock")

    def start(self, count, settings):
        for _ in range(count):
            command = sys.executable, "-m", "celery", "-A", "compared_beat", "beat", "-S", self.scheduler
            log = self.directory / f"beat-{time.monotonic_ns()}.log"
            replica = Program(command, log, self.environment | {"SETTINGS": json.dumps(settings)})
            self.replicas[self.servers.own(replica).start().process.pid] = replica
        for pid in self.replicas:
            self.wait_until_idle(pid)

    def wait_until_idle(self, pid):
        self.replicas[pid].until("beat is idle", (self.directory / f"idle-{pid}-{self.now}").exists)

    def messages(self):
        return {file: json.loads(file.read_text()) for file in self.directory.glob("broker/*.msg")}

    def collect(self):
        """Takes the present time's messages from the broker, and notes their sender."""

        def pulses():
            return [each["headers"] for each in self.messages().values() if each["headers"]["task"] == "pulse"]

        origin = until("a pulse", pulses, ignoring=ValueError)[0]["origin"]
        self.sender = int(origin.removeprefix("gen").partition("@")[0])
        # The sender may have been idle at this time as a standby.
        (self.directory / f"idle-{self.sender}-{self.now}").unlink(missing_ok=True)
        for pid in self.replicas:
            if not (self.directory / f"cut-{pid}").exists():
                self.wait_until_idle(pid)
        for file, message in self.messages().items():
            headers, properties = message["headers"], message["properties"]
            route = properties["delivery_info"]["routing_key"], properties["priority"]
            self.sent[self.hour, headers["task"], b64decode(message["body"]), headers["expires"], route] += 1
            file.unlink()

    def stop(self):
        while self.replicas:
            assert self.replicas.popitem()[1].stop() == 0


@pytest.fixture
def both_beats(servers, python_path, monkeypatch):
    monkeypatch.setenv("QUORATE_ENDPOINTS", servers.start("serve").client)
    return [
        Beats(servers, python_path, name) for name in ("celery.beat:PersistentScheduler", "quorate.celery:Scheduler")
    ]


#: Each story is a list of deployments, with their settings and the hours at which they are up.
STORIES = {
    "summer time": [({"timezone": "Europe/Berlin"}, range(0, 50))],
    "local time without cleanup": [({"enable_utc": False, "result_expires": None}, range(0, 30, 2))],
    "missed times": [({}, [5, 6]), ({}, [12]), ({"beat_cron_starting_deadline": 600, "result_expires": 0}, [36])],
    "an entry returns": [({}, [5]), ({"without": ["daily", "interval"]}, [6]), ({}, [12, 18])],
    "another zone": [({"timezone": "Asia/Tokyo"}, [5]), ({"timezone": "Europe/London"}, [10, 16])],
}


@pytest.mark.parametrize("story", STORIES)
def test_beat_sends_what_it_sends_alone(both_beats, story):
    for count, beats in enumerate(both_beats, 1):
        for settings, hours in STORIES[story]:
            beats.set_clock(hours[0])
            beats.start(count, settings)
            for hour in hours:
                if hour == 20 and count > 1:
                    beats.replicas.pop(beats.sender).kill()
                beats.set_clock(hour)
                beats.collect()
            beats.stop()
    alone, replicas = (beats.sent for beats in both_beats)
    assert (alone - replicas, replicas - alone) == ({}, {})


@pytest.mark.parametrize("has_connected", [False, True])
def test_a_leader_without_a_broker_costs_no_task(both_beats, has_connected):
    for count, beats in enumerate(both_beats, 1):
        beats.set_clock(-1)
        # Beat connects for its first send, and no task is due at this time.
        beats.start(1, {})
        [first] = beats.replicas
        if has_connected:
            beats.set_clock(0)
            beats.collect()
        if count > 1:
            beats.start(1, {})
            (beats.directory / f"cut-{first}").touch()
        for hour in 10, 20:
            beats.set_clock(hour)
            beats.collect()
        if count > 1:
            # The first replica works again once it has a broker.
            (beats.directory / f"cut-{first}").unlink()
            beats.wait_until_idle(first)
            assert beats.replicas.pop(beats.sender).stop() == 0
        beats.set_clock(40)
        beats.collect()
        beats.stop()
    alone, replicas = (beats.sent for beats in both_beats)
    assert (alone - replicas, replicas - alone) == ({}, {})


@pytest.mark.parametrize("kind", ["background", "asyncio"])
def test_apscheduler_runs_what_it_runs_alone(servers, python_path, kind):
    environment = {"QUORATE_ENDPOINTS": servers.start("serve").client, "PYTHONPATH": python_path}
    command = sys.executable, "-m", "compared_apscheduler", kind, int(time.time()) // 2 * 2 + 4
    ways = "alone", "quorate", "quorate"
    programs = [servers.spawn(f"{way}-{number}", *command, way, env=environment) for number, way in enumerate(ways)]
    assert [program.process.wait(TIMEOUT) for program in programs] == [0, 0, 0]
    alone, *said = (Counter(line for line in each.output().splitlines() if line[:2] == "> ") for each in programs)
    replicas = sum(said, Counter())
    assert alone["> ran cron"] == 3
    assert (alone - replicas, replicas - alone) == ({}, {})
