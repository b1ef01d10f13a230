"""The Python programs' settings, and their record of work. judge.py describes the lines."""

import os
import time
from types import SimpleNamespace

settings = SimpleNamespace(**{key[7:].lower(): value for key, value in os.environ.items() if key.startswith("HOLDER_")})
PAUSE = 0.05
STEPS = os.open("steps", os.O_WRONLY | os.O_APPEND)
latest = 0


def note(event, detail="", turn=None):
    os.write(STEPS, f"{time.monotonic():.6f} {settings.program} {turn or latest} {event} {detail}\n".encode())


def is_stopping():
    return os.path.exists(f"{settings.program}.stop")


def wait_for_stop():
    while not is_stopping():
        time.sleep(PAUSE)


def steps(guard):
    """Makes the steps of one turn, and yields after each whether a fenced write is due.

    `guard` may be a weak proxy whose guard is gone.
    """
    global latest
    turn = latest = latest + 1

    def read(attribute, default):
        try:
            return getattr(guard, attribute)
        except ReferenceError:
            return default

    note("begin", read("key", b"unknown").decode(), turn)
    deadline, lost, count = time.monotonic() + float(settings.longest_turn), False, 0
    while True:
        if not lost and (lost := read("is_lost", False)):
            note("lost", turn=turn)
        if lost or is_stopping():
            deadline = min(deadline, time.monotonic() + float(settings.linger))
        if time.monotonic() >= deadline:
            break
        note("step", turn=turn)
        yield settings.fenced and count % 5 == 0
        count += 1
    note("done", turn=turn)
    if settings.stop == "exit-after-work" and is_stopping():
        raise SystemExit
