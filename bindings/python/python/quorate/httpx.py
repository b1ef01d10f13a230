"""httpx with service names for hosts. Needs the extra ``httpx``.

    with httpx.Client(transport=quorate.httpx.Transport(client)) as http:
        http.get("http://shop/items")

Each request goes to an instance of the service ``shop``, and how it went is reported when its
answer has been read. Idempotent ones that fail go to another instance, as often as ``retries`` says
and the service's retry budget allows; so does any request that could not even connect. A read or
write timeout ends the request.

A host without a port is a service, unless it is ``localhost``, an IP address or has a dot; other
requests go where they say. The ``Host`` header stays the service's name. The host matches a
service's name in any letter case; it is an error if several services match.
"""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Iterator
from typing import Any

import httpx

from quorate import _http, _loop, _quorate
from quorate._async import AsyncClient
from quorate._errors import QuorateError, QuorateTimeoutError
from quorate._http import Attempts, IsService, Verdict
from quorate._sync import Client
from quorate._values import Outcome

__all__ = ["AsyncTransport", "Transport"]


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
    ) -> None:
        """``wrapped``: what sends the requests, closed with this; by default a
        ``httpx.HTTPTransport``. ``is_service``: which hosts are services. ``trust_env``: whether
        the default transport uses the proxy and certificate variables, as in ``httpx.Client``."""
        self._client = client
        self._http = httpx.Client(transport=wrapped, trust_env=trust_env)
        self._retries = retries
        self._is_service = is_service

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        host = _service(request, self._is_service)
        if host is None:
            return self._http._transport_for_url(request.url).handle_request(request)
        timeout = _connect_timeout(request)
        try:
            handle = self._client.service(host)
            service = handle._match_host() or handle._find_host(timeout).wait()
            attempts = _attempts(self._client, service, self._retries, request)
            pick = attempts.first()
            while pick is None:
                self._client.discover(service, timeout=timeout)
                pick = attempts.first()
        except QuorateError as error:
            raise _not_connected(error, request) from error
        while True:
            began = time.monotonic()
            try:
                directed = _directed(request, host, pick)
                transport: httpx.BaseTransport = _route(self._http, request, directed)
                response = transport.handle_request(directed)
            except BaseException as error:
                outcome = _of_error(error)
                another = None if outcome == Outcome.TIMEOUT else attempts.another(outcome)
                pick.report(outcome)
                if another is None:
                    raise
                pick = another
                continue
            latency = time.monotonic() - began
            verdict = _of_response(response)
            another = attempts.another(verdict.outcome)
            if another is None:
                assert isinstance(response.stream, httpx.SyncByteStream)
                response.stream = _Body(response.stream, _Report(pick, verdict, latency))
                return response
            pick.report(verdict.outcome, latency=latency, retry_after=verdict.retry_after)
            response.close()
            pick = another

    def close(self) -> None:
        """Closes what it wraps; the Quorate client stays open."""
        self._http.close()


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
    ) -> None:
        """As ``Transport``, with a ``httpx.AsyncHTTPTransport``."""
        self._client = client
        self._http = httpx.AsyncClient(transport=wrapped, trust_env=trust_env)
        self._retries = retries
        self._is_service = is_service

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        host = _service(request, self._is_service)
        if host is None:
            return await self._http._transport_for_url(request.url).handle_async_request(request)
        timeout = _connect_timeout(request)
        try:
            handle = self._client.service(host)
            service = handle._match_host()
            if service is None:
                searching = _loop.run(handle._find_host(timeout))
                service = await searching
            attempts = _attempts(self._client, service, self._retries, request)
            pick = attempts.first()
            while pick is None:
                await self._client.discover(service, timeout=timeout)
                pick = attempts.first()
        except QuorateError as error:
            raise _not_connected(error, request) from error
        while True:
            began = time.monotonic()
            try:
                directed = _directed(request, host, pick)
                transport: httpx.AsyncBaseTransport = _route(self._http, request, directed)
                response = await transport.handle_async_request(directed)
            except BaseException as error:
                outcome = _of_error(error)
                another = None if outcome == Outcome.TIMEOUT else attempts.another(outcome)
                pick.report(outcome)
                if another is None:
                    raise
                pick = another
                continue
            latency = time.monotonic() - began
            verdict = _of_response(response)
            another = attempts.another(verdict.outcome)
            if another is None:
                assert isinstance(response.stream, httpx.AsyncByteStream)
                response.stream = _AsyncBody(response.stream, _Report(pick, verdict, latency))
                return response
            pick.report(verdict.outcome, latency=latency, retry_after=verdict.retry_after)
            await response.aclose()
            pick = another

    async def aclose(self) -> None:
        """Closes what it wraps; the Quorate client stays open."""
        await self._http.aclose()


class _Report:
    """How a request went; told once, when its answer has been read or given up."""

    def __init__(self, pick: _quorate.Pick, verdict: Verdict, latency: float) -> None:
        self._pick = pick
        self._verdict = verdict
        #: Until the answer's head was there.
        self._latency = latency

    def broken(self, error: Exception) -> None:
        """The answer broke off."""
        self._pick.report(_of_error(error))

    def done(self) -> None:
        verdict = self._verdict
        self._pick.report(
            verdict.outcome, latency=self._latency, retry_after=verdict.retry_after
        )


class _Body(httpx.SyncByteStream):
    def __init__(self, stream: httpx.SyncByteStream, report: _Report) -> None:
        self._stream = stream
        self._report = report

    def __iter__(self) -> Iterator[bytes]:
        try:
            yield from self._stream
        except Exception as error:
            self._report.broken(error)
            raise

    def close(self) -> None:
        try:
            self._stream.close()
        finally:
            self._report.done()


class _AsyncBody(httpx.AsyncByteStream):
    def __init__(self, stream: httpx.AsyncByteStream, report: _Report) -> None:
        self._stream = stream
        self._report = report

    async def __aiter__(self) -> AsyncIterator[bytes]:
        try:
            async for part in self._stream:
                yield part
        except Exception as error:
            self._report.broken(error)
            raise

    async def aclose(self) -> None:
        try:
            await self._stream.aclose()
        finally:
            self._report.done()


def _service(request: httpx.Request, is_service: IsService) -> str | None:
    url = request.url
    return url.host if url.port is None and is_service(url.host) else None


def _attempts(
    client: Client | AsyncClient, service: str, retries: int, request: httpx.Request
) -> Attempts:
    # What was given as bytes, text, form or JSON; a generator can be read only once.
    repeatable = isinstance(request.stream, httpx.ByteStream)
    return Attempts(client, service, retries, request.method in _http.IDEMPOTENT, repeatable)


def _connect_timeout(request: httpx.Request) -> float | None:
    timeouts: dict[str, float | None] = request.extensions.get("timeout", {})
    return timeouts.get("connect")


def _not_connected(error: QuorateError, request: httpx.Request) -> httpx.TransportError:
    kind = httpx.ConnectTimeout if isinstance(error, QuorateTimeoutError) else httpx.ConnectError
    return kind(str(error), request=request)


def _route(
    http: httpx.Client | httpx.AsyncClient, request: httpx.Request, directed: httpx.Request
) -> Any:
    """The transport for a request to an instance: the proxy's, unless ``NO_PROXY`` lists the
    service or the instance.

    httpx ignores the proxy variables once it is given a transport, and has no public way to apply
    its rules to a URL, so an inner client does that."""
    if http._transport_for_url(request.url) is http._transport:
        return http._transport
    return http._transport_for_url(directed.url)


def _directed(request: httpx.Request, service: str, pick: _quorate.Pick) -> httpx.Request:
    host, port = _http.host_and_port(pick.address)
    return httpx.Request(
        request.method,
        request.url.copy_with(host=host, port=port),
        headers=request.headers,
        stream=request.stream,
        # A certificate is the service's, not the instance's.
        extensions={"sni_hostname": service, **request.extensions},
    )


def _of_response(response: httpx.Response) -> Verdict:
    return _http.of_status(response.status_code, response.headers.get("retry-after"))


def _of_error(error: BaseException) -> Outcome:
    match error:
        case httpx.ConnectError() | httpx.ConnectTimeout():
            return Outcome.CONNECT_FAIL
        case httpx.PoolTimeout() | httpx.UnsupportedProtocol() | httpx.LocalProtocolError():
            # The program's own doing.
            return Outcome.CANCELLED
        case httpx.TimeoutException():
            return Outcome.TIMEOUT
        case httpx.TransportError():
            return Outcome.FAIL
        case _:
            return Outcome.CANCELLED
