"""Makes steady calls, and prints a line for each: the responding region, or the error. It never retries by itself.

Arguments: KIND ENDPOINT...
"""

import sys
import time

import grpc
import quorate
import quorate.requests
import requests

TIMEOUT = 30
kind, *endpoints = sys.argv[1:]

if kind == "grpc-xds":
    channel = grpc.insecure_channel("xds:///orders")
    get = channel.unary_unary("/shop.Orders/Get")

    def call():
        return get(b"", timeout=TIMEOUT).decode()

else:
    session = requests.Session()
    session.trust_env = False
    if kind == "python-http":
        session.mount("http://", quorate.requests.Adapter(quorate.Client(endpoints, request_timeout=TIMEOUT)))

    def call():
        response = session.get("http://127.0.0.1:10000/" if kind == "envoy" else "http://pages/", timeout=TIMEOUT)
        return response.text if response.ok else f"{response.status_code} {response.text!r}"


while True:
    try:
        result = call()
    except (grpc.RpcError, requests.RequestException, quorate.QuorateError) as error:
        result = " ".join(repr(error).split())
    print(f"result: {result}", flush=True)
    time.sleep(0.03)
