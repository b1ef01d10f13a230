"""What the tests of DNS and of Prometheus' discovery share: registering over HTTP, users, and the guides' blocks."""

import re

import requests
from servers import ROOT, TIMEOUT

PASSWORD = "password"


def start(servers, *flags):
    """A server that serves DNS on a port of its own choice, which is `server.dns` as (host, port)."""
    return with_dns(servers.member("serve", "--listen-dns", "127.0.0.1:0", "--bcrypt-cost", 4, *flags).start())


def with_dns(server):
    host, port = server.wait().ready()["dns"][0].split(":")
    server.dns = (host, int(port))
    return server


def call(server, method, path, **options):
    with requests.Session() as session:
        session.trust_env = False
        return session.request(method, server.url + path, timeout=TIMEOUT, **options)


def register(server, service, address, namespace="default", id=None, **fields):
    path, body = f"/v1/services/{service}/instances/{id or address}", {"address": address, "ttl": "1h"} | fields
    call(server, "PUT", path, params={"namespace": namespace}, json=body).raise_for_status()


def deregister(server, service, id):
    call(server, "DELETE", f"/v1/services/{service}/instances/{id}").raise_for_status()


def split(server, service, stable, canary):
    """Divides the calls between the versions 1 and 2."""
    to = [{"subset": "stable", "weight": stable}, {"subset": "canary", "weight": canary}]
    subsets = {"stable": "version=1", "canary": "version=2"}
    policy = {"service": service, "subsets": subsets, "routes": [{"name": "main", "to": to}]}
    call(server, "POST", "/v1/policies", json=policy).raise_for_status()


def enable_auth(server, user, *services):
    """Adds a user who may discover these services. Returns a function that runs a command as root."""
    for name in ["root", user]:
        server.quorate("user", "add", name, stdin=PASSWORD + "\n")
    server.quorate("role", "add", user)
    for service in services:
        server.quorate("role", "grant-service", user, "discover", service)
    server.quorate("user", "grant-role", user, user)
    server.quorate("auth", "enable")
    password_file = server.log.with_suffix(".password")
    password_file.write_text(PASSWORD)
    return lambda *arguments: server.quorate(*arguments, "--user", "root", "--password-file", password_file)


def guide_block(page, first_word):
    """The fenced block of a guide that begins with this word."""
    text = (ROOT / "docs/guides" / page).read_text()
    return re.search(rf"^```\w+\n({first_word}.*?)^```", text, re.DOTALL | re.MULTILINE)[1]
