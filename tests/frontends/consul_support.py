"""What the tests of Consul's API share: servers with --listen-consul, backends, and the guide's files."""

import contextlib
import http.client
import http.server
import json
import re
import threading

import consul
from replicas import until_copied
from servers import ROOT, TIMEOUT, fetch, until


class Agent:
    """Consul's API at an address, through plain requests and through py-consul."""

    def __init__(self, address, server=None):
        self.address, self.server = address, server
        host, port = address.split(":")
        self.client = consul.Consul(host=host, port=int(port))

    def http(self, path, body=None, method=None, **headers):
        body = body if body is None or isinstance(body, str) else json.dumps(body)
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return fetch(f"http://{self.address}/v1/{path}", body, method, headers)

    def get(self, path, **headers):
        status, text = self.http(path, **headers)
        assert status == 200, text
        return json.loads(text)

    def put(self, path, body=None, expect=200, **headers):
        status, text = self.http(f"agent/{path}", body, "PUT", **headers)
        assert status == expect, text
        return text

    def register(self, body, **options):
        return self.put("service/register", body, **options)

    def write(self, path, body, expect=200, **headers):
        """A PUT outside the agent routes. Returns its JSON, or the text of its error."""
        status, text = self.http(path, body, "PUT", **headers)
        assert status == expect, text
        return json.loads(text) if status in (200, 409) else text

    def native(self, service):
        """The status of each instance by its address, as the SDKs see it."""
        instances = json.loads(self.server.http(f"/v1/services/{service}")[1]).get("instances", [])
        return {one["address"]: one["status"] for one in instances}

    def statuses(self, service, **headers):
        """The worst status of each instance by its ID, or None if the query fails."""
        status, text = self.http(f"health/service/{service}", **headers)
        if status != 200:
            return None
        order = ["passing", "warning", "critical"].index
        return {
            entry["Service"]["ID"]: max((check["Status"] for check in entry["Checks"]), key=order, default="passing")
            for entry in json.loads(text)
        }

    def checks(self, service, field="Status", **headers):
        return {check["CheckID"]: check[field] for check in self.get(f"health/checks/{service}", **headers)}

    def until(self, service, expected, **headers):
        until(f"{service} has {expected}", lambda: self.statuses(service, **headers) == expected)


class Host(Agent):
    """An agent's API, used from another loopback address."""

    def __init__(self, agent, ip):
        super().__init__(agent.address, agent.server)
        self.ip = ip

    def http(self, path, body=None, method=None, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT, source_address=(self.ip, 0))
        with contextlib.closing(connection):
            connection.request(method or "GET", f"/v1/{path}", body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read().decode()


def agents(servers, size, *flags):
    """Starts a cluster, and waits until each member has complete views, also without the others."""
    addresses = [servers.address() for _ in range(size)]
    members = [servers.member("serve", "--listen-consul", address, *flags) for address in addresses]
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    for member in members:
        member.command += ["--initial-cluster", initial]
        member.start()
    started = [Agent(address, member.wait()) for address, member in zip(addresses, members, strict=True)]
    for agent in started:
        until("the view is complete", lambda agent=agent: agent.http("catalog/services")[0] == 200)
    until_copied(members)
    return started


class Backend(http.server.ThreadingHTTPServer):
    """Responds with `status` and `body`, or with a status and a location from `redirects`. Records each request."""

    def __init__(self, servers, body="ok", host="127.0.0.1"):
        self.status, self.body, self.paths = 200, body, []
        self.redirects, self.requests = {}, []
        super().__init__((host, 0), Handler)
        self.port = self.server_address[1]
        self.url = f"http://{host}:{self.port}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        servers.callback(self.server_close)
        servers.callback(self.shutdown)


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.paths.append(self.path)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        self.server.requests.append((self.command, self.path, self.headers, body))
        status, location = self.server.redirects.get(self.path, (self.server.status, None))
        self.send_response(status)
        if location:
            self.send_header("Location", location)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(self.server.body.encode())

    def do_POST(self):
        self.do_GET()

    def log_message(self, *_):
        pass


def from_guide(name, ports=()):
    """A file of the guide. `ports` maps the guide's ports to the addresses that replace them."""
    guide = (ROOT / "docs/guides/consul-clients.md").read_text()
    text = re.search(rf"<!-- test: file {name} -->\n```\w+\n(.*?)^```$", guide, re.DOTALL | re.MULTILINE)[1]
    for port, address in dict(ports).items():
        text = re.sub(rf"\b{port}\b", address.split(":")[1], text)
    return text
