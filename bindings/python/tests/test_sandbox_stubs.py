"""A sandbox's stub receives what a real server would."""

import contextlib
import importlib
import sys
import types

import pytest
import requests
from fastapi import FastAPI, Request
from servers import ROOT, TIMEOUT


@pytest.fixture
def stub(monkeypatch):
    """The server's package is not installed here, and its `__init__` needs its binary."""
    package = types.ModuleType("sandbox_sources")
    package.__path__ = [str(ROOT / "packages/python/quorate_server")]
    monkeypatch.setitem(sys.modules, package.__name__, package)
    monkeypatch.setenv("HTTP_LEAKED", "1")
    with contextlib.ExitStack() as stack:
        stubs = importlib.import_module("sandbox_sources._stubs")
        yield lambda application: stack.enter_context(stubs.stub_server(application, TIMEOUT))


def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [repr([environ["wsgi.input"].read(), environ.get("CONTENT_TYPE"), environ.get("HTTP_LEAKED")]).encode()]


@contextlib.asynccontextmanager
async def lifespan(_):
    yield {"leaked": None}


asgi = FastAPI(lifespan=lifespan)


@asgi.post("/")
async def echo(request: Request):
    return repr([await request.body(), request.headers.get("content-type"), request.state.leaked])


@pytest.mark.parametrize("application", [wsgi, asgi], ids=["wsgi", "asgi"])
def test_a_stub_gets_the_body_and_only_the_headers_that_were_sent(stub, application):
    address = stub(application)
    with requests.Session() as session:
        session.trust_env = False
        for body in b"abcde", iter([b"abc", b"de"]):
            text = session.post(f"http://{address}/", data=body, timeout=TIMEOUT).text
            assert text.strip('"') == "[b'abcde', None, None]"
