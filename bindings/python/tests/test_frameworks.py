"""Web applications register in their workers and deregister when they end: real servers."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import quorate.flask
import quorate.starlette
from servers import Server
from tcp_proxy import proxy
from quorate import Client

ASGI = """
import os
from contextlib import asynccontextmanager
from fastapi import FastAPI, Request
import quorate, quorate.starlette

@asynccontextmanager
async def own(app):
    app.state.greeting = "hello"
    yield {"mine": 1}

app = FastAPI(lifespan=quorate.starlette.lifespan(
    lambda: quorate.AsyncClient(os.environ["SERVER"]),
    os.environ["NAME"], os.environ["ADDRESS"], inner=own, ttl=60, metadata={"team": "checkout"},
))

@app.get("/")
async def root(request: Request):
    view = await request.state.quorate.discover(os.environ["NAME"])
    return [app.state.greeting, request.state.mine, len(view.instances)]
"""

WSGI = """
import os
from flask import Flask, current_app
import quorate, quorate.flask

app = Flask(__name__)
registration = quorate.flask.Registration(
    app, lambda: quorate.Client(os.environ["SERVER"]),
    os.environ["NAME"], os.environ["ADDRESS"], ttl=60,
)

@app.get("/")
def root():
    view = current_app.extensions["quorate"].client.discover(os.environ["NAME"])
    return str(len(view.instances))
"""


@pytest.fixture
def address() -> Iterator[str]:
    """A free HOST:PORT. It stays reserved by a socket that is bound but does not listen."""
    with socket.socket() as bound:
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


Run = Callable[..., "subprocess.Popen[bytes]"]


@pytest.fixture
def run(tmp_path: Path, server: Server, name: str, address: str) -> Iterator[Run]:
    started: list[subprocess.Popen[bytes]] = []

    def start(source: str, *arguments: str, **environment: str) -> subprocess.Popen[bytes]:
        (tmp_path / "app.py").write_text(source)
        with (tmp_path / "log").open("wb") as log:
            started.append(
                subprocess.Popen(
                    [sys.executable, "-m", *arguments],
                    cwd=tmp_path,
                    env={
                        **os.environ,
                        "SERVER": server.client,
                        "NAME": name,
                        "ADDRESS": address,
                        **environment,
                    },
                    stderr=log,
                    stdout=log,
                )
            )
        return started[-1]

    yield start
    for process in started:
        if process.poll() is None:
            process.kill()
        process.wait()
    print((tmp_path / "log").read_text())


def wait_for(client: Client, name: str, count: int) -> tuple[quorate.Instance, ...]:
    """Until so many instances are registered."""
    with client.watch_service(name) as events:
        for event in events:
            if len(event.view.instances) == count:
                return event.view.instances
    raise AssertionError("the watch ended")


def get(address: str) -> bytes:
    with urllib.request.urlopen(f"http://{address}/", timeout=20) as answer:
        body: bytes = answer.read()
    return body


@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_uvicorn(run: Run, client: Client, name: str, address: str, loop: str) -> None:
    port = address.rpartition(":")[2]
    uvicorn = run(ASGI, "uvicorn", "app:app", "--port", port, "--loop", loop)
    (instance,) = wait_for(client, name, 1)
    # It is there only when it can be called.
    assert get(address) == b'["hello",1,1]'
    assert instance.address == address
    assert instance.metadata == {"team": "checkout"}
    uvicorn.send_signal(signal.SIGTERM)
    # Long before the time to live.
    wait_for(client, name, 0)
    uvicorn.wait(20)


def test_an_application_starts_without_quorate(
    run: Run, own_server: Server, name: str, address: str
) -> None:
    own_server.kill()
    port = address.rpartition(":")[2]
    server = own_server.client
    impatient = ASGI.replace("AsyncClient(", "AsyncClient(request_timeout=0.3, servers=")
    run(impatient, "uvicorn", "app:app", "--port", port, SERVER=server)
    own_server.start().wait()
    with Client(server) as client:
        wait_for(client, name, 1)


def test_gunicorn_with_preload(
    run: Run, client: Client, name: str, address: str, tmp_path: Path
) -> None:
    (tmp_path / "gunicorn.conf.py").write_text(
        "from quorate.flask import post_worker_init, worker_exit\n"
        "preload_app = True\nworkers = 2\n"
    )
    gunicorn = run(WSGI, "gunicorn", "--bind", address, "app:app")
    first = wait_for(client, name, 2)
    assert {instance.address for instance in first} == {address}
    assert get(address) == b"2"
    # A worker that dies is replaced by one that registers itself.
    worker = int(first[0].id.rpartition("#")[2])
    os.kill(worker, signal.SIGTERM)
    with client.watch_service(name) as events:
        for event in events:
            ids = {instance.id for instance in event.view.instances}
            if len(ids) == 2 and not ids & {first[0].id, f"{address}#0"}:
                break
    gunicorn.send_signal(signal.SIGTERM)
    wait_for(client, name, 0)
    assert gunicorn.wait(20) == 0


#: Requests for /slow send a byte, and end when their connection does.
SLOW_ASGI = """
from fastapi.responses import StreamingResponse

@app.get("/slow")
async def slow():
    async def body():
        yield b"started"
        await asyncio.Event().wait()
    return StreamingResponse(body())
"""

SLOW_WSGI = """
@app.get("/slow")
def slow():
    def body():
        yield b"started"
        while True:
            time.sleep(0.02)
            yield b"."
    return body()
"""


@pytest.mark.parametrize("how", ["uvicorn", "sync", "gthread", "werkzeug"])
def test_a_provider_deregisters_on_sigterm_before_its_requests_end(
    run: Run, client: Client, name: str, address: str, tmp_path: Path, how: str
) -> None:
    port = address.rpartition(":")[2]
    wsgi = "import time" + WSGI.replace("ttl=60", "ttl=3600") + SLOW_WSGI
    if how == "uvicorn":
        asgi = "import asyncio" + ASGI + SLOW_ASGI
        provider = run(asgi, "uvicorn", "app:app", "--port", port, ADDRESS=port)
    elif how == "werkzeug":
        serve = (
            "from werkzeug.serving import make_server\n"
            f"server = make_server('127.0.0.1', {port}, app, threaded=True)\n"
            "registration.start()\nserver.serve_forever()\n"
        )
        provider = run(wsgi + serve, "app", ADDRESS=port)
    else:
        (tmp_path / "gunicorn.conf.py").write_text(
            "from quorate.flask import post_worker_init, worker_exit\n"
            "timeout = graceful_timeout = 600\n"
        )
        arguments = ("gunicorn", "-k", how, "--bind", address, "app:app")
        provider = run(wsgi, *arguments, ADDRESS=f"0.0.0.0:{port}")
    (instance,) = wait_for(client, name, 1)
    assert (instance.address, instance.id.rpartition("#")[0]) == (address, address)
    with urllib.request.urlopen(f"http://{address}/slow", timeout=40) as response:
        assert response.read(7) == b"started"
        provider.send_signal(signal.SIGTERM)
        wait_for(client, name, 0)
    assert provider.wait(40) in (0, -signal.SIGTERM)


def test_sigterm_waits_for_a_registration_in_flight(
    run: Run, server: Server, client: Client, name: str, address: str
) -> None:
    """The signal arrives while the registration is on its way to the server."""
    sent = threading.Event()

    def stop_provider(data: bytes) -> None:
        if address.encode() in data and not sent.is_set():
            sent.set()
            provider.terminate()
            with suppress(subprocess.TimeoutExpired):
                provider.wait(0.4)

    source = WSGI.replace("ttl=60", "ttl=3600") + "import time\nregistration.start()\ntime.sleep(600)"
    with proxy(server.client, on_data=stop_provider) as slow:
        provider = run(source, "app", SERVER=slow)
        assert provider.wait(40) == -signal.SIGTERM
        wait_for(client, name, 0)
    assert "deregistered" in server.quorate("why", address, "--service", name).stdout


def test_importing_an_application_does_nothing(run: Run, name: str, client: Client) -> None:
    imported = run(WSGI, "app")
    assert imported.wait(30) == 0
    assert client.discover(name).instances == ()


def test_a_wrong_option_is_told_when_the_application_is_made() -> None:
    with pytest.raises(TypeError, match="wieght"):
        quorate.starlette.lifespan(quorate.AsyncClient, "shop", "127.0.0.1:81", wieght=3)
    with pytest.raises(TypeError, match="wieght"):
        quorate.flask.Registration(None, Client, "shop", "127.0.0.1:81", wieght=3)


def test_a_registration_starts_and_stops_once(server: Server, name: str, client: Client) -> None:
    registration = quorate.flask.Registration(
        None, lambda: Client(server.client), name, "127.0.0.1:81"
    )
    registration.stop()
    registration.start()
    registration.start()
    wait_for(client, name, 1)
    mine = registration.client
    registration.stop()
    registration.stop()
    wait_for(client, name, 0)
    with pytest.raises(quorate.ClosedError):
        mine.get(name)
