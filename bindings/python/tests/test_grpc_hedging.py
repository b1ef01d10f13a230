"""Hedged calls in `quorate.grpc`, against real grpcio servers."""

import asyncio
import queue
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple
from unittest.mock import Mock

import grpc
import pytest
import quorate
from http_support import apply_policy, stack
from servers import TIMEOUT, until

from bindings.python.tests.test_grpc import LENIENT, STRICT, Provider, Side, interceptors, pytestmark

__all__ = ["pytestmark", "stack"]

#: The calls after which a method has a delay.
WARM = 16


class Held(NamedTuple):
    """An attempt whose handler waits for a script."""

    scripts: queue.SimpleQueue
    ended: threading.Event
    metadata: dict
    address: str


class Holding(Provider):
    def __init__(self, held):
        super().__init__()
        self.held = held

    def perform(self, requests, context):
        if (script := next(requests)) == b"hold":
            attempt = Held(queue.SimpleQueue(), threading.Event(), dict(context.invocation_metadata()), self.address)
            context.add_callback(lambda: (attempt.ended.set(), attempt.scripts.put("")))
            self.held.put(attempt)
            script = attempt.scripts.get().encode()
        return super().perform([script], context)


class Late:
    """A warm channel to three instances, called in one of grpcio's three ways."""

    def __init__(self, way, stack, client, server, name, balancer=LENIENT, is_intercepted=False, **options):
        self.way, self.held = way, queue.SimpleQueue()
        self.side = side = Side(way == "asyncio", stack, server, name)
        self.threads = stack.enter_context(ThreadPoolExecutor(1))
        for _ in range(3):
            stack.callback((provider := Holding(self.held)).stop)
            stack.enter_context(client.register(name, provider.address))
        options = {"idempotent": True, "labels": {"quorate.safe_to_race": "true"}, "retries": 1, **options}
        self.channel = side.channel(balancer, interceptors=interceptors(side) if is_intercepted else (), **options)
        until("the caller knows them", lambda: len(side.run(side.client.discover, name).instances) == 3)
        self.warm()

    def warm(self):
        for _ in range(WARM):
            assert self.side.call(self.channel) == ["ok"]

    def start(self, kind="unary_unary", timeout=TIMEOUT):
        if self.way != "with_call" or kind != "unary_unary":
            return self.side.start(self.channel, kind, "hold", timeout)
        method = self.channel.unary_unary(f"/t.T/{kind}", str.encode, bytes.decode)

        def call():
            with quorate.call_context(lane="blue"):
                response, self.call = method.with_call("hold", timeout)
            return response

        return self.threads.submit(call)

    def attempt(self, timeout=TIMEOUT):
        return self.side.run(asyncio.to_thread, self.held.get, timeout=timeout)

    def have_ended(self, attempts):
        self.side.until("the attempts end", lambda: all(attempt.ended.is_set() for attempt in attempts))
        assert self.held.empty()

    def pause(self, seconds):
        with pytest.raises(queue.Empty):
            self.attempt(seconds)


@pytest.fixture(params=["with_call", "future", "asyncio"])
def late(request, stack, client, server, name):
    return lambda **options: Late(request.param, stack, client, server, name, **options)


@pytest.mark.parametrize(
    ("scripts", "expected"),
    [
        ([(1, "copy")], "copy"),
        ([(0, "first")], "first"),
        ([(1, "NOT_FOUND")], "NOT_FOUND"),
        ([(1, "INTERNAL"), (0, "first")], "first"),
        ([(0, "INTERNAL"), (1, "copy")], "copy"),
        ([(1, "INTERNAL"), (0, "UNKNOWN")], "UNKNOWN"),
    ],
)
def test_the_first_good_response_wins_or_else_the_last(late, scripts, expected):
    route = late(hedge=True)
    call = route.start()
    attempts = [route.attempt(), route.attempt()]
    for index, script in scripts:
        attempts[index].scripts.put(script)
        route.pause(0.2)
    assert route.side.finish(call) == [expected]
    route.have_ended(attempts)


def test_a_failed_attempt_is_retried_beside_the_other(late):
    route = late(hedge=True, retries=2)
    call = route.start()
    attempts = [route.attempt(), route.attempt()]
    attempts[1].scripts.put("INTERNAL")
    route.attempt().scripts.put("retry")
    assert route.side.finish(call) == ["retry"]
    route.have_ended(attempts)


@pytest.mark.parametrize("is_intercepted", [False, True])
def test_the_copy_has_the_callers_context_and_the_call_has_the_winners_metadata(late, is_intercepted):
    route = late(hedge=True, is_intercepted=is_intercepted)
    with quorate.call_context(lane="blue"):
        call = route.start()
    first, copy = route.attempt(), route.attempt()
    assert first.metadata == copy.metadata and copy.metadata["baggage"] == "lane=blue"
    copy.scripts.put("head copy k=v")
    assert route.side.finish(call) == ["copy"]
    call, run = getattr(route, "call", call), route.side.run
    assert (run(call.code), tuple(run(call.trailing_metadata))) == (grpc.StatusCode.OK, (("k", "v"),))
    assert tuple(run(call.initial_metadata)) == (("x-user", "anna"),) * is_intercepted


@pytest.mark.parametrize("winner", [0, 1])
def test_only_a_first_attempt_that_loses_counts_against_its_instance(late, name, winner):
    route = late(hedge=True, balancer=STRICT)
    pool = route.channel._pool
    pool.acquire = acquire = Mock(wraps=pool.acquire)
    call = route.start()
    attempts = [route.attempt(), route.attempt()]
    # On a busy machine, the copy can arrive first.
    attempts.sort(key=lambda attempt: attempt.address != acquire.call_args_list[0].args[0])
    # The copy has had the time to be overdue too.
    route.pause(0.3)
    attempts[winner].scripts.put("ok")
    assert route.side.finish(call) == ["ok"]
    connections = pool._connections.values()
    route.side.until("both are reported", lambda: not any(connection.users for connection in connections))
    assert len({route.side.client.pick(name).address for _ in range(12)}) == 3 - winner


def test_one_deadline_covers_both_attempts(late):
    route = late(hedge=True)
    call = route.start(timeout=1)
    attempts = [route.attempt(), route.attempt()]
    assert route.side.finish(call) == ["DEADLINE_EXCEEDED"]
    route.have_ended(attempts)


def test_closing_the_channel_ends_both_attempts(late):
    route = late(hedge=True)
    call = route.start(timeout=None)
    attempts = [route.attempt(), route.attempt()]
    route.side.run(route.channel.close)
    assert route.side.finish(call) in (["CANCELLED"], [asyncio.CancelledError])
    route.have_ended(attempts)


@pytest.mark.parametrize("late", ["future", "asyncio"], indirect=True)
def test_a_cancelled_call_ends_both_attempts(late, server, name):
    apply_policy(server, name, call={"hedge": True})
    route = late()
    call = route.start(timeout=None)
    attempts = [route.attempt(), route.attempt()]
    assert call.cancel() and call.cancelled()
    route.have_ended(attempts)


@pytest.mark.parametrize("late", ["with_call"], indirect=True)
def test_an_exception_from_a_signal_handler_ends_both_attempts(late, stack):
    def interrupt(*_):
        raise TimeoutError

    def send_signal():
        attempts = [route.held.get(timeout=TIMEOUT) for _ in range(2)]
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        return attempts

    route = late(hedge=True)
    stack.callback(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, interrupt))
    attempts = route.threads.submit(send_signal)
    with pytest.raises(TimeoutError):
        route.channel.unary_unary("/t.T/unary_unary")(b"hold", 2 * TIMEOUT)
    route.have_ended(attempts.result())


def test_the_callers_mistakes_end_a_hedged_call_like_any_other(late):
    def results(route):
        yield route.side.call(route.channel, request=7), route.side.call(route.channel, decode=int)
        yield route.side.call(route.channel, metadata=(("x", 7),))
        if not route.side.is_async:
            for arguments in [(7, TIMEOUT), ("ok", TIMEOUT, (("x", 7),)), ("ok", TIMEOUT), ("ok", -1)]:
                with pytest.raises(Exception) as caught:  # noqa: B017
                    route.channel.unary_unary("/t.T/unary_unary", str.encode, int)(*arguments)
                yield caught.value.code() if isinstance(caught.value, grpc.RpcError) else caught.type

    route = late(hedge=True)
    hedged, route.channel = list(results(route)), route.side.channel(idempotent=True, retries=1)
    route.warm()
    assert hedged == list(results(route))


@pytest.mark.parametrize(
    ("kind", "options", "policy"),
    [
        ("unary_unary", {}, {}),
        ("unary_unary", {"hedge": True}, {"hedge": False}),
        ("unary_unary", {"labels": None}, {"hedge": True}),
        ("unary_stream", {}, {"hedge": True}),
        ("stream_unary", {}, {"hedge": True, "retry_on": ["timeout"]}),
    ],
)
def test_only_a_marked_unary_call_is_hedged_and_only_on_request(late, server, name, kind, options, policy, caplog):
    apply_policy(server, name, call={"attempts": 2, **policy})
    route = late(**options)
    call = route.start(kind)
    first = route.attempt()
    route.pause(0.3)
    first.scripts.put("first")
    assert route.side.finish(call, kind) == ["first"]
    assert "cannot hedge" not in caplog.text
