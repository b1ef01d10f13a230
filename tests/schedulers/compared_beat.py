"""A Celery application for any scheduler. Its broker is the folder `broker`, and its clock is the file `clock`.

The clock moves only while beat sleeps. SETTINGS has more settings as JSON, where `without` names entries to leave out.
While the file `cut-PID` exists, the broker refuses that process.
"""

import json
import os
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

from celery import Celery, beat
from celery.schedules import crontab
from kombu.transport import filesystem


def read_clock():
    return float(Path("clock").read_text())


now = read_clock()


class Time:
    monotonic = time.monotonic

    def sleep(_):
        global now
        Path(f"idle-{os.getpid()}-{now}").touch()
        time.sleep(0.05)
        now = read_clock()


class App(Celery):
    def now(self):
        return datetime.fromtimestamp(now, self.timezone)


def reach_broker():
    if Path(f"cut-{os.getpid()}").exists():
        raise ConnectionRefusedError


class Transport(filesystem.Transport):
    connection_errors = (*filesystem.Transport.connection_errors, ConnectionError)

    class Channel(filesystem.Channel):
        def _put(self, *args, **kwargs):
            reach_broker()
            super()._put(*args, **kwargs)

    def establish_connection(self):
        reach_broker()
        return super().establish_connection()


beat.time = Time
settings = json.loads(os.environ["SETTINGS"])
app = App("shop", broker="filesystem://", backend="file://.")
app.conf.update(
    broker_transport="compared_beat:Transport",
    broker_transport_options={"data_folder_in": "broker", "data_folder_out": "broker"},
    task_routes={"routed": {"queue": "other"}},
    quorate_beat_ttl=3,
    **settings,
)
HOUR = timedelta(hours=1)
FIRST_DAY = datetime(2030, 3, 30, tzinfo=timezone.utc)
ENTRIES = {
    # Due whenever the clock has moved, so it shows that a replica has sent for the present time.
    "pulse": {"schedule": 1, "last_run_at": FIRST_DAY - HOUR},
    "daily": {"schedule": crontab(0, 9)},
    "summer time": {"schedule": crontab(30, 2)},
    "interval": {"schedule": 5 * HOUR, "args": [1, beat.BeatLazyFunc(read_clock)], "kwargs": {"a": "é"}},
    "relative": {"schedule": 24 * HOUR, "relative": True},
    "routed": {"schedule": 7 * HOUR, "options": {"priority": 3, "expires": 60}},
    "unsendable": {"schedule": 7 * HOUR, "args": [beat.BeatLazyFunc(object)]},
    "starts later": {"schedule": 2 * HOUR, "last_run_at": FIRST_DAY + 30 * HOUR},
    "naive": {"schedule": 20 * HOUR, "last_run_at": FIRST_DAY.replace(tzinfo=None)},
    "long/" * 300: {"schedule": 11 * HOUR},
}
app.conf.beat_schedule = {
    name: {"task": name[:20], **entry} for name, entry in ENTRIES.items() if name not in settings.get("without", [])
}


@app.on_after_finalize.connect
def add_entry(sender, **_):
    sender.add_periodic_task(13 * HOUR, sender.signature("added", [2]))
