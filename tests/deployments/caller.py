"""Steady calls with httpx and requests. load.py describes the plan that it reads and the lines that it prints."""

import itertools
import json
import os
import random
import sys
import threading
import time
from pathlib import Path

import httpx
import quorate.httpx
import quorate.requests
import requests

DROPPED = (
    httpx.NetworkError,
    httpx.RemoteProtocolError,
    requests.ConnectionError,
    requests.exceptions.ChunkedEncodingError,
)


def call(http, method, url, body, expected, timeout):
    try:
        response = http.request(method, url, json=body, timeout=timeout)
    except Exception as error:
        ours = any(isinstance(each, quorate.QuorateError) for each in (error, error.__cause__))
        return f"{'dropped' if isinstance(error, DROPPED) and not ours else 'error'}: {error!r}"
    if response.status_code != 200:
        return f"error: status {response.status_code}"
    try:
        return "ok" if response.json() == expected else f"corrupt: {response.text[:80]}"
    except ValueError as error:
        return f"corrupt: {error}"


def echoes(by_name, by_address):
    def pair(plan, turn):
        method, body = ("POST", {"text": f"{turn}é" * random.choice(plan["repeats"])}) if turn % 2 else ("GET", None)
        ways = random.sample([("name", by_name), ("address", by_address)], 2)
        return {"method": method} | {
            way: call(http, method, f"http://{plan[way]}/echo", body, body or {}, plan["timeout"])
            for way, http in ways
            if plan[way]
        }

    return pair


def orders(http):
    def place(plan, turn):
        order = {"item": "tea", "quantity": turn}
        result = call(http, "POST", "http://storefront/orders", order, order | {"total": 4 * turn}, plan["timeout"])
        return {"method": "POST", "name": result, "quantity": turn}

    return place


def repeat(lane, work, slowdown=1):
    for turn in itertools.count(1):
        plan = json.loads(Path(sys.argv[1]).read_text())
        os.write(1, (json.dumps({"lane": lane, "phase": plan["phase"], **work(plan, turn)}) + "\n").encode())
        time.sleep(random.uniform(0, 2 * plan["pause"]) * slowdown)


client = quorate.Client()
session = requests.Session()
session.mount("http://", quorate.requests.Adapter(client))
balanced = [httpx.Client(transport=quorate.httpx.Transport(client)) for _ in range(2)]
threading.Thread(target=repeat, args=("httpx", echoes(balanced[0], httpx.Client()))).start()
threading.Thread(target=repeat, args=("requests", echoes(session, requests.Session()))).start()
repeat("orders", orders(balanced[1]), slowdown=3)
