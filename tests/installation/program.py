"""A user's program with the SDK. It reads one call a line as JSON, and prints the result or the error."""

import contextlib
import http.server
import json
import sys
import threading

import quorate


class Health(http.server.BaseHTTPRequestHandler):
    """The target of Consul checks. A check's path is its ID."""

    failing = set()

    def do_GET(self):
        self.send_response_only(500 if self.path[1:] in self.failing else 200)
        self.end_headers()


class Calls:
    client = guard = config = None

    def connect(self, servers, credentials):
        if self.client:
            self.client.close()
        self.client = quorate.Client(servers, credentials=credentials, request_timeout=4)
        self.registrations, self.guard, self.config = {}, None, None

    def register(self, service, host, port, zone):
        self.registrations[service, port] = self.client.register(service, f"{host}:{port}", zone=zone)

    def deregister(self, service, port):
        self.registrations[service, port].deregister()

    def set_health(self, check, passes):
        (Health.failing.discard if passes else Health.failing.add)(check)

    def view(self, service):
        return [one.address for one in self.client.discover(service).instances if one.status == "up"]

    def pick(self, service):
        with self.client.pick(service) as pick:
            return pick.address

    def policy(self):
        policy = self.client.policy("shop")
        return int(policy.document["routes"][0]["name"][1:]) if policy else 0

    def document(self):
        if self.config is None:
            self.config = self.client.config("app.yaml", document=True, json=True)
        return self.config["number"]

    def lock(self, name):
        """The fencing token, or `None` if another holds the lock."""
        with contextlib.suppress(quorate.ConflictError):
            self.guard = self.client.try_lock(name)
            return self.guard.token

    def unlock(self):
        guard, self.guard = self.guard, None
        if guard:
            guard.unlock()

    def holds(self):
        return bool(self.guard) and not self.guard.is_lost


if __name__ == "__main__":
    server = http.server.ThreadingHTTPServer((sys.argv[1], 9000), Health)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    calls = Calls()
    for name, *arguments in map(json.loads, sys.stdin):
        try:
            response = {"result": getattr(calls, name)(*arguments)}
        except quorate.QuorateError as error:
            response = {"error": str(error)}
        print(json.dumps(response), flush=True)
