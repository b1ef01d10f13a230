"""A reverse proxy that ends TLS in front of a server, as the manual describes it."""

import contextlib
import http.client
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from issuer import openssl
from servers import TIMEOUT


class TlsProxy(ThreadingHTTPServer):
    def __init__(self, servers, server):
        super().__init__(("127.0.0.1", 0), Handler)
        pem = servers.directory / f"proxy-{self.server_port}.pem"
        options = "-x509 -nodes -subj /CN=proxy -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout -"
        pem.write_bytes(openssl("req", *options.split()))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pem)
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.upstream, self.url = server.client, f"https://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        servers.callback(self.server_close)
        servers.callback(self.shutdown)


class Handler(BaseHTTPRequestHandler):
    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with contextlib.closing(http.client.HTTPConnection(self.server.upstream, timeout=TIMEOUT)) as upstream:
            upstream.request(self.command, self.path, body, dict(self.headers) | {"X-Forwarded-Proto": "https"})
            response = upstream.getresponse()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name != "transfer-encoding":
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(response.read())

    do_GET = do_POST = do_PUT = do_DELETE = forward  # noqa: N815
