"""Hedged requests in the asynchronous HTTP adapters."""

import asyncio
import queue

import aiohttp
import httpx
import pytest
from http_support import Aiohttp, AsyncHttpx, Httpx, apply_policy, provide, response, stack
from servers import TIMEOUT, until

__all__ = ["provide", "stack"]

#: The calls after which a route has a delay.
WARM = 16


class Late:
    """A warm route, whose further requests each wait for the test to give them a status."""

    def __init__(self, library, provide, client, name, stack, method="PUT"):
        self.library, self.method, self.url = library, method, f"http://{name}/"
        self.held, self.is_warm = queue.SimpleQueue(), False
        self.providers = [provide(self.respond) for _ in range(3)]
        until("all are listed", lambda: len(client.discover(name).instances) == 3)
        until("the caller knows them", lambda: len(library.run(library.client.discover, name).instances) == 3)
        for _ in range(WARM):
            library.call(method, self.url, content=b"x")
        self.is_warm, self.stack = True, stack

    def respond(self, request):
        if not self.is_warm:
            return response()
        statuses = queue.SimpleQueue()
        self.stack.callback(statuses.put, 200)
        self.held.put(statuses)
        return response(statuses.get(), request.body)

    def start(self):
        return asyncio.ensure_future(self.library.send(self.method, self.url, "all", TIMEOUT, content=b"x"))

    async def attempt(self, timeout=TIMEOUT):
        return await asyncio.to_thread(self.held.get, timeout=timeout)


@pytest.fixture(params=[AsyncHttpx, Aiohttp])
def late(request, provide, client, server, name, stack):
    def make(method="PUT", **options):
        library = stack.enter_context(request.param(server, retries=1, **options))
        return Late(library, provide, client, name, stack, method)

    return make


async def no_task_is_left():
    others = asyncio.all_tasks() - {asyncio.current_task()}
    assert not others or not (await asyncio.wait(others, timeout=TIMEOUT))[1]


@pytest.mark.parametrize(
    ("responses", "expected"),
    [
        ([(1, 201)], 201),
        ([(0, 202)], 202),
        ([(1, 500), (0, 202)], 202),
        ([(0, 500), (1, 201)], 201),
        ([(0, 500), (1, 500)], 500),
    ],
)
def test_the_first_good_response_wins_or_else_the_last(late, responses, expected):
    route = late(hedge=True)

    async def run():
        call = route.start()
        attempts = [await route.attempt(), await route.attempt()]
        for index, status in responses:
            attempts[index].put(status)
        result = await call
        assert (result.status, result.body, set(result.urls)) == (expected, b"x", {route.url})
        await no_task_is_left()
        if len(responses) == 1:
            # A provider reads its connection only between requests.
            attempts[1 - responses[0][0]].put(200)
            closed = lambda: any(provider.disconnected.is_set() for provider in route.providers)  # noqa: E731
            await asyncio.to_thread(until, "the loser's connection is closed", closed)

    route.library.run(run)
    assert route.held.empty()


def test_a_cancelled_call_ends_both_attempts(late, server, name):
    apply_policy(server, name, call={"hedge": True})
    route = late()

    async def run():
        call = route.start()
        await route.attempt(), await route.attempt()
        call.cancel()
        with pytest.raises(asyncio.CancelledError):
            await call
        await no_task_is_left()

    route.library.run(run)


@pytest.mark.parametrize(
    ("method", "hedge", "policy"), [("POST", True, {}), ("PUT", False, {}), ("PUT", True, {"hedge": False})]
)
def test_only_a_call_that_may_run_twice_is_hedged_and_only_on_request(late, server, name, method, hedge, policy):
    apply_policy(server, name, call={"attempts": 2, **policy})
    route = late(method, hedge=hedge)

    async def run():
        call = route.start()
        first = await route.attempt()
        with pytest.raises(queue.Empty):
            await route.attempt(0.2)
        first.put(202)
        assert (await call).status == 202

    route.library.run(run)


def test_an_adapter_that_cannot_hedge_says_so(provide, server, name, stack, caplog):
    apply_policy(server, name, call={"hedge": True})
    provide(lambda _: response())
    library = stack.enter_context(Httpx(server))
    for _ in range(2):
        library.call("GET", f"http://{name}/")
    assert until("the warning is logged", lambda: caplog.text.count("cannot hedge")) == 1


def test_aiohttps_total_timeout_ends_a_race_as_a_timeout(provide, client, server, name, stack):
    route = Late(stack.enter_context(Aiohttp(server, hedge=True)), provide, client, name, stack)

    async def run():
        # The tasks are cancelled in a random order.
        for _ in range(5):
            with pytest.raises(asyncio.TimeoutError):
                await route.library.session.put(route.url, timeout=aiohttp.ClientTimeout(total=0.15))
        await no_task_is_left()

    route.library.run(run)


def test_a_copy_that_loses_in_the_queue_of_httpxs_pool_is_never_sent(provide, client, server, name, stack):
    pool = httpx.AsyncHTTPTransport(limits=httpx.Limits(max_connections=1))
    route = Late(stack.enter_context(AsyncHttpx(server, hedge=True, wrapped=pool)), provide, client, name, stack)

    async def run():
        call = route.start()
        first = await route.attempt()
        await asyncio.to_thread(until, "the copy waits", lambda: len(pool._pool._requests) == 2)
        first.put(200)
        assert (await call).status == 200
        await no_task_is_left()
        assert route.held.empty() and all(connection.is_idle() for connection in pool._pool.connections)

    route.library.run(run)
