"""The relay in front of a sandbox's server."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from socketserver import BaseRequestHandler, TCPServer, ThreadingTCPServer


@contextmanager
def serving(server: TCPServer) -> Iterator[str]:
    """Runs a server on a thread, and yields its address."""
    with server:
        threading.Thread(target=server.serve_forever, args=(0.02,), name="quorate-sandbox", daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()


class Relay(ThreadingTCPServer):
    """Forwards connections to a server, or closes them while it is cut."""

    daemon_threads = True
    request_queue_size = socket.SOMAXCONN

    def __init__(self, endpoint: str) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        host, _, port = endpoint.rpartition(":")
        self.target = host, int(port)
        self.is_cut = False
        self.connections: set[socket.socket] = set()

    def cut(self) -> None:
        self.is_cut = True
        for connection in self.connections.copy():
            _shut_down(connection)


class _Connection(BaseRequestHandler):
    server: Relay

    def handle(self) -> None:
        # Listed before the check, so that a concurrent cut cannot miss it.
        self.server.connections.add(self.request)
        if not self.server.is_cut:
            with suppress(OSError), socket.create_connection(self.server.target) as upstream:
                responses = threading.Thread(target=_copy, args=(upstream, self.request), daemon=True)
                responses.start()
                _copy(self.request, upstream)
                responses.join()
        self.server.connections.remove(self.request)


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        # The application may have set a default timeout.
        source.settimeout(None)
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            target.sendall(data)
    _shut_down(target)


def _shut_down(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
