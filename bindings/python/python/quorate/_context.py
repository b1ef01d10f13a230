"""The baggage, labels and trace headers that outgoing calls inherit from the current thread or task.

OpenTelemetry has baggage of its own, which its instrumentations send. The two are kept equal, so that a lane set
through either reaches every call, and a lane that was removed does not come back.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar, Token
from dataclasses import dataclass, field, replace

from quorate._deferred import parse
from quorate._quorate import lane_of, merge_baggage, with_lane
from quorate._values import Labels

BAGGAGE = "baggage"
CALLER = "quorate-caller"
TRACE_HEADERS = ("traceparent", "tracestate")
#: A program that has not imported this module has no entries, and need not pay for the import.
OPENTELEMETRY = "opentelemetry.baggage"


class Refusals:
    """Whether a call in the context of the request being served has ended in a refusal."""

    seen = False


@dataclass(slots=True)
class CallContext:
    """Shared between tasks, so never changed. A frozen class would be slow to create for each request."""

    baggage: str = ""
    labels: Labels = field(default_factory=dict)
    #: The trace headers of the request that is being served.
    trace: Mapping[str, str] = field(default_factory=dict)
    #: Its headers that the policy's ``propagate_headers`` names.
    propagated: Mapping[str, str] = field(default_factory=dict)
    #: OpenTelemetry's copy of ``baggage``. An entry that differs from it was set later.
    copied: Mapping[str, object] = field(default_factory=dict)
    #: ``None`` outside a request.
    refusals: Refusals | None = None


_EMPTY = CallContext()
_current = ContextVar("quorate.call_context", default=_EMPTY)
current = _current.get


def current_baggage() -> str:
    """The ``baggage`` header for a call made now: that of the request being served, of ``call_context`` and of
    OpenTelemetry. The HTTP adapters send it; pass it to ``pick`` and to the callee if you use another protocol."""
    context = current()
    newer = OPENTELEMETRY in sys.modules and opentelemetry_baggage(context.copied)
    return merge_baggage(newer, context.baggage) if newer else context.baggage


def current_lane() -> str | None:
    """The lane of a call made now."""
    return lane_of(current_baggage())


@contextmanager
def call_context(
    *, lane: str | None = None, labels: Labels | None = None, baggage: str | None = None
) -> Iterator[None]:
    """Applies to the HTTP adapters' calls inside the block, and in the asyncio tasks that it starts.

    ``lane``: replaces the current lane; ``""`` removes it. ``labels``: added to the calls' labels; they are not sent.
    ``baggage``: members to add, as header text.
    """
    merged = merge_baggage(baggage or "", current_baggage())
    if lane is not None:
        merged = with_lane(merged, lane)
    outer = current()
    entered = enter(replace(outer, baggage=merged, labels={**outer.labels, **(labels or {})}))
    try:
        yield
    finally:
        leave(*entered)


def enter(context: CallContext) -> tuple[Token[CallContext], object]:
    """Replaces the current context, and OpenTelemetry's baggage. Returns the arguments of ``leave``."""
    attached = None
    if OPENTELEMETRY in sys.modules and (context.baggage or context.copied or _opentelemetry_entries()):
        from opentelemetry import baggage
        from opentelemetry.baggage.propagation import W3CBaggagePropagator
        from opentelemetry.context import attach

        attached = attach(W3CBaggagePropagator().extract({BAGGAGE: context.baggage}, baggage.clear()))
        context = replace(context, copied=dict(baggage.get_all()))
    return _current.set(context), attached


def leave(token: Token[CallContext], attached: object) -> None:
    if attached is not None:
        sys.modules["opentelemetry.context"].detach(attached)
    _current.reset(token)


def opentelemetry_baggage(known: Mapping[str, object]) -> str:
    """The entries of OpenTelemetry's baggage that are not in ``known``, as header text."""
    if not (entries := _opentelemetry_entries()):
        return ""
    newer = ((key, str(value)) for key, value in entries.items() if known.get(key) != value)
    return ",".join(f"{parse.quote(key, safe='')}={parse.quote(value, safe='')}" for key, value in newer)


def _opentelemetry_entries() -> Mapping[str, object]:
    return getattr(sys.modules.get(OPENTELEMETRY), "get_all", dict)()


def current_traceparent() -> str:
    """The header of OpenTelemetry's active span, or else of the request being served; empty if there is none."""
    if (trace := sys.modules.get("opentelemetry.trace")) and (
        span := trace.get_current_span().get_span_context()
    ).is_valid:
        return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"
    return current().trace.get("traceparent", "")


@contextmanager
def continuing(traceparent: str) -> Iterator[None]:
    """Runs a block in the trace that the header names."""
    headers = {"traceparent": traceparent}
    with ExitStack() as stack:
        stack.callback(leave, *enter(replace(current(), trace=headers)))
        if "opentelemetry.trace" in sys.modules:
            from opentelemetry.context import attach, detach, get_current
            from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

            stack.callback(detach, attach(TraceContextTextMapPropagator().extract(headers, get_current())))
        yield
