"""Registration and provider middleware for Django, Flask and any other WSGI application.

    application = quorate.wsgi.Middleware(application, service="shop", client=client)
    application = quorate.wsgi.register(application, client, "shop", 8080)

The middleware enforces the caller lists and limits of the service's policy with 403 and 429, and keeps each request's
baggage and trace context for the calls that the application makes through the HTTP adapters.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from typing import Any, TypeVar

from quorate import _context, _draining, _provider, _serving
from quorate._base import BaseClient
from quorate._errors import QuorateError
from quorate._listing import Listing, Wrapper
from quorate._served import Served
from quorate._sync import Client
from quorate._values import Labels

__all__ = ["Middleware", "register"]

T = TypeVar("T")
Environ = dict[str, Any]
Application = Callable[[Environ, Any], Iterable[bytes]]


class Registered(Wrapper):
    """The result of ``register``."""

    def start(self) -> None:
        """Registers this process, for a server that is neither recognized nor listens on the registered port."""
        self._listing.start(self._client)

    def __call__(self, environ: Environ, start_response: Any) -> Iterable[bytes]:
        self._listing.note_call(self._client, None if "SERVER_SOFTWARE" in environ else environ.get("SERVER_PORT"))
        _draining.calls.append(None)
        try:
            body: Iterable[bytes] = self._app(environ, start_response)
        finally:
            _draining.calls.pop()
        return body


def register(app: Application, client: Client, service: str, address: str | int, **options: Any) -> Registered:
    """Wraps an application so that each process that serves it registers, and drains before it stops. A process that
    only imports it does not register.

    ``address`` and ``options`` are those of ``Client.register``, and:
    ``check``: returns whether the worker is healthy; see ``Registration.check``.
    ``check_interval``: seconds between checks, 3 by default.
    """
    listing = Listing(service, address, options)
    registered = Registered(app, client, listing)
    _serving.when_serving(listing.address, registered.start)
    return registered


class Middleware:
    """A request counts against concurrency limits until the server closes its response."""

    def __init__(
        self,
        app: Application,
        client: Client | Callable[[], Client],
        service: str,
        *,
        labels: Callable[[Environ], Labels] | None = None,
        lane: str | Callable[[Environ], str | None] | None = None,
        entry: bool = False,
        trust_caller_header: bool | None = None,
        exempt: str | Iterable[str] = (),
    ) -> None:
        """``client``: the client, or a function that returns it.
        ``labels``: returns the labels of a request, for limits.
        ``lane``: replaces the request's lane. ``None`` leaves it, and ``""`` removes it.
        ``entry``: requests come from outsiders, so their lane and their ``quorate-caller`` header are dropped.
        ``trust_caller_header``: ``False``: only a verified client certificate names a caller. ``True``: the header
        does also over TLS whose client certificate the middleware cannot see, where by default it is ignored.
        ``exempt``: paths that are always admitted and not reported as served, such as that of a health check.
        """
        self._app = app
        self._provider = _Provider(service, client, labels, lane, entry, trust_caller_header, exempt)

    def __call__(self, environ: Environ, start_response: Any) -> Iterable[bytes]:
        provider = self._provider
        response = _Response(provider.service)
        own = {name: environ[key] for name, key in _KEYS if key in environ}
        is_exempt = bool(provider.exempt) and _path(environ) in provider.exempt
        try:
            while not (context := provider.begin(response, environ, own, _certificate(environ), is_exempt)):
                provider.wait(environ).wait()
        except QuorateError as error:
            rejection = _provider.rejection(error, response)
            start_response(f"{rejection.status.value} {rejection.status.phrase}", rejection.headers)
            return [] if environ["REQUEST_METHOD"] == "HEAD" else [rejection.body]
        try:
            body = response.start(context, self._app, environ, start_response)
        except BaseException:
            response.close()
            raise
        # The server uses sendfile only if it gets its own file wrapper back.
        if type(body) is environ.get("wsgi.file_wrapper"):
            with suppress(AttributeError):
                body.close = response.close  # type: ignore[attr-defined]
                return body
        return response


class _Provider(_provider.Provider[Environ]):
    def client_of(self, request: Environ) -> BaseClient:
        if self._client is None:
            raise RuntimeError("quorate.wsgi.Middleware has no client: pass client=")
        return self._client() if callable(self._client) else self._client

    def header(self, request: Environ, name: str) -> str:
        return str(request.get(_key(name), ""))

    def set_header(self, request: Environ, name: str, value: str) -> None:
        if value:
            request[_key(name)] = value
        else:
            request.pop(_key(name), None)

    def target(self, request: Environ) -> tuple[str, bytes]:
        return request["REQUEST_METHOD"], _path(request).encode("latin-1", "replace")


def _path(environ: Environ) -> str:
    return f"{environ.get('SCRIPT_NAME', '')}{environ.get('PATH_INFO', '')}"


def _key(header: str) -> str:
    key = header.upper().replace("-", "_")
    return key if key in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{key}"


_KEYS = [(name, _key(name)) for name in _provider.HEADERS]


class _Response(Served):
    """The server reads the body after the application has returned, so the context is entered for each step.

    A copy of the thread's whole context would also separate Flask's variables, which its test client relies on."""

    _close: Callable[[], object] | None = None

    def start(
        self, context: _context.CallContext, app: Application, environ: Environ, start_response: Any
    ) -> Iterable[bytes]:
        self._context, self._start_response = context, start_response
        self._body = self._run(app, environ, self._respond)
        self._close = getattr(self._body, "close", None)
        return self._body

    def _respond(self, status: str, headers: list[tuple[str, str]], *more: Any, **named: Any) -> Any:
        if status[:3].isdigit() and (mark := self.respond(int(status[:3]), headers)):
            headers = [*headers, *mark]
        return self._start_response(status, headers, *more, **named)

    def __iter__(self) -> Iterator[bytes]:
        # `chain` calls the body's `__iter__` within the first step.
        parts = chain(self._body)
        while (part := self._run(next, parts, None)) is not None:
            yield part

    def close(self) -> None:
        self.end()
        close, self._close = self._close, None
        try:
            if close:
                self._run(close)
        finally:
            if self.admission:
                self.admission.release()

    def _run(self, step: Callable[..., T], *arguments: Any) -> T:
        entered = _context.enter(self._context)
        try:
            result = step(*arguments)
            # A generator may yield inside a `call_context` block.
            context, baggage = _context.current(), _context.current_baggage()
            self._context = context if baggage == context.baggage else replace(context, baggage=baggage)
            return result
        except BaseException:
            self.end(has_failed=True)
            raise
        finally:
            _context.leave(*entered)


def _certificate(environ: Environ) -> _provider.Certificate:
    connection = environ.get("gunicorn.socket") or environ.get("werkzeug.socket")
    if connection is not None and hasattr(connection, "getpeercert"):
        return _provider.certificate_of(connection)
    # The variables of mod_ssl, which nginx can also pass to uWSGI. A request header cannot set them.
    if environ.get("SSL_CLIENT_CERT"):
        verified = environ.get("SSL_CLIENT_VERIFY") == "SUCCESS"
        return _provider.certificate_from_pem(environ["SSL_CLIENT_CERT"]) if verified else b""
    if connection is None and (environ.get("wsgi.url_scheme") == "https" or "SSL_CLIENT_VERIFY" in environ):
        return _provider.Hidden.CERTIFICATE
    return None
