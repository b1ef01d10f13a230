"""One HTTP request to a service, for every adapter: the headers, deadlines, span and report of each attempt."""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any, Generic, NamedTuple, TypeVar

from quorate import _context, _http, _loop, _quorate
from quorate._async import AsyncClient
from quorate._base import BaseClient
from quorate._body import Body
from quorate._deadline import NEVER, Deadline
from quorate._deferred import can_trace, tracing
from quorate._errors import NoEndpointsError
from quorate._sync import Client
from quorate._values import Described, Labels, Outcome

Request = TypeVar("Request")

#: The messages of the modules ``socket`` and ``ssl``.
_SOCKET_TIMEOUT = re.compile(r"timed out|.*The (handshake|read|write) operation timed out")
_CONTEXT_HEADERS = (_context.BAGGAGE, *_context.TRACE_HEADERS)
_NO_SPAN = nullcontext()
#: An enum is slow to look a member up.
_OK = Outcome.OK


class Options(NamedTuple):
    """The options that all adapters have."""

    retries: int
    labels: Labels | Callable[[Any], Labels] | None
    json_rpc: bool
    classify: _http.Classify | None
    #: ``None`` if the adapter cannot run two attempts at once.
    hedge: bool | None = None


class Exchange(Generic[Request]):
    """A subclass reads its library's request, each part only when it is needed. Most calls need none of the class's
    attributes to change. Create it in the caller's thread or task, whose context it reads."""

    #: The encoding in which the library sends the headers.
    encoding = "latin-1"
    #: Whether the transport that sends the request starts a span of its own.
    is_instrumented = False
    #: Seconds after which the request is late; ``None`` if it is not hedged.
    hedge_delay: float | None = None

    _body: Body | None = None
    _can_retry = True
    _made = 0
    _labels: Labels | None = None
    #: The merged baggage, unless it is the request's own.
    _baggage = ""
    _propagated: Mapping[str, str] = {}
    _failure: NoEndpointsError | None = None

    def __init__(self, options: Options, request: Request, method: str, body: object) -> None:
        """``body``: the source for a ``Body``."""
        self.request, self._options, self._method = request, options, method
        #: An exception that the caller is handling, and that so becomes the context of the request's own.
        self._handled = sys.exc_info()[1]
        self._context = context = _context.current()
        if options.json_rpc or not (body is None or type(body) is bytes):
            self._body = Body(body)
            self._can_retry = self._body.is_in_memory
        if options.labels or options.json_rpc or context.labels:
            rpc = _quorate.json_rpc_labels(self._body.content()) if self._body and options.json_rpc else {}
            labels = options.labels(request) if callable(options.labels) else options.labels
            self._labels = {**context.labels, **rpc, **(labels or {})}
        if inherited := _context.current_baggage():
            self._baggage = _quorate.merge_baggage(self.header(_context.BAGGAGE) or "", inherited)
        if context.propagated:
            pairs = context.propagated.items()
            self._propagated = {name: value for name, value in pairs if value and self.header(name) is None}

    def header(self, name: str) -> str | None:
        """The joined values of a header, by its name in lower case."""
        raise NotImplementedError

    def path(self) -> str:
        raise NotImplementedError

    def url(self) -> str:
        raise NotImplementedError

    def begin(self, client: BaseClient, name: str, is_host: bool = True) -> Attempt | None:
        """The first attempt, from memory. After ``None``, ``find`` the service. Raises ``QuorateError``."""
        options, has_labels = self._options, bool(self._labels)
        try:
            begun = _quorate.begin(
                client._core, name, is_host, self._method, options.retries, options.hedge, has_labels, self._describe
            )
        except NoEndpointsError as error:
            if self._failure:
                raise
            self._failure, begun = error, None
        if begun is None:
            return None
        self._attempts, pick, self._caller, self._is_timed = begun
        if self._is_timed:
            self.hedge_delay = self._attempts.hedge_delay()
        return self._attempt(pick)

    def find(self, client: Client, host: str, timeout: float | None) -> Attempt:
        """Waits for the service that ``host`` names, and returns the first attempt. Raises ``QuorateError``."""
        handle = client.service(host)
        service = handle._match_host() or handle._find_host(timeout).wait()
        attempt = None if self._failure else self.begin(client, service, False)
        while attempt is None:
            client.discover(service, timeout=timeout)
            attempt = self._begin_again(client, service)
        return attempt

    async def find_async(self, client: AsyncClient, host: str, timeout: float | None) -> Attempt:
        """As ``find``."""
        handle = client.service(host)
        service: str = handle._match_host() or ""
        service = service or await _loop.run(handle._find_host(timeout))
        attempt = None if self._failure else self.begin(client, service, False)
        while attempt is None:
            await client.discover(service, timeout=timeout)
            attempt = self._begin_again(client, service)
        return attempt

    def _begin_again(self, client: BaseClient, service: str) -> Attempt | None:
        # A second pick from a live view would count the failure twice. The error has the state that the pick saw; the
        # view may have become live since.
        if self._failure and self._failure._is_from_live_view:
            raise self._failure
        return self.begin(client, service, False)

    def _describe(self, names: list[str]) -> Described:
        sent = (self._propagated.get(name) or self.header(name) or "" for name in names)
        values = [value.encode(self.encoding, "replace").decode("latin-1") for value in sent]
        baggage = self._baggage or self.header(_context.BAGGAGE) or ""
        return self._method, self.path() or "/", baggage, self._labels, values

    def hedge(self) -> Attempt | None:
        """The copy of a late request, if the core allows one."""
        pick = self._attempts.hedge()
        return pick and self._attempt(pick)

    def after_error(self, attempt: Attempt, error: BaseException, outcome: Outcome | None) -> Attempt | None:
        """Ends an attempt as ``Attempt.fail`` does, and returns the retry, if there is one. An exception that is not
        the library's is never retried, because it may be the program's time limit."""
        attempt.fail(error, outcome)
        pick = None if outcome is None else self._retry(attempt, _http.Verdict(outcome))
        return pick and self._attempt(pick)

    def is_alarm(self, error: BaseException | None) -> bool:
        """Whether a blocking library has taken the ``TimeoutError`` of a signal handler for that of its socket."""
        while error is not None and error is not self._handled:
            if isinstance(error, TimeoutError):
                return error.errno is None and not _SOCKET_TIMEOUT.fullmatch(str(error))
            error = error.__context__
        return False

    def inspects(self, attempt: Attempt) -> bool:
        """Whether the adapter must read the response's body ahead, for ``after_response``."""
        if not (self._options.classify or (self._options.json_rpc and attempt.verdict.outcome == Outcome.OK)):
            return False
        status, headers = attempt.head
        return status != 101 and not headers.get("content-type", "").lower().startswith("text/event-stream")

    def after_response(self, attempt: Attempt, body: bytes | None) -> Attempt | None:
        """Returns the retry, if there is one. Otherwise the attempt goes on until its ``finish`` or ``fail``."""
        verdict = attempt.verdict
        if self._options.classify or body:
            verdict = attempt.verdict = verdict._replace(outcome=self._outcome(attempt, body))
        if verdict.is_marked and self._context.refusals and _quorate.refusal_mark(attempt.head[0]):
            self._context.refusals.seen = True
        if verdict.outcome is _OK or (pick := self._retry(attempt, verdict)) is None:
            return None
        attempt.finish()
        return self._attempt(pick)

    def _outcome(self, attempt: Attempt, body: bytes | None) -> Outcome:
        classify, default = self._options.classify, attempt.verdict.outcome
        try:
            if classify and (outcome := classify(_http.HttpResponse(*attempt.head, body))) is not None:
                if outcome is Outcome.CONNECT_FAIL:
                    raise TypeError("CONNECT_FAIL would let any request run twice; return another quorate.Outcome")
                if isinstance(outcome, Outcome):
                    return outcome
                raise TypeError(f"classify returned a {type(outcome).__name__}; return a quorate.Outcome or None")
        except BaseException as error:
            # The program's own error, even if it has the type of a network error.
            attempt.fail(error, Outcome.CANCELLED)
            self._can_retry = False
            raise
        has_failed = self._options.json_rpc and default == Outcome.OK and body and _quorate.json_rpc_failed(body)
        return Outcome.FAIL if has_failed else default

    def _retry(self, attempt: Attempt, verdict: _http.Verdict) -> _quorate.Pick | None:
        if not self._can_retry:
            return None
        self._attempts.describe(self._describe)
        return self._attempts.retry(attempt.pick.id, verdict, attempt.head_deadline.expired())

    def _attempt(self, pick: _quorate.Pick) -> Attempt:
        traceparent = self.header("traceparent")
        span, trace = None, self._context.trace if traceparent is None else {}
        if can_trace() and (trace or traceparent or self.is_instrumented or not tracing.is_idle()):
            own = {name: value for name in _CONTEXT_HEADERS if (value := self.header(name)) is not None}
            span = tracing.ClientSpan(self._attempts.service(), pick, self._made, own, trace)
            if not self.is_instrumented:
                span.start(self._method, self.url())
            trace = span.headers()
        headers = {**self._propagated, **trace, _context.CALLER: self._caller}
        if self._baggage:
            headers[_context.BAGGAGE] = self._baggage
        self._made += 1
        if self._body:
            self._body.rewind()
        attempt = Attempt(pick, headers, span, trace.get("traceparent") or traceparent or "")
        if self._is_timed:
            attempt.head_deadline, attempt.deadline = map(Deadline.after, self._attempts.time_limits())
        return attempt


class Attempt:
    """The request on its way to one instance. Only the first ``finish`` or ``fail`` counts."""

    #: For the response's head: the earlier of the policy's ``try_timeout`` and ``timeout``.
    head_deadline = NEVER
    #: For the end of the body: the policy's ``timeout``.
    deadline = NEVER
    #: Set while the attempt waits for the caller's own body or connection pool, and not for the instance.
    waits_for_caller = False
    #: Set once the head of a response has arrived.
    status: int | None = None
    _latency: float | None = None

    def __init__(
        self, pick: _quorate.Pick, headers: Mapping[str, str | None], span: tracing.ClientSpan | None, traceparent: str
    ) -> None:
        self.pick, self.address = pick, pick.address
        self._headers, self._span, self._traceparent = headers, span, traceparent
        self._began = time.monotonic()

    def set_headers(self, headers: MutableMapping[str, Any]) -> None:
        """``headers``: those of a copy of the request, because a redirect to any host reuses the original's."""
        for name, value in self._headers.items():
            if value is not None:
                headers[name] = value
            elif name in headers:
                # A gateway may have copied the caller's name from the request that it serves.
                del headers[name]

    def annotate(self) -> None:
        """Adds the pick's attributes to the span that an instrumented transport has started."""
        if self._span:
            self._span.annotate()

    def sending(self) -> AbstractContextManager[None]:
        """The context in which to send the request."""
        return self._span.current() if self._span else _NO_SPAN

    def upload(self, parts: Iterable[bytes]) -> Iterator[bytes]:
        """Yields the parts of a request's body, and keeps ``waits_for_caller`` up to date."""
        self.waits_for_caller = True
        for part in parts:
            self.waits_for_caller = False
            yield part
            self.waits_for_caller = True
        self.waits_for_caller = False

    def responded(self, status: int, headers: Mapping[str, str]) -> None:
        self.head = status, headers
        self._latency = time.monotonic() - self._began
        # Both headers only qualify an error, and the libraries are slow to find that one is absent.
        if status < 400:
            self.verdict = _http.of_status(status, None)
        else:
            self.verdict = _http.of_status(status, headers.get("retry-after"), _http.REFUSED in headers)
        # Last, because the winner's thread may `fail` this attempt at any moment, and reads the verdict of a status.
        self.status = status

    def finish(self) -> None:
        """Reports the response, with the latency of its head."""
        self.pick._finish(self.verdict, self._latency, self._traceparent)
        if self._span:
            self._span.end(self.status, None, self.verdict.outcome)

    def fail(self, error: BaseException, outcome: Outcome | None) -> None:
        """``outcome``: ``CANCELLED`` for a mistake of the caller; ``None`` if the exception is not the library's."""
        latency = self._latency
        if outcome == Outcome.CANCELLED or self.waits_for_caller:
            verdict, latency = _http.Verdict(Outcome.CANCELLED), 0.0
        elif outcome is not None:
            verdict = _http.Verdict(outcome)
        elif self.status is not None:
            # The caller has left after the response's head.
            verdict = self.verdict
        else:
            verdict = _http.Verdict(Outcome.FAIL if isinstance(error, Exception) else Outcome.CANCELLED)
        self.pick._finish(verdict, latency, self._traceparent)
        if self._span:
            self._span.end(self.status, error, verdict.outcome)
