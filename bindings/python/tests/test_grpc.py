"""`quorate.grpc` against real grpcio servers: the same calls as through a bare channel, then policies and faults."""

import asyncio
import contextlib
import inspect
import json
import queue
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
import quorate
import quorate.grpc
from grpc import StatusCode, aio
from http_support import apply_policy, stack
from servers import TIMEOUT, run, until

__all__ = ["stack"]

pytestmark = pytest.mark.filterwarnings(
    "error::pytest.PytestUnhandledThreadExceptionWarning", "error::pytest.PytestUnraisableExceptionWarning"
)
KINDS = ["unary_unary", "unary_stream", "stream_unary", "stream_stream"]
#: Instances take turns, whatever they have done.
LENIENT = {"slow_start_window_ms": 0, "breaker_consecutive_failures": 1000}
STRICT = {**LENIENT, "breaker_consecutive_failures": 1, "breaker_backoff_ms": 60_000}
RELAYED = "failed to connect to all addresses; last error: UNKNOWN: ipv4:127.0.0.1:1: Connection refused"


class Provider(grpc.GenericRpcHandler):
    """Performs the words of its `script`, or else those of the requests."""

    def __init__(self, script=None, address="127.0.0.1:0", credentials=None):
        self.script, self.received, self.hung = script, [], queue.Queue()
        self.server = server = grpc.server(ThreadPoolExecutor(16), [self])
        port = server.add_secure_port(address, credentials) if credentials else server.add_insecure_port(address)
        self.address = f"{address.partition(':')[0]}:{port}"
        server.start()

    def stop(self):
        self.server.stop(None).wait()

    def service(self, details):
        self.received.append(dict(details.invocation_metadata))
        if details.method.endswith("stream"):
            return grpc.stream_stream_rpc_method_handler(self.perform)
        return grpc.stream_unary_rpc_method_handler(lambda *call: b" ".join(self.perform(*call)))

    def perform(self, requests, context):
        for word in (word for request in requests for word in (self.script or request.decode()).split()):
            if word == "head":
                context.send_initial_metadata([pair for pair in context.invocation_metadata() if pair[0][0] == "x"])
            elif word == "hang":
                self.hung.put(ended := threading.Event())
                if context.add_callback(ended.set):
                    ended.wait()
            elif word == "peer":
                yield context.peer().encode()
            elif "=" in word:
                context.set_trailing_metadata([tuple(word.split("="))])
            elif word.isupper():
                # grpc.aio replaces the status with INTERNAL if it arrives during a write.
                list(requests)
                context.abort(StatusCode[word], RELAYED)
            else:
                yield word.encode()


@pytest.fixture
def provide(stack, client, name):
    def start(*arguments, version="", **options):
        provider = Provider(*arguments, **options)
        stack.callback(provider.stop)
        provider.registration = stack.enter_context(client.register(name, provider.address, version=version))
        return provider

    return start


class Side:
    """One blocking interface to both kinds of channel."""

    def __init__(self, is_async, stack, server, name):
        self.is_async, self.stack, self.server, self.name = is_async, stack, server, name
        self.loop = stack.enter_context(contextlib.closing(asyncio.new_event_loop()))
        stack.callback(self.run, self.loop.shutdown_asyncgens)

    def run(self, function, *arguments, **options):
        async def inside():
            result = function(*arguments, **options)
            return await result if inspect.iscoroutine(result) else result

        return self.loop.run_until_complete(inside())

    def until(self, what, check):
        return self.run(asyncio.to_thread, until, what, check)

    def open(self, create, *arguments, interceptors=(), **options):
        if interceptors and self.is_async:
            options["interceptors"], interceptors = interceptors, ()
        opened = self.run(create, *arguments, **options)
        self.stack.callback(self.run, opened.close)
        return grpc.intercept_channel(opened, *interceptors) if interceptors else opened

    def bare(self, address, **options):
        return self.open((aio if self.is_async else grpc).insecure_channel, address, **options)

    def channel(self, balancer=LENIENT, **options):
        settings = {
            "caller": "web",
            "algorithm": "weighted_round_robin",
            "balancer": balancer,
            "request_timeout": TIMEOUT,
        }
        self.client = self.open(
            quorate.AsyncClient if self.is_async else quorate.Client, self.server.client, **settings
        )
        return self.open(
            quorate.grpc.AsyncChannel if self.is_async else quorate.grpc.Channel, self.client, self.name, **options
        )

    def start(self, channel, kind, request, timeout=TIMEOUT, decode=bytes.decode, **options):
        # As a generated stub does; other channels have broken on the last argument (public/sonora#66).
        method = getattr(channel, kind)(
            f"/t.T/{kind}", request_serializer=str.encode, response_deserializer=decode, _registered_method=True
        )
        assert isinstance(
            method, getattr(aio if self.is_async else grpc, f"{kind.title().replace('_', '')}MultiCallable")
        )
        if kind.startswith("stream") and isinstance(request, str):
            request = iter([request])
        return self.run(getattr(method, "future", method), request, timeout=timeout, **options)

    def read(self, call):
        return self.run(call.read) if self.is_async else next(call, aio.EOF)

    def finish(self, call, kind="unary_unary"):
        """The responses, and then the error's code or type."""
        got = []
        try:
            if kind.endswith("unary"):
                return [self.run(asyncio.wait_for, call, None) if self.is_async else call.result()]
            while (message := self.read(call)) is not aio.EOF:
                got.append(message)
        except grpc.RpcError as error:
            assert isinstance(error, aio.AioRpcError if self.is_async else grpc.Call)
            got.append(error.code().name)
        except (asyncio.CancelledError, grpc.FutureCancelledError, TypeError, ValueError) as error:
            got.append(type(error))
        return got

    def call(self, channel, kind="unary_unary", request="ok", **options):
        try:
            return self.finish(self.start(channel, kind, request, **options), kind)
        except (grpc.RpcError, aio.UsageError, TypeError, ValueError) as error:
            return ["at once", error.code() if isinstance(error, grpc.RpcError) else type(error)]

    def ready(self, channel):
        return self.run(channel.channel_ready) if self.is_async else grpc.channel_ready_future(channel).result(TIMEOUT)


@pytest.fixture(params=["blocking", "asyncio"])
def side(request, stack, server, name):
    return Side(request.param == "asyncio", stack, server, name)


def interceptors(side, retries=0):
    """They add metadata, and repeat a unary call (grpc/grpc#32587)."""

    def intercept(_, proceed, details, request):
        details = details._replace(metadata=(*(details.metadata or ()), ("x-user", "anna")))
        for _ in range(retries):
            proceed(details, request).code()
        return proceed(details, request)

    async def intercept_async(_, proceed, details, request):
        details.metadata.add("x-user", "anna")
        for _ in range(retries):
            await (await proceed(details, request)).code()
        return await proceed(details, request)

    api, function = (aio, intercept_async) if side.is_async else (grpc, intercept)
    bases = {kind: getattr(api, f"{kind.title().replace('_', '')}ClientInterceptor") for kind in KINDS}
    return [type(kind, (base,), {f"intercept_{kind}": function})() for kind, base in bases.items()]


def broken():
    yield ""
    raise OSError


@pytest.mark.parametrize("is_intercepted", [False, True])
def test_calls_are_those_of_a_bare_channel(side, provide, is_intercepted):
    provider = provide()
    metadata = (("x-twice", "1"), ("x-twice", "2"), ("x-bin", b"\0\xff"))

    def observe(channel, kind, script):
        call, ended = side.start(channel, kind, script, metadata=metadata, compression=grpc.Compression.Gzip), []
        call.add_done_callback(ended.append)
        if "hang" in script:
            side.until("the handler runs", provider.hung.qsize)
            yield call.done(), call.cancel()
            side.until("the handler is cancelled", provider.hung.get().is_set)
        yield side.finish(call, kind)
        yield [side.run(ask) for ask in (call.code, call.details, call.done, call.cancelled, call.cancel)]
        yield tuple(side.run(call.trailing_metadata))
        # grpc.aio itself sometimes loses a stream's headers if the status follows at once.
        if not (side.is_async and kind.endswith("stream") and script == "head UNAVAILABLE"):
            yield tuple(side.run(call.initial_metadata))
        yield side.until("the callback runs", lambda: ended) == [call]

    def everything(channel):
        for kind in KINDS:
            for script in ("", "a b", "head a k=v", "k=v NOT_FOUND", "head UNAVAILABLE", "a INTERNAL", "hang"):
                yield kind, script, *observe(channel, kind, script)
            yield kind, side.call(channel, kind, timeout=-1)
            yield kind, side.call(channel, kind, decode=int)
            yield kind, side.call(channel, kind, broken() if kind.startswith("stream") else 7)
        # The status of such a call never arrives (open-telemetry/opentelemetry-python-contrib#5046).
        yield [side.call(channel, kind, metadata=(("x", 7),)) for kind in KINDS[:2]]
        if side.is_async:
            for kind in KINDS[2:]:
                call = side.start(channel, kind, None)
                yield side.run(call.wait_for_connection), side.run(call.write, "a"), side.run(call.write, "b")
                yield side.run(call.done_writing), side.finish(call, kind)
        else:
            response, call = channel.stream_unary("/t.T/m").with_call(iter([b"head", b"a"]), TIMEOUT, metadata)
            yield response, call.code(), call.initial_metadata(), channel.unary_unary("/t.T/m")(request=b"a")
            with pytest.raises(grpc.RpcError) as raised:
                channel.unary_unary("/t.T/m")(b"k=v ABORTED")
            yield raised.type, raised.value.code(), raised.value.trailing_metadata()
        call = side.start(channel, "unary_stream", "a hang")
        yield side.read(call), provider.hung.get().is_set()
        yield side.run(channel.close), side.run(call.code), side.call(channel)

    options = {"interceptors": interceptors(side) if is_intercepted else ()}
    expected = list(everything(side.bare(provider.address, **options)))
    for ours, bare in zip(everything(side.channel(**options)), expected, strict=True):
        assert ours == bare


def test_a_dropped_stream_is_cancelled(side, provide):
    provider = provide()
    call = side.start(side.channel(), "unary_stream", "a hang", timeout=None)
    assert side.read(call) == "a"
    ended = provider.hung.get()
    del call
    side.until("the handler is cancelled", ended.is_set)


def test_calls_pass_over_instances_without_a_connection(side, provide, client, name, nowhere, stack):
    provide()
    dying, silent = provide(), stack.enter_context(socket.create_server(("127.0.0.1", 0)))
    for address in (nowhere, f"127.0.0.1:{silent.getsockname()[1]}"):
        stack.enter_context(client.register(name, address))
    channel = side.channel(retries=0)
    assert [side.call(channel, kind) for kind in KINDS for _ in range(4)] == [["ok"]] * 16
    side.until("no thread watches a connection", lambda: "managed_target" not in str(threading.enumerate()))
    dying.server.stop(TIMEOUT).wait()
    assert [side.call(channel, kind) for kind in KINDS for _ in range(4)] == [["ok"]] * 16


@pytest.mark.parametrize(
    ("kind", "script", "idempotent", "attempts"),
    [
        ("unary_unary", "UNAVAILABLE", False, 1),
        ("unary_unary", "UNAVAILABLE", lambda path: path == "/t.T/unary_unary", 2),
        ("unary_unary", "head INTERNAL", True, 1),
        ("unary_unary", "quorate-refused=limited RESOURCE_EXHAUSTED", True, 1),
        ("unary_unary", "grpc-retry-pushback-ms=-1 UNAVAILABLE", True, 1),
        ("unary_stream", "RESOURCE_EXHAUSTED", True, 2),
        ("unary_stream", "a INTERNAL", True, 1),
        ("stream_unary", "INTERNAL", True, 1),
    ],
)
def test_only_safe_calls_are_retried(side, provide, kind, script, idempotent, attempts):
    providers, channel = [provide() for _ in range(3)], side.channel(idempotent=idempotent, retries=1)
    assert side.call(channel, kind, script, metadata=[("x", "1")])[-1] == script.split()[-1]
    assert sum(len(provider.received) for provider in providers) == attempts


def test_a_response_over_the_size_limit_is_not_requested_again(side, provide):
    providers = [provide() for _ in range(3)]
    channel = side.channel(idempotent=True, options=[("grpc.max_receive_message_length", 4)])
    assert side.call(channel, "unary_unary", "lengthy")[-1] == "RESOURCE_EXHAUSTED"
    assert sum(len(provider.received) for provider in providers) == 1


@pytest.mark.parametrize(
    ("script", "is_avoided"),
    [
        ("a INTERNAL", True),
        ("NOT_FOUND", False),
        ("grpc-retry-pushback-ms=60000 RESOURCE_EXHAUSTED", True),
        ("quorate-refused=limited RESOURCE_EXHAUSTED", False),
    ],
)
def test_a_failing_instance_is_avoided(side, provide, script, is_avoided):
    failing, _, channel = provide(script), provide(), side.channel(STRICT)
    for kind in KINDS * 2:
        side.call(channel, kind)
    assert (len(failing.received) == 1) == is_avoided


def test_a_policy_limits_the_wait_for_a_hung_instance(side, provide, server, name):
    providers = [provide(), provide()]
    whole = {"name": "whole", "match": {"labels": {"limit": ["whole"]}}, "call": {"timeout": "300ms"}}
    each = {"name": "each", "match": {"labels": {"limit": ["each"]}}, "call": {"try_timeout": "300ms"}}
    apply_policy(server, name, routes=[whole, each])
    channel = side.channel(idempotent=True)
    side.until("the policy is in force", lambda: side.client.policy(name))
    for kind in KINDS[:2]:
        with quorate.call_context(labels={"limit": "each"}):
            assert side.call(channel, kind, "hang", timeout=None) == ["DEADLINE_EXCEEDED"]
    side.until("both calls were at both instances", lambda: all(len(one.received) == 2 for one in providers))
    with quorate.call_context(labels={"limit": "whole"}):
        assert side.call(channel, "stream_stream", "a hang", timeout=None)[-1] == "DEADLINE_EXCEEDED"


def test_only_a_deadline_before_the_response_counts_against_the_instance(side, provide, name):
    provide()
    channel = side.channel(STRICT)
    side.ready(channel)
    side.call(channel, "stream_unary", broken())
    assert side.call(channel, "unary_stream", "a hang", timeout=1) == ["a", "DEADLINE_EXCEEDED"]
    assert side.client.pick(name).why != "panic"
    assert side.call(channel, "unary_unary", "hang", timeout=0.2) == ["DEADLINE_EXCEEDED"]
    assert side.client.pick(name).why == "panic"


def test_routes_see_an_interceptors_metadata_and_calls_carry_the_context(side, provide, server, name):
    old, new = provide(version="1"), provide(version="2")
    match = {"method": ["POST"], "path": {"prefix": "/t.T/"}, "headers": {"x-user": ["anna"]}}
    apply_policy(
        server, name, subsets={"new": "version=2"}, routes=[{"name": "anna", "match": match, "to": [{"subset": "new"}]}]
    )
    channel = side.channel(interceptors=interceptors(side, retries=3))
    side.until("the policy is in force", lambda: side.client.policy(name))
    with quorate.call_context(lane="blue"):
        assert side.call(channel, metadata=(("baggage", "a=b"), ("quorate-caller", "other"))) == ["ok"]
        expected = side.client.caller, "lane=blue,a=b"
    assert not old.received
    assert [(got["quorate-caller"], got["baggage"]) for got in new.received] == [expected] * 4


def test_wait_for_ready_outlasts_an_empty_service_and_a_restart(side, provide, stack):
    channel = side.channel()
    assert [side.call(channel, kind) for kind in KINDS] == [["UNAVAILABLE"]] * 4
    assert side.call(channel, wait_for_ready=True, timeout=0.05) == ["DEADLINE_EXCEEDED"]
    assert side.start(channel, "unary_unary", "cancelled", wait_for_ready=True).cancel()
    calls = [side.start(channel, kind, "ok", wait_for_ready=True) for kind in KINDS]
    provider = provide()
    assert list(map(side.finish, calls, KINDS)) == [["ok"]] * 4 and len(provider.received) == 4
    provider.stop()
    assert side.call(channel) == ["UNAVAILABLE"]
    calls = [side.start(channel, kind, "ok", wait_for_ready=True) for kind in KINDS]
    # grpc/grpc#8296
    stack.callback(Provider(address=provider.address).stop)
    assert list(map(side.finish, calls, KINDS)) == [["ok"]] * 4


def test_a_connection_closes_after_its_instance_has_left_and_its_calls_have_ended(side, provide):
    def is_open(peer):
        with open("/proc/net/tcp") as v4, open("/proc/net/tcp6") as v6:
            rows = [line.split() for line in (*v4, *v6)]
        return any(row[1].endswith(f":{int(peer.rpartition(':')[2]):04X}") and row[3] == "01" for row in rows)

    providers, channel = [provide(), provide()], side.channel()
    stream = side.start(channel, "unary_stream", "peer hang last")
    busy = side.read(stream)
    (idle,) = until("a call is at the other instance", lambda: {*side.call(channel, request="peer")} - {busy})
    for provider in providers:
        provider.registration.deregister()
    side.until("the idle connection closes", lambda: not is_open(idle))
    assert is_open(busy)
    next(provider.hung.get() for provider in providers if provider.hung.qsize()).set()
    assert side.finish(stream, "unary_stream") == ["last"]
    # In grpc.aio, even a finished call keeps the socket of its closed channel.
    del stream
    side.until("the other connection closes", lambda: not is_open(busy))


def test_a_certificate_has_the_services_name(side, provide, name, tmp_path):
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
    run(*command.split(), "-addext", f"subjectAltName=DNS:{name}", "-keyout", key, "-out", certificate)
    provider = provide(credentials=grpc.ssl_server_credentials([(key.read_bytes(), certificate.read_bytes())]))
    trust = grpc.ssl_channel_credentials(certificate.read_bytes())
    assert side.call(side.channel(credentials=trust), credentials=grpc.access_token_call_credentials("t")) == ["ok"]
    assert provider.received[0]["authorization"] == "Bearer t"
    call = side.start(side.channel(credentials=trust, options=[("grpc.default_authority", "other")]), KINDS[0], "ok")
    assert side.finish(call) == ["UNAVAILABLE"] and "last error" in side.run(call.details)


TRACED = """
import functools, json, sys, grpc, quorate, quorate.grpc
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider, export

# In place of an instrumentation, whose channels lack part of grpcio's interface.
grpc.insecure_channel = functools.wraps(grpc.insecure_channel)(lambda *_, **__: None)
trace.set_tracer_provider(provider := TracerProvider())
exporter = export.ConsoleSpanExporter(formatter=lambda span: span.to_json(None) + "\\n")
provider.add_span_processor(export.SimpleSpanProcessor(exporter))
with quorate.Client(sys.argv[1]) as client, quorate.grpc.Channel(client, sys.argv[2], idempotent=True) as channel:
    channel.subscribe(lambda state: None, True)
    with trace.get_tracer("test").start_as_current_span("parent"):
        channel.unary_unary("/t.T/m").future(b"INTERNAL").code()
    try:
        channel.unary_unary("/t.T/m")(b"hang")
    except KeyboardInterrupt:
        pass
"""


def test_attempts_have_spans_and_an_interrupted_program_closes_quietly(provide, program, server, name):
    """grpc/grpc#19973 and grpc/grpc#18995."""
    providers, traced = [provide(), provide()], program(TRACED, server.client, name)
    until("the last call hangs", lambda: any(provider.hung.qsize() for provider in providers))
    traced.process.send_signal(signal.SIGINT)
    code, output, errors = traced.end()
    assert (code, errors) == (0, "")
    *attempts, parent, interrupted = map(json.loads, output.splitlines())
    sent = {"0x" + provider.received[0]["traceparent"].split("-")[2] for provider in providers}
    assert {span["context"]["span_id"] for span in attempts} == sent
    found = {(span["name"], span["parent_id"], span["attributes"]["error.type"]) for span in attempts}
    assert found == {("t.T/m", parent["context"]["span_id"], "INTERNAL")}
    assert interrupted["attributes"]["rpc.status_code"] == "CANCELLED"
