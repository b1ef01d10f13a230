"""What HTTP means to the balancer: for the adapters of HTTP libraries, without any of them."""

from __future__ import annotations

import time
from collections.abc import Callable
from ipaddress import ip_address
from typing import NamedTuple

from quorate import _quorate
from quorate._deadline import Deadline
from quorate._errors import NoEndpointsError
from quorate._values import Labels, Outcome

#: Marks the rejection of a caller or key.
REFUSED = "quorate-refused"

#: Re-picks after the first attempt, unless the service's policy has ``attempts``.
RETRIES = 5

IsService = Callable[[str], bool]


class Verdict(NamedTuple):
    """What an answer, or the lack of one, says of the instance."""

    outcome: Outcome
    #: Seconds the instance wants to be left alone.
    retry_after: float | None = None
    status: int | None = None
    #: Whether the response has the header ``REFUSED``.
    is_marked: bool = False


def of_status(status: int, retry_after: str | None, is_marked: bool = False) -> Verdict:
    """As the core judges for all languages."""
    outcome, seconds = _quorate.http_outcome(status, retry_after)
    return Verdict(Outcome(outcome), seconds, status, is_marked)


def is_service(host: str) -> bool:
    """A host is taken for a service unless it is ``localhost``, an IP address, or has a dot."""
    if host == "localhost" or "." in host:
        return False
    try:
        ip_address(host)
    except ValueError:
        return bool(host)
    return False


def host_and_port(address: str) -> tuple[str, int]:
    """Of ``host:port``; the host of an IPv6 address without its brackets."""
    host, _, port = address.rpartition(":")
    return host.removeprefix("[").removesuffix("]"), int(port)


class Attempts:
    """The core's attempts of one request. They begin once the service is known, because its policy
    names the headers that they need."""

    def __init__(
        self,
        service: _quorate.Service,
        call: tuple[str, str, Labels, str],
        header: Callable[[str], str | None],
        retries: int,
    ) -> None:
        """``call``: the method, path, labels and baggage."""
        self._service = service
        self._call = call
        self._header = header
        self._retries = min(max(retries, 0), 0xFFFF)
        self._failure: NoEndpointsError | None = None

    def first(self) -> _quorate.Pick | None:
        """The first instance; once ``None`` if there is none: ``discover`` the service, which may
        have been followed only now, and ask again. Raises ``NoEndpointsError``."""
        # A second pick from a live view would count the failure twice. The error has the state
        # that the pick saw; the view may have become live since.
        if self._failure and self._failure._is_from_live_view:
            raise self._failure
        headers = {name: self._header(name) for name in self._service._routing_headers()}
        self._core = self._service._attempts(*self._call, headers, self._retries)
        try:
            return self._core.pick()
        except NoEndpointsError as error:
            if self._failure:
                raise
            self._failure = error
            return None

    def deadlines(self) -> tuple[Deadline, Deadline]:
        """Of an attempt that starts now, and of the whole request."""
        attempt, total = self._core.time_limits()
        now = time.monotonic()
        return (
            Deadline(None if attempt is None else now + attempt),
            Deadline(None if total is None else now + total),
        )

    def retry(self, instance: str, verdict: Verdict, has_expired: bool) -> _quorate.Pick | None:
        """``has_expired``: the attempt ran into the first of its ``deadlines``."""
        return self._core.retry(instance, verdict, has_expired)
