"""The OpenTelemetry client span of one HTTP or gRPC attempt, through the program's own tracer provider.

Importing this module fails if ``opentelemetry-api`` is not installed. Each attempt gets one span, also beside the usual
instrumentations of the HTTP libraries: the span is then theirs, and gets the pick's attributes.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

from opentelemetry import baggage, context, metrics, propagate, trace
from opentelemetry.baggage.propagation import W3CBaggagePropagator

# Private by name, but the only way in which instrumentations and exporters suppress each other.
from opentelemetry.context import _SUPPRESS_HTTP_INSTRUMENTATION_KEY, _SUPPRESS_INSTRUMENTATION_KEY

from quorate._context import BAGGAGE, TRACE_HEADERS
from quorate._http import host_and_port
from quorate._quorate import Pick
from quorate._values import Outcome

_KNOWN_METHODS = frozenset({"CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "QUERY", "TRACE"})
#: Query parameters whose values the semantic conventions keep out of ``url.full``.
_SECRET_PARAMETERS = frozenset(
    {
        "AWSAccessKeyId",
        "Signature",
        "sig",
        "X-Amz-Credential",
        "X-Amz-Security-Token",
        "X-Amz-Signature",
        "X-Goog-Signature",
    }
)

_tracer = trace.get_tracer("quorate")
_duration = metrics.get_meter("quorate").create_histogram(
    "http.client.request.duration", unit="s", description="Duration of HTTP client requests."
)
#: Another propagator may send headers even from an empty context, and may not list its fields.
_w3c_propagator = None
with suppress(Exception):
    if propagate.get_global_textmap().fields == {BAGGAGE, *TRACE_HEADERS}:
        _w3c_propagator = propagate.get_global_textmap()

Attributes = dict[str, str | int]


class ClientSpan:
    """Does nothing but propagate while the program has no tracer provider."""

    def __init__(
        self, service: str, pick: Pick, resends: int, own: Mapping[str, str], inherited: Mapping[str, str]
    ) -> None:
        """``own``: the request's baggage and trace headers, which win over the current context.
        ``inherited``: the trace headers to continue if no span is current."""
        self._service, self._own, self._inherited = service, own, inherited
        self._attributes = _pick_attributes(service, pick, resends)
        self._span: trace.Span | None = None
        self._context = context.get_current()
        if "traceparent" in own:
            self._context = propagate.extract({**own, BAGGAGE: ""}, self._context)
        elif inherited and not trace.get_current_span().get_span_context().is_valid:
            self._context = propagate.extract(inherited, self._context)
        if BAGGAGE in own and baggage.get_all():
            # An instrumented transport replaces the header with the context's baggage, if there is any.
            self._context = W3CBaggagePropagator().extract(own, self._context)
        self._is_nested = self.annotate()

    def annotate(self) -> bool:
        """Adds the pick's attributes to the current span, if that is an HTTP client's, and returns whether it is."""
        span = trace.get_current_span()
        if found := _is_http_client_span(span):
            span.set_attributes(self._attributes)
        return found

    def start(self, method: str, url: str) -> None:
        if self._is_nested or not _is_enabled():
            return
        known = method in _KNOWN_METHODS
        self._began = time.monotonic()
        self._dimensions: Attributes = {
            "http.request.method": method if known else "_OTHER",
            "server.address": self._service,
            "server.port": 443 if url.startswith("https:") else 80,
        }
        attributes = self._attributes | self._dimensions | {"url.full": _redacted(url)}
        if not known:
            attributes["http.request.method_original"] = method
        self._span = _tracer.start_span(method if known else "HTTP", self._context, trace.SpanKind.CLIENT, attributes)
        self._context = trace.set_span_in_context(self._span, self._context)

    def headers(self) -> Mapping[str, str]:
        """The trace headers to set, from the program's propagators. The adapter sends the baggage itself."""
        if self._span is None and "traceparent" in self._own:
            return {}
        headers: dict[str, str] = {}
        propagate.inject(headers, self._context)
        headers.pop(BAGGAGE, None)
        return headers if "traceparent" in headers else {**headers, **self._inherited}

    @contextmanager
    def current(self) -> Iterator[None]:
        token = context.attach(self._context)
        try:
            yield
        finally:
            context.detach(token)

    def end(self, status: int | None, error: BaseException | None, outcome: Outcome) -> None:
        """``error``: the exception that ended the attempt. A cancellation is not an error."""
        span, self._span = self._span, None
        if span is None:
            return
        result: Attributes = {}
        if status is not None:
            result["http.response.status_code"] = status
        if isinstance(error, Exception):
            result["error.type"] = f"{type(error).__module__}.{type(error).__qualname__}"
        elif status is not None and status >= 400:
            result["error.type"] = str(status)
        elif outcome not in (Outcome.OK, Outcome.CANCELLED):
            result["error.type"] = outcome.name.lower()
        if "error.type" in result:
            span.set_status(trace.StatusCode.ERROR)
        span.set_attributes(result)
        span.end()
        _duration.record(time.monotonic() - self._began, self._dimensions | result)


class RpcSpan(ClientSpan):
    def start_rpc(self, path: str) -> None:
        if _is_enabled():
            method = path.removeprefix("/")
            attributes = self._attributes | {
                "rpc.system.name": "grpc",
                "rpc.method": method,
                "server.address": self._service,
            }
            self._span = _tracer.start_span(method, self._context, trace.SpanKind.CLIENT, attributes)
            self._context = trace.set_span_in_context(self._span, self._context)

    def end_rpc(self, code: str) -> None:
        if self._span is None:
            return
        self._span.set_attribute("rpc.status_code", code)
        if code not in ("OK", "CANCELLED"):
            self._span.set_attribute("error.type", code)
            self._span.set_status(trace.StatusCode.ERROR)
        self._span.end()


def is_idle() -> bool:
    """Whether OpenTelemetry is merely installed, as it is with FastAPI: it has nothing to record or to propagate."""
    return not context.get_current() and propagate.get_global_textmap() is _w3c_propagator and not _is_enabled()


def _is_enabled() -> bool:
    if isinstance(trace.get_tracer_provider(), (trace.ProxyTracerProvider, trace.NoOpTracerProvider)):
        return False
    return not any(map(context.get_value, (_SUPPRESS_INSTRUMENTATION_KEY, _SUPPRESS_HTTP_INSTRUMENTATION_KEY)))


def _is_http_client_span(span: trace.Span) -> bool:
    # Only the SDK's spans can be read.
    if getattr(span, "kind", None) != trace.SpanKind.CLIENT:
        return False
    attributes = getattr(span, "attributes", None) or {}
    return "http.request.method" in attributes or "http.method" in attributes


def _pick_attributes(service: str, pick: Pick, resends: int) -> Attributes:
    host, port = host_and_port(pick.address)
    attributes: dict[str, str | int | None] = {
        "network.peer.address": host,
        "network.peer.port": port,
        "http.request.resend_count": resends or None,
        "service.peer.name": service,
        "quorate.instance.id": pick.id,
        "quorate.route": pick.route,
        "quorate.subset": pick.subset,
        "quorate.lane": pick.lane,
        "quorate.fallback": pick.fallback,
    }
    return {name: value for name, value in attributes.items() if value is not None}


def _redacted(url: str) -> str:
    parts = urlsplit(url)
    _, credentials, host = parts.netloc.rpartition("@")
    parameters = ((parameter.partition("=")[0], parameter) for parameter in parts.query.split("&"))
    query = "&".join(f"{name}=REDACTED" if name in _SECRET_PARAMETERS else parameter for name, parameter in parameters)
    return parts._replace(netloc=f"REDACTED:REDACTED@{host}" if credentials else host, query=query).geturl()
