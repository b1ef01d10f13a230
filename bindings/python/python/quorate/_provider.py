"""What the WSGI and ASGI middleware share: translating a request for the core, and its context or rejection back."""

from __future__ import annotations

import re
import ssl
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import Enum
from http import HTTPStatus
from typing import Generic, TypeVar
from urllib.parse import unquote

from quorate import _context, _quorate
from quorate._base import BaseClient
from quorate._context import BAGGAGE, CALLER, TRACE_HEADERS, CallContext
from quorate._errors import QuorateError
from quorate._logging import logger
from quorate._served import Served
from quorate._values import Described, Labels

#: The request headers that the middleware always reads.
HEADERS = (BAGGAGE, CALLER, *TRACE_HEADERS)
_UNSAFE_IN_PATH = re.compile(rb"[^\w.~/:@!$&'()*+,;=-]")

Request = TypeVar("Request")


class Hidden(Enum):
    """The request may have come over TLS, and the middleware cannot see whether with a client certificate."""

    CERTIFICATE = 0


#: The peer's verified certificate, empty if it has none; ``None`` without mutual TLS.
Certificate = bytes | Hidden | None


class Provider(Generic[Request]):
    """The options of a middleware. A subclass reads and writes the requests of its protocol."""

    def __init__(
        self,
        service: str,
        client: BaseClient | Callable[[], BaseClient] | None,
        labels: Callable[[Request], Labels] | None,
        lane: str | Callable[[Request], str | None] | None,
        entry: bool,
        trust_caller_header: bool | None,
        exempt: str | Iterable[str],
    ) -> None:
        if not isinstance(service, str) or isinstance(client, str):
            raise TypeError('the service must be a name: use Middleware(app, service="shop", client=client)')
        self.service = service
        self._client = client
        self._labels = labels
        self._lane = lane
        self._entry = entry
        self._trust_caller_header = trust_caller_header
        self._has_warned = False
        self.exempt = frozenset([exempt] if isinstance(exempt, str) else exempt)

    def client_of(self, request: Request) -> BaseClient:
        raise NotImplementedError

    def header(self, request: Request, name: str) -> str:
        """The joined values, decoded as Latin-1; empty for an absent header."""
        raise NotImplementedError

    def set_header(self, request: Request, name: str, value: str) -> None:
        """An empty value removes the header."""
        raise NotImplementedError

    def target(self, request: Request) -> tuple[str, bytes]:
        """The method, and the path that the application routes on."""
        raise NotImplementedError

    def begin(
        self, served: Served, request: Request, headers: dict[str, str], certificate: Certificate, is_exempt: bool
    ) -> CallContext | None:
        """Admits a request, and returns the context for the calls that it causes. After ``None``, ``wait`` and call it
        again. Raises ``QuorateError``.

        ``headers``: the request's ``HEADERS``. The request gets the established caller and the lane in force."""
        try:
            client: BaseClient | None = self.client_of(request)
        except Exception:
            if not is_exempt:
                raise
            client = None
        served.client = None if is_exempt else client
        claimed, labels = headers.get(CALLER, ""), None

        def describe(names: list[str]) -> Described:
            method, path = self.target(request)
            return method, _encoded_path(path), "", labels, [self.header(request, name) for name in names]

        der = certificate if isinstance(certificate, bytes) else None
        core = client._core if client else None
        peer = core, self.service, claimed, der, bool(claimed) and self._trusts_header(certificate)
        # The program's functions see the established caller too, so the admission comes after them.
        admits = not (is_exempt or self._labels or callable(self._lane))
        caller, propagated, is_early, served.admission = _quorate.begin_serving(*peer, admits, describe)
        if is_early and not is_exempt:
            return None
        if caller != claimed:
            self.set_header(request, CALLER, caller)
        context = CallContext(self._baggage(request, headers), {}, {}, dict(propagated), {}, served.refusals)
        if "traceparent" in headers or "tracestate" in headers:
            context.trace = {name: text for name in TRACE_HEADERS if (text := headers.get(name)) and text.isascii()}
        if not (admits or is_exempt):
            entered = _context.enter(context)
            try:
                labels = self._labels(request) if self._labels else None
            finally:
                _context.leave(*entered)
            _, _, is_early, served.admission = _quorate.begin_serving(*peer, True, describe)
        return None if is_early and not is_exempt else context

    def wait(self, request: Request) -> _quorate.Operation[None]:
        """The wait for the service's policy."""
        return self.client_of(request)._core.policy_known(self.service)

    def _baggage(self, request: Request, headers: dict[str, str]) -> str:
        baggage = headers.get(BAGGAGE, "")
        lane = self._lane(request) if callable(self._lane) else self._lane
        if lane is not None or self._entry:
            baggage = _quorate.with_lane(baggage, lane)
            self.set_header(request, BAGGAGE, baggage)
        outer = _context.opentelemetry_baggage({}) if _context.OPENTELEMETRY in sys.modules else ""
        # An instrumentation around the middleware has read the original header, so its lane does not count.
        return _quorate.merge_baggage(baggage, _quorate.with_lane(outer, None)) if outer or baggage else ""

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


def _encoded_path(path: bytes) -> str:
    """The path that the application routes on, in one spelling, so that ``/%61`` does not evade a limit on ``/a``."""
    return _UNSAFE_IN_PATH.sub(lambda unsafe: b"%%%02X" % ord(unsafe[0]), path).decode()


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


def rejection(error: QuorateError, served: Served) -> Rejection:
    """The response to a request that was not admitted, which ends it."""
    retry_after = getattr(error, "retry_after", None)
    status, headers, text = _quorate.rejection(error.code, str(error), retry_after, error.refused)
    served.respond(status, headers)
    served.end()
    body = text.encode()
    return Rejection(HTTPStatus(status), [*headers, ("content-length", str(len(body)))], body)
