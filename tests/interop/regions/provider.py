"""Serves `pages` over HTTP and `orders` over gRPC, twice each, and responds with its region.

Arguments: REGION HOST ENDPOINT... Once all instances are registered, it prints their addresses by service, as JSON.
"""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

import grpc
import quorate

region, host, *endpoints = sys.argv[1:]


class Pages(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(region)))
        self.end_headers()
        self.wfile.write(region.encode())

    def log_message(self, *_):
        pass


def serve_pages():
    # Unlike an HTTPServer, it does not look up the name of its address.
    server = ThreadingTCPServer((host, 0), Pages)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"{host}:{server.server_address[1]}"


get = grpc.unary_unary_rpc_method_handler(lambda *_: region.encode())
orders = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("shop.Orders", {"Get": get})])
addresses = {
    "pages": [serve_pages() for _ in range(2)],
    "orders": [f"{host}:{orders.add_insecure_port(f'{host}:0')}" for _ in range(2)],
}
orders.start()
client = quorate.Client(endpoints, request_timeout=60)
for service, protocol in [("pages", "http"), ("orders", "grpc")]:
    for address in addresses[service]:
        client.register(service, address, zone="a", metadata={"protocol": protocol}, ttl=5)
print(json.dumps(addresses), flush=True)
orders.wait_for_termination()
