"""What the client hands out: values that never change, compare by content, and can be pickled."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import IntEnum
from typing import TYPE_CHECKING, Any, Literal, Protocol

from quorate._errors import QuorateError

CacheState = Literal["live", "stale", "snapshot", "static"]

ConnectionState = Literal["idle", "connected", "disconnected", "closed"]
#: A time that a program passes: seconds, text such as ``"1m30s"``, or a ``timedelta``.
Duration = float | str | timedelta
InstanceStatus = Literal["up", "starting", "draining", "down"]
#: The labels of a call. A number counts as its decimal text, and ``None`` as an absent label.
Labels = Mapping[str, str | int | None]
# A request's method, path, baggage and labels, and the values of the headers that a policy names, decoded as Latin-1.
Described = tuple[str, str, str, Labels | None, list[str]]
RemovalReason = Literal[
    "deregistered", "lease_expired", "session_lost", "operator", "moved", "replaced", "unselected"
]


class HasId(Protocol):
    """A lease."""

    id: int


class Outcome(IntEnum):
    """How a call to a picked instance went."""

    OK = 0
    FAIL = 1
    TIMEOUT = 2
    CONNECT_FAIL = 3
    OVERLOADED = 4
    CANCELLED = 5


@dataclass(frozen=True, slots=True)
class Instance:
    """One address that serves a service."""

    #: ``host:port``
    address: str
    #: Unique within its service; the address, if it was not given another.
    id: str = ""
    #: Relative share of the calls, 0 to 65535.
    weight: int = 100
    zone: str = ""
    #: The program's version.
    version: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict, hash=False)
    status: InstanceStatus = "up"
    #: Seconds it stays without a sign of life.
    ttl: float = 10.0
    #: Grows with every change of the record; set by the server.
    revision: int = 0

    def __post_init__(self) -> None:
        if not self.id:
            object.__setattr__(self, "id", self.address)


@dataclass(frozen=True, slots=True)
class Freshness:
    """How much to trust a view."""

    #: ``live``: as the server has it. ``stale``: no server answers. ``snapshot``: from disk.
    #: ``static``: from the program's own configuration.
    state: CacheState
    epoch: int
    revision: int
    #: Seconds since a server last confirmed it.
    age: float
    #: False while the server has started too recently to know everybody.
    complete: bool


class _Lazy:
    """Fills the slot ``instances`` at its first use."""

    __slots__ = ("_read",)

    # A type checker would accept every attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any:
            if name == "instances":
                object.__setattr__(self, name, self._read())
            return object.__getattribute__(self, name)


@dataclass(frozen=True, slots=True)
class ServiceView(_Lazy):
    """The instances of a service, as this client knows them."""

    namespace: str
    service: str
    instances: tuple[Instance, ...]
    freshness: Freshness


def lazy_view(
    namespace: str, service: str, read: Callable[[], tuple[Instance, ...]], freshness: Freshness
) -> ServiceView:
    """The view in an event of a large service. Most programs read only the event's changes."""
    view = object.__new__(ServiceView)
    for name, value in ("namespace", namespace), ("service", service), ("_read", read), ("freshness", freshness):
        object.__setattr__(view, name, value)
    return view


@dataclass(frozen=True, slots=True)
class Removed:
    """An instance that went, and why, if the server said so."""

    instance: Instance
    reason: RemovalReason | None


@dataclass(frozen=True, slots=True)
class ServiceEvent:
    """A change of a service. ``snapshot`` comes first and ``resync`` after a gap: there ``added``
    holds everything. ``state`` tells that only the freshness changed."""

    kind: Literal["snapshot", "changed", "resync", "state"]
    view: ServiceView
    added: tuple[Instance, ...]
    updated: tuple[Instance, ...]
    removed: tuple[Removed, ...]


@dataclass(frozen=True, slots=True)
class ServiceSummary:
    """A service, as a list of services shows it."""

    namespace: str
    service: str
    instances: int
    up: int
    subscribers: int
    out_of_service: int = 0
    """The instances that an operator's override hides from consumers."""


@dataclass(frozen=True, slots=True)
class KeyValue:
    """One version of one key."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    version: int
    #: 0: none.
    lease: int


@dataclass(frozen=True, slots=True)
class PutResult:
    revision: int
    #: The value before, if it was asked for and there was one.
    previous: KeyValue | None


@dataclass(frozen=True, slots=True)
class RangeResult:
    kvs: tuple[KeyValue, ...]
    #: How many there are in the range, whatever the limit.
    count: int
    #: Whether the limit left some out.
    more: bool
    revision: int


@dataclass(frozen=True, slots=True)
class TxnResult:
    #: Whether all comparisons held.
    succeeded: bool
    revision: int
    #: One for each operation: a ``PutResult``, ``RangeResult``, number of keys deleted, or
    #: ``TxnResult``.
    results: tuple["PutResult | RangeResult | int | TxnResult", ...]


@dataclass(frozen=True, slots=True)
class KeyEvent:
    """A change of one key."""

    kind: Literal["put", "delete"]
    #: After a delete: only key and mod_revision.
    kv: KeyValue
    #: The value before, if it was asked for and there was one.
    previous: KeyValue | None


@dataclass(frozen=True, slots=True)
class WatchBatch:
    """All changes of one or more revisions."""

    revision: int
    events: tuple[KeyEvent, ...]


@dataclass(frozen=True, slots=True)
class Leader:
    """Who leads an election."""

    value: bytes
    key: bytes
    #: The fencing token.
    token: int


@dataclass(frozen=True, slots=True)
class LeaseInfo:
    """What is left of a lease, in seconds, and the keys on it."""

    id: int
    granted: float
    remaining: float
    keys: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class ServerStatus:
    """A server, as it sees itself; ``error`` says why it could not be asked."""

    address: str
    version: str = ""
    member_id: int = 0
    cluster_id: int = 0
    #: The leader it knows; 0: none.
    leader: int = 0
    term: int = 0
    revision: int = 0
    #: Bytes.
    db_size: int = 0
    #: What is wrong, in its own words.
    errors: tuple[str, ...] = ()
    error: str | None = None
    #: Whether it is one of the backup endpoints.
    backup: bool = False
    #: Whether the client uses its cluster for keys, leases and locks.
    active: bool = True


@dataclass(frozen=True, slots=True)
class Policy:
    """The traffic policy that a client applies to a service."""

    revision: int
    #: The effective document: the service's own, merged over its namespace's defaults.
    json: str

    @property
    def document(self) -> dict[str, Any]:
        """``json``, parsed."""
        return dict(json.loads(self.json))


@dataclass(frozen=True, slots=True)
class QueueItem:
    """An item of a queue."""

    value: bytes
    name: str | None
    #: Lower numbers come first.
    priority: int
    #: How often it was claimed.
    deliveries: int
    #: Why its last delivery has failed, if its consumer has said so or died; at most 1 KiB.
    last_error: str | None = field(default=None, compare=False)
    #: Unique in its queue.
    id: str = field(default="", compare=False)
    #: The W3C header of the trace in which it was put.
    traceparent: str | None = field(default=None, compare=False)
    #: Seconds since its put, if that is known.
    age: float | None = field(default=None, compare=False)
    #: Seconds until its delay ends.
    due_in: float | None = field(default=None, compare=False)
    #: In a list of claimed items: the host and process id of its consumer.
    holder: str | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True)
class NewItem:
    """An item for ``Queue.put_all``, with the options of ``Queue.put``."""

    value: str | bytes
    priority: int | None = None
    name: str | None = None
    idempotency_key: str | None = None
    delay: Duration | None = None


@dataclass(frozen=True, slots=True)
class QueueStatus:
    """The counts of a queue."""

    ready: int
    claimed: int
    #: Items that were set aside after ``max_deliveries``.
    dead: int
    #: Consumers that wait for an item.
    waiting: int
    #: ``False`` until a conditional queue has opened.
    open: bool
    #: Items whose delay has not ended.
    delayed: int = 0
    paused: bool = False


@dataclass(frozen=True, slots=True)
class ConfigFreshness:
    """How current the values of a ``Config`` are."""

    #: ``live``: the cluster's current values. ``stale``: contact is lost, or newer values were
    #: rejected. ``snapshot``: from disk.
    state: CacheState
    #: Seconds since the values were last confirmed to be current.
    age: float
    #: Why no updates arrive at present.
    error: QuorateError | None = field(compare=False)


@dataclass(frozen=True, slots=True)
class ConfigRejection:
    """Why the newest values of a ``Config`` are not in force."""

    revision: int
    #: The key whose value is not valid JSON, if that is the reason.
    key: str | None
    message: str
