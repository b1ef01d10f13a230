"""Calls the shop once for each user, and prints the responses. Arguments: ENDPOINT CALLER USER..."""

import sys

import httpx
import quorate
import quorate.httpx

endpoint, caller, *users = sys.argv[1:]
with (
    quorate.Client(endpoint, caller=caller, request_timeout=60) as client,
    httpx.Client(transport=quorate.httpx.Transport(client, trust_env=False), trust_env=False, timeout=60) as web,
):
    for user in users:
        with quorate.call_context(labels={"user": user}):
            response = web.get("http://shop/version")
        print(response.status_code, response.text)
