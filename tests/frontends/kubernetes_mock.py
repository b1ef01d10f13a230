"""A small Kubernetes API server that lists and watches EndpointSlices and Pods, and fails on request."""

import contextlib
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

PAGE_SIZE = 2


class MockApi(ThreadingHTTPServer):
    """Serves TLS with the files ca.crt, server.crt and server.key of a directory."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(directory / "server.crt", directory / "server.key")
        self.context.load_verify_locations(directory / "ca.crt")
        self.context.verify_mode = ssl.CERT_OPTIONAL
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.changed = threading.Condition()
        #: The version of the Nth event is N.
        self.objects, self.events = {}, []
        self.token, self.oldest, self.connection = "first", 0, 0
        #: Each request's kind and query.
        self.requests = []
        #: Takes a request's kind and query, and may return a status and a body to send instead.
        self.fault = lambda kind, query: None
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def finish_request(self, request, address):
        with contextlib.suppress(OSError), self.context.wrap_socket(request, server_side=True) as secure:
            Handler(secure, address, self)

    def close(self):
        self.disconnect()
        self.shutdown()
        self.server_close()

    def emit(self, kind, event, found):
        with self.changed:
            found = found | {"metadata": found["metadata"] | {"resourceVersion": str(len(self.events) + 1)}}
            key = kind, found["metadata"].get("namespace"), found["metadata"].get("name")
            if event == "DELETED":
                del self.objects[key]
            elif event != "BOOKMARK":
                self.objects[key] = found
            self.events.append((key, {"type": event, "object": found}))
            self.changed.notify_all()

    def put(self, *objects):
        for one in objects:
            self.emit(one["kind"].lower() + "s", "MODIFIED", one)

    def delete(self, one):
        self.emit(one["kind"].lower() + "s", "DELETED", one)

    def disconnect(self):
        """Ends all watches."""
        with self.changed:
            self.connection += 1
            self.changed.notify_all()

    def count(self, kind, **wanted):
        """The number of requests whose query has these values. `None` stands for an absent parameter."""
        queries = [query for found, query in self.requests if found == kind]
        return sum(all(query.get(name) == value for name, value in wanted.items()) for query in queries)


class Handler(BaseHTTPRequestHandler):
    def log_message(self, *arguments):
        pass

    def do_GET(self):
        api, url = self.server, urlsplit(self.path)
        *parents, kind = url.path.split("/")
        query = dict(parse_qsl(url.query))
        self.selects = lambda key: key[0] == kind and (parents[-2] != "namespaces" or key[1] in (parents[-1], None))
        connection = api.connection
        api.requests.append((kind, query))
        if self.headers["Authorization"] != f"Bearer {api.token}" and not self.connection.getpeercert():
            self.respond(401, {"message": "Unauthorized"})
        elif fault := api.fault(kind, query):
            self.respond(*fault)
        elif "watch" in query:
            self.watch(int(query["resourceVersion"]), connection)
        else:
            self.list(int(query.get("continue", 0)))

    def respond(self, status, body=None):
        self.send_response(status)
        self.end_headers()
        if body is not None:
            self.wfile.write(json.dumps(body).encode())

    def list(self, start):
        with self.server.changed:
            items = [one for key, one in self.server.objects.items() if self.selects(key)]
            metadata = {"resourceVersion": str(len(self.server.events))}
        if start + PAGE_SIZE < len(items):
            metadata["continue"] = str(start + PAGE_SIZE)
        self.respond(200, {"metadata": metadata, "items": items[start : start + PAGE_SIZE] or None})

    def watch(self, version, connection):
        api = self.server
        if version < api.oldest:
            self.respond(200, {"type": "ERROR", "object": {"kind": "Status", "code": 410, "message": "too old"}})
            self.wfile.write(b"\n")
            return
        self.respond(200)
        with api.changed:
            while connection == api.connection:
                for key, event in api.events[version:]:
                    if self.selects(key):
                        # In two parts, as a network may deliver it.
                        line = json.dumps(event).encode() + b"\n"
                        self.wfile.write(line[:20])
                        self.wfile.write(line[20:])
                version = len(api.events)
                api.changed.wait()
