"""What HTTP means to the balancer: for the adapters of HTTP libraries, without any of them."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from quorate import _quorate
from quorate._deferred import ipaddress
from quorate._values import Outcome

#: Marks the rejection of a caller or key.
REFUSED = "quorate-refused"

#: Re-picks after the first attempt, unless the service's policy has ``attempts``.
RETRIES = 5

_OUTCOMES = tuple(Outcome)

IsService = Callable[[str], bool]


@dataclass(frozen=True, slots=True)
class HttpResponse:
    """A response, as an adapter passes it to ``classify``."""

    status: int
    #: With case-insensitive names. The values of a repeated header are joined by commas.
    headers: Mapping[str, str]
    #: Decompressed; ``None`` for an event stream, or a body of more than 64 KiB.
    body: bytes | None


Classify = Callable[[HttpResponse], Outcome | None]


def inspected(parts: Iterable[bytes]) -> bytes | None:
    """Joins the parts of a body, or stops with ``None`` once it is too large to inspect."""
    body = bytearray()
    for part in parts:
        if len(body) + len(part) > _quorate.MAX_INSPECTED_BYTES:
            return None
        body += part
    return bytes(body)


class PoolOwner:
    """The process that owns a connection pool. Workers that shared their parent's connections
    would read each other's responses."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._lock = threading.Lock()

    def claim(self, clear: Callable[[], None]) -> None:
        """Calls ``clear`` at the first use after a fork."""
        if self._pid != os.getpid():
            with self._lock:
                if self._pid != os.getpid():
                    clear()
                    self._pid = os.getpid()


class Verdict(NamedTuple):
    """What an answer, or the lack of one, says of the instance."""

    outcome: Outcome
    #: Seconds the instance wants to be left alone.
    retry_after: float | None = None
    status: int | None = None
    #: Whether the response has the header ``REFUSED``.
    is_marked: bool = False

    @property
    def is_good(self) -> bool:
        """Whether this response ends a hedged request while its other attempt is running."""
        return self.outcome == Outcome.OK and not self.is_marked


@lru_cache(maxsize=1024)
def of_status(status: int, retry_after: str | None, is_marked: bool = False) -> Verdict:
    """As the core judges for all languages."""
    outcome, seconds = _quorate.http_outcome(status, retry_after)
    return Verdict(_OUTCOMES[outcome], seconds, status, is_marked)


@lru_cache(maxsize=1024)
def is_service(host: str) -> bool:
    """A host is taken for a service unless it is ``localhost``, an IP address, or has a dot."""
    if host == "localhost" or "." in host:
        return False
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return bool(host)
    return False


def host_and_port(address: str) -> tuple[str, int]:
    """Of ``host:port``; the host of an IPv6 address without its brackets."""
    host, _, port = address.rpartition(":")
    return host.removeprefix("[").removesuffix("]"), int(port)
