"""requests with service names for hosts. Needs the extra ``requests``.

    session = requests.Session()
    session.mount("http://", quorate.requests.Adapter(client))
    session.get("http://shop/items")

Each request goes to an instance of the service ``shop``, and how it went is reported when the head
of its answer is there. Idempotent ones that fail go to another instance, as often as ``retries``
says and the service's retry budget allows; so does any request that could not even connect. A read
timeout ends the request.

A host without a port is a service, unless it is ``localhost``, an IP address or has a dot; other
requests go where they say. The ``Host`` header stays the service's name. The host matches a
service's name in any letter case; it is an error if several services match.
"""

from __future__ import annotations

import time
from typing import Any
from urllib.parse import urlsplit

import requests
from requests.adapters import HTTPAdapter
from requests.utils import get_environ_proxies, select_proxy, should_bypass_proxies
from urllib3.exceptions import MaxRetryError, NewConnectionError
from urllib3.util import Timeout

from quorate import _http
from quorate._errors import QuorateError, QuorateTimeoutError
from quorate._http import Attempts, IsService
from quorate._sync import Client
from quorate._values import Outcome

__all__ = ["Adapter"]


class Adapter(HTTPAdapter):
    """For ``requests.Session.mount("http://", …)``."""

    def __init__(
        self,
        client: Client,
        *,
        retries: int = _http.RETRIES,
        is_service: IsService = _http.is_service,
        **options: Any,
    ) -> None:
        """``is_service``: which hosts are services. ``options``: those of ``HTTPAdapter``."""
        super().__init__(**options)
        self._client = client
        self._retries = retries
        self._is_service = is_service

    def send(
        self,
        request: requests.PreparedRequest,
        stream: bool = False,
        timeout: Any = None,
        verify: Any = True,
        cert: Any = None,
        proxies: Any = None,
    ) -> requests.Response:
        url = urlsplit(request.url or "")
        host = url.hostname
        if host is None or url.port is not None or not self._is_service(host):
            return super().send(request, stream, timeout, verify, cert, proxies)
        if url.scheme != "http":
            raise requests.exceptions.InvalidSchema(
                f"{url.scheme}://{host}: the requests adapter supports only http; "
                "use quorate.httpx for https",
                request=request,
            )
        idempotent = request.method in _http.IDEMPOTENT
        # A file or a generator can be read only once.
        repeatable = request.body is None or isinstance(request.body, (bytes, str))
        connect_timeout = _connect_timeout(timeout)
        try:
            handle = self._client.service(host)
            service = handle._match_host() or handle._find_host(connect_timeout).wait()
            attempts = Attempts(self._client, service, self._retries, idempotent, repeatable)
            pick = attempts.first()
            while pick is None:
                self._client.discover(service, timeout=connect_timeout)
                pick = attempts.first()
        except QuorateTimeoutError as error:
            raise requests.ConnectTimeout(error, request=request) from error
        except QuorateError as error:
            raise requests.ConnectionError(error, request=request) from error
        while True:
            directed = request.copy()
            directed.url = url._replace(netloc=pick.address).geturl()
            directed.headers.setdefault("Host", host)
            direct = _bypasses_proxy(request.url or "", directed.url, proxies)
            if direct:
                directed.headers.pop("Proxy-Authorization", None)
            began = time.monotonic()
            try:
                response = super().send(
                    directed, stream, timeout, verify, cert, {} if direct else proxies
                )
            except BaseException as error:
                outcome = _of_error(error)
                another = None if outcome == Outcome.TIMEOUT else attempts.another(outcome)
                pick.report(outcome)
                if another is None:
                    raise
                pick = another
                continue
            latency = time.monotonic() - began
            verdict = _http.of_status(response.status_code, response.headers.get("Retry-After"))
            another = attempts.another(verdict.outcome)
            pick.report(verdict.outcome, latency=latency, retry_after=verdict.retry_after)
            if another is None:
                # A redirect to a path leads to the service, not to the instance.
                response.url, response.request = request.url or "", request
                return response
            response.close()
            pick = another


def _connect_timeout(timeout: Any) -> float | None:
    """Of a number, a pair, or urllib3's ``Timeout``."""
    if isinstance(timeout, Timeout):
        timeout = timeout.connect_timeout
    elif isinstance(timeout, tuple) and timeout:
        timeout = timeout[0]
    return timeout if isinstance(timeout, (int, float)) else None


def _bypasses_proxy(service_url: str, instance_url: str, proxies: Any) -> bool:
    """Whether the proxy is the environment's and ``NO_PROXY`` lists the instance. The session has
    checked only the service's name."""
    proxy = select_proxy(service_url, proxies)
    if proxy is None:
        return False
    no_proxy = proxies.get("no_proxy")
    from_environment = select_proxy(service_url, get_environ_proxies(service_url, no_proxy))
    return proxy == from_environment and should_bypass_proxies(instance_url, no_proxy)


def _of_error(error: BaseException) -> Outcome:
    match error:
        case requests.exceptions.ConnectTimeout():
            return Outcome.CONNECT_FAIL
        case requests.Timeout():
            return Outcome.TIMEOUT
        case requests.ConnectionError(args=[MaxRetryError(reason=NewConnectionError()), *_]):
            return Outcome.CONNECT_FAIL
        case requests.ConnectionError() | requests.exceptions.ChunkedEncodingError():
            return Outcome.FAIL
        case _:
            # The program's own doing.
            return Outcome.CANCELLED
