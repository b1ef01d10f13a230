"""One gRPC call to a service, blocking or not: the instance, metadata, deadlines and report of each attempt."""

from __future__ import annotations

import copy
import re
import time
from collections.abc import Callable, Generator, Iterable
from typing import Any, NamedTuple, TypeVar

import grpc
from grpc import ChannelConnectivity as State
from grpc import StatusCode

from quorate import _context, _quorate
from quorate._base import BaseClient
from quorate._deadline import EXPIRED, NEVER, Deadline
from quorate._deferred import can_trace, tracing
from quorate._errors import NoEndpointsError, QuorateError
from quorate._grpc_pool import MAX_SKIPPED, POLL, Connection, Pool
from quorate._http import REFUSED, Verdict
from quorate._values import Described, Labels, Outcome

T = TypeVar("T")
#: Yields whatever its caller must wait for: seconds, or an operation whose error is thrown back in.
Steps = Generator["float | _quorate.Operation[Any]", None, T]
Metadata = Iterable[tuple[str, str | bytes]]

#: grpcio shows a failure without headers as empty headers, and then a status within this many seconds.
STATUS_LAG = 0.05
#: Seconds for which calls wait for a new connection before they try others: the delay of RFC 8305.
_PATIENCE = 0.25
#: grpcio's details for a call that found no connection.
_NOT_CONNECTED = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")
#: Metadata cannot hold all that a forwarded HTTP header can.
_PRINTABLE = re.compile(r"[\t -~]+")
_OK = Verdict(Outcome.OK, status=0)


class Status(NamedTuple):
    code: StatusCode
    details: str
    initial_metadata: Any = ()
    trailing_metadata: Any = ()
    debug_error_string: str = ""


CANCELLED = Status(StatusCode.CANCELLED, "Locally cancelled by application!")
CLOSED = Status(StatusCode.CANCELLED, "Channel closed!")
TIMED_OUT = Status(StatusCode.DEADLINE_EXCEEDED, EXPIRED)
UNSERIALIZABLE = Status(StatusCode.INTERNAL, "Exception serializing request!")
#: The details of failures that the caller's own code has caused.
_CALLERS_FAULTS = (UNSERIALIZABLE.details, "Exception iterating requests!")


class Target(NamedTuple):
    """A channel's service and options."""

    client: BaseClient
    service: str
    pool: Pool[Any]
    retries: int
    idempotent: bool | Callable[[str], bool]
    labels: Labels | Callable[[str], Labels] | None
    hedge: bool


class Method(NamedTuple):
    #: The name of the channel's method for it, such as ``unary_stream``.
    kind: str
    path: str
    serializer: Callable[[Any], bytes] | None
    deserializer: Callable[[bytes], Any] | None


class _Ended(Exception):
    """Carries the status of a call that ends between two attempts."""


class Rpc:
    """Create it in the caller's thread or task, whose context it reads. Then alternate ``advance`` and ``start``."""

    #: Once ``advance`` has returned false.
    status: Status
    #: The report of the latest attempt that has ended.
    verdict = Verdict(Outcome.CANCELLED)
    #: Set by the caller, from any thread.
    is_cancelled = False
    #: Set by the caller when it has read a message of a stream.
    has_message = False
    #: Set by the caller when grpcio delivers a stream's headers.
    head_at: float | None = None
    #: The earlier of the policy's ``try_timeout`` and ``timeout``, and the latter.
    head_deadline = _policy_deadline = NEVER

    _pick: _quorate.Pick | None = None
    _connection: Connection | None = None
    _span: tracing.RpcSpan | None = None
    _traceparent = ""
    _resends = 0
    _is_timed = False

    def __init__(
        self,
        target: Target,
        method: Method,
        timeout: float | None = None,
        metadata: Metadata | None = None,
        credentials: grpc.CallCredentials | None = None,
        wait_for_ready: bool | None = None,
        compression: grpc.Compression | None = None,
    ) -> None:
        self._target, self.method, self._waits_for_ready = target, method, wait_for_ready
        self.streams_requests, self.streams_responses = method.kind.startswith("stream"), method.kind.endswith("stream")
        self._may_hedge = method.kind == "unary_unary"
        self._options = {"credentials": credentials, "compression": compression}
        self._began, self._deadline = time.monotonic(), Deadline.after(timeout)
        #: The instances that the attempt has passed over.
        self._skipped: list[str] = []
        self._context = context = _context.current()
        labels = target.labels(method.path) if callable(target.labels) else target.labels
        self._labels = {**context.labels, **(labels or {})}
        self._is_idempotent = target.idempotent(method.path) if callable(target.idempotent) else target.idempotent
        # A gateway may have copied the caller's name from the call that it serves.
        own = [(name, value) for name, value in metadata or () if name != _context.CALLER]
        names = {name for name, _ in own}
        self._own = {name: _text(own, name) for name in (_context.BAGGAGE, *_context.TRACE_HEADERS) if name in names}
        added = {name: value for name, value in context.propagated.items() if name not in names}
        if inherited := _context.current_baggage():
            added[_context.BAGGAGE] = _quorate.merge_baggage(self._own.get(_context.BAGGAGE, ""), inherited)
        self._metadata = _with(own, [*added.items(), (_context.CALLER, target.client.caller or "")])

    def time_remaining(self) -> float | None:
        ends = [deadline.at for deadline in (self._deadline, self._policy_deadline) if deadline.at is not None]
        return max(min(ends) - time.monotonic(), 0) if ends else None

    def advance(self, last: Status | None) -> Steps[bool]:
        """Reports the attempt that has ended with ``last``, and returns whether there is one to ``start``."""
        try:
            # In a race, the first pick has been made already.
            pick = (self._pick or (yield from self._first())) if last is None else (yield from self._after(last))
            if pick is not None:
                yield from self._connect(pick)
            return pick is not None
        except _Ended as ended:
            self.status = ended.args[0]
        except QuorateError as error:
            code = StatusCode.DEADLINE_EXCEEDED if self._deadline.expired() else StatusCode.UNAVAILABLE
            self.status = Status(code, str(error))
        self._finish(Verdict(Outcome.CANCELLED), 0)
        return False

    def start(self) -> tuple[Any, dict[str, Any]]:
        """Returns grpcio's multi-callable for the attempt, and its keyword arguments."""
        assert self._pick and self._connection
        kind, path, serializer, deserializer = self.method
        trace = {} if "traceparent" in self._own else self._context.trace
        if can_trace() and (trace or not tracing.is_idle()):
            self._span = tracing.RpcSpan(self._target.service, self._pick, self._resends, self._own, trace)
            self._span.start_rpc(path)
            trace = self._span.headers()
        self._traceparent = trace.get("traceparent") or self._own.get("traceparent", "")
        self._restart_clock()
        timeout = self.time_remaining()
        return getattr(self._connection.channel, kind)(path, serializer, deserializer), {
            # grpcio delivers the headers of a single response only with its status.
            "timeout": timeout if self.streams_responses else self.head_deadline.narrow(timeout),
            "metadata": tuple(_with(self._metadata, trace.items()) if trace else self._metadata),
            # Any other call comes back, to wait for all instances.
            "wait_for_ready": bool(self._waits_for_ready and self.streams_requests),
            **self._options,
        }

    def take_hedge_delay(self) -> float | None:
        """Seconds from the first ``start`` until the call is late. ``None`` if it is not hedged, or if asked twice."""
        may_hedge, self._may_hedge = self._may_hedge, False
        return self._attempts.hedge_delay() if may_hedge and self._is_timed else None

    def hedge(self) -> Rpc | None:
        """The copy of a late call, if the core allows one. It shares the call's deadline and its count of attempts."""
        if self.is_cancelled or self._deadline.expired() or (pick := self._attempts.hedge()) is None:
            return None
        other = copy.copy(self)
        other._pick, other._connection, other._span, other._skipped = pick, None, None, []
        other._resends += 1
        # The first attempt does the waiting.
        other._waits_for_ready = False
        return other

    def fail(self, error: BaseException, outcome: None) -> None:
        """``abandon``, as ``Race`` calls it."""
        self.abandon()

    def abandon(self) -> None:
        """Ends the attempt after an exception that is not a status, such as an interrupt."""
        self._finish(Verdict(Outcome.CANCELLED), 0 if self._was_streaming() else None)

    def _first(self) -> Steps[_quorate.Pick]:
        target, is_discovered = self._target, False
        while True:
            self._check()
            try:
                # A stream offers to hedge too, because the core warns of an adapter that does not.
                options = bool(self._is_idempotent), target.retries, target.hedge, bool(self._labels)
                begun = _quorate.begin(target.client._core, target.service, False, *options, self._describe)
                assert begun
                self._attempts, pick, _, self._is_timed = begun
                self.head_deadline = self._policy_deadline = NEVER
                return pick
            except NoEndpointsError as error:
                is_discovered |= error._is_from_live_view
                if is_discovered and not self._waits_for_ready:
                    raise
            try:
                yield self._pause(POLL) if is_discovered else self._discover()
            except QuorateError as error:
                if not (self._waits_for_ready and error.retryable):
                    raise
            is_discovered = True

    def _discover(self) -> _quorate.Operation[Any]:
        return self._target.client._core.discover(self._target.service, self._deadline.remaining())

    def _connect(self, pick: _quorate.Pick | None) -> Steps[None]:
        """Passes over instances without a connection, which is not a retry, because nothing was sent."""
        self._restart_clock()
        awaited = None
        while True:
            if pick is None:
                self._pick = awaited
                self._skipped.clear()
                yield self._pause(POLL)
                self._check()
                pick, awaited = awaited or self._attempts.another(()), None
                continue
            self._pick, self._connection = pick, self._target.pool.acquire(pick.address, self)
            # A stream of requests cannot be sent again.
            state = yield from self._state(exact=self.streams_requests)
            if state is State.READY:
                return
            other = self._pass_over(pick)
            if state is not State.TRANSIENT_FAILURE:
                awaited, self._pick = awaited or pick, None
            elif not (other or awaited or self._waits_for_ready):
                # grpcio fails the call with the reason, such as a wrong certificate.
                return
            self._finish(Verdict(Outcome.CONNECT_FAIL), None)
            pick = other

    def _describe(self, names: list[str]) -> Described:
        baggage, values = _text(self._metadata, _context.BAGGAGE), [_text(self._metadata, name) for name in names]
        return "POST", self.method.path, baggage, self._labels, values

    def _pass_over(self, pick: _quorate.Pick) -> _quorate.Pick | None:
        self._skipped.append(pick.id)
        self._attempts.describe(self._describe)
        return self._attempts.another(self._skipped) if len(self._skipped) < MAX_SKIPPED else None

    def _state(self, exact: bool) -> Steps[State]:
        """The state of the attempt's connection, after a short wait if it is being made."""
        if (connection := self._connection) is None:
            raise _Ended(CLOSED)
        while (state := connection.state(exact)) not in (State.READY, State.TRANSIENT_FAILURE):
            connection.connecting_since = since = connection.connecting_since or time.monotonic()
            waited = time.monotonic() - since
            # Half of a short timeout is left for another instance.
            if waited >= self._pause(_PATIENCE):
                return state
            yield 0.001 + waited / 4
            self._check()
        connection.connecting_since = None
        return state

    def _pause(self, seconds: float) -> float:
        return self.head_deadline.narrow(self._deadline.narrow(seconds)) or 0

    def _check(self) -> None:
        if self.is_cancelled or self._target.pool.is_closed:
            raise _Ended(CANCELLED if self.is_cancelled else CLOSED)
        if self._deadline.expired() or self.head_deadline.expired():
            self._finish(Verdict(Outcome.TIMEOUT), None)
            raise _Ended(TIMED_OUT._replace(details="Deadline Exceeded") if self._deadline.expired() else TIMED_OUT)

    def _after(self, status: Status) -> Steps[_quorate.Pick | None]:
        self.status, pick = status, self._pick
        assert pick
        if status.code is StatusCode.OK:
            self._finish(_OK, self._latency(), status.code)
            return None
        is_final = self.streams_requests or self.has_message or status.initial_metadata or self._deadline.expired()
        if status.code is StatusCode.UNAVAILABLE and (yield from self._was_unsent(status, pick.address)):
            self._finish(Verdict(Outcome.CONNECT_FAIL), None, status.code)
            other = None if is_final else self._pass_over(pick)
            if other is None and self._waits_for_ready and not is_final:
                yield self._pause(POLL)
                return (yield from self._first())
            return other
        verdict, latency, forbids_retry = self._judge(status)
        if self._context.refusals and verdict.is_marked and _quorate.refusal_mark(status.code.value[0]):
            self._context.refusals.seen = True
        self._finish(verdict, latency, status.code)
        if is_final or forbids_retry or self.is_cancelled:
            return None
        self._resends += 1
        self._skipped.clear()
        self._attempts.describe(self._describe)
        return self._attempts.retry(pick.id, verdict, self.head_deadline.expired())

    def _was_unsent(self, status: Status, address: str) -> Steps[bool]:
        if not (self._connection and status.details.startswith(_NOT_CONNECTED)):
            return False
        # The text alone proves nothing: a handler may pass on the error of its own call to another address.
        state = yield from self._state(exact=True)
        return state is State.TRANSIENT_FAILURE or f":{address}: " in status.details

    def _judge(self, status: Status) -> tuple[Verdict, float, bool]:
        """Also returns the latency, and whether the server forbids a retry."""
        code, trailers = status.code.value[0], status.trailing_metadata or ()
        pushback = _text(trailers, "grpc-retry-pushback-ms")
        number, retry_after, forbids_retry = _quorate.grpc_outcome(code, status.details, pushback)
        outcome = Outcome(number)
        # A deadline is a usual way to leave a stream.
        has_left = outcome is Outcome.CANCELLED or (outcome is Outcome.TIMEOUT and self._deadline.expired())
        if (has_left and self._was_streaming()) or status.details in _CALLERS_FAULTS:
            return Verdict(Outcome.CANCELLED), 0, True
        return Verdict(outcome, retry_after, code, bool(_text(trailers, REFUSED))), self._latency(), forbids_retry

    def _latency(self) -> float:
        return (self.head_at or time.monotonic()) - self._began

    def _was_streaming(self) -> bool:
        return self.has_message or (self.head_at is not None and time.monotonic() - self.head_at > STATUS_LAG)

    def _restart_clock(self) -> None:
        self._began, self.head_at = time.monotonic(), None
        if self._is_timed:
            self.head_deadline, self._policy_deadline = map(Deadline.after, self._attempts.time_limits())

    def _finish(self, verdict: Verdict, latency: float | None, code: StatusCode = StatusCode.CANCELLED) -> None:
        if self._connection:
            self._connection.release(self)
        if self._pick:
            self.verdict = verdict
            self._pick._finish(verdict, latency, self._traceparent)
        if self._span:
            self._span.end_rpc(code.name)
        self._pick = self._connection = self._span = None


def _text(metadata: Metadata, name: str) -> str:
    """The values of a key, joined as in HTTP."""
    return ",".join(
        [value.decode("latin-1") if isinstance(value, bytes) else value for key, value in metadata if key == name]
    )


def _with(metadata: Metadata, headers: Iterable[tuple[str, str]]) -> Metadata:
    added = {name.lower(): value.replace("\t", " ") for name, value in headers if _PRINTABLE.fullmatch(value)}
    return [*(pair for pair in metadata if pair[0] not in added), *added.items()]
