"""A Celery application whose broker is the working directory. Each message has its time and its sender."""

import os
import time

from celery import Celery
from celery.beat import BeatLazyFunc

app = Celery("shop", broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": ".", "data_folder_out": "."}
app.conf.quorate_beat_ttl = 3
app.conf.beat_schedule = {
    name: {"task": name, "schedule": period, "args": [BeatLazyFunc(time.time), BeatLazyFunc(os.getpid)]}
    for name, period in (("fast", 1), ("slow", 10))
}
