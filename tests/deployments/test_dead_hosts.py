"""A dead host costs a caller as many attempts with 16 workers as with 1."""

import contextlib
from collections import Counter

import httpx
import pytest
import quorate.httpx
from servers import TIMEOUT
from web_hosts import Cluster, Gunicorn, Pm2, Uvicorn, Uwsgi

#: Hosts take turns and a breaker stays open, so that the cost depends on neither chance nor time.
BALANCER = {"slow_start_window_ms": 0, "panic_threshold": 0, "breaker_backoff_ms": 60_000}
CALLS = 40


class Counting(httpx.HTTPTransport):
    """Counts the attempts at each address, and waits long only for the living host."""

    def __init__(self, living):
        super().__init__()
        self.living, self.attempts = living, Counter()

    def handle_request(self, request):
        address = request.url.netloc.decode()
        self.attempts[address] += 1
        request.extensions["timeout"] = {"read": TIMEOUT if address == self.living.address else 0.02}
        return super().handle_request(request)


@pytest.mark.parametrize("kinds", [(Gunicorn, Uvicorn, Uwsgi), (Cluster, Pm2)], ids=["python", "node"])
def test_cost(shop, kinds, draw, table):
    kind = draw.choice(kinds)
    living, small, large = (kind(shop).start(size) for size in (2, 1, 16))
    for fault in (kind.freeze, kind.kill):
        counting = Counting(living)
        with (
            quorate.Client(shop.endpoints, algorithm="weighted_round_robin", balancer=BALANCER) as client,
            httpx.Client(transport=quorate.httpx.Transport(client, counting), timeout=TIMEOUT) as http,
        ):
            client.discover(kind.service)
            for host in (small, large):
                fault(host)
            for _ in range(CALLS):
                with contextlib.suppress(httpx.ReadTimeout):
                    http.get(f"http://{kind.service}/echo").raise_for_status()
        costs = [counting.attempts[host.address] for host in (small, large)]
        step = f"{kind.__name__.lower()}, {fault.__name__}"
        table.costs[step] = costs
        assert 0 < costs[0] == costs[1], step
    living.listing.assert_gone_within_ttl(small, large)
