"""The programs of ``test_green.py``: ``green_program.py LIBRARY FUNCTION SERVER NAME``.

A call that blocks the thread makes them hang, because only another greenlet can end it.
"""

# ruff: noqa: E402 (patching comes before the other imports)
import sys

LIBRARY, FUNCTION, SERVER, NAME = sys.argv[1:]
if LIBRARY == "eventlet":
    import eventlet as green

    green.monkey_patch()
else:
    import gevent as green
    from gevent import monkey

    monkey.patch_all(thread=LIBRARY != "gevent-without-threads")

import contextlib
import itertools
import logging
import os
import signal
import socket
import threading

import quorate
from greenlet import getcurrent

client = quorate.Client(SERVER, request_timeout=30)


def result(greenlet):
    return greenlet.wait() if LIBRARY == "eventlet" else greenlet.get()


def until_queued(count):
    while client.range(f"{NAME}/", count_only=True).count != count:
        green.sleep(0.005)


def descriptors():
    return len(os.listdir("/dev/fd"))


def locks_and_watches():
    first = client.put(NAME, "0").revision
    watch = client.watch(NAME, start_revision=first + 1)
    watcher = green.spawn(next, watch)
    lock = client.lock(NAME, ttl=600)

    def increment():
        with lock:
            client.put(NAME, str(int(client.get(NAME).value) + 1))

    with lock:
        before = descriptors()
        waiters = [green.spawn(increment) for _ in range(8)]
        until_queued(9)
        assert descriptors() < before + 8, "waiting greenlets share a descriptor"
    for waiter in waiters:
        result(waiter)
    assert client.get(NAME).value == b"8"
    assert result(watcher).events[0].kv.value == b"1"


def requests():
    # An address without a server: these calls wait until this greenlet closes the client.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        other = quorate.Client(f"127.0.0.1:{closed.getsockname()[1]}", request_timeout=600)

        def call(method):
            with contextlib.suppress(quorate.ClosedError):
                return method(NAME)
            return "closed"

        calls = [green.spawn(call, method) for method in (other.get, other.discover)]
        client.get(NAME)
        other.close()
        assert [result(one) for one in calls] == ["closed", "closed"]


def cancellation():
    lock = client.lock(NAME, ttl=600)
    with lock:
        waiter = green.spawn(lock.acquire)
        until_queued(2)
        waiter.kill()
        until_queued(1)
        with green.Timeout(0.05, False):
            lock.acquire()
            raise AssertionError("the lock has two holders")
        until_queued(1)

    # Timeouts that race with the arrival of an item must not lose it.
    first = client.put(NAME, "0").revision
    watch = client.watch(NAME, start_revision=first)
    writer = green.spawn(lambda: [client.put(NAME, str(number)) for number in range(1, 30)])
    values, attempts = [], 0
    while values[-1:] != [29]:
        attempts += 1
        with green.Timeout(attempts % 20 / 10_000, False):
            values += [int(event.kv.value) for event in next(watch).events]
    result(writer)
    assert values == list(range(30))


def recipes():
    queue, barrier = client.queue(f"{NAME}-queue", ttl=600), client.double_barrier(f"{NAME}-barrier", 2)
    killed = green.spawn(queue.claim)
    while queue.status().waiting != 1:
        green.sleep(0.005)
    killed.kill()

    def work():
        with barrier.enter(), queue.claim() as claim:
            claim.put(f"{NAME}/{claim.value.decode()}", "done")

    with client.config(NAME, validator=lambda values: green.sleep(0)) as config:
        workers = [green.spawn(work) for _ in range(2)]
        for value in "ab":
            queue.put(value)
        assert any(snapshot.keys() == {"a", "b"} for snapshot in config.changes())
    for worker in workers:
        result(worker)


def health_checks():
    healthy = False
    with client.register(NAME, "127.0.0.1:1") as registration:
        registration.check(lambda: healthy, interval=0.1)
        for status in ("down", "up"):
            while [instance.status for instance in client.discover(NAME).instances] != [status]:
                green.sleep(0.01)
            healthy = True


def logs():
    logged = threading.Event()

    class Handler(logging.Handler):
        def emit(self, record):
            # A handler may wait, as one that writes to a socket does.
            green.sleep(0)
            logged.set()

    logger = logging.getLogger("quorate")
    logger.addHandler(Handler())
    logger.setLevel(logging.DEBUG)
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with quorate.Client(f"127.0.0.1:{closed.getsockname()[1]}") as other:
            other.service(NAME)
            assert logged.wait(30)


def hold_and_wait():
    global guard
    guard = client.lock(NAME, ttl=600).acquire()
    green.spawn(next, client.watch(f"{NAME}-idle"), None)
    green.spawn(guard.lost.wait)
    green.sleep(0)


def signal_handler():
    # Without a wake-up descriptor, both libraries sleep through a signal that arrives just before the hub polls.
    reader, writer = socket.socketpair()
    writer.setblocking(False)
    signal.set_wakeup_fd(writer.fileno())
    green.spawn(reader.recv, 1)
    # The handler usually runs in the hub, which cannot yield.
    signal.signal(signal.SIGUSR1, lambda *_: client.put(NAME, "signalled"))
    watch = client.watch(NAME, start_revision=client.put(NAME, "").revision + 1)
    print("waiting", flush=True)
    assert next(watch).events[0].kv.value == b"signalled"


def nested_calls():
    """Like a signal handler, makes a call at each line of another call's wait, one line at a time."""
    caller = getcurrent()
    files = "quorate/_green.py", "eventlet/event.py", "hubs/hub.py", "<frozen importlib._bootstrap>"

    def interrupt_at(number):
        lines = itertools.count()

        def trace(frame, event, _):
            if not frame.f_code.co_filename.endswith(files):
                return None
            if event == "line" and getcurrent() is caller and next(lines) == number:
                client.put(NAME, "inner")
            return trace

        sys.settrace(trace)
        client.put(NAME, "outer")
        sys.settrace(None)
        return next(lines) > number

    assert sum(1 for _ in itertools.takewhile(interrupt_at, itertools.count())) > 10


globals()[FUNCTION]()
print("done")
