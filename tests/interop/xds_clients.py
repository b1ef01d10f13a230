"""Providers, and the xDS clients as the documentation configures them, for test_xds_policies.py."""

import json
import os
import re
import socket
import subprocess
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote

import grpc
from servers import QUORATE, ROOT, TIMEOUT, TOOLS, fetch, until

ENVOY = TOOLS / "envoy/bin/envoy"


def block(page, language, index=0):
    """A code block in that language on a page of the documentation."""
    return re.findall(f"```{language}\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)[index]


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Provider:
    """Responds with its name, unless the header `fail` or `hang` has that name or `all`. It records each call.

    Over HTTP, a failure has the status in the header `status`, and the `quorate-refused` in the header `refuse`.
    """

    def __init__(self, name):
        self.name, self.calls, self.stopped = name, [], threading.Event()

    def fails(self, headers):
        self.calls.append(headers)
        if headers.get("hang") in (self.name, "all"):
            self.stopped.wait(TIMEOUT)
        return headers.get("fail") in (self.name, "all")

    def serve_grpc(self, stack):
        def handle(_, context):
            if self.fails(dict(context.invocation_metadata())):
                context.abort(grpc.StatusCode.UNAVAILABLE, "asked to fail")
            return self.name.encode()

        class AnyMethod(grpc.GenericRpcHandler):
            def service(self, _):
                return grpc.unary_unary_rpc_method_handler(handle)

        server = grpc.server(ThreadPoolExecutor(8), [AnyMethod()])
        self.port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        stack.callback(server.stop, 0)

    def serve_http(self, stack):
        provider = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                fails = provider.fails(dict(self.headers))
                self.send_response(int(self.headers.get("status", 500)) if fails else 200)
                if fails and "refuse" in self.headers:
                    self.send_header("quorate-refused", self.headers["refuse"])
                self.end_headers()
                self.wfile.write(provider.name.encode())

            do_POST = do_GET

            def log_message(self, *_):
                pass

        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        self.port = server.server_port
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        stack.callback(server.shutdown)


class Service:
    """A service in the namespace `shop`, with its providers and one client, which is `shop/web` in the zone eu-1."""

    def __init__(self, servers, server, name, client):
        self.servers, self.server, self.name, self.client = servers, server, name, client
        self.providers, self.channel, self.envoy = {}, None, None

    def add(self, name, host="127.0.0.1", metadata=None, **fields):
        """Starts a provider, unless it runs, and registers it."""
        if name not in self.providers:
            provider = self.providers[name] = Provider(name)
            (provider.serve_http if self.client == "envoy-http" else provider.serve_grpc)(self.servers)
            self.servers.callback(provider.stopped.set)
        protocol = {} if self.client == "envoy-http" else {"protocol": "grpc"}
        fields |= {"address": f"{host}:{self.providers[name].port}", "metadata": protocol | (metadata or {})}
        self.request("PUT", name, json.dumps(fields | {"ttl": "1h"}))

    def add_behind_sidecar(self, name, version):
        """Starts a gRPC provider, and a sidecar that registers it."""
        provider = self.providers[name] = Provider(name)
        provider.serve_grpc(self.servers)
        line = [QUORATE, "envoy", "sidecar", "-n", "shop", "--service", self.name, "--port", provider.port, "--no-mtls"]
        line += [
            "--protocol",
            "grpc",
            "--interval",
            "100ms",
            "--instance-version",
            version,
            "--endpoints",
            self.server.client,
        ]
        line += ["--envoy", ENVOY, "--envoy-threads", 1, "--listen", self.servers.address()]
        self.servers.spawn(name, *line, "--admin", self.servers.address())

    def remove(self, name):
        self.request("DELETE", name)

    def request(self, method, name, body=None):
        path = f"/v1/services/{self.name}/instances/{quote(name)}?namespace=shop"
        status, text = self.server.http(path, body, method=method)
        assert status // 100 == 2, text

    def apply(self, text="", **fields):
        text = text.replace("shop/orders", f"shop/{self.name}") or json.dumps({"service": f"shop/{self.name}"} | fields)
        self.server.quorate("policy", "apply", "-", stdin=text)

    def connect(self, expected, **headers):
        """Starts the client, and waits until its calls have reached these providers."""
        if self.client == "grpc":
            self.channel = self.servers.enter_context(grpc.insecure_channel(f"xds:///shop/{self.name}"))
        elif self.client == "node":
            self.start_node()
        else:
            self.start_envoy()
        seen = set()
        until(f"calls reach {expected}", lambda: seen.update(self.calls(20, **headers)) or seen >= set(expected))
        for provider in self.providers.values():
            provider.calls.clear()

    def start_node(self):
        command = ["node", ROOT / "tests/interop/grpc_js_client.cjs", f"xds:///shop~{self.name}"]
        env = os.environ | {"NODE_PATH": str(TOOLS / "grpc-js/node_modules")}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.node = self.servers.enter_context(subprocess.Popen(command, env=env, text=True, **pipes))
        self.servers.callback(self.node.kill)

    def start_envoy(self):
        self.address = self.servers.address()
        bootstrap = block("reference/xds.md", "yaml").replace("shop/orders", f"shop/{self.name}")
        ports = {"10000": self.address.split(":")[1], "2379": self.server.client.split(":")[1]}
        bootstrap = re.sub("10000|2379", lambda port: ports[port[0]], bootstrap)
        flags = [
            "--concurrency",
            "1",
            "--disable-hot-restart",
            "--log-level",
            "warn",
            "--file-flush-interval-msec",
            "50",
        ]
        self.envoy = self.servers.spawn("envoy", ENVOY, "--config-yaml", bootstrap, *flags)
        # Not with a request: providers that speak gRPC would fail it, and be ejected.
        self.envoy.until("Envoy listens", lambda: is_listening(int(ports["10000"])))
        if self.client == "envoy":
            self.channel = self.servers.enter_context(grpc.insecure_channel(self.address))

    def call(self, path="/shop.Orders/Get", method="GET", **headers):
        """The name of the provider that responded, or the gRPC or HTTP status of the failure."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if self.client == "envoy-http":
            status, text = fetch(f"http://{self.address}{path}", method=method, headers=headers)
            return text if status == 200 else status
        if self.client == "node":
            print(json.dumps([path, headers]), file=self.node.stdin, flush=True)
            return self.node.stdout.readline().strip()
        try:
            return self.channel.unary_unary(path)(b"", timeout=TIMEOUT / 2, metadata=list(headers.items())).decode()
        except grpc.RpcError as error:
            return error.code().name

    def calls(self, count, *arguments, **headers):
        return Counter(self.call(*arguments, **headers) for _ in range(count))

    def reached(self, *arguments, **headers):
        return set(self.calls(30, *arguments, **headers))

    def attempts(self, *arguments, **headers):
        """The number of times that one call arrives at providers."""
        before = sum(len(provider.calls) for provider in self.providers.values())
        self.call(*arguments, **headers)
        return sum(len(provider.calls) for provider in self.providers.values()) - before
