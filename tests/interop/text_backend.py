"""HTTP servers in this process, as instances for a proxy or for Prometheus."""

import http.server
import threading


def backend(servers, text, path="/"):
    """Serves `text` at `path` until the test ends, and returns its address."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200 if self.path == path else 404)
            self.end_headers()
            self.wfile.write(text.encode())

        def log_message(self, *_):
            pass

    server = servers.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    servers.callback(server.shutdown)
    return f"127.0.0.1:{server.server_port}"
