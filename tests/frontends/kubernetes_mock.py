"""A small Kubernetes API server that lists and watches EndpointSlices and Pods, and fails on request."""

import contextlib
import json
import socket
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

import pytest
from servers import run

PAGE_SIZE = 2


@pytest.fixture(scope="module")
def pki(module_servers):
    def issue(name, *options):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        files = ["-out", f"{name}.crt", "-subj", f"/CN={name}"]
        run("openssl", "req", "-x509", *key, *files, *options, cwd=module_servers.directory)

    issue("ca")
    issue("stranger")
    leaf = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
    issue("server", *leaf, "-addext", "subjectAltName=IP:127.0.0.1")
    issue("client", *leaf)
    # X.509 version 1, which OpenSSL 3.2 and later make only on request.
    directory = module_servers.directory
    run("openssl", "req", "-new", "-key", "client.key", "-subj", "/CN=old", "-out", "old.csr", cwd=directory)
    sign = ["-in", "old.csr", "-CA", "ca.crt", "-CAkey", "ca.key", "-out", "old.crt"]
    if run("openssl", "req", "-x509v1", *sign, cwd=directory, check=False).returncode != 0:
        run("openssl", "x509", "-req", *sign, cwd=directory)
    assert "Version: 1 " in run("openssl", "x509", "-in", directory / "old.crt", "-text").stdout
    return directory


def accept(request, context):
    """The connection, with TLS if the client begins with a handshake."""
    is_tls = request.recv(1, socket.MSG_PEEK) == b"\x16"
    return context.wrap_socket(request, server_side=True) if is_tls else request


class MockApi(ThreadingHTTPServer):
    """Serves plain HTTP, and TLS with the files of `pki`. Without a `token`, it accepts anybody."""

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
        #: The credentials and the impersonation headers of the last request.
        self.identity = None
        #: Takes a request's kind and query, and may return a status, a body and headers to send instead.
        self.fault = lambda kind, query: None
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def finish_request(self, request, address):
        with contextlib.suppress(OSError), accept(request, self.context) as secure:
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

    def restore(self, version):
        """Goes back to a version. As with a real server, a watch from a later one then waits in silence."""
        with self.changed:
            events, self.events, self.objects = self.events[:version], [], {}
            for key, event in events:
                self.emit(key[0], event["type"], event["object"])
            self.disconnect()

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
        if self.command == "POST":
            query["body"] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.selects = lambda key: key[0] == kind and (parents[-2] != "namespaces" or key[1] in (parents[-1], None))
        connection = api.connection
        api.requests.append((kind, query))
        api.identity = identity = self.identity()
        if api.token and identity.get("authorization") != f"Bearer {api.token}" and "certificate" not in identity:
            self.respond(401, {"message": "Unauthorized"})
        elif fault := api.fault(kind, query):
            self.respond(*fault)
        elif "watch" in query:
            self.watch(int(query["resourceVersion"]), connection)
        else:
            self.list(int(query.get("continue", 0)))

    do_POST = do_GET

    def identity(self):
        names = {name.lower() for name in self.headers if name.lower().startswith(("authorization", "impersonate-"))}
        found = {name: ",".join(self.headers.get_all(name)).encode("latin-1").decode() for name in names}
        if isinstance(self.connection, ssl.SSLSocket) and (certificate := self.connection.getpeercert()):
            found["certificate"] = certificate["subject"][0][0][1]
        return found

    def respond(self, status, body=None, headers=None):
        self.send_response(status)
        for name, value in {"Content-Type": "application/json", **(headers or {})}.items():
            self.send_header(name, value)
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
                version = max(version, len(api.events))
                api.changed.wait()
