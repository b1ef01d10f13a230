"""Starts edge nodes, and reads what clients see through them."""

import json
import os

from servers import QUORATE, TIMEOUT, Program, fetch, run, until

#: For members: a quick warm-up and quick logins.
FLAGS = ("--registry-warm-up", "1s", "--bcrypt-cost", "4")
PASSWORD = "password"


class Edge(Program):
    """An edge node. It keeps its client address when it is started again."""

    def __init__(self, servers, join, *flags, scheme="http", env=None):
        """`join` is a member, or the value of `--join`."""
        servers.count += 1
        self.name, self.client, self.context = f"e{servers.count}", servers.address(), None
        self.url, self.ready_file = f"{scheme}://{self.client}", servers.directory / f"{self.name}.ready.json"
        command = [
            QUORATE,
            "edge",
            "--name",
            self.name,
            "--listen-client",
            self.client,
            "--ready-file",
            self.ready_file,
        ]
        command += ["--join", getattr(join, "url", join)] if join else []
        super().__init__([*command, *flags], servers.directory / f"{self.name}.log", env)
        servers.own(self)

    def start(self):
        self.ready_file.unlink(missing_ok=True)
        return super().start()

    def wait(self):
        self.until(f"{self.name} has written its ready file", self.ready_file.exists)
        return self

    def ready(self):
        return json.loads(self.ready_file.read_text())

    def http(self, path, data=None, **options):
        return fetch(self.url + path, data, **{"context": self.context} | options)

    def quorate(self, *arguments, **options):
        return run(QUORATE, *arguments, "--endpoints", self.url, **options)


def edge(servers, join, *flags, **options):
    return Edge(servers, join, *flags, **options).start().wait()


def upstream(node, members):
    """The member that an edge node has connected to last."""
    url = [line for line in node.output().splitlines() if "connected to a member" in line][-1]
    return next(member for member in members if member.client in url)


def addresses(server, service, token=None):
    """The addresses of a service's instances at a member or an edge node; `None` if the request fails."""
    status, text = server.http(f"/v1/services/{service}", headers={"Authorization": token} if token else {})
    return {one["address"] for one in json.loads(text)["instances"]} if status == 200 else None


def expect(server, service, *expected, token=None):
    until(f"{server.name} lists {expected}", lambda: addresses(server, service, token) == set(expected))


def as_root(member, command, **options):
    flags = ("--user", "root", "--request-timeout", TIMEOUT)
    return member.quorate(*command.split(), *flags, env=os.environ | {"QUORATE_PASSWORD": PASSWORD}, **options)


def enable_auth(member, directory, **rights):
    """Adds root, the edge nodes' user `edge`, and each named user with its rights on a service, such as
    `shop="register,discover web"`. Returns the flags with which an edge node logs in."""
    for user in ("root", "edge", *rights):
        member.quorate("user", "add", user, stdin=f"{PASSWORD}\n")
    for user, role in [("edge", "quorate-edge"), *((user, user) for user in rights)]:
        member.quorate("role", "add", role)
        member.quorate("user", "grant-role", user, role)
    for user, granted in rights.items():
        member.quorate("role", "grant-service", user, *granted.split())
    member.quorate("auth", "enable")
    (directory / "password").write_text(PASSWORD)
    return "--join-user", "edge", "--join-password-file", directory / "password"


def token(server, user):
    return json.loads(server.http("/v1/login", json.dumps({"user": user, "password": PASSWORD}))[1])["token"]
