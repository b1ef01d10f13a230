"""What the tests of the Python SDK share: web servers in threads, a service with a policy, and recorded spans."""

import asyncio
import contextlib
import itertools
import json
import socket
import threading
from types import SimpleNamespace

import aiohttp
import httpx
import pytest
import quorate
import quorate.aiohttp
import quorate.httpx
import quorate.requests
import requests
import uvicorn
import werkzeug.serving
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from servers import TIMEOUT, until

ADAPTERS = ["httpx", "httpx async", "requests", "aiohttp"]
TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736"
TRACEPARENT = f"00-{TRACE_ID}-00f067aa0ba902b7-01"

_numbers = itertools.count()
_exporter = InMemorySpanExporter()
_provider = TracerProvider()
_provider.add_span_processor(SimpleSpanProcessor(_exporter))


class Site(contextlib.ExitStack):
    """One test's namespace on a shared server. It owns the test's clients and web servers."""

    def __init__(self, server):
        super().__init__()
        self.server, self.namespace, self.clients = server, f"python-{next(_numbers)}", []
        self.registrar = self.enter_context(quorate.Client(server.url, namespace=self.namespace))

    def client(self, kind=quorate.Client, **options):
        client = kind(self.server.url, namespace=self.namespace, request_timeout=TIMEOUT, **options)
        self.callback(client.close if kind is quorate.Client else lambda: asyncio.run(client.close()))
        self.clients.append(client)
        return client

    def register(self, service, address, **options):
        self.registrar.register(service, address, **options)

    def apply(self, service, **policy):
        """Returns when the policy is in force at every client, also at a later one."""
        document = json.dumps({"service": f"{self.namespace}/{service}", **policy})
        status, text = self.server.http("/v1/policies", document, headers={"content-type": "application/json"})
        assert status == 200, text
        revision = int(json.loads(text)["changes"][0]["revision"])

        def in_force():
            policies = [client.policy(service.replace("*", "any")) for client in (probe, *self.clients)]
            return all(policy and policy.revision >= revision for policy in policies)

        # The server responds before its sessions have the policy, so a new client could start without it.
        with quorate.Client(self.server.url, namespace=self.namespace) as probe:
            until("the policy is in force", in_force)

    def wsgi(self, app, **options):
        server = werkzeug.serving.make_server("127.0.0.1", 0, app, threaded=True, **options)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.callback(server.shutdown)
        return f"127.0.0.1:{server.port}"

    def asgi(self, app, **options):
        listener = self.enter_context(socket.create_server(("127.0.0.1", 0)))
        server = uvicorn.Server(uvicorn.Config(app, log_config=None, **options))
        thread = threading.Thread(target=server.run, args=([listener],), daemon=True)
        thread.start()
        self.callback(thread.join, TIMEOUT)
        self.callback(setattr, server, "should_exit", True)
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def adapter(self, how, caller=None, wrapped=None, **options):
        """A function like `requests.request`, through one of the ADAPTERS."""
        if how == "requests":
            session = self.enter_context(requests.Session())
            session.mount("http://", quorate.requests.Adapter(self.client(caller=caller), **options))
            return lambda method, url, content=None, **more: session.request(method, url, data=content, **more)
        if how == "httpx":
            transport = quorate.httpx.Transport(
                self.client(caller=caller), wrapped or httpx.HTTPTransport(verify=False), **options
            )
            return self.enter_context(httpx.Client(transport=transport, timeout=None)).request
        client = self.client(quorate.AsyncClient, caller=caller)

        async def request(*arguments, **more):
            transport = quorate.httpx.AsyncTransport(
                client, wrapped or httpx.AsyncHTTPTransport(verify=False), **options
            )
            async with httpx.AsyncClient(transport=transport, timeout=None) as http:
                return await http.request(*arguments, **more)

        async def aiohttp_request(method, url, content=None, **more):
            async with aiohttp.ClientSession(middlewares=[quorate.aiohttp.Middleware(client, **options)]) as http:
                response = await http.request(method, url, data=content, **more)
                return SimpleNamespace(content=await response.read(), text=await response.text())

        send = aiohttp_request if how == "aiohttp" else request
        return lambda *arguments, **more: asyncio.run(send(*arguments, **more))


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def site(server):
    with Site(server) as site:
        yield site


@pytest.fixture
def spans(monkeypatch):
    """Gives the process a tracer provider for one test, and returns the function that lists the client spans."""
    # The public setter works only once in a process.
    monkeypatch.setattr(trace, "_TRACER_PROVIDER", _provider)
    _exporter.clear()
    return lambda: [span for span in _exporter.get_finished_spans() if span.kind == trace.SpanKind.CLIENT]
