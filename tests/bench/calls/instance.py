"""An HTTP instance whose responses state its condition. SIGUSR1 makes it slow, and SIGUSR2 makes it return 503.
After SIGALRM, its latencies have a heavy tail. After SIGHUP, it is overloaded, and works on one request at a time.

Arguments: HOST:PORT, and the seconds per request when healthy, slow and overloaded. A fault also affects health checks.
The path /count returns the number of requests since the signal.
"""

import asyncio
import contextlib
import random
import signal
import sys


async def main(address, healthy, slow, overloaded):
    loop, generator = asyncio.get_running_loop(), random.Random(address)
    response, count, busy_until = ("200 OK", "healthy", lambda: float(healthy)), 0, 0

    def respond_with(*changed):
        nonlocal response, count
        response, count = changed, 0

    def queued():
        """An abandoned request keeps its place in the queue, as in most servers."""
        nonlocal busy_until
        busy_until = max(busy_until, loop.time()) + float(overloaded)
        return busy_until - loop.time()

    async def serve(reader, writer):
        nonlocal count
        with contextlib.closing(writer), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while request := await reader.readuntil(b"\r\n\r\n"):
                status, body, delay = response
                if request.startswith(b"GET /count "):
                    body = str(count)
                else:
                    count += 1
                    await asyncio.sleep(delay())
                writer.write(f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

    for number, *changed in [
        (signal.SIGUSR1, "200 OK", "slow", lambda: float(slow)),
        (signal.SIGUSR2, "503 Service Unavailable", "failing", lambda: 0),
        (signal.SIGALRM, "200 OK", "healthy", lambda: float(healthy) * generator.paretovariate(1.5)),
        (signal.SIGHUP, "200 OK", "healthy", queued),
    ]:
        loop.add_signal_handler(number, respond_with, *changed)
    # While the process is stopped, the kernel must go on accepting: a connect timeout is a different fault.
    server = await asyncio.start_server(serve, *address.split(":"), backlog=4096)
    await server.serve_forever()


asyncio.run(main(*sys.argv[1:]))
