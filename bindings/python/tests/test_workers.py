"""An address is listed while its port serves. `make verify-python-servers` sets ALL_SERVERS for the whole matrix."""

import http.client
import os
import shlex
import signal
import sys
import tempfile
from contextlib import closing, suppress
from pathlib import Path

import pytest
import quorate
from servers import until

GUNICORN = "python -m gunicorn web_program:application --no-control-socket --timeout 600 --bind {address}"
# Its parent waits out the health check if a worker exits during one.
UVICORN = "python -m uvicorn web_program:application --timeout-worker-healthcheck 20 --port {port}"
UWSGI = "uwsgi --module web_program --need-app --min-worker-lifetime 0 --die-on-term --http-socket {address}"
HYPERCORN = "python -m hypercorn web_program:application --bind {address}"
#: The kind of application, and the command. These have a master and one worker.
MASTERS = {"gunicorn-preload": ("wsgi", f"{GUNICORN} --preload")}
OTHERS = {"uvicorn": ("asgi", UVICORN), "wsgiref": ("wsgi", "python -m web_program {port}")}
ALL_SERVERS = bool(os.environ.get("ALL_SERVERS"))
if ALL_SERVERS:
    MASTERS |= {
        "gunicorn-django": ("django", GUNICORN),
        "gthread": ("wsgi", f"{GUNICORN} --threads 2"),
        "gevent": ("wsgi", f"{GUNICORN} -k gevent"),
        "gevent-preload": ("wsgi", f"{GUNICORN} -k gevent --preload"),
        "gunicorn-uvicorn": ("asgi", f"{GUNICORN} -k uvicorn.workers.UvicornWorker"),
        "gunicorn-uvicorn-preload": ("asgi", f"{GUNICORN} -k uvicorn.workers.UvicornWorker --preload"),
        "uwsgi": ("wsgi", f"{UWSGI} --master"),
        "uwsgi-lazy": ("wsgi", f"{UWSGI} --master --lazy-apps --threads 2"),
    }
    if os.getuid() == 0:
        MASTERS["gunicorn-user"] = ("wsgi", f"{GUNICORN} --preload --user nobody")
    OTHERS |= {
        "uvicorn-django": ("django-asgi", UVICORN),
        "uvicorn-no-lifespan": ("asgi", f"{UVICORN} --lifespan off"),
        "hypercorn": ("asgi", HYPERCORN),
        "hypercorn-alone": ("asgi", f"{HYPERCORN} --workers 0"),
        "fastapi-run": ("fastapi", "python -m fastapi run {program} --host 127.0.0.1 --port {port}"),
        "fastapi-dev": ("fastapi", "python -m fastapi dev {program} --port {port}"),
        "gunicorn-unknown": ("wsgi", f"{GUNICORN} -c python:other_gunicorn"),
        "gunicorn-unknown-preload": ("wsgi", f"{GUNICORN} -c python:other_gunicorn --preload"),
        "gunicorn-asgi": ("asgi", f"{GUNICORN} -k asgi"),
        "uwsgi-alone": ("wsgi", UWSGI),
        "uwsgi-graceful": ("wsgi", f"{UWSGI} --master --hook-master-start 'unix_signal:15 gracefully_kill_them_all'"),
        "werkzeug": ("werkzeug", "python -m web_program {port}"),
        "runserver": ("django", "python -m web_program runserver --noreload {address}"),
    }
slow = pytest.mark.skipif(not ALL_SERVERS, reason="part of make verify-python-servers")


class Site:
    def __init__(self, servers, server, client, name):
        self.servers, self.server, self.client, self.name = servers, server, client, name
        self.address = servers.address()
        # Unlike tmp_path, a worker of another user can read it.
        self.folder = Path(servers.enter_context(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)

    def start(self, kind, command):
        port, path = self.address.rpartition(":")[2], Path(__file__).with_name("web_program.py")
        program, *arguments = shlex.split(command.format(address=self.address, port=port, program=path))
        env = {"KIND": kind, "NAME": self.name, "SERVER": self.server.client, "ADDRESS": self.address}
        env |= {"FOLDER": str(self.folder), "QUORATE_TEST_CLOSE_TIMEOUT_SECONDS": "600"}
        env["PYTHONPATH"] = f"{Path(__file__).parent}:{Path(quorate.__file__).parents[1]}"
        self.program = self.servers.spawn(
            "web", sys.executable if program == "python" else program, *arguments, env=env
        )
        self.process = self.program.process

    def listed(self):
        """The status of each process id; 0 is the placeholder."""
        return {int(one.id.rpartition("#")[2]): one.status for one in self.client.discover(self.name).instances}

    def workers(self, count=1):
        self.program.until("the workers are listed", lambda: len(self.listed().keys() - {0}) == count)
        return self.listed().keys() - {0}

    def post(self, path="/"):
        with closing(http.client.HTTPConnection(self.address, timeout=60)) as connection:
            connection.request("POST", path)
            self.response = connection.getresponse()
            return int(self.response.read())

    def stop(self):
        self.process.terminate()
        self.assert_gone()

    def assert_gone(self):
        assert self.process.wait(60) in (0, -signal.SIGTERM, 30)  # 30 is the code of a uWSGI worker.
        until("it has left", lambda: not self.listed())
        with self.client.lock(self.name, timeout=30):
            assert "Traceback" not in self.program.output()


@pytest.fixture
def site(servers, server, client, name):
    return Site(servers, server, client, name)


@pytest.mark.parametrize("how", MASTERS | OTHERS)
def test_a_worker_is_checked_and_leaves_before_its_port_closes(site, how):
    (site.folder / "sick").touch()
    site.start(*(MASTERS | OTHERS)[how])
    (worker,) = site.workers()
    assert site.listed() == {worker: "down"}
    (site.folder / "sick").unlink()
    until("it is up", lambda: site.listed() == {worker: "up"})
    assert site.post("/lock") == worker
    site.process.terminate()
    until("it has left", lambda: site.post() and not site.listed())
    assert site.post() == worker
    assert site.response.will_close or (MASTERS | OTHERS)[how][0] in ("wsgi", "django")
    site.assert_gone()


@pytest.mark.parametrize("how", MASTERS)
def test_the_address_stays_listed_between_a_worker_and_its_successor(site, how):
    kind, command = MASTERS[how]
    site.start(kind, f"{command} --max-requests 3")
    for replace in (
        lambda _: [site.post() for _ in range(3)],
        lambda _: site.process.send_signal(signal.SIGHUP),
        lambda worker: os.kill(worker, signal.SIGTERM),
    ):
        (worker,) = site.workers()
        until("the placeholder is gone", lambda: 0 not in site.listed())
        (site.folder / "slow-start").touch()
        replace(worker)
        until("the worker has left", lambda worker=worker: worker not in site.listed())
        assert site.listed() == {0: "up"}
        (site.folder / "slow-start").unlink()
    site.workers()
    site.stop()


@slow
def test_hypercorn_workers(site):
    site.start("asgi", f"{HYPERCORN} --workers 2")
    workers = site.workers(2)
    (site.folder / "slow-start").touch()
    site.process.send_signal(signal.SIGHUP)
    until("the old workers have left", lambda: not workers & site.listed().keys())
    assert site.listed() == {0: "up"}
    (site.folder / "slow-start").unlink()
    site.workers(2)
    site.stop()


@slow
def test_a_server_without_a_signal_handler_finishes_its_request(site):
    site.start(*OTHERS["wsgiref"])
    (worker,) = site.workers()
    assert site.post("/stop") == worker
    site.assert_gone()


@slow
def test_uvicorn_workers(site):
    site.start("asgi", f"{UVICORN} --workers 2")
    workers = site.workers(2)
    (site.folder / "slow-start").touch()
    for worker in workers:
        os.kill(worker, signal.SIGTERM)
    until("only the placeholder is listed", lambda: site.listed() == {0: "up"})
    (site.folder / "slow-start").unlink()
    workers = site.workers(2)
    site.process.send_signal(signal.SIGHUP)
    until("the old workers have left", lambda: not workers & site.listed().keys())
    site.workers(2)
    site.stop()


@slow
def test_uvicorn_workers_at_their_request_limit(site):
    site.start("asgi", f"{UVICORN} --workers 2 --limit-max-requests 1")
    workers = site.workers(2)
    (site.folder / "slow-start").touch()
    until("both have left", lambda: site.post() and not workers & site.listed().keys(), ignoring=ConnectionError)
    assert site.listed() == {0: "up"}


@slow
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize(
    "how", [("wsgi", GUNICORN), ("asgi", UVICORN), ("asgi", HYPERCORN), ("wsgi", f"{UWSGI} --master")]
)
def test_a_signal_to_every_process_is_a_stop(site, how, number):
    site.start(how[0], f"{how[1]} --workers 2")
    for pid in (site.process.pid, *site.workers(2)):
        with suppress(ProcessLookupError):
            os.kill(pid, number)
    site.assert_gone()


@slow
def test_uwsgi_deregisters_when_it_aborts_a_request_and_leaves_the_lock_to_its_ttl(site):
    """It calls C's `exit`, during which a request on another thread would go on."""
    site.start(*MASTERS["uwsgi"])
    site.workers()
    with closing(http.client.HTTPConnection(site.address)) as connection:
        connection.request("GET", "/hang")
        until("the request hangs", lambda: site.client.range(f"{site.name}/").count == 2)
        site.process.terminate()
        site.process.wait(60)
    until("it has left", lambda: not site.listed())
    assert site.client.range(f"{site.name}/").count == 1


@slow
def test_a_management_command_does_not_register(site):
    site.start(
        "django", """python -m web_program shell -c 'import time, __main__; time.sleep(1); exit(__main__.checked)'"""
    )
    assert site.process.wait(60) == 0


def test_a_rejected_registration_is_visible(site):
    site.name = ""
    site.start(*OTHERS["uvicorn-django" if ALL_SERVERS else "uvicorn"])
    site.program.until("it warns", lambda: f"quorate: {site.address} is not registered" in site.program.output())
    assert site.post()


def test_flasks_reloader_lists_only_the_process_that_serves(site):
    source = site.folder / "source"
    source.touch()
    site.start("reloader", "python -m web_program {port}")
    first = until("it serves", site.post, ignoring=ConnectionError)
    site.program.until("the child is listed", lambda: first in site.listed())
    assert site.listed().keys() == {first}
    # The child may not have read the file's time yet, so one change is not enough.
    site.program.until("it reloads", lambda: source.touch() or site.listed().keys() - {0, first})
    assert site.process.pid not in site.listed()
