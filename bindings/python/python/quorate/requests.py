"""requests with service names for hosts. Needs the extra ``requests``.

    session = requests.Session()
    session.mount("http://", quorate.requests.Adapter(client))
    session.get("http://shop/items")

Each request goes to an instance of the service ``shop``, and how it went is reported when the head
of its answer is there. Idempotent ones that fail go to another instance, as often as ``retries``
says and the service's retry budget allows; so does any request that could not even connect. A read
timeout ends the request.

The service's policy routes each request by its method, path, headers, labels and baggage, and its
timeouts and retry rules replace those above; the request's own timeouts can only shorten them.
Requests carry ``quorate-caller``, ``baggage``, the current trace and the propagated headers.

A host without a port is a service, unless it is ``localhost``, an IP address or has a dot; other
requests go where they say. The ``Host`` header stays the service's name. The host matches a
service's name in any letter case; it is an error if several services match.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import lru_cache, partial
from typing import Any, cast
from urllib.parse import urlsplit

import requests
from requests.adapters import HTTPAdapter
from requests.structures import CaseInsensitiveDict
from requests.utils import get_environ_proxies, select_proxy, should_bypass_proxies
from urllib3.exceptions import (
    ClosedPoolError,
    EmptyPoolError,
    HTTPError,
    MaxRetryError,
    NewConnectionError,
    ReadTimeoutError,
)
from urllib3.util import Timeout

from quorate import _http, _read_ahead
from quorate._body import is_in_memory
from quorate._deadline import EXPIRED, read_until, send_until
from quorate._errors import QuorateError, QuorateTimeoutError
from quorate._exchange import Attempt, Exchange, Options
from quorate._http import Classify, IsService
from quorate._quorate import MAX_INSPECTED_BYTES
from quorate._sync import Client
from quorate._values import Labels, Outcome

__all__ = ["Adapter"]

#: urllib3 has a pool for each address, and by default keeps only 10.
_MAX_POOLS = 256
#: Seconds without a call after which an instance's pool is closed, because the instance may be gone.
_IDLE = 60.0


class Adapter(HTTPAdapter):
    """For ``requests.Session.mount("http://", …)``."""

    def __init__(
        self,
        client: Client,
        *,
        retries: int = _http.RETRIES,
        is_service: IsService = _http.is_service,
        labels: Labels | Callable[[requests.PreparedRequest], Labels] | None = None,
        json_rpc: bool = False,
        classify: Classify | None = None,
        **options: Any,
    ) -> None:
        """``is_service``: which hosts are services. ``labels``: the labels for the policy's routes,
        or a function that returns a request's. ``options``: those of ``HTTPAdapter``.
        ``json_rpc``: label each call with its JSON-RPC method, and count a server's error as a
        failure. ``classify``: returns a response's outcome, or ``None`` for the default."""
        options.setdefault("pool_connections", _MAX_POOLS)
        super().__init__(**options)
        #: When each instance was last called, and when the pools of the others are closed.
        self._used: dict[str, float] = {}
        self._sweep_at = 0.0
        self._client = client
        self._is_service = is_service
        self._options = Options(retries, labels, json_rpc, classify)
        self._owner = _http.PoolOwner()

    def send(
        self,
        request: requests.PreparedRequest,
        stream: bool = False,
        timeout: Any = None,
        verify: Any = True,
        cert: Any = None,
        proxies: Any = None,
    ) -> requests.Response:
        self._owner.claim(super().close)
        url = urlsplit(request.url or "")
        host = _host(url.netloc)
        if host is None or not self._is_service(host):
            return super().send(request, stream, timeout, verify, cert, proxies)
        if url.scheme != "http":
            raise requests.exceptions.InvalidSchema(
                f"{url.scheme}://{host}: the requests adapter supports only http; "
                "use quorate.httpx for https",
                request=request,
            )
        exchange, client = _Exchange(self._options, request, request.method or "", request.body), self._client
        try:
            attempt = exchange.begin(client, host) or exchange.find(client, host, _connect_timeout(timeout))
        except QuorateTimeoutError as error:
            raise requests.ConnectTimeout(error, request=request) from error
        except QuorateError as error:
            raise requests.ConnectionError(error, request=request) from error
        while True:
            self._note_use(attempt.address)
            # `request.copy()` would also copy every cookie of the session.
            directed, response = object.__new__(requests.PreparedRequest), None
            directed.__dict__ = vars(request).copy()
            directed.url = f"http://{attempt.address}{url.path}{url.query and '?'}{url.query}"
            directed.headers = _with_host(request.headers, host)
            attempt.set_headers(directed.headers)
            direct = proxies and _bypasses_proxy(request.url or "", directed.url, proxies)
            if direct:
                directed.headers.pop("Proxy-Authorization", None)
            try:
                narrowed = _narrowed(timeout, attempt)
                if directed.body is not None:
                    _follow_upload(directed, attempt)
                try:
                    with attempt.sending():
                        response = super().send(
                            directed, stream, narrowed, verify, cert, {} if direct else proxies
                        )
                except requests.ConnectionError as error:
                    # requests reports a timeout during the upload as an aborted connection.
                    if attempt.head_deadline.expired() and _of_error(error) == Outcome.FAIL:
                        raise _timed_out(request) from error
                    raise
                # A redirect to a path leads to the service, not to the instance.
                response.url, response.request = request.url or "", request
                attempt.responded(response.status_code, response.headers)
                _limit_body(response, timeout, attempt)
                content = _inspected(response, attempt) if exchange.inspects(attempt) else None
                retry = exchange.after_response(attempt, content)
                if retry is None:
                    attempt.finish()
                    return response
                response.close()
            except BaseException as error:
                if response is not None:
                    response.close()
                if isinstance(error, requests.RequestException) and error.request is directed:
                    error.request = request
                outcome = None if exchange.is_alarm(error) else _of_error(error)
                retry = exchange.after_error(attempt, error, outcome)
                if retry is None:
                    raise
            attempt = retry

    def _note_use(self, address: str) -> None:
        now = self._used[address] = time.monotonic()
        if now < self._sweep_at:
            return
        self._sweep_at = now + _IDLE
        idle = [address for address, used in self._used.copy().items() if now - used >= _IDLE]
        for address in idle:
            self._used.pop(address, None)
        unused, pools = set(map(_http.host_and_port, idle)), self.poolmanager.pools
        for key in pools.keys():
            if (key.key_host, key.key_port) in unused:
                with suppress(KeyError):
                    del pools[key]


class _Exchange(Exchange[requests.PreparedRequest]):
    def header(self, name: str) -> str | None:
        value = self.request.headers.get(name)
        return value.decode("latin-1") if isinstance(value, bytes) else value

    def path(self) -> str:
        return urlsplit(self.url()).path

    def url(self) -> str:
        return self.request.url or ""


@lru_cache(maxsize=1024)
def _host(authority: str) -> str | None:
    """The host of a URL that has no port."""
    url = urlsplit(f"//{authority}")
    return url.hostname if url.port is None else None


def _with_host(headers: CaseInsensitiveDict[Any], host: str) -> CaseInsensitiveDict[Any]:
    """A copy of the headers, with ``Host`` unless they have it."""
    copy: Any = object.__new__(CaseInsensitiveDict)
    try:
        # The public way calls several Python functions for each header.
        copy._store = cast(Any, headers)._store.copy()
        copy._store.setdefault("host", ("Host", host))
    except AttributeError:
        return CaseInsensitiveDict({"Host": host, **headers})
    return cast("CaseInsensitiveDict[Any]", copy)


def _inspected(response: requests.Response, attempt: Attempt) -> bytes | None:
    connection, timed_out = _socket_of(response), partial(_timed_out, response.request)
    try:
        with _read_ahead.preview(response) as preview:
            parts = preview.iter_content(MAX_INSPECTED_BYTES + 1)
            return _http.inspected(read_until(attempt.deadline, parts, connection, timed_out))
    except (_read_ahead.Unavailable, requests.exceptions.ContentDecodingError):
        return None


def _as_timeout(timeout: Any) -> Timeout:
    """A copy, of a number, a pair, or urllib3's ``Timeout``."""
    if isinstance(timeout, Timeout):
        return timeout.clone()
    connect, read = timeout if isinstance(timeout, tuple) else (timeout, timeout)
    return Timeout(connect=connect, read=read)


def _narrowed(timeout: Any, attempt: Attempt) -> Any:
    """The caller's timeout, with the policy's as the total for connecting and waiting."""
    if attempt.head_deadline.at is None:
        return timeout
    narrowed = _as_timeout(timeout)
    narrowed.total = attempt.head_deadline.narrow(_seconds(narrowed.total))
    return narrowed


def _follow_upload(request: requests.PreparedRequest, attempt: Attempt) -> None:
    """Notices a stream that fails, and limits a slow upload, which never trips the write timeout."""
    body: Any = request.body
    is_stream = hasattr(body, "read") or isinstance(body, Iterator)
    if is_stream and (attempt.head_deadline.at is not None or not is_in_memory(body)):
        kind = _FileUpload if hasattr(body, "read") else _Upload
        request.body = kind(body, attempt, partial(_timed_out, request))


class _Upload:
    def __init__(self, body: Any, attempt: Attempt, error: Callable[[], Exception]) -> None:
        self._body, self._attempt, self._error = body, attempt, error

    def __getattr__(self, name: str) -> Any:
        # urllib3 rewinds a file for its own retries, and a mock may inspect the body.
        return getattr(object.__getattribute__(self, "_body"), name)

    def __iter__(self) -> Iterator[bytes]:
        return send_until(self._attempt.head_deadline, self._attempt.upload(self._body), self._error)


class _FileUpload(_Upload):
    def read(self, *size: int) -> Any:
        self._attempt.waits_for_caller = True
        part = self._body.read(*size)
        self._attempt.waits_for_caller = False
        if self._attempt.head_deadline.expired():
            raise self._error()
        return part


def _timed_out(request: requests.PreparedRequest) -> Exception:
    return requests.ReadTimeout(EXPIRED, request=request)


def _limit_body(response: requests.Response, timeout: Any, attempt: Attempt) -> None:
    """The body is read under the policy's ``timeout``, and no longer under its ``try_timeout``."""
    if attempt.head_deadline.at is None:
        return
    raw, connection = response.raw, _socket_of(response)
    if connection is not None:
        own = _as_timeout(timeout)
        own.start_connect()
        connection.settimeout(attempt.deadline.narrow(_seconds(own.read_timeout)))
    if attempt.deadline.at is None:
        return
    read, timed_out = raw.stream, partial(_timed_out, response.request)

    def stream(*arguments: Any, **options: Any) -> Iterator[bytes]:
        parts = read(*arguments, **options)
        try:
            yield from read_until(attempt.deadline, parts, connection, timed_out)
        except requests.ReadTimeout:
            raw.close()
            raw.release_conn()
            raise

    raw.stream = stream


def _socket_of(response: requests.Response) -> socket.socket | None:
    """``raw.connection`` has lost it if the server is going to close the connection."""
    holder: Any = response.raw
    for name in ("_fp", "fp", "raw", "_sock"):
        holder = getattr(holder, name, None)
    if holder is None:
        public = getattr(getattr(response.raw, "connection", None), "sock", None)
        return public if isinstance(public, socket.socket) else None
    return cast("socket.socket", holder)


def _seconds(timeout: Any) -> float | None:
    return timeout if isinstance(timeout, (int, float)) else None


def _connect_timeout(timeout: Any) -> float | None:
    """Of a number, a pair, or urllib3's ``Timeout``."""
    if isinstance(timeout, Timeout):
        timeout = timeout.connect_timeout
    elif isinstance(timeout, tuple) and timeout:
        timeout = timeout[0]
    return _seconds(timeout)


def _bypasses_proxy(service_url: str, instance_url: str, proxies: Any) -> bool:
    """Whether the proxy is the environment's and ``NO_PROXY`` lists the instance. The session has
    checked only the service's name."""
    proxy = select_proxy(service_url, proxies)
    if proxy is None:
        return False
    no_proxy = proxies.get("no_proxy")
    from_environment = select_proxy(service_url, get_environ_proxies(service_url, no_proxy))
    return proxy == from_environment and should_bypass_proxies(instance_url, no_proxy)


def _of_error(error: BaseException) -> Outcome | None:
    match error:
        case requests.RequestException(args=[MaxRetryError(reason=reason), *_]):
            cause: object = reason
        case requests.RequestException(args=[HTTPError() as wrapped, *_]):
            cause = wrapped
        case _:
            cause = error
    if isinstance(error, requests.ConnectTimeout) or isinstance(cause, NewConnectionError):
        return Outcome.CONNECT_FAIL
    if isinstance(cause, (requests.Timeout, ReadTimeoutError)):
        return Outcome.TIMEOUT
    if isinstance(cause, (TypeError, ValueError, ClosedPoolError, EmptyPoolError)):
        return Outcome.CANCELLED
    if isinstance(error, requests.exceptions.RetryError) and str(cause).startswith("too many 4"):
        # urllib3 has discarded the response, whose 429 may have been a refusal of this caller.
        return Outcome.CANCELLED
    return Outcome.FAIL if isinstance(error, (requests.RequestException, HTTPError)) else None
