"""The CPU time of an HTTP call by a service's name, beside the same call by address in a process without the SDK."""

import asyncio
import itertools
import socketserver
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from subprocess import PIPE
from typing import Any

from rounds import compare, python

SERVICE = "python-calls"
CALLS = 200
BODY = b'{"ok":true}'
RESPONSE = (
    b"HTTP/1.1 200 OK\r\ndate: Thu, 01 Jan 2026 00:00:00 GMT\r\nserver: bench\r\n"
    b"content-type: application/json\r\ncontent-length: %d\r\n\r\n%s" % (len(BODY), BODY)
)


class Instance(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            if line == b"\r\n":
                self.wfile.write(RESPONSE)


def urls(host: str) -> Iterator[str]:
    """Yields a round for each line of input, and prints its CPU time per call. No URL repeats, so no cache helps."""
    numbers = itertools.count()
    for _ in sys.stdin:
        began = time.process_time()
        for number in itertools.islice(numbers, CALLS):
            yield f"http://{host}/items/{number}"
        print((time.process_time() - began) / CALLS, flush=True)


async def with_requests(host: str) -> None:
    import requests

    with requests.Session() as http:
        if host == SERVICE:
            import quorate.requests

            http.mount("http://", quorate.requests.Adapter(quorate.Client(caller="bench")))
        for url in urls(host):
            assert http.get(url).content == BODY


async def with_httpx(host: str) -> None:
    import httpx

    transport = None
    if host == SERVICE:
        import quorate.httpx

        transport = quorate.httpx.Transport(quorate.Client(caller="bench"))
    with httpx.Client(transport=transport) as http:
        for url in urls(host):
            assert http.get(url).content == BODY


async def with_aiohttp(host: str) -> None:
    import aiohttp

    middlewares: list[Any] = []
    if host == SERVICE:
        import quorate.aiohttp

        middlewares.append(quorate.aiohttp.Middleware(quorate.AsyncClient(caller="bench")))
    async with aiohttp.ClientSession(middlewares=middlewares) as http:
        for url in urls(host):
            async with http.get(url) as response:
                assert await response.read() == BODY


LIBRARIES = {"requests": with_requests, "httpx": with_httpx, "aiohttp": with_aiohttp}


@contextmanager
def caller(library: str, host: str) -> Iterator[Callable[[], float]]:
    with python(__file__, library, host, stdin=PIPE, stdout=PIPE) as process:

        def measure() -> float:
            assert process.stdout
            print(file=process.stdin, flush=True)
            return float(process.stdout.readline())

        yield measure


def main() -> None:
    import quorate

    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Instance)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    address = f"127.0.0.1:{server.server_address[1]}"
    with quorate.Client() as client, client.register(SERVICE, address):
        for library in LIBRARIES:
            with caller(library, SERVICE) as ours, caller(library, address) as bare:
                compare(f"call by name: {library}", ours, bare)


if __name__ == "__main__":
    if sys.argv[1:]:
        asyncio.run(LIBRARIES[sys.argv[1]](sys.argv[2]))
    else:
        main()
