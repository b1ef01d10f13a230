"""The OpenTelemetry client span of one gRPC attempt. Importing this module fails without ``opentelemetry-api``."""

from __future__ import annotations

from opentelemetry import trace

from quorate._tracing import ClientSpan, _is_enabled, _tracer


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
