"""aiohttp with service names for hosts. Needs the extra ``aiohttp``.

    async with aiohttp.ClientSession(middlewares=[quorate.aiohttp.Middleware(client)]) as http:
        await http.get("http://shop/items")

Each request goes to an instance of the service ``shop``, and its outcome is reported when the response has arrived or
is released. Hosts, retries, policies and headers work as in ``quorate.httpx``. After a broken connection, aiohttp
itself repeats an idempotent request once, with new attempts.
"""

from __future__ import annotations

import asyncio
import copy
import sys
from collections.abc import Awaitable, Callable
from contextlib import nullcontext, suppress
from functools import lru_cache, partial
from typing import Any, cast
from urllib.request import getproxies, proxy_bypass

import aiohttp
from aiohttp import ClientHandlerType, ClientRequest, ClientResponse
from aiohttp.http import HttpProcessingError
from multidict import CIMultiDict, MultiMapping
from yarl import URL

from quorate import _http
from quorate._async import AsyncClient
from quorate._deadline import EXPIRED
from quorate._errors import QuorateError, QuorateTimeoutError
from quorate._exchange import Attempt, Exchange, Options
from quorate._hedge import Race
from quorate._http import Classify, IsService
from quorate._quorate import MAX_INSPECTED_BYTES
from quorate._values import Labels, Outcome

if sys.version_info >= (3, 11):
    from asyncio import timeout as _timeout
else:
    # A dependency of aiohttp.
    from async_timeout import timeout as _timeout

__all__ = ["Middleware"]

#: The errors of an undocumented name that another version of aiohttp lacks or has changed.
_DIFFERS = (AttributeError, TypeError)
_NO_TIMER = nullcontext()
_RENEWS_EXPECT = hasattr(ClientRequest, "update_expect_continue")
#: aiohttp sets ``request.response`` when it starts to send. Without that, any attempt may have been sent.
_SHOWS_SENDING = hasattr(ClientRequest, "response")


class _Exchange(Exchange[ClientRequest]):
    encoding = "utf-8"

    def header(self, name: str) -> str | None:
        headers = self.request.headers
        return ", ".join(headers.getall(name)) if name in headers else None

    def path(self) -> str:
        return self.request.url.raw_path

    def url(self) -> str:
        return str(self.request.url)


class Middleware:
    """For ``aiohttp.ClientSession(middlewares=…)``. List it last, so that the others see the service's URL."""

    def __init__(
        self,
        client: AsyncClient,
        *,
        retries: int = _http.RETRIES,
        is_service: IsService = _http.is_service,
        labels: Labels | Callable[[ClientRequest], Labels] | None = None,
        json_rpc: bool = False,
        classify: Classify | None = None,
        hedge: bool = False,
    ) -> None:
        """``is_service``: which hosts are services. ``labels``: the labels for the policy's routes, or a function that
        returns a request's. ``json_rpc``: label each call with its JSON-RPC method, and count a server's error as a
        failure. ``classify``: returns a response's outcome, or ``None`` for the default. ``hedge``: also send a late
        read to another instance, unless the policy sets ``hedge``."""
        self._client = client
        self._is_service = is_service
        self._options = Options(retries, labels, json_rpc, classify, bool(hedge))

    async def __call__(self, request: ClientRequest, handler: ClientHandlerType) -> ClientResponse:
        url, host = request.url, request.host
        if url.explicit_port is not None or not self._is_service(host):
            return await handler(request)
        body: object = request.body
        if not (_RENEWS_EXPECT and isinstance(body, bytes)):
            body = await _body_source(request)
        exchange, client = _Exchange(self._options, request, request.method, body), self._client
        try:
            attempt = exchange.begin(client, host) or await exchange.find_async(
                client, host, request.session.timeout.connect
            )
        except QuorateTimeoutError as error:
            raise aiohttp.ConnectionTimeoutError(str(error)) from error
        except QuorateError as error:
            raise aiohttp.ClientConnectorError(request.connection_key, OSError(None, str(error))) from error
        delay = exchange.hedge_delay
        if delay is None or not _can_send_twice_at_once(request):
            return (await self._send(request, handler, exchange, attempt))[0]
        send = partial(self._send_beside, request, handler, exchange)
        return await Race(_close).run(exchange, delay, attempt, send)

    async def _send_beside(
        self, request: ClientRequest, handler: ClientHandlerType, exchange: _Exchange, attempt: Attempt
    ) -> tuple[ClientResponse, Attempt]:
        # An attempt changes its request while it is sent, and the loser's outlives the call.
        own, timer = copy.copy(request), _BodyTimer()
        own._timer = cast(Any, timer)
        result = await self._send(own, handler, exchange, attempt)
        timer.total = request._timer
        return result

    async def _send(
        self, request: ClientRequest, handler: ClientHandlerType, exchange: _Exchange, attempt: Attempt
    ) -> tuple[ClientResponse, Attempt]:
        while True:
            response = None
            try:
                response = await _send(request, handler, attempt)
                are_read = response.status >= 400 or self._options.classify
                attempt.responded(
                    response.status, CIMultiDict(_joined(response.headers)) if are_read else response.headers
                )
                content = await _read_ahead(response, attempt) if exchange.inspects(attempt) else None
                retry = exchange.after_response(attempt, content)
                if retry is None:
                    _report_at_end(request, response, attempt)
                    return response, attempt
                response.release()
            except BaseException as error:
                if response is not None:
                    response.close()
                retry = exchange.after_error(attempt, error, _of_error(error))
                if retry is None:
                    raise
            attempt = retry
            if _RENEWS_EXPECT:
                # Each attempt waits for its own "100 Continue".
                request.update_expect_continue()


class _BodyTimer:
    """The request's total timeout serves one task at a time. Until a race has ended, that is the caller's."""

    total: Any = None

    def assert_timeout(self) -> None:
        if self.total:
            self.total.assert_timeout()

    def __enter__(self) -> object:
        return self.total and self.total.__enter__()

    def __exit__(self, *error: Any) -> Any:
        return self.total and self.total.__exit__(*error)


def _can_send_twice_at_once(request: ClientRequest) -> bool:
    is_bytes = isinstance(request.body, (bytes, aiohttp.BytesPayload))
    return is_bytes and "expect" not in request.headers and hasattr(request, "_timer")


async def _close(response: ClientResponse) -> None:
    response.close()


def _joined(headers: MultiMapping[str]) -> dict[str, str]:
    joined = {name.lower(): value for name, value in headers.items()}
    return joined if len(joined) == len(headers) else {name: ", ".join(headers.getall(name)) for name in joined}


async def _body_source(request: ClientRequest) -> object:
    if not _RENEWS_EXPECT and "expect" in request.headers:
        # An unknown source is sent only once.
        return object()
    body = request.body
    if isinstance(body, bytes) or not _is_in_memory(body):
        return body
    # A payload rewinds itself, and a form has no JSON-RPC method.
    return None if isinstance(body, aiohttp.MultipartWriter) else await body.as_bytes()


def _is_in_memory(body: aiohttp.Payload) -> bool:
    if isinstance(body, aiohttp.MultipartWriter):
        return all(_is_in_memory(part) for part, _, _ in body)
    return isinstance(body, (aiohttp.BytesPayload, aiohttp.BytesIOPayload))


async def _send(request: ClientRequest, handler: ClientHandlerType, attempt: Attempt) -> ClientResponse:
    """Restores the request afterwards, because a retry or another middleware may send it again."""
    if _SHOWS_SENDING:
        request.response = None
    own = request.url, request.headers, request.server_hostname, request.proxy
    try:
        _direct(request, attempt)
        # Outside the request's timer, its total timeout would look like a cancellation while connecting.
        with attempt.sending(), getattr(request, "_timer", _NO_TIMER):
            limit = attempt.head_deadline.remaining()
            response = await (handler(request) if limit is None else _within(limit, handler(request)))
    except (asyncio.TimeoutError, asyncio.CancelledError) as error:
        is_unsent = _SHOWS_SENDING and request.response is None
        # An attempt that was connecting has just freed its place, so one that finds the pool full was in its queue.
        if is_unsent and (pool := request.session.connector):
            with suppress(*_DIFFERS):
                attempt.waits_for_caller = pool._available_connections(request.connection_key) <= 0
        if isinstance(error, asyncio.CancelledError) or not attempt.head_deadline.expired():
            raise
        kind = aiohttp.ConnectionTimeoutError if is_unsent else aiohttp.SocketTimeoutError
        raise kind(EXPIRED) from error
    except aiohttp.ClientOSError as error:
        # aiohttp has one message for an OSError of the body's source and for a write to a closed connection.
        if "Can not write request body" in str(error) and not isinstance(error.__cause__, aiohttp.ClientError):
            attempt.waits_for_caller = True
        raise
    except aiohttp.ClientResponseError as error:
        with suppress(*_DIFFERS):
            if request.response is not None:
                request.url, request.headers = own[:2]
                error.request_info = request.request_info
        raise
    finally:
        request.url, request.headers, request.server_hostname, request.proxy = own
    try:  # noqa: SIM105 - `suppress` would slow every call.
        response._request_info = response._request_info._replace(url=request.url)
    except _DIFFERS:
        pass
    return response


async def _within(seconds: float, sending: Awaitable[ClientResponse]) -> ClientResponse:
    async with _timeout(seconds):
        return await sending


def _direct(request: ClientRequest, attempt: Attempt) -> None:
    if request.is_ssl():
        # A certificate is the service's, not the instance's.
        request.server_hostname = request.server_hostname or request.host
    url, authority = request.url, _authority(attempt.address)
    # An absolute URL shows an empty path as "/", but a proxy sees the difference.
    path, query = (url.relative() if url.raw_path == "/" else url).raw_path, url.raw_query_string
    request.url = URL.build(scheme=url.scheme, authority=authority, path=path, query_string=query, encoded=True)
    request.headers = request.headers.copy()
    attempt.set_headers(request.headers)
    if _bypasses_proxy(request):
        request.proxy = None


@lru_cache(maxsize=4096)
def _authority(address: str) -> str:
    """The address, validated and encoded for a URL."""
    host, port = _http.host_and_port(address)
    return URL.build(host=host, port=port).raw_authority


def _bypasses_proxy(request: ClientRequest) -> bool:
    """Whether the proxy is the environment's and ``NO_PROXY`` lists the instance. The session has checked only the
    service's name."""
    if request.proxy is None or not request.session.trust_env:
        return False
    configured = URL(getproxies().get(request.url.scheme, ""))
    return configured.absolute and configured.origin() == request.proxy.origin() and bool(proxy_bypass(request.host))


async def _read_ahead(response: ClientResponse, attempt: Attempt) -> bytes | None:
    """Waits until the body is in the stream's buffer. The public ``unread_data`` is deprecated, and loses chunks."""
    content = response.content
    try:
        async with _timeout(attempt.deadline.remaining()):
            while not content.is_eof() and content.total_bytes <= MAX_INSPECTED_BYTES:
                if error := content.exception():
                    raise error
                if content._protocol._reading_paused:
                    # The program's `read_bufsize` is smaller than the body.
                    return None
                await content._wait("read")
        if content.at_eof():
            return b""
        is_encoded = response.headers.get("content-encoding", "identity") != "identity"
        return None if is_encoded and content.total_compressed_bytes is None else _http.inspected(content._buffer)
    except _DIFFERS:
        return None
    except asyncio.TimeoutError as error:
        if attempt.deadline.expired():
            raise aiohttp.SocketTimeoutError(EXPIRED) from error
        raise


def _report_at_end(request: ClientRequest, response: ClientResponse, attempt: Attempt) -> None:
    """Also enforces the policy's ``timeout`` on the body."""
    content, connection = response.content, response.connection
    # A WebSocket keeps its connection, but has no body.
    if connection is None or content.is_eof() or not hasattr(connection, "add_callback"):
        attempt.finish()
        return
    check_own_timeout = getattr(getattr(request, "_timer", None), "assert_timeout", lambda: None)

    def expire() -> None:
        content.set_exception(aiohttp.SocketTimeoutError(EXPIRED))
        connection.close()

    def report() -> None:
        if timer:
            timer.cancel()
        error = content.exception()
        try:
            check_own_timeout()
        except asyncio.TimeoutError as timeout:
            error = timeout
        if error is None or _of_error(error) == Outcome.CANCELLED:
            attempt.finish()
        else:
            attempt.fail(error, _of_error(error))

    remaining = attempt.deadline.remaining()
    timer = None if remaining is None else asyncio.get_running_loop().call_later(remaining, expire)
    connection.add_callback(report)


def _of_error(error: BaseException) -> Outcome | None:
    match error:
        case aiohttp.ClientConnectorError() | aiohttp.ConnectionTimeoutError():
            return Outcome.CONNECT_FAIL
        case asyncio.TimeoutError():
            return Outcome.TIMEOUT
        case aiohttp.ClientError() if type(error) is aiohttp.ClientConnectionError:
            # The program released the response, or its body raised an exception.
            return Outcome.CANCELLED
        case aiohttp.ClientError() | HttpProcessingError() | ConnectionError():
            return Outcome.FAIL
        case TypeError() | ValueError():
            return Outcome.CANCELLED
        case _:
            return None
