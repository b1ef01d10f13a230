"""The connections of a gRPC channel: one grpcio channel for each address in use."""

from __future__ import annotations

import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Generic, TypeVar

from grpc import ChannelConnectivity as State

from quorate import _quorate
from quorate._errors import QuorateError

#: The number of instances without a connection that a call passes over before it waits or fails.
MAX_SKIPPED = 8
#: Seconds between two looks at something that grpcio or the balancer does not announce.
POLL = 0.1
#: Seconds between two sweeps.
SWEEP = 1.0
#: Seconds after which an unused connection closes although its instance is listed.
_MAX_IDLE = 300.0


class Connection(ABC):
    def __init__(self, channel: Any) -> None:
        self.channel = channel
        #: The calls that run on the connection or wait for it.
        self.users: set[object] = set()
        self.used_at = time.monotonic()
        #: When a call first found it connecting.
        self.connecting_since: float | None = None

    @abstractmethod
    def state(self, exact: bool) -> State:
        """Also connects. Unless ``exact``, ``READY`` may be out of date."""

    def release(self, user: object) -> None:
        self.used_at = time.monotonic()
        self.users.discard(user)


C = TypeVar("C", bound=Connection)


class Pool(Generic[C]):
    def __init__(
        self, service: _quorate.Service, connect: Callable[[str], C], start_sweeping: Callable[[Pool[C]], object]
    ) -> None:
        """``start_sweeping``: starts a thread or task that calls ``sweep`` until the pool is empty."""
        self.service = service
        self.is_closed = False
        #: The result of ``start_sweeping``.
        self.sweeper: Any = None
        self._connect, self._start_sweeping = connect, start_sweeping
        self._lock = threading.Lock()
        self._connections: dict[str, C] = {}
        self._max_idle = _MAX_IDLE

    def acquire(self, address: str, user: object) -> C | None:
        """``None`` if the pool is closed."""
        with self._lock:
            if self.is_closed:
                return None
            if (connection := self._connections.get(address)) is None:
                # Without a scheme, grpcio would take a host such as `unix` or `xds` for one.
                connection = self._connections[address] = self._connect(f"dns:///{address}")
                if len(self._connections) == 1:
                    self.sweeper = self._start_sweeping(self)
            connection.users.add(user)
            return connection

    def sweep(self) -> tuple[list[C], list[C]]:
        """Returns the connections that the caller must close, and those that stay."""
        listed, now, removed = set(self._addresses() or ()), time.monotonic(), []
        with self._lock:
            for address, connection in list(self._connections.items()):
                if not connection.users and now - connection.used_at > (self._max_idle if address in listed else SWEEP):
                    removed.append(self._connections.pop(address))
            return removed, list(self._connections.values())

    def abandon(self) -> None:
        """Lets each connection close after its last call."""
        self._max_idle = 0

    def close(self) -> list[C]:
        """Returns the connections that the caller must close."""
        with self._lock:
            self.is_closed = True
            connections, self._connections = self._connections, {}
        return list(connections.values())

    def state(self, try_to_connect: bool) -> State:
        """``READY`` if any instance is connected."""
        if self.is_closed:
            return State.SHUTDOWN
        if not (try_to_connect or self._connections):
            return State.IDLE
        addresses = self._addresses()
        connecting = 0
        for address in sorted(addresses or (), key=lambda address: address not in self._connections):
            if connecting < MAX_SKIPPED and (connection := self.acquire(address, self)):
                state = connection.state(exact=True)
                connection.release(self)
                if state is State.READY:
                    return state
                connecting += state is not State.TRANSIENT_FAILURE
        return State.CONNECTING if connecting or addresses is None else State.TRANSIENT_FAILURE

    def _addresses(self) -> list[str] | None:
        """``None`` before the service's first view."""
        with suppress(QuorateError):
            view = self.service.view
            return None if view is None else [instance.address for instance in view.instances]
        return []
