"""An HTTP adapter that is made at import time works in a forked worker."""

from http_support import provide, response, stack

__all__ = ["provide", "stack"]

PROGRAM = """
import asyncio, os, sys
import aiohttp, httpx, requests
import quorate, quorate.aiohttp, quorate.httpx, quorate.requests

_, server, url = sys.argv
client, async_client = (kind(server, request_timeout=60) for kind in (quorate.Client, quorate.AsyncClient))
web = httpx.Client(transport=quorate.httpx.Transport(client), timeout=60)
session = requests.Session()
session.mount("http://", quorate.requests.Adapter(client))
transport, middleware = quorate.httpx.AsyncTransport(async_client), quorate.aiohttp.Middleware(async_client)

async def call():
    async with httpx.AsyncClient(transport=transport, timeout=60) as one:
        async with aiohttp.ClientSession(middlewares=[middleware]) as other, other.post(url) as got:
            print(got.status, *(it.status_code for it in (await one.post(url), web.post(url), session.post(url))))
    sys.stdout.flush()

asyncio.run(call())
if os.fork():
    os.wait()
asyncio.run(call())
"""


def test_a_worker_calls_on_connections_of_its_own(server, name, program, provide):
    provider = provide(lambda _: response())
    _, output, errors = program(PROGRAM, server.client, f"http://{name}/").end(120)
    assert output == "200 200 200 200\n" * 3, errors
    # The asynchronous sessions connect in each of the three rounds, and the blocking ones in each process.
    assert provider.connections == 2 * 3 + 2 * 2
