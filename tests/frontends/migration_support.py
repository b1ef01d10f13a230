"""Clusters with --listen-nacos and --listen-eureka, their users, and plain requests to both APIs."""

import base64
import contextlib
import json
import os
import socket
import urllib.parse

from canary import apply, cli
from servers import fetch, until

PASSWORD = "secret"
EVERYTHING = "discover,register,write-config"


def nacos_address(servers):
    """A reserved address whose port plus 1000 is reserved too."""
    while True:
        address = servers.address()
        port = int(address.split(":")[1]) + 1000
        with contextlib.suppress(OSError, OverflowError):
            held = servers.enter_context(socket.socket())
            # Only afterwards, so that a port which another test has reserved counts as taken.
            held.bind(("127.0.0.1", port))
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            return address


def cluster(servers, size, *flags):
    """Each member has the addresses `nacos` and `eureka`."""
    members = [servers.member("serve", "--bcrypt-cost", 4, *flags) for _ in range(size)]
    initial = ",".join(f"{member.name}={member.peer_url}" for member in members)
    for member in members:
        member.nacos, member.eureka = nacos_address(servers), servers.address()
        member.command += ["--listen-nacos", member.nacos, "--listen-eureka", member.eureka]
        member.command += ["--initial-cluster", initial]
        # A new cluster has nobody to wait for. A restarted member keeps the default.
        member.env = {"QUORATE_REGISTRY_WARM_UP": "0s"}
        member.start()
        member.env = {}
    for member in members:
        member.wait()
    for member in members:
        until("the view is complete", lambda member=member: Eureka(member.eureka).http("GET", "apps")[0] == 200)
    return members


def secure(member, **users):
    """Enables authentication. Each user has rights on a pattern, such as `app=("discover", "*")`."""
    for user, (rights, pattern) in users.items():
        cli(member, "user", "add", user, stdin=PASSWORD)
        cli(member, "role", "add", user)
        cli(member, "role", "grant-service", user, rights, pattern)
        cli(member, "user", "grant-role", user, user)
    cli(member, "user", "add", "root", stdin=PASSWORD)
    cli(member, "user", "grant-role", "root", "root")
    cli(member, "auth", "enable")


def as_root(member, *arguments):
    return cli(member, *arguments, "--user", "root", env=os.environ | {"QUORATE_PASSWORD": PASSWORD})


def split(member, service, **route):
    """Sends 90% of the calls to version 1, and 10% to version 2."""
    targets = [{"subset": "old", "weight": 90}, {"subset": "new", "weight": 10}]
    subsets = {"old": "version=1", "new": "version=2"}
    apply(member, {"service": service, "subsets": subsets, "routes": [{"name": "main", "to": targets} | route]})


class Nacos:
    """Nacos's HTTP API."""

    def __init__(self, address, user=None):
        self.address, self.token = address, None
        if user:
            self.token = self.json("POST", "v3/auth/user/login", username=user, password=PASSWORD)["accessToken"]

    def http(self, method, path, headers=None, **parameters):
        form = urllib.parse.urlencode(parameters | ({"accessToken": self.token} if self.token else {}))
        url = f"http://{self.address}/nacos/{path}"
        if method == "POST":
            return fetch(url, form, method, headers)
        return fetch(f"{url}?{form}", None, method, headers)

    def text(self, *arguments, **parameters):
        status, text = self.http(*arguments, **parameters)
        assert status == 200, text
        return text

    def json(self, *arguments, **parameters):
        return json.loads(self.text(*arguments, **parameters))

    def instance(self, method, service, port, **fields):
        if method == "POST":
            # Tests send no beats.
            fields.setdefault("metadata", "preserved.heart.beat.timeout=3600000")
        self.text(method, "v1/ns/instance", serviceName=service, ip="127.0.0.1", port=port, **fields)

    def hosts(self, service, **parameters):
        hosts = self.json("GET", "v1/ns/instance/list", serviceName=service, **parameters)["hosts"]
        return {host["port"]: host for host in hosts}

    def publish(self, data_id, content, group="DEFAULT_GROUP", **fields):
        self.text("POST", "v1/cs/configs", dataId=data_id, group=group, content=content, **fields)

    def content(self, data_id, group="DEFAULT_GROUP", **fields):
        status, text = self.http("GET", "v1/cs/configs", dataId=data_id, group=group, **fields)
        return text if status == 200 else status


def described(app, port, **fields):
    """An instance as Spring's client registers it."""
    return {
        "instanceId": f"host:{app}:{port}",
        "app": app.upper(),
        "hostName": "localhost",
        "ipAddr": "127.0.0.1",
        "status": "UP",
        "port": {"$": port, "@enabled": "true"},
        "securePort": {"$": 443, "@enabled": "false"},
        "dataCenterInfo": {"@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo", "name": "MyOwn"},
        "vipAddress": app,
        "lastDirtyTimestamp": "1000",
    } | fields


class Eureka:
    """Eureka's API, in JSON."""

    def __init__(self, address, user=None, prefix="eureka"):
        self.url = f"http://{address}/{prefix}"
        self.headers = {"Accept": "application/json", "Content-Type": "application/json"}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()

    def http(self, method, path, body=None):
        return fetch(f"{self.url}/{path}", body and json.dumps(body), method, self.headers)

    def register(self, app, port, **fields):
        return self.http("POST", f"apps/{app}", {"instance": described(app, port, **fields)})[0]

    def applications(self, path="apps"):
        status, text = self.http("GET", path)
        assert status == 200, text
        return json.loads(text)["applications"]

    def instances(self, path="apps"):
        """By application and port."""
        applications = self.applications(path)["application"]
        return {(app["name"], one["port"]["$"]): one for app in applications for one in app["instance"]}

    def statuses(self, app):
        return {port: one["status"] for (name, port), one in self.instances().items() if name == app.upper()}
