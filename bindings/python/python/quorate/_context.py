"""The baggage, labels and trace headers that outgoing calls inherit from the current thread or task.

OpenTelemetry has baggage of its own, which its instrumentations send. The two are kept equal, so that a lane set
through either reaches every call, and a lane that was removed does not come back.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from urllib.parse import quote

from quorate._quorate import lane_of, merge_baggage, with_lane
from quorate._values import Labels

BAGGAGE = "baggage"
CALLER = "quorate-caller"
TRACE_HEADERS = ("traceparent", "tracestate")


@dataclass(slots=True)
class Refusals:
    """Whether a call in the context of the request being served has ended in a refusal."""

    seen: bool = False


@dataclass(frozen=True, slots=True)
class CallContext:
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
    newer = opentelemetry_baggage(context.copied)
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
    with enter(replace(outer, baggage=merged, labels={**outer.labels, **(labels or {})})):
        yield


def enter(context: CallContext) -> ExitStack:
    """Replaces the current context, and OpenTelemetry's baggage, until the result is closed."""
    undo = ExitStack()
    if "opentelemetry.baggage" in sys.modules and (context.baggage or _opentelemetry_entries()):
        from opentelemetry import baggage
        from opentelemetry.baggage.propagation import W3CBaggagePropagator
        from opentelemetry.context import attach, detach

        undo.callback(detach, attach(W3CBaggagePropagator().extract({BAGGAGE: context.baggage}, baggage.clear())))
    undo.callback(_current.reset, _current.set(replace(context, copied=_opentelemetry_entries())))
    return undo


def opentelemetry_baggage(known: Mapping[str, object]) -> str:
    """The entries of OpenTelemetry's baggage that are not in ``known``, as header text."""
    entries = _opentelemetry_entries().items()
    return ",".join(
        f"{quote(key, safe='')}={quote(str(value), safe='')}" for key, value in entries if known.get(key) != value
    )


def _opentelemetry_entries() -> Mapping[str, object]:
    # A program that has not imported the module has no entries, and need not pay for the import.
    get_all = getattr(sys.modules.get("opentelemetry.baggage"), "get_all", dict)
    return dict(get_all())
