"""Restarts the replicas of a service in turn while a caller sends POSTs, and counts the POSTs that are lost.

The service registers as `shop`, and stops at SIGTERM. It responds to `POST /orders` with its process id, a space and
the request's body.
"""

import collections
import itertools
import threading
from concurrent.futures import ThreadPoolExecutor

import quorate
import quorate.requests
import requests
from servers import TIMEOUT

THREADS = 8
#: A new replica has joined once it has served this many calls, so the caller has open connections to it.
WARM = 20


class Caller:
    """Sends POSTs without a pause, on connections that it keeps open. No adapter repeats a POST that was sent."""

    def __init__(self, client):
        self.client, self.stopping, self.orders = client, threading.Event(), itertools.count()
        #: The number of responses by process id, and the error of each POST that got none.
        self.served, self.lost, self.lock = collections.Counter(), [], threading.Lock()

    def run(self):
        with requests.Session() as session:
            session.trust_env = False
            session.mount("http://", quorate.requests.Adapter(self.client))
            while not self.stopping.is_set():
                self.post(session, str(next(self.orders)))

    def post(self, session, order):
        try:
            response = session.post("http://shop/orders", data=order, timeout=TIMEOUT)
        except (requests.RequestException, quorate.QuorateError) as error:
            self.lost.append(repr(error))
            return
        pid, _, body = response.text.partition(" ")
        if (response.status_code, body) != (200, order):
            self.lost.append(f"{response.status_code} {response.text}")
            return
        with self.lock:
            self.served[int(pid)] += 1


def lost_posts(servers, command, restarts, env=None, exit_codes=(0,)):
    """Runs `command` twice, with QUORATE_ENDPOINTS and `env`. Returns the errors of the POSTs that were lost."""
    server, numbers = servers.start("serve"), itertools.count()
    client = servers.enter_context(quorate.Client(server.client, request_timeout=TIMEOUT))
    caller = Caller(client)
    env = {"QUORATE_ENDPOINTS": server.client, **(env or {})}

    def start():
        return servers.spawn(f"shop-{next(numbers)}", *command, env=env)

    def warm_up(replica):
        replica.until("the replica serves calls", lambda: caller.served[replica.process.pid] >= WARM, timeout=300)

    replicas = collections.deque([start(), start()])
    replicas[0].until(
        "a replica is up", lambda: any(each.status == "up" for each in client.discover("shop").instances), timeout=300
    )
    with ThreadPoolExecutor(THREADS) as pool:
        calling = [pool.submit(caller.run) for _ in range(THREADS)]
        try:
            warm_up(replicas[0])
            warm_up(replicas[1])
            for _ in range(restarts):
                assert replicas.popleft().stop() in exit_codes
                replicas.append(start())
                warm_up(replicas[-1])
        finally:
            caller.stopping.set()
    for thread in calling:
        thread.result()
    print(f"{restarts} restarts: {caller.served.total()} POSTs served, {len(caller.lost)} lost")
    return caller.lost
