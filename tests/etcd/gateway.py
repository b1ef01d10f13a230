"""Small clients of the JSON gateway, which show its HTTP framing."""

import base64
import contextlib
import http.client
import json
import socket

from servers import TIMEOUT
from websockets.sync.client import connect


def b64(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def encoded(body):
    return body.encode() if isinstance(body, str) else json.dumps(body).encode()


def post(server, path, body="", headers=None, method="POST"):
    """Returns the status and the list of JSON lines. `path` is below /v3/ unless it is absolute."""
    with contextlib.closing(http.client.HTTPConnection(server.client, timeout=TIMEOUT)) as connection:
        connection.request(method, path if path.startswith("/") else f"/v3/{path}", encoded(body), headers or {})
        response = connection.getresponse()
        lines = response.read().splitlines()
    assert not lines or response.headers["content-type"] == "application/json", lines
    return response.status, [json.loads(line) for line in lines]


def call(server, path, body="", headers=None):
    """The only response of a call that must succeed."""
    status, lines = post(server, path, body, headers)
    assert (status, len(lines)) == (200, 1), lines
    return lines[0]


def enable_auth(server):
    """Returns root's token."""
    call(server, "auth/user/add", {"name": "root", "password": "secret"})
    call(server, "auth/role/add", {"name": "root"})
    call(server, "auth/user/grant", {"user": "root", "role": "root"})
    call(server, "auth/enable")
    return call(server, "auth/authenticate", {"name": "root", "password": "secret"})["token"]


def websocket(server, path, **options):
    return connect(f"ws://{server.client}/v3/{path}", proxy=None, open_timeout=TIMEOUT, max_size=None, **options)


def receive(connection):
    message = connection.recv(TIMEOUT)
    assert isinstance(message, str) and not message.endswith("\n")
    return json.loads(message)


class Stream(contextlib.ExitStack):
    """An HTTP/1.1 call whose chunked request body stays open while the response is read."""

    def __init__(self, server, path, *pieces):
        super().__init__()
        host, port = server.client.split(":")
        self.socket = self.enter_context(socket.create_connection((host, int(port)), TIMEOUT))
        self.reader, self.status = self.enter_context(self.socket.makefile("rb")), None
        self.socket.sendall(f"POST /v3/{path} HTTP/1.1\r\nHost: {host}\r\nTransfer-Encoding: chunked\r\n\r\n".encode())
        self.send(*pieces)

    def send(self, *pieces):
        """An empty piece ends the request body."""
        for piece in map(encoded, pieces):
            self.socket.sendall(b"%x\r\n%s\r\n" % (len(piece), piece))

    def chunk(self):
        if self.status is None:
            self.status = int(self.reader.readline().split()[1])
            http.client.parse_headers(self.reader)
        return self.reader.read(int(self.reader.readline(), 16) + 2)[:-2]

    def line(self):
        """The next line as JSON, or None at the end."""
        text = self.chunk()
        while text and not text.endswith(b"\n"):
            text += self.chunk()
        return json.loads(text) if text else None
