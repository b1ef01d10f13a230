"""A TCP proxy that a test can listen in on, and take away. As a program, it takes TARGET and ADDRESS."""

import contextlib
import select
import socket
import sys
import threading

from servers import TIMEOUT


def connect(address):
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), TIMEOUT)


@contextlib.contextmanager
def proxy(target, address="127.0.0.1:0", *, on_data=lambda _: None, close=socket.socket.close):
    """Yields an address that leads to `target`, which may be a function that is called for each connection.

    `on_data` gets the bytes of each read before they are forwarded.
    On exit, the proxy stops listening, and then calls `close` on both sockets of each connection.
    """
    host, port = address.split(":")
    listener, (stop, stopped), peers = socket.create_server((host, int(port))), socket.socketpair(), {}

    def accept():
        near = listener.accept()[0]
        try:
            far = connect(target() if callable(target) else target)
        except ConnectionError:
            near.close()
            return
        peers.update({near: far, far: near})
        for side in (near, far):
            side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def forward(source):
        with contextlib.suppress(ConnectionError):
            if data := source.recv(65536):
                on_data(data)
                peers[source].sendall(data)
                return
        peers.pop(other := peers.pop(source)).close()
        other.close()

    def serve():
        with listener, stopped:
            while stopped not in (ready := select.select([listener, stopped, *peers], [], [])[0]):
                if ready[0] is listener:
                    accept()
                else:
                    forward(ready[0])

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield f"{host}:{listener.getsockname()[1]}"
    finally:
        stop.close()
        thread.join()
        for connection in peers:
            close(connection)


if __name__ == "__main__":
    with proxy(*sys.argv[1:]):
        threading.Event().wait()
