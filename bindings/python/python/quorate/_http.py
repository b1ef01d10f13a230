"""What HTTP means to the balancer: for the adapters of HTTP libraries, without any of them."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any

from quorate import _quorate
from quorate._base import BaseClient
from quorate._deadline import Deadline
from quorate._errors import NoEndpointsError, QuorateError
from quorate._values import Outcome

#: A second time does no more than the first (RFC 9110, 9.2.2).
IDEMPOTENT = frozenset({"GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"})

#: Re-picks after the first attempt, unless the service's policy has ``attempts``.
RETRIES = 5

IsService = Callable[[str], bool]


@dataclass(frozen=True, slots=True)
class Verdict:
    """What an answer, or the lack of one, says of the instance."""

    outcome: Outcome
    #: Seconds the instance wants to be left alone.
    retry_after: float | None = None


def of_status(status: int, retry_after: str | None) -> Verdict:
    """As the core judges for all languages."""
    outcome, seconds = _quorate.http_outcome(status, retry_after)
    return Verdict(Outcome(outcome), seconds)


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
    """The instances one request is sent to: each another one, within the retry budget."""

    def __init__(
        self,
        client: BaseClient,
        service: str,
        retries: int,
        idempotent: bool,
        repeatable: bool,
        **call: Any,
    ) -> None:
        """``idempotent``: a second time does no harm. ``repeatable``: its body can be sent
        again. ``call``: the arguments of each pick."""
        self._client = client
        self._service = service
        self._retries = min(max(retries, 0), 0xFFFF)
        self._call = call
        self._idempotent = idempotent
        self._repeatable = repeatable
        self._tried: list[str] = []
        self._failure: NoEndpointsError | None = None

    def first(self) -> _quorate.Pick | None:
        """The first of them; once ``None`` if there is none: ``discover`` the service, which may
        have been followed only now, and ask again. Raises ``NoEndpointsError``."""
        # A second pick from a live view would count the failure twice. The error has the state
        # that the pick saw; the view may have become live since.
        if self._failure and self._failure._is_from_live_view:
            raise self._failure
        try:
            pick = self._client.pick(self._service, **self._call)
        except NoEndpointsError as error:
            if self._failure:
                raise
            self._failure = error
            return None
        # Its timeouts and retry rules hold for the whole request, even if the policy changes.
        self._first = pick
        self._began = time.monotonic()
        self._tried.append(pick.id)
        return pick

    def deadlines(self) -> tuple[Deadline, Deadline]:
        """Of an attempt that starts now, and of the whole request."""
        now = time.monotonic()
        attempt, total = self._first._attempt_timeout(now - self._began), self._first.timeout
        return (
            Deadline(None if attempt is None else now + attempt),
            Deadline(None if total is None else self._began + total),
        )

    def another(self, outcome: Outcome) -> _quorate.Pick | None:
        """Another instance to try, if that is worth it, harmless, and can be afforded."""
        if not self._repeats(outcome):
            return None
        try:
            pick = self._client.pick(self._service, exclude=self._tried, **self._call)
        except QuorateError:
            return None
        # The budget is looked at last, because that takes from it.
        if pick.id in self._tried or not self._client.may_retry(self._service):
            pick.report(Outcome.CANCELLED)
            return None
        self._tried.append(pick.id)
        return pick

    def _repeats(self, outcome: Outcome) -> bool:
        if not self._repeatable or self.deadlines()[1].expired():
            return False
        elapsed = time.monotonic() - self._began
        return self._first._should_retry(
            outcome, len(self._tried), elapsed, self._idempotent, self._retries
        )
