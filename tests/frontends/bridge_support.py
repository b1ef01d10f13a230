"""Runs `quorate bridge`, reads its status, and reaches its old registries."""

import contextlib
import http.client
import http.server
import json
import os
import threading
import uuid

import pytest
from migration_support import Nacos
from servers import QUORATE, TIMEOUT, until


class Bridge:
    """The processes of one bridge. `flags` are those that `run` and `remove` share."""

    def __init__(self, servers, member, kind, url, *flags, namespace="default"):
        self.servers, self.member, self.processes = servers, member, []
        self.connection = ["--namespace", namespace, "--request-timeout", TIMEOUT]
        self.arguments = [kind, url, *flags, *self.connection]

    def start(self, *flags):
        command = [QUORATE, "bridge", "run", *self.arguments, "--endpoints", self.member.url]
        command += [] if "--interval" in flags else ["--interval", "0.1"]
        process = self.servers.spawn(f"bridge-{self.arguments[0]}-{len(self.processes)}", *command, *flags)
        self.processes.append(process)
        return process

    def command(self, *arguments):
        return self.member.quorate("bridge", *arguments, *self.connection, check=False)

    def status(self, wait=0):
        """Empty while no process runs."""
        done = self.command("status", "--output", "json", "--wait", wait)
        if done.returncode == 6:
            return {}
        assert done.stdout, done.stderr
        [status] = json.loads(done.stdout)
        assert done.returncode == (0 if status["safe"] else 10)
        return status

    def expect(self, **counts):
        """Waits until the status has these numbers of findings, and no others but notes and expiring copies."""
        seen = {}

        def matches():
            seen.update(self.status())
            seen.get("counts", {}).pop("expiring", 0)
            # Only a leader that has compared the registries has notes.
            return seen.get("counts", {}).pop("unchecked", 0) and seen["counts"] == counts

        try:
            until(f"the bridge reports {counts}", matches)
        except AssertionError as error:
            raise AssertionError(json.dumps(seen, indent=1)) from error
        return seen

    def await_problem(self, text):
        def details():
            return [one["detail"] for one in self.status().get("findings", []) if one["kind"] == "problem"]

        until(f"the bridge reports {text}", lambda: any(text in detail for detail in details()))

    def remove(self, *flags):
        return self.member.quorate("bridge", "remove", *self.arguments, *flags, check=False)

    def stop(self):
        for process in self.processes:
            assert process.process.poll() is not None or process.stop() == 0


class NacosNamespace(Nacos):
    """Nacos's HTTP API for one namespace."""

    def __init__(self, address, namespace):
        super().__init__(address)
        self.namespace = namespace

    def http(self, method, path, headers=None, **parameters):
        key = "tenant" if path.startswith("v1/cs") else "namespaceId"
        return super().http(method, path, headers, **parameters, **{key: self.namespace})


def running_nacos(servers):
    """A new namespace of the Nacos at QUORATE_TEST_NACOS, and a bridge's flags for QUORATE_TEST_NACOS_LOGIN."""
    address, login = os.environ.get("QUORATE_TEST_NACOS"), os.environ.get("QUORATE_TEST_NACOS_LOGIN")
    if not address:
        pytest.skip("Missing: QUORATE_TEST_NACOS=HOST:PORT, and for Nacos 3 QUORATE_TEST_NACOS_LOGIN=USER:PASSWORD")
    api, file = NacosNamespace(address, str(uuid.uuid4())), servers.directory / "login"
    if not login:
        return api, []
    user, password = login.split(":", 1)
    api.token = api.json("POST", "v1/auth/users/login", username=user, password=password)["accessToken"]
    file.write_text(login)
    return api, ["--registry-credentials", file]


def stand_in(servers, respond):
    """Serves `respond(request)`, which returns a status, bytes or a value for JSON, and headers. Returns the URL."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, body, headers = respond(self)
            body = body if isinstance(body, bytes) else json.dumps(body).encode()
            self.send_response_only(status)
            for name, value in (headers | {"Content-Length": len(body)}).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_PUT = do_DELETE = do_GET  # noqa: N815

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.socket.listen(64)
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    servers.callback(server.server_close)
    servers.callback(server.shutdown)
    return f"http://127.0.0.1:{server.server_port}"


def forward(request, address):
    """The response of the server at `address` to a stand-in's request."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=TIMEOUT)) as connection:
        connection.request(request.command, request.path, request.body, dict(request.headers))
        response = connection.getresponse()
        headers = {name: value for name, value in response.getheaders() if name.startswith(("X-", "Content-Encoding"))}
        return response.status, response.read(), headers


def instances(member, service, namespace="default"):
    """By id."""
    status, text = member.http(f"/v1/services/{service}?namespace={namespace}")
    assert status == 200, text
    return {one["id"]: one for one in json.loads(text)["instances"]}


def unmarked(metadata):
    return {key: value for key, value in metadata.items() if not key.startswith(("quorate.", "quorate_", "preserved."))}
