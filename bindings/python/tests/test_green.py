"""The blocking client under gevent and eventlet. Patching cannot be undone, so each test is a process."""

from __future__ import annotations

import http.client
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from child_program import Program
from quorate import Client
from servers import Server, until

LIBRARIES = ["gevent", "eventlet"]
# eventlet warns that it is deprecated.
SOURCE = f"""
import runpy, warnings
warnings.simplefilter("ignore")
program = runpy.run_path({str(Path(__file__).with_name("green_program.py"))!r})
"""
Run = Callable[..., Program]


@pytest.mark.parametrize("library", LIBRARIES)
@pytest.mark.parametrize(
    "function", ["locks_and_watches", "requests", "cancellation", "recipes", "health_checks", "logs"]
)
def test_waiting_yields(program: Run, server: Server, name: str, library: str, function: str) -> None:
    assert program(SOURCE, library, function, server.client, name).end() == (0, "done\n", "")


@pytest.mark.parametrize("function", ["locks_and_watches", "recipes"])
def test_patched_sockets_are_enough(program: Run, server: Server, name: str, function: str) -> None:
    running = program(SOURCE, "gevent-without-threads", function, server.client, name)
    assert running.end() == (0, "done\n", "")


@pytest.mark.parametrize("library", LIBRARIES)
def test_exit_releases_locks(program: Run, server: Server, client: Client, name: str, library: str) -> None:
    assert program(SOURCE, library, "hold_and_wait", server.client, name).end() == (0, "done\n", "")
    with client.lock(name, timeout=40):
        pass


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_signal_handler_can_call(program: Run, server: Server, name: str, library: str) -> None:
    running = program(SOURCE, library, "signal_handler", server.client, name)
    assert running.line() == "waiting"
    running.process.send_signal(signal.SIGUSR1)
    assert running.end() == (0, "done\n", "")


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_call_can_interrupt_another_at_any_line(program: Run, server: Server, name: str, library: str) -> None:
    assert program(SOURCE, library, "nested_calls", server.client, name).end() == (0, "done\n", "")


APPLICATION = """
import os
if os.environ["PATCH"]:
    from gevent import monkey
    monkey.patch_all()
import flask, gevent, quorate, quorate.flask

server, name = os.environ["SERVER"], os.environ["NAME"]
# With --preload, the worker inherits this client, its log reader and a waiting greenlet.
at_import = quorate.Client(server)
if os.environ["PATCH"]:
    def wait():
        try:
            next(at_import.watch(name + "-idle"), None)
        except quorate.ForkedClientError:
            pass
    gevent.spawn(wait)
at_import.connected()

app = flask.Flask(__name__)
registration = quorate.flask.Registration(app, lambda: quorate.Client(server), name, "127.0.0.1:1", ttl=600)

@app.get("/lock")
def lock():
    with registration.client.lock(name):
        return "locked"

@app.get("/queued")
def queued():
    return str(registration.client.range(name + "/").count)
"""


@pytest.mark.parametrize(
    ("flags", "patch"),
    [([], ""), (["--preload"], ""), (["--preload"], "yes")],
    ids=["plain", "preload", "preload-patched"],
)
def test_gunicorn(server: Server, client: Client, name: str, tmp_path: Path, flags: list[str], patch: str) -> None:
    (tmp_path / "app.py").write_text(APPLICATION)
    # Importing Flask in the configuration would import `ssl` before gevent patches it.
    (tmp_path / "conf.py").write_text(
        "def post_worker_init(worker): import quorate.flask as hooks; hooks.post_worker_init(worker)\n"
        "def worker_exit(server, worker): import quorate.flask as hooks; hooks.worker_exit(server, worker)\n"
    )
    log = tmp_path / "log"
    with socket.create_server(("127.0.0.1", 0)) as listener, log.open("wb") as errors:
        port = listener.getsockname()[1]
        options = ["-k", "gevent", "--config", "conf.py", "--bind", f"fd://{listener.fileno()}", *flags]
        gunicorn = subprocess.Popen(
            [sys.executable, "-m", "gunicorn", *options, "app:app"],
            cwd=tmp_path,
            env={**os.environ, "SERVER": server.client, "NAME": name, "PATCH": patch},
            pass_fds=[listener.fileno()],
            stderr=errors,
            start_new_session=True,
        )

    def request(path: str) -> Callable[[], bytes]:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=40)
        connection.request("GET", path, headers={"Connection": "close"})
        return lambda: connection.getresponse().read()

    try:
        with client.lock(name):
            locked = request("/lock")
            # The only worker serves these while the first request waits.
            until("the lock has a waiter", lambda: request("/queued")() == b"2")
        assert locked() == b"locked"
        until("it is registered", lambda: client.discover(name).instances)
        gunicorn.terminate()
        assert gunicorn.wait(40) == 0
        until("it is gone", lambda: not any(one.service == name and one.instances for one in client.list_services()))
        assert "Traceback" not in log.read_text()
    finally:
        print(log.read_text())
        if gunicorn.poll() is None:
            os.killpg(gunicorn.pid, signal.SIGKILL)
            gunicorn.wait()
