"""Calls with a key, while the workers of their partitions come and go."""

import socket
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, wait

import httpx
import quorate
import quorate.httpx
from servers import ROOT, TIMEOUT, until


def by_last_segment(client):
    transport = quorate.httpx.Transport(client, labels=lambda sent: {"quorate.hash": sent.url.path.split("/")[-1]})
    return httpx.Client(transport=transport, timeout=TIMEOUT)


def test_the_carts_lose_no_post_in_a_join_and_a_stop(servers):
    server, added, done = servers.start("serve"), Counter(), threading.Event()

    def start():
        address = servers.address()
        command = [sys.executable, "-m", "uvicorn", "--app-dir", ROOT / "examples/carts", "carts:app"]
        variables = {"QUORATE_ENDPOINTS": server.url, "ADDRESS": address}
        return servers.spawn(address, *command, "--port", address.split(":")[1], env=variables), address

    def shares():
        with_each_key = (client.pick("carts", hash=number) for number in range(64))
        return sorted(Counter(pick.address for pick in with_each_key).values())

    def call(users):
        with by_last_segment(client) as http:
            while not done.wait(0.05):
                for user in users:
                    added[user] += 1
                    assert http.post(f"http://carts/carts/{user}").raise_for_status().json() == added[user]

    def await_shares(*expected):
        until(f"the shares are {expected}", lambda: tuple(shares()) == expected, ignoring=quorate.NoEndpointsError)

    def await_calls():
        before = added.copy()
        until("more calls", lambda: all(added[user] > before[user] + 1 for user in "abcdefgh") or callers[0].done())

    with quorate.Client(server.client) as client, ThreadPoolExecutor(5) as pool:
        client.discover("carts")
        first, address = start()
        await_shares(64)
        first.until("it listens", lambda: "Uvicorn running" in first.output())
        callers = [pool.submit(call, users) for users in ("ab", "cd", "ef", "gh")]
        try:
            await_calls()
            _, second = start()
            await_shares(32, 32)
            await_calls()
            # As in a slow handover, this call is at the next owner long before its partition.
            user = next(user for user in "ijklmnop" if client.pick("carts", hash=user).address == address)
            early = pool.submit(httpx.post, f"http://{second}/carts/{user}", timeout=TIMEOUT)
            assert wait([early], timeout=1.5).not_done
            # uvicorn closes its port at once, and ends the lifespan only after this unfinished request.
            with socket.create_connection(address.split(":")) as slow:
                slow.sendall(b"POST /carts/slow HTTP/1.1\r\nHost: carts\r\nContent-Length: 1\r\n\r\n")
                first.process.terminate()
                await_shares(64)
            first.process.wait(TIMEOUT)
            assert early.result().raise_for_status().json() == 1
            await_calls()
        finally:
            done.set()
            for caller in callers:
                caller.result()
