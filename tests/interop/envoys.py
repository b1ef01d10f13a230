"""A secure server, programs behind it, and Envoy as the guides start it, for test_envoy_*.py."""

import http.client
import json
import re
import shlex
import socket
import ssl
import threading
import time
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from servers import QUORATE, ROOT, TIMEOUT, TOOLS, fetch, run, until

ENVOY = TOOLS / "envoy/bin/envoy"
#: The flags of both kinds of xDS.
VARIANTS = {"sotw": [], "delta": ["--delta"]}
SPLIT = """
subsets: {stable: version=1, canary: version=2}
routes: [{name: main, to: [{subset: stable, weight: 90}, {subset: canary, weight: 10}]}]
"""
#: Every section of a policy, for the service shop/orders.
EVERY_FEATURE = (ROOT / "core/policy/example.yaml").read_text()


def block(page, start):
    """The code block of a guide that starts with this text."""
    text = (ROOT / "docs/guides" / page).read_text()
    return re.search(f"```\\w+\n({re.escape(start)}.*?)```", text, re.DOTALL)[1]


def command(page, start, replacements=None):
    """The words of a guide's command, up to a redirection."""
    line = block(page, start).replace("\\\n", "").split(" > ")[0]
    words = {"quorate": QUORATE, "envoy": ENVOY}
    first, *rest = shlex.split(line)
    return [words.get(first, first), *((replacements or {}).get(word, word) for word in rest)]


def port_of(address):
    return int(address.rsplit(":", 1)[1])


class Echo(BaseHTTPRequestHandler):
    """Responds with its server's name and the request. `/hold` blocks until the server's `release` is set."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if self.path == "/hold":
            self.server.holding.set()
            self.server.release.wait(TIMEOUT)
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = json.dumps({"name": self.server.name, "path": self.path, "headers": headers}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Client:
    """Sends requests on one connection, which it opens again when it was closed. With `name`, it uses TLS."""

    def __init__(self, address, host="localhost", name=None, context=None):
        self.address, self.host, self.name, self.context = address, host, name, context
        self.connection = http.client.HTTPConnection(address, timeout=TIMEOUT)
        self.connection.connect = self.connect

    def connect(self):
        plain = socket.create_connection(("127.0.0.1", port_of(self.address)), TIMEOUT)
        self.connection.sock = self.context.wrap_socket(plain, server_hostname=self.name) if self.name else plain

    def get(self, path="/", method="GET", **headers):
        """The status and the program's echo, or else the response's headers; (None, the error) without a response."""
        try:
            self.connection.request(method, path, headers={"Host": self.host} | headers)
            response = self.connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            return None, error
        return response.status, json.loads(body) if body.startswith(b"{") else response.headers

    def status(self, *arguments, **headers):
        return self.get(*arguments, **headers)[0]

    def name_at(self, path="/", **headers):
        """The name of the program that responded, or else the status."""
        status, echoed = self.get(path, **headers)
        return echoed["name"] if status == 200 else status

    def expect(self, name, path="/", **headers):
        until(f"{path} leads to {name}", lambda: self.name_at(path, **headers) == name)


class Mesh:
    """A secure server, and everything that a test starts around it."""

    def __init__(self, servers, variant):
        self.servers, self.directory, self.flags = servers, servers.directory, VARIANTS[variant]
        self.server = servers.member("serve", "--secure", "--traffic-interval", "1s", scheme="https").start()
        self.env = {"QUORATE_ENDPOINTS": self.server.client, "QUORATE_CREDENTIALS": str(self.server.data / "root.pem")}
        self.server.until("it serves root", lambda: self.quorate("services", check=False).returncode == 0)
        self.count = 0

    def run(self, *line, **options):
        return run(*line, env=self.env | {"PATH": "/usr/bin:/bin"}, cwd=self.directory, **options)

    def quorate(self, *arguments, **options):
        return self.run(QUORATE, *arguments, "--request-timeout", TIMEOUT, **options)

    def json(self, *arguments):
        return json.loads(self.quorate(*arguments, "--output", "json").stdout)

    def spawn(self, *line):
        self.count += 1
        return self.servers.spawn(f"p{self.count}", *line, env=self.env | {"TMPDIR": str(self.directory)})

    def apply(self, kind, text):
        self.quorate(kind, "apply", "-", stdin=text)

    def issue(self, service, *flags):
        self.quorate("cert", "issue", "--service", service, "--out", f"{service}.pem", *flags)

    def context(self, credentials):
        """TLS with a credentials file's certificate and CA."""
        context = ssl.create_default_context(cafile=self.directory / credentials)
        context.load_cert_chain(self.directory / credentials)
        return context

    def program(self, name):
        server = self.servers.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Echo))
        server.name, server.holding, server.release = name, threading.Event(), threading.Event()
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        self.servers.callback(server.shutdown)
        self.servers.callback(server.release.set)
        return server

    def register(self, service, name, *flags):
        """Starts a program without a sidecar, and registers it."""
        address = f"127.0.0.1:{self.program(name).server_port}"
        self.quorate("persistent", "add", service, address, "--id", name, *flags)

    def sidecar(self, service, port, *flags, credentials=None):
        """Starts a sidecar. Its `listen` is the address for callers, and its `admin` that of Envoy's statistics."""
        line = [QUORATE, "envoy", "sidecar", "--service", service, "--port", port]
        return self.start_sidecar([*line, "--credentials", credentials or f"{service}.pem", *flags])

    def start_sidecar(self, line):
        listen, admin = self.servers.address(), self.servers.address()
        own = ["--envoy", ENVOY, "--envoy-threads", 1, "--listen", listen, "--admin", admin, *self.flags]
        sidecar = self.spawn(*line[:3], *own, *line[3:])
        sidecar.listen, sidecar.admin = listen, admin
        sidecar.until("Envoy is ready", lambda: fetch(f"http://{admin}/ready")[0] == 200)
        return sidecar

    def statuses(self, service):
        done = self.quorate("instances", service, "--output", "json", check=False)
        return [] if "has no instances" in done.stderr else [one["status"] for one in json.loads(done.stdout)]

    def expect_up(self, service, count=1):
        until(f"{service} is up", lambda: self.statuses(service) == ["up"] * count)


def statistics(envoy, pattern):
    """The counters and gauges whose names match."""
    _, text = fetch(f"http://{envoy.admin}/stats?filter={pattern}")
    return {name: int(value) for name, value in re.findall(r"^(.*): (\d+)$", text, re.MULTILINE)}


def assert_no_rejection(envoy):
    counters = statistics(envoy, "update_rejected")
    assert len(counters) > 2 and not any(counters.values()), counters


def assert_split_and_deregistration(mesh, client, service):
    """The service's calls through `client` follow a 90:10 split, and stop within a second of a deregistration."""
    for name, version in [("stable-1", 1), ("stable-2", 1), ("canary", 2)]:
        mesh.register(service, name, "--instance-version", version)
    mesh.apply("policy", f"service: {service}\n{SPLIT}".replace("name: main,", "name: main, call: {timeout: 55s},"))
    # Envoy passes the route's timeout on, which shows that the policy has arrived.
    until("the policy applies", lambda: has_timeout(client, "55000"))
    for name in ("stable-1", "stable-2", "canary"):
        client.expect(name)
    # 3 points are 5.5 standard deviations.
    names = Counter(client.name_at() for _ in range(3000))
    assert set(names) == {"stable-1", "stable-2", "canary"}
    assert abs(names["canary"] / 3000 - 0.1) < 0.03, names

    mesh.quorate("persistent", "remove", service, "stable-1")
    time.sleep(1)
    assert {client.name_at() for _ in range(300)} == {"stable-2", "canary"}


def assert_rolled_back(mesh, client, service):
    """The calls through `client` are trusted evidence against a canary that accepts no connection."""
    mesh.register(service, "stable", "--instance-version", 1)
    mesh.quorate("persistent", "add", service, mesh.servers.address(), "--instance-version", 2)
    plan = "rollout: {route: main, subset: canary, steps: [50, 100], hold: 1h, min_calls: 20}"
    mesh.apply("policy", f"service: {service}\n{SPLIT}{plan}\nbalance: {{slow_start: {{window: 0s}}}}")
    client.expect("stable")
    mesh.quorate("rollout", "start", service)

    def is_rolled_back():
        for _ in range(50):
            client.get()
        status = mesh.quorate("rollout", "status", service, "--output", "json", check=False)
        return json.loads(status.stdout)["state"] == "rolled_back"

    until("the canary is rolled back", is_rolled_back)


def has_timeout(client, milliseconds, path="/"):
    status, echoed = client.get(path)
    return status == 200 and echoed["headers"].get("x-envoy-expected-rq-timeout-ms") == milliseconds
