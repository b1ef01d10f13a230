"""A mock receiver of alerts."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from servers import until


class Webhook(ThreadingHTTPServer):
    """Responds with `status(body)`, and keeps each request. `context` is a server's ssl.SSLContext."""

    def __init__(self, servers, context=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if context:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.address = f"127.0.0.1:{self.server_port}"
        self.url = f"{'https' if context else 'http'}://{self.address}"
        self.status, self.accepted, self.rejected = lambda body: 200, [], []
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        servers.callback(self.server_close)
        servers.callback(self.shutdown)

    def alerts(self, **labels):
        """The accepted alerts with these labels, in order."""
        bodies = [request["body"] for request in self.accepted]
        alerts = [alert for body in bodies for alert in (body if isinstance(body, list) else body["alerts"])]
        return [alert for alert in alerts if labels.items() <= alert["labels"].items()]

    def wait(self, status, **labels):
        """The first alert with this status and these labels."""
        return until(f"{labels} is {status}", lambda: [a for a in self.alerts(**labels) if a["status"] == status])[0]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = self.server.status(body)
        requests = self.server.accepted if status == 200 else self.server.rejected
        requests.append({"path": self.path, "headers": self.headers, "body": body})
        # As many web frameworks do in their error pages.
        echo = f"POST {self.path}".encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(echo)))
        self.end_headers()
        self.wfile.write(echo)

    def log_message(self, *_):
        pass
