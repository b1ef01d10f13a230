"""Runs a server in the working directory, and prints as JSON whether it starts and where it listens.

It takes every listening socket for the server's, so it must run in network and mount namespaces of its own.
"""

import contextlib
import json
import socket
import ssl
import struct
import subprocess
import sys
import time
from pathlib import Path

TIMEOUT = 60
LISTEN = "0A"
ACCEPTS_CONNECTIONS = "00010000"


def rows(table):
    return [line.split() for line in Path("/proc/net", table).read_text().splitlines()[1:]]


def sockets():
    """The family and address of each listening socket."""
    for table, family in ("tcp", socket.AF_INET), ("tcp6", socket.AF_INET6):
        for row in rows(table):
            if row[3] == LISTEN:
                host, port = row[1].split(":")
                packed = b"".join(struct.pack("=I", int(host[at : at + 8], 16)) for at in range(0, len(host), 8))
                yield family, (socket.inet_ntop(family, packed), int(port, 16))
    yield from ((socket.AF_UNIX, row[7]) for row in rows("unix") if row[3] == ACCEPTS_CONNECTIONS)


def is_healthy(family, address, tls):
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        connection = stack.enter_context(socket.socket(family))
        connection.settimeout(10)
        connection.connect(address)
        if tls:
            context = ssl.create_default_context()
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
            connection = stack.enter_context(context.wrap_socket(connection))
        connection.sendall(b"GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        return connection.recv(12) == b"HTTP/1.1 200"
    return False


def survey():
    """The schemes with which each listening socket serves /health."""
    return {
        str(address): [scheme for scheme in ("http", "https") if is_healthy(family, address, scheme == "https")]
        for family, address in sockets()
    }


def main():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    Path("hosts").write_text("127.0.0.1 localhost member.test\n")
    subprocess.run(["mount", "--bind", "hosts", "/etc/hosts"], check=True)
    with Path("output").open("w") as output:
        server = subprocess.Popen(sys.argv[1:], stdout=output, stderr=output)
    deadline = time.monotonic() + TIMEOUT
    try:
        while server.poll() is None and not any(survey().values()):
            assert time.monotonic() < deadline, "the server neither serves nor exits"
            time.sleep(0.1)
        listeners = survey() if server.poll() is None else None
        files = sorted(path.name for path in Path().iterdir())
        print(json.dumps(listeners and {"listeners": listeners, "files": files}))
    finally:
        server.kill()
        server.wait()


if __name__ == "__main__":
    main()
