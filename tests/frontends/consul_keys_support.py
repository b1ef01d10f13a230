"""Plain requests to Consul's keys, sessions and transactions."""

import base64
import http.client
import json
from typing import NamedTuple

from servers import TIMEOUT


class Reply(NamedTuple):
    status: int
    text: str
    headers: http.client.HTTPMessage

    @property
    def index(self):
        return int(self.headers["X-Consul-Index"])

    def json(self):
        assert self.status == 200, self.text
        return json.loads(self.text)


class Keys:
    """One user's requests to one address. They follow no redirect."""

    def __init__(self, address, token=None):
        self.address, self.headers = address, {"X-Consul-Token": token} if token else {}

    def begin(self, method, path, body=None):
        """Sends a request, and returns a function that waits for the response."""
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT)
        body = json.dumps(body) if isinstance(body, dict | list) else body
        connection.request(method, f"/v1/{path}", body, self.headers)

        def finish():
            try:
                response = connection.getresponse()
                return Reply(response.status, response.read().decode(), response.headers)
            finally:
                connection.close()

        return finish

    def send(self, method, path, body=None):
        return self.begin(method, path, body)()

    def read(self, key):
        return self.send("GET", f"kv/{key}")

    def entry(self, key):
        reply = self.read(key)
        return None if reply.status == 404 else reply.json()[0]

    def put(self, key, value=""):
        return self.send("PUT", f"kv/{key}", value).json()

    def delete(self, key):
        return self.send("DELETE", f"kv/{key}").json()

    def session(self, **fields):
        return self.send("PUT", "session/create", fields).json()["ID"]

    def destroy(self, session):
        return self.send("PUT", f"session/destroy/{session}").json()

    def txn(self, *operations):
        return self.send("PUT", "txn", [{"KV": one} for one in operations])


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def start(servers, *flags, **options):
    """Starts a cluster of one, and returns it with a client."""
    address = servers.address()
    return servers.start("serve", "--listen-consul", address, *flags, **options), Keys(address)


def enable_auth(server, **users):
    """Adds root, and users with (right, prefix) pairs. Every password is `secret`."""
    for user, grants in (users | {"root": None}).items():
        server.quorate("user", "add", user, stdin="secret\n")
        if grants is not None:
            server.quorate("role", "add", user)
            for right, prefix in grants:
                server.quorate("role", "grant-permission", user, right, prefix, "--prefix")
        server.quorate("user", "grant-role", user, user)
    server.quorate("auth", "enable")
