"""The HTTP servers of curl.c. Prints the ports of two instances and of a dead one, and runs until its input ends.

The first request for a path that ends in the name of a fault meets that fault, at whichever instance it arrives.
Any other gets a description of itself. `/count/PATH` tells how many requests there were for PATH.
"""

import collections
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

arrivals: collections.Counter[str] = collections.Counter()

#: Each fault's response, and whether the connection then stays open.
FAULTS = {
    "busy": (b"HTTP/1.1 503 Busy\r\nX-Busy: 1\r\nContent-Length: 4\r\n\r\nbusy", False),
    "refuse": (b"HTTP/1.1 429 No\r\nQuorate-Refused: limited\r\nContent-Length: 2\r\n\r\nno", False),
    "drop": (b"", False),
    "cut-head": (b"HTTP/1.1 200 OK\r\nX-Half: 1\r\n", False),
    "cut-body": (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", False),
    "hang": (b"", True),
    "stall": (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", True),
}


class Instance(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        arrivals[self.path] += 1
        name = self.path.rpartition("/")[2]
        if self.path.startswith("/count/"):
            self.respond(200, str(arrivals[self.path.removeprefix("/count")]))
        elif name in FAULTS and (arrivals[self.path] == 1 or self.path.startswith("/always/")):
            response, stays_open = FAULTS[name]
            self.wfile.write(response)
            if stays_open:
                self.rfile.read()
            self.close_connection = True
        elif name == "forwarded":
            self.respond(307, "", Location=f"{self.path}/drop")
        elif name in ("here", "away"):
            origin = f"http://127.0.0.1:{self.connection.getsockname()[1]}" if name == "away" else ""
            self.respond(302, "", Location=f"{origin}/moved")
        else:
            headers = "".join(f"[{key.lower()}={value}]" for key, value in self.headers.items())
            ports = f"[port={self.connection.getsockname()[1]}][peer={self.client_address[1]}]"
            self.respond(200, f"{self.command} {self.path} [body={body}]{headers}{ports}")

    do_GET = do_POST = do_PUT = serve

    def respond(self, status: int, body: str, **headers: str) -> None:
        self.send_response_only(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())


servers = [ThreadingHTTPServer(("127.0.0.1", 0), Instance) for _ in range(2)]
for server in servers:
    threading.Thread(target=server.serve_forever, daemon=True).start()
with socket.socket() as dead:
    dead.bind(("127.0.0.1", 0))
    print(*(server.server_port for server in servers), dead.getsockname()[1], flush=True)
    sys.stdin.read()
