"""Follows a request to its end, and reports it as served."""

from __future__ import annotations

from collections.abc import Iterable
from time import perf_counter

from quorate._base import BaseClient
from quorate._context import Refusals
from quorate._http import REFUSED
from quorate._quorate import Admission, refusal_mark


class Served:
    """A middleware's subclass adds the functions with which it stands between the server and the application."""

    #: Set once the request is known to count. An exempt one does not.
    client: BaseClient | None = None
    #: The request's slot in a concurrency limit.
    admission: Admission | None = None
    status: int | None = None
    _has_retry_after = _is_marked = False
    _responded = 0.0

    def __init__(self, service: str) -> None:
        self._service, self.refusals = service, Refusals()
        self._started = perf_counter()

    def respond(self, status: int, headers: Iterable[tuple[str | bytes, object]]) -> list[tuple[str, str]]:
        """Returns the mark to add, if the response passes a refusal on. Reads ``headers`` only for an error."""
        self.status, self._responded = status, perf_counter()
        if status < 400:
            return []
        names = {(name if isinstance(name, str) else name.decode("latin-1")).lower() for name, _ in headers}
        mark = refusal_mark(status) if self.refusals.seen and REFUSED not in names else None
        self._has_retry_after, self._is_marked = "retry-after" in names, bool(mark) or REFUSED in names
        return [(REFUSED, mark)] if mark else []

    def end(self, has_failed: bool = False) -> None:
        """Only the first call counts."""
        client, self.client = self.client, None
        if client is not None:
            latency = (self._responded or perf_counter()) - self._started
            client._core.report_served(
                self._service, self.status, self._has_retry_after, self._is_marked, has_failed, latency
            )
