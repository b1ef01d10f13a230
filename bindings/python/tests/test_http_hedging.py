"""Hedged requests in the HTTP adapters."""

import asyncio
import contextvars
import queue
import signal
import threading

import aiohttp
import httpx
import httpx2
import pytest
import quorate
import quorate.httpx2
from http_support import Aiohttp, AsyncHttpx, Httpx, Requests, apply_policy, provide, response, stack
from servers import TIMEOUT, until

__all__ = ["provide", "stack"]

#: The calls after which a route has a delay.
WARM = 16


class Httpx2(Httpx):
    def open(self, **options):
        self.session = self.enter_context(httpx2.Client(transport=quorate.httpx2.Transport(self.client, **options)))

    def stream(self, method, url, timeout, **options):
        return self.session.stream(method, url, timeout=timeout, **options)


class Late:
    """A warm route, whose further requests each wait for the test to give them a status."""

    def __init__(self, library, provide, client, name, stack, method="GET"):
        self.library, self.method, self.url = library, method, f"http://{name}/"
        self.held, self.requests, self.is_warm = queue.SimpleQueue(), [], False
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
        self.requests.append(request)
        self.held.put(statuses)
        return response(statuses.get(), request.body)

    def send(self, timeout=TIMEOUT):
        return self.library.send(self.method, self.url, "all", timeout, content=b"x")

    def start(self):
        return asyncio.ensure_future(self.send() if self.library.is_async else asyncio.to_thread(self.send))

    async def attempt(self, timeout=TIMEOUT):
        return await asyncio.to_thread(self.held.get, timeout=timeout)


@pytest.fixture(params=[AsyncHttpx, Aiohttp, Httpx, Httpx2])
def late(request, provide, client, server, name, stack):
    def make(method="GET", **options):
        library = stack.enter_context(request.param(server, retries=1, **options))
        return Late(library, provide, client, name, stack, method)

    return make


blocking = pytest.mark.parametrize("late", [Httpx, Httpx2], indirect=True)


def no_thread_is_left():
    until("the threads end", lambda: all(thread.name != "quorate-hedge" for thread in threading.enumerate()))


async def no_task_is_left():
    no_thread_is_left()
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


@pytest.mark.parametrize("late", [AsyncHttpx, Aiohttp], indirect=True)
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
    ("method", "hedge", "policy"), [("PUT", True, {}), ("GET", False, {}), ("GET", True, {"hedge": False})]
)
def test_only_a_read_is_hedged_and_only_on_request(late, server, name, method, hedge, policy):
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
    library = stack.enter_context(Requests(server))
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


def answer(route, index, action=lambda statuses: statuses.put(200)):
    """Waits in a thread for both attempts of the next call, and then acts on one."""

    def run():
        action([route.held.get(timeout=TIMEOUT) for _ in range(2)][index])

    threading.Thread(target=run, daemon=True).start()


@blocking
@pytest.mark.parametrize("winner", [0, 1])
def test_only_a_first_attempt_that_loses_counts_against_its_instance(late, name, winner):
    balancer = {"slow_start_window_ms": 0, "breaker_consecutive_failures": 1, "breaker_backoff_ms": 60_000}
    route = late(hedge=True, settings={"algorithm": "weighted_round_robin", "balancer": balancer})
    # The copy has had the time to be overdue too.
    answer(route, winner, lambda statuses: threading.Timer(0.3, statuses.put, [200]).start())
    assert route.send().status == 200
    no_thread_is_left()
    assert len({route.library.client.pick(name).address for _ in range(12)}) == 3 - winner
    assert route.held.empty()


@blocking
def test_an_exception_from_a_signal_handler_ends_both_attempts(late, stack):
    def interrupt(*_):
        raise TimeoutError

    route = late(hedge=True)
    stack.callback(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, interrupt))
    answer(route, 0, lambda _: signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1))
    with pytest.raises(TimeoutError):
        route.send(timeout=2 * TIMEOUT)
    no_thread_is_left()
    assert route.held.empty()


@blocking
def test_the_callers_timeout_ends_both_attempts(late):
    route = late(hedge=True)
    with pytest.raises((httpx.ReadTimeout, httpx2.ReadTimeout)):
        route.send(timeout=1)
    no_thread_is_left()
    assert len(route.requests) == 2


def test_blocking_attempts_run_in_the_callers_context(provide, client, server, name, stack):
    variable, seen = contextvars.ContextVar("variable", default=None), []
    route = Late(stack.enter_context(Httpx(server, hedge=True)), provide, client, name, stack)

    def trace(event, _):
        if event == "http11.send_request_headers.started":
            seen.append(variable.get())

    answer(route, 1)
    variable.set("own")
    with quorate.call_context(lane="blue"):
        route.library.session.get(route.url, extensions={"trace": trace})
    no_thread_is_left()
    assert seen == ["own"] * 2 and [request.header("baggage") for request in route.requests] == ["lane=blue"] * 2


def test_a_blocking_copy_that_loses_in_the_queue_of_the_pool_is_never_sent(provide, client, server, name, stack):
    pool = httpx.HTTPTransport(limits=httpx.Limits(max_connections=1))
    route = Late(stack.enter_context(Httpx(server, hedge=True, wrapped=pool)), provide, client, name, stack)

    async def run():
        call = route.start()
        first = await route.attempt()
        await asyncio.to_thread(until, "the copy waits", lambda: len(pool._pool._requests) == 2)
        first.put(200)
        assert (await call).status == 200
        await no_task_is_left()
        assert route.held.empty() and all(connection.is_idle() for connection in pool._pool.connections)

    route.library.run(run)


STUBBORN = """
import os, sys, threading
import httpx, quorate, quorate._hedge, quorate.httpx

_, server, url = sys.argv
quorate._hedge.MAX_THREADS, hangs = 3, []

def respond(request):
    if hangs and hangs.pop():
        threading.Event().wait()
    return httpx.Response(200, text=threading.current_thread().name)

def call(*script):
    for thread in threading.enumerate():
        if thread.name == "quorate-hedge":
            thread.join(0.2)
    hangs[:] = script
    print(web.get(url).text, flush=True)

def warm():
    for _ in range(16):
        web.get(url)

web = httpx.Client(transport=quorate.httpx.Transport(quorate.Client(server), httpx.MockTransport(respond), hedge=True))
warm(), call(True), call(True)
quorate._hedge.MAX_THREADS = 2
call()
if os.fork():
    os.wait()
else:
    warm(), call(True)
"""


def test_losers_that_cannot_be_aborted_are_bounded_and_hinder_neither_fork_nor_exit(provide, program, server, name):
    for _ in range(4):
        provide(lambda _: response())
    code, output, errors = program(STUBBORN, server.client, f"http://{name}/").end(120)
    assert (code, output.split()) == (0, ["quorate-hedge", "quorate-hedge", "MainThread", "quorate-hedge"]), errors
