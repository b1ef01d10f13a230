"""The results of `wsgi.register` and `asgi.register`, as an application's own code and tests use them."""

import re

import pytest

START = """
import socket, sys, threading, quorate, quorate.asgi, quorate.wsgi
client, name = quorate.Client(sys.argv[1]), sys.argv[2]
listener = socket.create_server(("127.0.0.1", 0))
"""


def test_a_test_client_registers_nothing_and_sees_assignments(program, server, name):
    code = """
import fastapi, fastapi.testclient, flask
quorate._listing._READY_TIMEOUT = 0
attempted = threading.Event()
site = flask.Flask(name)
site.wsgi_app = quorate.wsgi.register(site.wsgi_app, client, name, 1, check=attempted.set)
site.test_client().get("/")
app = quorate.asgi.register(fastapi.FastAPI(), client, name, 2, check=attempted.set)
app.openapi = lambda: {"own": True}
with fastapi.testclient.TestClient(app) as web:
    print(list(web.get("/openapi.json").json()), attempted.wait(0.3), isinstance(app, fastapi.FastAPI))
"""
    assert program(START + code, server.client, name).line() == "['own'] False True"


@pytest.mark.parametrize("form", ["http://127.0.0.1:{}/", " {} "])
def test_every_form_of_an_address_gives_a_workers_id(program, server, name, form):
    code = """
import os
port = listener.getsockname()[1]
quorate.wsgi.register(None, client, name, sys.argv[3].format(port)).start()
(instance,) = next(event.view.instances for event in client.watch_service(name) if event.view.instances)
print(instance.id == f"127.0.0.1:{port}#{os.getpid()}")
"""
    assert program(START + code, server.client, name, form).line() == "True"


def test_a_flask_registration_reads_its_service_and_address_when_it_starts(program, server, name):
    code = """
import quorate.flask
registration = quorate.flask.Registration(None, lambda: client, name + "-early", "h:1")
registration.service, registration.address = name, "h:2"
registration.start()
while not (found := [*client.discover(name).instances, *client.discover(name + "-early").instances]):
    threading.Event().wait(0.02)
print(found[0].address, len(client.discover(name).instances))
"""
    assert program(START + code, server.client, name).line() == "h:2 1"


def test_a_check_without_a_result_and_a_port_without_a_listener_give_warnings(program, server, name):
    code = """
import logging
logging.basicConfig(stream=sys.stdout, format="%(message)s")
unused = socket.socket()
unused.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
unused.bind(("127.0.0.1", 0))
quorate.wsgi.register(None, client, name, listener.getsockname()[1], check=lambda: None).start()
next(event for event in client.watch_service(name) if event.view.instances)
quorate.wsgi.register(None, client, name + "-absent", unused.getsockname()[1]).start()
threading.Event().wait()
"""
    started = program(START + code, server.client, name)
    assert "a health check returned nothing" in started.line()
    assert re.match(f"{name}-absent is registered at .*, but nothing listens", started.line())
