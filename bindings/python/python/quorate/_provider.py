"""What the WSGI and ASGI middleware share: translating a request for the core, and its context or rejection back."""

from __future__ import annotations

import ssl
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from http import HTTPStatus
from typing import Any, Generic, TypeVar
from urllib.parse import quote, unquote

from quorate import _quorate
from quorate._base import BaseClient
from quorate._context import BAGGAGE, CALLER, TRACE_HEADERS, CallContext, Refusals, opentelemetry_baggage
from quorate._errors import QuorateError
from quorate._http import REFUSED
from quorate._logging import logger
from quorate._values import Labels

#: The request headers that the middleware rewrites.
HEADERS = (BAGGAGE, CALLER, *TRACE_HEADERS)

Request = TypeVar("Request")


class Hidden(Enum):
    """The request may have come over TLS, and the middleware cannot see whether with a client certificate."""

    CERTIFICATE = 0


#: The peer's verified certificate, empty if it has none; ``None`` without mutual TLS.
Certificate = bytes | Hidden | None


@dataclass(frozen=True, slots=True)
class Received:
    #: ``HEADERS`` as the application is to see them: with the established caller, and the lane in force.
    headers: dict[str, str]
    #: For the calls that the request causes.
    context: CallContext
    #: Arguments of ``admit``.
    call: dict[str, Any]


class Provider(Generic[Request]):
    """The options of a middleware."""

    def __init__(
        self,
        service: str,
        labels: Callable[[Request], Labels] | None,
        lane: str | Callable[[Request], str | None] | None,
        entry: bool,
        trust_caller_header: bool | None,
        exempt: str | Iterable[str],
    ) -> None:
        self.service = service
        self._labels = labels
        self._lane = lane
        self._entry = entry
        self._trust_caller_header = trust_caller_header
        self._has_warned = False
        self.exempt = frozenset([exempt] if isinstance(exempt, str) else exempt)

    def labels(self, request: Request) -> Labels | None:
        return self._labels(request) if self._labels else None

    def waiting(self, client: BaseClient) -> _quorate.Operation[None] | None:
        """The wait for the policy, unless it is known."""
        known = client._core.incoming_headers(self.service) is not None
        return None if known else client._core.policy_known(self.service)

    def receive(
        self,
        client: Callable[[], BaseClient],
        request: Request,
        header: Callable[[str], str],
        certificate: Certificate,
    ) -> Received:
        """``header``: returns ``""`` for an absent one."""
        core, names = None, None
        # An exempt request needs no client.
        with suppress(Exception):
            core = client()._core
            names = core.incoming_headers(self.service)
        named = {name: _quorate.header_text(header(name)) for name in names or ()}
        headers = {name: header(name) for name in HEADERS}
        caller, verified, propagated = _quorate.receive(
            core,
            self.service,
            headers[CALLER],
            named,
            certificate if isinstance(certificate, bytes) else None,
            bool(headers[CALLER]) and self._trusts_header(certificate),
        )
        lane = self._lane(request) if callable(self._lane) else self._lane
        if lane is not None or self._entry:
            headers[BAGGAGE] = _quorate.with_lane(headers[BAGGAGE], lane)
        headers = {name: value for name, value in {**headers, CALLER: caller}.items() if value}
        call = {"caller": caller, "verified": verified, "headers": named}
        return Received(headers, _context_of(headers, dict(propagated)), call)

    def _trusts_header(self, certificate: Certificate) -> bool:
        if self._entry or self._trust_caller_header is not None:
            return not self._entry and bool(self._trust_caller_header)
        if certificate is Hidden.CERTIFICATE and not self._has_warned:
            self._has_warned = True
            logger.warning(
                "the middleware cannot see the client certificate of requests that may use TLS, so it ignores their "
                "quorate-caller header and their callers are unnamed; make it the outermost middleware and have the "
                "web server pass the certificate, or, without mutual TLS, set trust_caller_header=True"
            )
        return certificate is None


def _context_of(headers: Mapping[str, str], propagated: Mapping[str, str]) -> CallContext:
    # An instrumentation around the middleware has read the original header, so its lane does not count.
    outer = _quorate.with_lane(opentelemetry_baggage({}), None)
    trace = {name: headers[name] for name in TRACE_HEADERS if name in headers and headers[name].isascii()}
    baggage = _quorate.merge_baggage(headers.get(BAGGAGE, ""), outer)
    return CallContext(baggage, trace=trace, propagated=propagated, refusals=Refusals())


def was_refused(context: CallContext) -> bool:
    return context.refusals is not None and context.refusals.seen


def marks(status: int, names: Iterable[str]) -> list[tuple[str, str]]:
    """The headers to add to a response with these headers, after a call for its request was refused."""
    mark = _quorate.refusal_mark(status)
    return [(REFUSED, mark)] if mark and REFUSED not in map(str.lower, names) else []


def encoded_path(path: bytes) -> str:
    """The path that the application routes on, in one spelling, so that ``/%61`` does not evade a limit on ``/a``."""
    return quote(path, safe="/:@!$&'()*+,;=")


def certificate_of(connection: ssl.SSLSocket | ssl.SSLObject) -> bytes | None:
    """The ``certificate`` of a TLS connection. Python verifies every client certificate that it has requested."""
    if connection.context.verify_mode == ssl.CERT_NONE:
        return None
    try:
        return connection.getpeercert(binary_form=True) or b""
    except (OSError, ValueError):
        # The connection has closed.
        return b""


def certificate_from_pem(pem: str) -> bytes:
    try:
        # nginx percent-encodes it.
        return ssl.PEM_cert_to_DER_cert(unquote(pem).strip())
    except ValueError:
        return b""


@dataclass(frozen=True, slots=True)
class Rejection:
    status: HTTPStatus
    headers: list[tuple[str, str]]
    body: bytes


def rejection(error: QuorateError) -> Rejection:
    """The response to a request that was not admitted."""
    retry_after = getattr(error, "retry_after", None)
    status, headers, text = _quorate.rejection(error.code, str(error), retry_after, error.refused)
    body = text.encode()
    return Rejection(HTTPStatus(status), [*headers, ("content-length", str(len(body)))], body)
