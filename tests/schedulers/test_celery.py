"""Celery beat with `quorate.celery:Scheduler`. SCHEDULER=stock shows that the replicas' test fails without it."""

import ast
import json
import os
import sys
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import pairwise
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest
import quorate
from servers import until

SCHEDULER = "celery.beat:Scheduler" if os.environ.get("SCHEDULER") == "stock" else "quorate.celery:Scheduler"


def test_three_replicas_send_each_task_once_though_the_leader_is_killed(servers):
    environment = {"QUORATE_ENDPOINTS": servers.start("serve").client, "PYTHONPATH": str(Path(__file__).parent)}
    replicas = {}

    def sent(task):
        """The time and the sender of each message in the broker."""
        headers = []
        for file in servers.directory.glob("*.msg"):
            with suppress(ValueError):  # It is being written.
                headers.append(json.loads(file.read_text())["headers"])
        return sorted(ast.literal_eval(each["argsrepr"]) for each in headers if each["task"] == task)

    def next_sender(task):
        count = len(sent(task))
        return until(f"another {task} task", lambda: sent(task)[count:])[-1][1]

    for number in range(3):
        command = sys.executable, "-m", "celery", "-A", "beat_app", "beat", "-l", "info", "-S", SCHEDULER
        replica = servers.spawn(f"beat-{number}", *command, env=environment)
        replica.until("its start", lambda replica=replica: "Starting" in replica.output())
        replicas[replica.process.pid] = replica
        next_sender("fast")
    for end in "kill", "stop":
        next_sender("slow")
        # Beat has recorded the slow task before it sends another.
        getattr(replicas.pop(next_sender("fast")), end)()
    assert next_sender("slow") in replicas

    for task, period in ("fast", 1), ("slow", 10):
        gaps = [later[0] - earlier[0] for earlier, later in pairwise(sent(task))]
        assert min(gaps) > period * 0.5 and max(gaps) < period + 10, (task, gaps)


class Beats:
    """Schedulers in this process, with one daily task and a clock that the test sets."""

    def __init__(self):
        self.now = datetime(2030, 6, 1, 8, tzinfo=ZoneInfo("Asia/Tokyo"))
        self.sent, self.all, self.on_send = [], [], lambda: None

    def start(self, name="shop"):
        from celery import Celery
        from celery.schedules import crontab
        from quorate.celery import Scheduler

        app = Celery(name, broker="memory://", set_as_current=False)
        app.conf.update(timezone="Asia/Tokyo", result_expires=None, quorate_beat_ttl=2)
        app.conf.beat_schedule = {"report": {"task": "report", "schedule": crontab(0, 9, nowfun=lambda: self.now)}}
        app.send_task = lambda *_, **__: (self.sent.append(self.now.day), self.on_send())
        self.all.append(Scheduler(app))
        return self.all[-1]

    def tick(self, scheduler, hours=0):
        self.now += timedelta(hours=hours)
        while scheduler.tick() <= 0:
            pass
        return self.sent


@pytest.fixture
def server(servers, monkeypatch):
    server = servers.start("serve")
    monkeypatch.setenv("QUORATE_ENDPOINTS", server.client)
    return server


@pytest.fixture
def beats(server):
    beats = Beats()
    yield beats
    for scheduler in beats.all:
        scheduler.close()


def test_a_new_leader_sends_only_what_was_missed(beats):
    first, second = beats.start(), beats.start()
    assert beats.tick(first) == beats.tick(second) == []
    assert beats.tick(second, hours=2) == []
    assert beats.tick(first) == [1]
    first.close()
    assert beats.tick(second, hours=22) == [1]
    second.close()
    beats.now += timedelta(hours=2)
    assert beats.tick(beats.start()) == [1, 2]


def test_a_leader_that_was_replaced_sends_nothing(server, beats):
    first, second = beats.start(), beats.start()
    beats.tick(first)
    with quorate.Client() as client:
        election = client.election("shop/celery-beat/leader")
        client.delete(election.leader().key)
        with election.campaign("successor"):
            assert beats.tick(first, hours=2) == []
    assert beats.tick(second) == beats.tick(first) == [1]


def test_an_outage_after_a_send_repeats_nothing(server, beats):
    scheduler, beats.on_send = beats.start(), server.kill
    beats.tick(scheduler)
    assert beats.tick(scheduler, hours=2) == [1]
    beats.on_send = lambda: None
    server.start().wait()
    with quorate.Client() as client:
        before = client.get("shop/celery-beat/last-run/report").value
        until(
            "the record",
            lambda: beats.tick(scheduler) and client.get("shop/celery-beat/last-run/report").value != before,
        )
    assert beats.tick(scheduler, hours=24) == [1, 2]


def test_a_failed_send_is_recorded_and_not_repeated(beats):
    scheduler, beats.on_send = beats.start(), lambda: 1 / 0
    beats.tick(scheduler)
    assert beats.tick(scheduler, hours=2) == [1]
    with quorate.Client() as client:
        assert any(b"division by zero" in kv.value for kv in client.range("shop/").kvs)


def test_an_application_needs_a_name(beats):
    with pytest.raises(ValueError, match="quorate_beat_name"):
        beats.start(None)


def test_a_leader_whose_clock_was_ahead_does_not_silence_the_next(beats):
    beats.now += timedelta(days=30)
    ahead = beats.start()
    beats.tick(ahead)
    ahead.close()
    beats.now -= timedelta(days=30)
    right = beats.start()
    assert beats.tick(right) == []
    assert beats.tick(right, hours=2) == [1]
