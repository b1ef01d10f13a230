"""One HTTP request to a service, for every adapter: the headers, deadlines, span and report of each attempt."""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, MutableMapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any, NamedTuple

from quorate import _context, _http, _loop, _quorate
from quorate._async import AsyncClient
from quorate._base import BaseClient
from quorate._body import Body
from quorate._deadline import Deadline
from quorate._sync import Client
from quorate._values import Labels, Outcome

try:
    from quorate._tracing import ClientSpan, is_idle
except ImportError:
    _CAN_TRACE = False
else:
    _CAN_TRACE = True

#: The messages of the modules ``socket`` and ``ssl``.
_SOCKET_TIMEOUT = re.compile(r"timed out|.*The (handshake|read|write) operation timed out")
_CONTEXT_HEADERS = (_context.BAGGAGE, *_context.TRACE_HEADERS)
_NO_SPAN = nullcontext()


class Options(NamedTuple):
    """The options that all adapters have."""

    retries: int
    labels: Labels | Callable[[Any], Labels] | None
    json_rpc: bool
    classify: _http.Classify | None
    #: ``None`` if the adapter cannot run two attempts at once.
    hedge: bool | None = None


class Request(NamedTuple):
    #: The library's object, for the ``labels`` function.
    original: object
    method: str
    #: The library's object, which only a span needs as text.
    url: object
    path: str
    #: By lower-case name.
    headers: Mapping[str, str]
    #: The encoding in which the library sends the headers.
    encoding: str
    #: The source for a ``Body``.
    body: object

    def header_text(self, name: str) -> str:
        sent = self.headers.get(name, "").encode(self.encoding, "replace")
        return _quorate.header_text(sent.decode("latin-1"))


class Exchange:
    """Begin it in the caller's thread or task, whose context it reads."""

    def __init__(self, options: Options, request: Request, instrumented: bool = False) -> None:
        """``instrumented``: the transport that sends the request starts a span of its own."""
        self._options, self._request, self._instrumented = options, request, instrumented
        self._body = Body(request.body)
        self._can_retry = self._body.is_in_memory
        self._made = 0
        #: An exception that the caller is handling, and that so becomes the context of the request's own.
        self._handled = sys.exc_info()[1]

    def begin(self, client: Client, host: str, timeout: float | None) -> Attempt:
        """Finds the service that ``host`` names, and returns the first attempt. Raises ``QuorateError``."""
        handle = client.service(host)
        service = handle._match_host() or handle._find_host(timeout).wait()
        self._prepare(client, service, handle if service == host else client.service(service))
        while (attempt := self._attempt(self._attempts.first())) is None:
            client.discover(self._service, timeout=timeout)
        return attempt

    async def begin_async(self, client: AsyncClient, host: str, timeout: float | None) -> Attempt:
        """As ``begin``."""
        handle = client.service(host)
        service: str = handle._match_host() or ""
        service = service or await _loop.run(handle._find_host(timeout))
        self._prepare(client, service, handle if service == host else client.service(service))
        while (attempt := self._attempt(self._attempts.first())) is None:
            await client.discover(self._service, timeout=timeout)
        return attempt

    def _prepare(self, client: BaseClient, service: str, handle: _quorate.Service) -> None:
        self._service = service
        options, request, headers = self._options, self._request, self._request.headers
        context = _context.current()
        own, inherited = headers.get(_context.BAGGAGE, ""), _context.current_baggage()
        baggage = _quorate.merge_baggage(own, inherited) if inherited else own
        self._own = {name: headers[name] for name in _CONTEXT_HEADERS if name in headers}
        self._trace = {} if "traceparent" in self._own else context.trace
        propagated = {name: value for name, value in context.propagated.items() if value and name not in headers}
        self._headers = propagated.copy()
        if inherited and baggage:
            self._headers[_context.BAGGAGE] = baggage
        if caller := client.caller:
            self._headers[_context.CALLER] = caller
        rpc = _quorate.json_rpc_labels(self._body.content()) if options.json_rpc else {}
        labels = options.labels(request.original) if callable(options.labels) else options.labels
        self._attempts = _http.Attempts(
            handle,
            (request.method, request.path or "/", {**context.labels, **rpc, **(labels or {})}, baggage),
            lambda name: propagated.get(name) or request.header_text(name),
            options.retries,
            options.hedge,
        )
        self._refusals = context.refusals

    def hedge_delay(self) -> float | None:
        """Seconds after which the request is late; ``None`` if it is not hedged."""
        return self._attempts.hedge_delay()

    def hedge(self) -> Attempt | None:
        """The copy of a late request, if the core allows one."""
        return self._attempt(self._attempts.hedge())

    def after_error(self, attempt: Attempt, error: BaseException, outcome: Outcome | None) -> Attempt | None:
        """Ends an attempt as ``Attempt.fail`` does, and returns the retry, if there is one. An exception that is not
        the library's is never retried, because it may be the program's time limit."""
        attempt.fail(error, outcome)
        return None if outcome is None else self._attempt(self._retry(attempt, _http.Verdict(outcome)))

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
        if self._refusals and verdict.is_marked and _quorate.refusal_mark(attempt.head[0]):
            self._refusals.seen = True
        pick = self._retry(attempt, verdict)
        if pick is not None:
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
        return self._attempts.retry(attempt.instance, verdict, attempt.head_deadline.expired())

    def _attempt(self, pick: _quorate.Pick | None) -> Attempt | None:
        if pick is None:
            return None
        span, trace = None, self._trace
        if _CAN_TRACE and (trace or self._own or self._instrumented or not is_idle()):
            span = ClientSpan(self._service, pick, self._made, self._own, self._trace)
            if not self._instrumented:
                span.start(self._request.method, str(self._request.url))
            trace = span.headers()
        self._made += 1
        self._body.rewind()
        traceparent = trace.get("traceparent") or self._own.get("traceparent", "")
        return Attempt(pick, {**self._headers, **trace}, span, *self._attempts.deadlines(), traceparent)


class Attempt:
    """The request on its way to one instance. Only the first ``finish`` or ``fail`` counts."""

    def __init__(
        self,
        pick: _quorate.Pick,
        headers: Mapping[str, str],
        span: ClientSpan | None,
        head_deadline: Deadline,
        deadline: Deadline,
        traceparent: str,
    ) -> None:
        self.address, self.instance = pick.address, pick.id
        #: For the response's head: the earlier of the policy's ``try_timeout`` and ``timeout``.
        self.head_deadline = head_deadline
        #: For the end of the body: the policy's ``timeout``.
        self.deadline = deadline
        #: Set while the attempt waits for the caller's own body or connection pool, and not for the instance.
        self.waits_for_caller = False
        self._headers = headers
        self._pick = pick
        self._span = span
        self._began = time.monotonic()
        self._status: int | None = None
        self._latency: float | None = None
        self._traceparent = traceparent

    def set_headers(self, headers: MutableMapping[str, Any]) -> None:
        """``headers``: those of a copy of the request, because a redirect to any host reuses the original's."""
        # A gateway may have copied it from the request that it serves.
        if _context.CALLER not in self._headers and _context.CALLER in headers:
            del headers[_context.CALLER]
        for name, value in self._headers.items():
            headers[name] = value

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
        headers = headers if status >= 400 else {}
        self.verdict = _http.of_status(status, headers.get("retry-after"), _http.REFUSED in headers)
        # Last, because the winner's thread may `fail` this attempt at any moment, and reads the verdict of a status.
        self._status = status

    def finish(self) -> None:
        """Reports the response, with the latency of its head."""
        self._pick._finish(self.verdict, self._latency, self._traceparent)
        if self._span:
            self._span.end(self._status, None, self.verdict.outcome)

    def fail(self, error: BaseException, outcome: Outcome | None) -> None:
        """``outcome``: ``CANCELLED`` for a mistake of the caller; ``None`` if the exception is not the library's."""
        latency = self._latency
        if outcome == Outcome.CANCELLED or self.waits_for_caller:
            verdict, latency = _http.Verdict(Outcome.CANCELLED), 0.0
        elif outcome is not None:
            verdict = _http.Verdict(outcome)
        elif self._status is not None:
            # The caller has left after the response's head.
            verdict = self.verdict
        else:
            verdict = _http.Verdict(Outcome.FAIL if isinstance(error, Exception) else Outcome.CANCELLED)
        self._pick._finish(verdict, latency, self._traceparent)
        if self._span:
            self._span.end(self._status, error, verdict.outcome)
