"""One HTTP request to a service, for every adapter: the headers, deadlines, span and report of each attempt."""

from __future__ import annotations

import time
from collections.abc import Mapping, MutableMapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any
from urllib.parse import urlsplit

from quorate import _context, _http, _quorate
from quorate._base import BaseClient
from quorate._deadline import Deadline
from quorate._values import Labels, Outcome

try:
    from quorate._tracing import ClientSpan
except ImportError:
    _CAN_TRACE = False
else:
    _CAN_TRACE = True


class Exchange:
    """Create it in the caller's thread or task, whose context it reads."""

    def __init__(
        self,
        client: BaseClient,
        service: str,
        method: str,
        url: str,
        headers: Mapping[str, str],
        labels: Labels | None,
        retries: int,
        repeatable: bool,
        instrumented: bool = False,
    ) -> None:
        """``headers``: the request's own, with case-insensitive names. ``repeatable``: its body can be sent again.
        ``instrumented``: the transport that sends it starts a span of its own."""
        self._instrumented = instrumented
        self._service, self._method, self._url = service, method, url
        context = _context.current()
        own, inherited = headers.get(_context.BAGGAGE, ""), _context.current_baggage()
        baggage = _quorate.merge_baggage(own, inherited) if inherited else own
        self._own = {name: headers[name] for name in (_context.BAGGAGE, *_context.TRACE_HEADERS) if name in headers}
        self._trace = {} if "traceparent" in self._own else context.trace
        propagated = {name: value for name, value in context.propagated.items() if name not in headers}
        added = {**propagated, _context.BAGGAGE: inherited and baggage, _context.CALLER: client.caller}
        self._headers = {name: value for name, value in added.items() if value}
        self._repeatable = repeatable
        call = method, urlsplit(url).path or "/", {**context.labels, **(labels or {})}, baggage
        self._attempts = _http.Attempts(
            client.service(service), call, lambda name: propagated.get(name) or _text_of(headers, name), retries
        )
        self._refusals = context.refusals
        self._made = 0

    def first(self) -> Attempt | None:
        """As ``Attempts.first``."""
        return self._attempt(self._attempts.first())

    def after_error(self, attempt: Attempt, error: BaseException, outcome: Outcome) -> Attempt | None:
        """Ends an attempt that got no response, and returns the retry, if there is one."""
        attempt.fail(error, outcome)
        return self._attempt(self._retry(attempt, _http.Verdict(outcome)))

    def after_response(self, attempt: Attempt, status: int, headers: Mapping[str, str]) -> Attempt | None:
        """Returns the retry, if there is one. Otherwise the attempt goes on until its ``finish`` or ``fail``."""
        verdict = attempt.responded(status, headers)
        if self._refusals and verdict.is_marked and _quorate.refusal_mark(status):
            self._refusals.seen = True
        pick = self._retry(attempt, verdict)
        if pick is not None:
            attempt.finish()
        return self._attempt(pick)

    def _retry(self, attempt: Attempt, verdict: _http.Verdict) -> _quorate.Pick | None:
        if not self._repeatable:
            return None
        return self._attempts.retry(attempt.instance, verdict, attempt.head_deadline.expired())

    def _attempt(self, pick: _quorate.Pick | None) -> Attempt | None:
        if pick is None:
            return None
        span, trace = None, self._trace
        if _CAN_TRACE:
            span = ClientSpan(self._service, pick, self._made, self._own, self._trace)
            if not self._instrumented:
                span.start(self._method, self._url)
            trace = span.headers()
        self._made += 1
        return Attempt(pick, {**self._headers, **trace}, span, *self._attempts.deadlines())


def _text_of(headers: Mapping[str, str], name: str) -> str:
    # httpx guesses the encoding of its headers. Other libraries use Latin-1.
    sent = headers.get(name, "").encode(getattr(headers, "encoding", "latin-1"), "replace")
    return _quorate.header_text(sent.decode("latin-1"))


class Attempt:
    """The request on its way to one instance. Only the first ``finish`` or ``fail`` counts."""

    def __init__(
        self,
        pick: _quorate.Pick,
        headers: Mapping[str, str],
        span: ClientSpan | None,
        head_deadline: Deadline,
        deadline: Deadline,
    ) -> None:
        self.address, self.instance = pick.address, pick.id
        #: For the response's head: the earlier of the policy's ``try_timeout`` and ``timeout``.
        self.head_deadline = head_deadline
        #: For the end of the body: the policy's ``timeout``.
        self.deadline = deadline
        self._headers = headers
        self._pick = pick
        self._span = span
        self._began = time.monotonic()
        self._status: int | None = None
        self._traceparent = ""

    def set_headers(self, headers: MutableMapping[str, Any]) -> None:
        """``headers``: those of a copy of the request, because a redirect to any host reuses the original's."""
        # A gateway may have copied it from the request that it serves.
        headers.pop(_context.CALLER, None)
        headers.update(self._headers)
        traceparent = headers.get("traceparent", "")
        self._traceparent = traceparent.decode("latin-1") if isinstance(traceparent, bytes) else traceparent

    def annotate(self) -> None:
        """Adds the pick's attributes to the span that an instrumented transport has started."""
        if self._span:
            self._span.annotate()

    def sending(self) -> AbstractContextManager[None]:
        """The context in which to send the request."""
        return self._span.current() if self._span else nullcontext()

    def responded(self, status: int, headers: Mapping[str, str]) -> _http.Verdict:
        self._status = status
        self._latency = time.monotonic() - self._began
        self._verdict = _http.of_status(status, headers.get("retry-after"), _http.REFUSED in headers)
        return self._verdict

    def finish(self) -> None:
        """Reports the response, with the latency of its head."""
        self._pick._finish(self._verdict, self._latency, self._traceparent)
        if self._span:
            self._span.end(self._status, None)

    def fail(self, error: BaseException, outcome: Outcome) -> None:
        self._pick._finish(_http.Verdict(outcome), None, self._traceparent)
        if self._span:
            self._span.end(self._status, error)
