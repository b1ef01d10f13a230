"""What the WSGI and ASGI middleware share: the caller's identity, a request's context, and rejections."""

from __future__ import annotations

import json
import math
import ssl
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from http import HTTPStatus
from typing import Generic, TypeVar
from urllib.parse import quote, unquote

from quorate import _quorate
from quorate._context import BAGGAGE, CALLER, TRACE_HEADERS, CallContext, opentelemetry_baggage
from quorate._errors import PermissionDeniedError, QuorateError, ResourceExhaustedError
from quorate._logging import logger
from quorate._values import Labels

#: The request headers that the middleware reads.
HEADERS = (BAGGAGE, CALLER, *TRACE_HEADERS)

Request = TypeVar("Request")


class Hidden(Enum):
    """The request may have come over TLS, and the middleware cannot see whether with a client certificate."""

    CERTIFICATE = 0


#: The peer's verified certificate, empty if it has none; ``None`` without mutual TLS.
Certificate = bytes | Hidden | None


class Provider(Generic[Request]):
    """The options of a middleware."""

    def __init__(
        self,
        labels: Callable[[Request], Labels] | None,
        lane: str | Callable[[Request], str | None] | None,
        entry: bool,
        trust_caller_header: bool | None,
        exempt: str | Iterable[str],
    ) -> None:
        self._labels = labels
        self._lane = lane
        self._entry = entry
        self._trust_caller_header = trust_caller_header
        self._has_warned = False
        self.exempt = frozenset([exempt] if isinstance(exempt, str) else exempt)

    def labels(self, request: Request) -> Labels | None:
        return self._labels(request) if self._labels else None

    def rewritten(self, request: Request, headers: Mapping[str, str], certificate: Certificate) -> dict[str, str]:
        """``HEADERS`` as the application is to see them: with the established caller, and the lane in force."""
        caller = self._caller(headers.get(CALLER), certificate)
        baggage = headers.get(BAGGAGE, "")
        lane = self._lane(request) if callable(self._lane) else self._lane
        if lane is not None or self._entry:
            baggage = _quorate.with_lane(baggage, lane)
        return {name: value for name, value in {**headers, CALLER: caller, BAGGAGE: baggage}.items() if value}

    def _caller(self, claimed: str | None, certificate: Certificate) -> str | None:
        if isinstance(certificate, bytes):
            return _quorate.caller_of_certificate(certificate)
        if self._entry or not claimed:
            return None
        if self._trust_caller_header is not None:
            return claimed if self._trust_caller_header else None
        if certificate is None:
            return claimed
        if not self._has_warned:
            self._has_warned = True
            logger.warning(
                "the middleware cannot see the client certificate of requests that may use TLS, so it ignores their "
                "quorate-caller header and their callers are unnamed; make it the outermost middleware and have the "
                "web server pass the certificate, or, without mutual TLS, set trust_caller_header=True"
            )
        return None


def context_of(headers: Mapping[str, str]) -> CallContext:
    """The context for the calls that a request causes, from its rewritten headers."""
    # An instrumentation around the middleware has read the original header, so its lane does not count.
    outer = _quorate.with_lane(opentelemetry_baggage({}), None)
    trace = {name: headers[name] for name in TRACE_HEADERS if name in headers and headers[name].isascii()}
    return CallContext(_quorate.merge_baggage(headers.get(BAGGAGE, ""), outer), trace=trace)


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
    message, headers = str(error), [("content-type", "application/json")]
    if isinstance(error, PermissionDeniedError):
        status = HTTPStatus.FORBIDDEN
    elif isinstance(error, ResourceExhaustedError):
        status = HTTPStatus.TOO_MANY_REQUESTS
        headers.append(("retry-after", str(math.ceil(error.retry_after or 1))))
    else:
        # The cause concerns the operator, and may name internal addresses.
        logger.warning("cannot check a request against its policy: %s", error)
        status, message = HTTPStatus.SERVICE_UNAVAILABLE, "the service cannot check its policy; try again later"
    body = json.dumps({"code": error.code, "message": message}).encode()
    return Rejection(status, [*headers, ("content-length", str(len(body)))], body)
