"""httpx with service names for hosts. Needs the extra ``httpx``.

    with httpx.Client(transport=quorate.httpx.Transport(client)) as http:
        http.get("http://shop/items")

Each request goes to an instance of the service ``shop``, and how it went is reported when its
answer has been read. Idempotent ones that fail go to another instance, as often as ``retries`` says
and the service's retry budget allows; so does any request that could not even connect. A read or
write timeout ends the request.

The service's policy routes each request by its method, path, headers, labels and baggage, and its
timeouts and retry rules replace those above; the request's own timeouts can only shorten them.
Requests carry ``quorate-caller``, ``baggage``, the current trace and the propagated headers.

A host without a port is a service, unless it is ``localhost``, an IP address or has a dot; other
requests go where they say. The ``Host`` header stays the service's name. The host matches a
service's name in any letter case; it is an error if several services match.
"""

from __future__ import annotations

import ssl
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, TypeVar

import anyio

from quorate import _http
from quorate._async import AsyncClient
from quorate._body import is_in_memory
from quorate._deadline import EXPIRED, read_until, send_until
from quorate._errors import QuorateError, QuorateTimeoutError
from quorate._exchange import Attempt, Exchange, Options
from quorate._hedge import Race
from quorate._http import Classify, IsService
from quorate._httpx_race import Sender, run_race
from quorate._httpx_transports import Transports
from quorate._quorate import MAX_INSPECTED_BYTES
from quorate._sync import Client
from quorate._values import Labels, Outcome

# `quorate.httpx2` runs this file again, for that library.
if TYPE_CHECKING or __name__ != "quorate.httpx2":
    import httpx
else:
    import httpx2 as httpx

__all__ = ["AsyncTransport", "Transport"]

T = TypeVar("T")
LabelsOption = Labels | Callable[[httpx.Request], Labels] | None

#: Seconds that the transport's own timeouts get to fire first: they know whether it had connected.
_GRACE = 0.05
#: Bytes to decompress at a time: httpx's decoders have no limit on their output.
_COMPRESSED_PIECE = 64
_NO_TIMEOUTS = httpx.Timeout(None).as_dict()


class Transport(httpx.BaseTransport):
    """For ``httpx.Client``."""

    def __init__(
        self,
        client: Client,
        wrapped: httpx.BaseTransport | None = None,
        *,
        retries: int = _http.RETRIES,
        is_service: IsService = _http.is_service,
        trust_env: bool = True,
        labels: LabelsOption = None,
        json_rpc: bool = False,
        classify: Classify | None = None,
        hedge: bool = False,
    ) -> None:
        """``wrapped``: what sends the requests, closed with this; by default a
        ``httpx.HTTPTransport``. ``is_service``: which hosts are services. ``trust_env``: whether
        the default transport uses the proxy and certificate variables, as in ``httpx.Client``.
        ``labels``: the labels for the policy's routes, or a function that returns a request's.
        ``json_rpc``: label each call with its JSON-RPC method, and count a server's error as a
        failure. ``classify``: returns a response's outcome, or ``None`` for the default.
        ``hedge``: also send a late read to another instance, unless the policy sets
        ``hedge``."""
        self._client = client
        self._transports = Transports(httpx, httpx.Client, httpx.HTTPTransport, wrapped, trust_env)
        self._is_service = is_service
        self._options = Options(retries, labels, json_rpc, classify, bool(hedge))
        self._owner = _http.PoolOwner()

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        self._owner.claim(self._clear_pools)
        host = _service(request, self._is_service)
        if host is None:
            return self._transports.for_url(request.url).handle_request(request)
        exchange, client = _Exchange(self._options, request, self._transports.direct), self._client
        try:
            attempt = exchange.begin(client, host) or exchange.find(client, host, _connect_timeout(request))
        except QuorateError as error:
            raise _not_connected(error, request) from error
        # Two attempts cannot read one stream at once.
        if (delay := exchange.hedge_delay) is None or not isinstance(request.stream, httpx.ByteStream):
            return self._send(request, host, exchange, None, attempt)[0]
        return run_race(exchange, delay, attempt, partial(self._send, request, host, exchange))

    def _send(
        self, request: httpx.Request, host: str, exchange: _Exchange, sender: Sender | None, attempt: Attempt
    ) -> tuple[httpx.Response, Attempt]:
        while True:
            response = None
            try:
                directed = _directed(request, host, attempt)
                _follow_upload(directed, attempt)
                if exchange.is_instrumented:
                    directed.extensions["trace"] = _annotating(request, attempt)
                if sender:
                    sender.follow(directed, attempt)
                transport = self._transports.for_instance(request.url, directed.url)
                with attempt.sending():
                    response = transport.handle_request(directed)
                if sender:
                    sender.check()
                attempt.responded(response.status_code, response.headers)
                body = _Body(response, attempt)
                content = body.read_ahead(response) if exchange.inspects(attempt) else None
                retry = _after_response(exchange, attempt, response, content)
                if retry is None:
                    response.stream = body
                    return response, attempt
                response.close()
            except BaseException as error:
                outcome = None if exchange.is_alarm(error) or (sender and sender.has_lost) else _of_error(error)
                retry = exchange.after_error(attempt, error, outcome)
                if response is not None:
                    response.close()
                if retry is None:
                    raise
            attempt = retry

    def close(self) -> None:
        """Closes what it wraps; the Quorate client stays open."""
        for transport in self._transports.all():
            transport.close()

    def _clear_pools(self) -> None:
        for transport in self._transports.all():
            # Another kind of transport may be unusable once it is closed.
            if isinstance(transport, httpx.HTTPTransport):
                transport.close()


class AsyncTransport(httpx.AsyncBaseTransport):
    """For ``httpx.AsyncClient``."""

    def __init__(
        self,
        client: AsyncClient,
        wrapped: httpx.AsyncBaseTransport | None = None,
        *,
        retries: int = _http.RETRIES,
        is_service: IsService = _http.is_service,
        trust_env: bool = True,
        labels: LabelsOption = None,
        json_rpc: bool = False,
        classify: Classify | None = None,
        hedge: bool = False,
    ) -> None:
        """As ``Transport``, with a ``httpx.AsyncHTTPTransport``."""
        self._client = client
        self._transports = Transports(httpx, httpx.AsyncClient, httpx.AsyncHTTPTransport, wrapped, trust_env)
        self._is_service = is_service
        self._options = Options(retries, labels, json_rpc, classify, bool(hedge))

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        host = _service(request, self._is_service)
        if host is None:
            return await self._transports.for_url(request.url).handle_async_request(request)
        exchange, client = _Exchange(self._options, request, self._transports.direct), self._client
        try:
            attempt = exchange.begin(client, host) or await exchange.find_async(client, host, _connect_timeout(request))
        except QuorateError as error:
            raise _not_connected(error, request) from error
        # Two attempts cannot read one stream at once.
        if (delay := exchange.hedge_delay) is None or not isinstance(request.stream, httpx.ByteStream):
            return (await self._send(request, host, exchange, None, attempt))[0]
        race = Race(httpx.Response.aclose)
        send = partial(self._send, request, host, exchange, race)
        return await race.run(exchange, delay, attempt, send)

    async def _send(
        self, request: httpx.Request, host: str, exchange: _Exchange, race: Race[httpx.Response] | None, attempt: Attempt
    ) -> tuple[httpx.Response, Attempt]:
        while True:
            response = None
            try:
                directed = _directed(request, host, attempt)
                if not is_in_memory(_body_source(directed.stream)):
                    assert isinstance(directed.stream, httpx.AsyncByteStream)
                    directed.stream = _AsyncUpload(directed.stream, attempt)
                if exchange.is_instrumented:
                    directed.extensions["trace"] = _async_annotating(request, attempt)
                transport = self._transports.for_instance(request.url, directed.url)
                if race and isinstance(transport, httpx.AsyncHTTPTransport):
                    _follow_queue(directed, race)
                limit = attempt.head_deadline.remaining()
                with attempt.sending():
                    sending = transport.handle_async_request(directed)
                    response = await _within(limit and limit + _GRACE, sending)
                attempt.responded(response.status_code, response.headers)
                body = _AsyncBody(response, attempt)
                content = await body.read_ahead(response) if exchange.inspects(attempt) else None
                retry = _after_response(exchange, attempt, response, content)
                if retry is None:
                    response.stream = body
                    return response, attempt
                await response.aclose()
            except BaseException as error:
                retry = exchange.after_error(attempt, error, _of_error(error))
                if response is not None:
                    await response.aclose()
                if retry is None:
                    raise
            attempt = retry

    async def aclose(self) -> None:
        """Closes what it wraps; the Quorate client stays open."""
        for transport in self._transports.all():
            await transport.aclose()


class _Exchange(Exchange[httpx.Request]):
    def __init__(self, options: Options, request: httpx.Request, transport: object) -> None:
        if module := sys.modules.get("opentelemetry.instrumentation.httpx"):
            self.is_instrumented = _is_instrumented(module, transport)
        super().__init__(options, request, request.method, _body_source(request.stream))

    def header(self, name: str) -> str | None:
        wanted, joined = name.encode(), None
        for key, value in self.request.headers.raw:
            if key.lower() == wanted:
                joined = value if joined is None else joined + b", " + value
        return None if joined is None else joined.decode("latin-1")

    def path(self) -> str:
        return self.request.url.raw_path.partition(b"?")[0].decode()

    def url(self) -> str:
        return str(self.request.url)


class _Timeouts(Mapping[str, float | None]):
    """The request's timeouts, narrowed to the policy's deadline at the moment when each is read:
    connecting, writing and reading thus share one limit."""

    def __init__(self, request: httpx.Request, attempt: Attempt) -> None:
        self._own: dict[str, float | None] = {**_NO_TIMEOUTS, **request.extensions.get("timeout", {})}
        self._attempt = attempt

    def __getitem__(self, phase: str) -> float | None:
        attempt = self._attempt
        return (attempt.head_deadline if attempt.status is None else attempt.deadline).narrow(self._own[phase])

    def __iter__(self) -> Iterator[str]:
        return iter(self._own)

    def __len__(self) -> int:
        return len(self._own)


class _Upload(httpx.SyncByteStream):
    def __init__(self, stream: httpx.SyncByteStream, attempt: Attempt) -> None:
        self._stream = stream
        self._attempt = attempt

    def __iter__(self) -> Iterator[bytes]:
        parts = self._attempt.upload(self._stream)
        return send_until(self._attempt.head_deadline, parts, _timed_out)


class _AsyncUpload(httpx.AsyncByteStream):
    def __init__(self, stream: httpx.AsyncByteStream, attempt: Attempt) -> None:
        self._stream = stream
        self._attempt = attempt

    async def __aiter__(self) -> AsyncIterator[bytes]:
        self._attempt.waits_for_caller = True
        async for part in self._stream:
            self._attempt.waits_for_caller = False
            yield part
            self._attempt.waits_for_caller = True
        self._attempt.waits_for_caller = False


def _follow_queue(request: httpx.Request, race: Race[httpx.Response]) -> None:
    """httpcore's pool can lose a slot for good if a request is cancelled before its first trace event."""
    own = request.extensions.get("trace")

    async def trace(event: str, info: Mapping[str, Any]) -> None:
        race.leave_queue()
        if own:
            await own(event, info)

    request.extensions["trace"] = trace
    race.enter_queue()


def _follow_upload(request: httpx.Request, attempt: Attempt) -> None:
    """Notices a stream that fails, and limits a slow upload, which never trips the write timeout."""
    is_limited = attempt.head_deadline.at is not None
    if not isinstance(request.stream, httpx.ByteStream) or (is_limited and any(request.stream)):
        assert isinstance(request.stream, httpx.SyncByteStream)
        request.stream = _Upload(request.stream, attempt)


class _Body(httpx.SyncByteStream):
    def __init__(self, response: httpx.Response, attempt: Attempt) -> None:
        assert isinstance(response.stream, httpx.SyncByteStream)
        self._stream = response.stream
        self._attempt = attempt
        # Other requests share an HTTP/2 connection, which reads the timeouts anew each time anyway.
        shared = response.http_version == "HTTP/2"
        self._network = None if shared else response.extensions.get("network_stream")
        self._ahead = bytearray()
        self._rest: Iterator[bytes] | None = None

    def read_ahead(self, response: httpx.Response) -> bytes | None:
        if response.is_closed:
            return _http.inspected([response.content])
        self._rest = self._read()
        for part in self._rest:
            self._ahead += part
            if len(self._ahead) > MAX_INSPECTED_BYTES:
                return None
        return _decoded(response, bytes(self._ahead))

    def __iter__(self) -> Iterator[bytes]:
        if self._ahead:
            yield bytes(self._ahead)
        yield from self._rest or self._read()

    def _read(self) -> Iterator[bytes]:
        parts: Iterable[bytes] = self._stream
        if self._attempt.deadline.at is not None:
            connection = self._network and self._network.get_extra_info("socket")
            parts = read_until(self._attempt.deadline, parts, connection, _timed_out)
        try:
            yield from parts
        except Exception as error:
            self._attempt.fail(error, _of_error(error))
            raise

    def close(self) -> None:
        try:
            self._stream.close()
        finally:
            self._attempt.finish()


class _AsyncBody(httpx.AsyncByteStream):
    def __init__(self, response: httpx.Response, attempt: Attempt) -> None:
        assert isinstance(response.stream, httpx.AsyncByteStream)
        self._stream = response.stream
        self._attempt = attempt
        self._ahead = bytearray()
        self._rest: AsyncIterator[bytes] | None = None

    async def read_ahead(self, response: httpx.Response) -> bytes | None:
        if response.is_closed:
            return _http.inspected([response.content])
        self._rest = self._read()
        async for part in self._rest:
            self._ahead += part
            if len(self._ahead) > MAX_INSPECTED_BYTES:
                return None
        return _decoded(response, bytes(self._ahead))

    async def __aiter__(self) -> AsyncIterator[bytes]:
        if self._ahead:
            yield bytes(self._ahead)
        async for part in self._rest or self._read():
            yield part

    async def _read(self) -> AsyncIterator[bytes]:
        parts, deadline = aiter(self._stream), self._attempt.deadline
        try:
            while (part := await _within(deadline.remaining(), anext(parts, None))) is not None:
                if deadline.expired():
                    raise _timed_out()
                yield part
        except Exception as error:
            self._attempt.fail(error, _of_error(error))
            raise

    async def aclose(self) -> None:
        try:
            await self._stream.aclose()
        finally:
            self._attempt.finish()


def _decoded(response: httpx.Response, raw: bytes) -> bytes | None:
    if "content-encoding" not in response.headers:
        return raw
    pieces = (raw[at : at + _COMPRESSED_PIECE] for at in range(0, len(raw), _COMPRESSED_PIECE))
    copy = httpx.Response(response.status_code, headers=response.headers, content=pieces)
    try:
        return _http.inspected(copy.iter_bytes())
    except httpx.DecodingError:
        return None


async def _within(seconds: float | None, work: Awaitable[T]) -> T:
    if seconds is None:
        return await work
    with anyio.move_on_after(seconds):
        return await work
    raise _timed_out()


def _timed_out() -> httpx.ReadTimeout:
    return httpx.ReadTimeout(EXPIRED)


def _service(request: httpx.Request, is_service: IsService) -> str | None:
    host = request.url.host
    return host if request.url.port is None and is_service(host) else None


def _body_source(stream: object) -> object:
    if isinstance(stream, httpx.ByteStream):
        return b"".join(stream)
    # An unknown stream is sent only once.
    with suppress(AttributeError):
        if isinstance(stream, httpx._content.IteratorByteStream):
            return stream._stream
        if isinstance(stream, httpx._multipart.MultipartStream):
            # A form rewinds its files itself, and has no JSON-RPC method.
            files = (field.file for field in stream.fields if not isinstance(field, httpx._multipart.DataField))
            return None if all(map(is_in_memory, files)) else stream
    return stream


def _is_instrumented(module: object, transport: object) -> bool:
    """Whether OpenTelemetry's instrumentation of httpx starts a span in this transport."""
    if isinstance(transport, (httpx.HTTPTransport, httpx.AsyncHTTPTransport)):
        instrumentor = getattr(module, f"{httpx.__name__.upper()}ClientInstrumentor", None)
        return bool(instrumentor and instrumentor().is_instrumented_by_opentelemetry)
    suffix = "" if httpx.__name__ == "httpx" else "Httpx2"
    return isinstance(
        transport, tuple(getattr(module, f"{kind}OpenTelemetryTransport{suffix}", ()) for kind in ("Sync", "Async"))
    )


def _annotating(request: httpx.Request, attempt: Attempt) -> Callable[[str, Any], Any]:
    """A callback for the extension ``trace``, which runs inside the instrumentation's span."""
    own = request.extensions.get("trace")

    def callback(event: str, details: Any) -> Any:
        if event.endswith((".connect_tcp.started", ".send_request_headers.started")):
            attempt.annotate()
        return own(event, details) if own else None

    return callback


def _async_annotating(request: httpx.Request, attempt: Attempt) -> Callable[[str, Any], Any]:
    annotating = _annotating(request, attempt)

    async def callback(event: str, details: Any) -> None:
        if own := annotating(event, details):
            await own

    return callback


def _connect_timeout(request: httpx.Request) -> float | None:
    timeouts: dict[str, float | None] = request.extensions.get("timeout", {})
    return timeouts.get("connect")


class _DiscoveryTimeout(httpx.ConnectTimeout, httpx.ConnectError):
    """Programs catch every failed discovery as a ``ConnectError``."""


def _not_connected(error: QuorateError, request: httpx.Request) -> httpx.TransportError:
    kind = _DiscoveryTimeout if isinstance(error, QuorateTimeoutError) else httpx.ConnectError
    return kind(str(error), request=request)


@lru_cache(maxsize=4096)
def _origin(scheme: str, address: str) -> httpx.URL:
    host, port = _http.host_and_port(address)
    return httpx.URL(scheme=scheme, host=host, port=port)


def _at(url: httpx.URL, address: str) -> httpx.URL:
    origin, moved = _origin(url.scheme, address), httpx.URL(url)
    try:
        # The public way parses the whole URL again.
        parts = origin._uri_reference
        moved._uri_reference = url._uri_reference._replace(host=parts.host, port=parts.port)
    except (AttributeError, TypeError, ValueError):
        return url.copy_with(host=origin.host, port=origin.port)
    return moved


def _directed(request: httpx.Request, service: str, attempt: Attempt) -> httpx.Request:
    directed = object.__new__(httpx.Request)
    directed.__dict__ = vars(request).copy()
    directed.url, directed.headers = _at(request.url, attempt.address), request.headers.copy()
    # A certificate is the service's, not the instance's.
    directed.extensions = {"sni_hostname": service, **request.extensions}
    if isinstance(request.stream, httpx.ByteStream):
        # A wrapped transport may use its `content`.
        directed.read()
    attempt.set_headers(directed.headers)
    if attempt.head_deadline.at is not None:
        directed.extensions["timeout"] = _Timeouts(request, attempt)
    return directed


def _after_response(
    exchange: _Exchange, attempt: Attempt, response: httpx.Response, content: bytes | None
) -> Attempt | None:
    retry = exchange.after_response(attempt, content)
    if response.is_closed:
        # A transport that returns the whole body at once: nothing will close its stream.
        attempt.finish()
    return retry


def _of_error(error: BaseException) -> Outcome | None:
    match error:
        case httpx.ConnectError() | httpx.ConnectTimeout():
            return Outcome.CONNECT_FAIL
        case httpx.PoolTimeout() | httpx.UnsupportedProtocol() | httpx.LocalProtocolError():
            # The program's own doing.
            return Outcome.CANCELLED
        case httpx.TimeoutException():
            return Outcome.TIMEOUT
        case httpx.TransportError() | ssl.SSLError():
            return Outcome.FAIL
        case TypeError() | ValueError():
            return Outcome.CANCELLED
        case _:
            # httpcore passes on h11's error for a body that contradicts its Content-Length.
            return Outcome.CANCELLED if type(error).__name__ == "LocalProtocolError" else None
