"""The compiled module. ``Core`` has every operation once; the package gives it its two faces."""

import os
from collections.abc import Callable, Iterable
from datetime import datetime
from types import TracebackType
from typing import Any, Generic, Literal, TypeVar, final

from quorate._errors import QuorateError
from quorate._http import Verdict
from quorate._snapshot import ConfigSnapshot
from quorate._values import (
    CacheState,
    ConfigFreshness,
    ConfigRejection,
    ConnectionState,
    Duration,
    HasId,
    Instance,
    KeyValue,
    Labels,
    Leader,
    LeaseInfo,
    Outcome,
    Policy,
    PutResult,
    QueueItem,
    QueueStatus,
    RangeResult,
    RemovalReason,
    ServerStatus,
    ServiceEvent,
    ServiceSummary,
    ServiceView,
    TxnResult,
    WatchBatch,
)

__all__ = [
    "MAX_INSPECTED_BYTES",
    "json_rpc_labels",
    "json_rpc_failed",
    "close_at_c_exit",
    "intercept_signal",
    "take_signal",
    "restore_signal",
    "is_unhandled",
    "Admission",
    "Attempts",
    "receive",
    "refusal_mark",
    "rejection",
    "lane_of",
    "merge_baggage",
    "with_lane",
    "Core",
    "Check",
    "Completions",
    "error_codes",
    "header_text",
    "grpc_outcome",
    "http_outcome",
    "Guard",
    "Leadership",
    "Lease",
    "next_logs",
    "log_fileno",
    "set_log_level",
    "Operation",
    "Pick",
    "Service",
    "Serving",
    "Registration",
    "RegistrationRequest",
    "bare_address",
    "close_all",
    "note_exit_code",
    "begin_exit",
    "end_with",
    "Limits",
    "Stream",
    "Turns",
    "Compare",
    "Op",
    "Barrier",
    "Candidate",
    "Config",
    "DoubleBarrier",
    "Fence",
    "Once",
    "PendingTurn",
    "Queue",
    "Runner",
    "Schedule",
    "fire_schedule",
    "Partitions",
    "Tenure",
    "take_partition",
    "give_partition",
]

_T_co = TypeVar("_T_co", covariant=True)
_Comparison = Literal["==", "!=", ">", "<"]
_SortBy = Literal["key", "version", "create_revision", "mod_revision", "value"]
_Why = Literal["normal", "slow_start", "excluded_fallback", "panic", "probe"]
_Fallback = Literal["zone", "empty_lane", "empty_subset", "else"]

def lane_of(baggage: str) -> str | None:
    """The lane in the text of a ``baggage`` header."""

def with_lane(baggage: str, lane: str | None) -> str:
    """The text of a ``baggage`` header with its lane replaced, or removed if ``lane`` is ``None``
    or empty."""

def merge_baggage(own: str, incoming: str) -> str: ...
def receive(
    core: Core | None,
    service: str,
    claimed: str,
    headers: Labels,
    certificate: bytes | None,
    trusts_header: bool,
) -> tuple[str, bool, list[tuple[str, str]]]: ...
def rejection(
    code: str, message: str, retry_after: float | None, refused: str | None
) -> tuple[int, list[tuple[str, str]], str]: ...
def refusal_mark(status: int) -> str | None: ...
def header_text(value: str) -> str: ...
def error_codes() -> list[tuple[int, str, bool, str]]: ...
def grpc_outcome(code: int, message: str, pushback: str) -> tuple[int, float | None, bool]: ...
def http_outcome(status: int, retry_after: str | None) -> tuple[int, float | None]: ...
def next_logs(block: bool) -> tuple[int, list[tuple[int, str, str, float]]] | None: ...
def log_fileno() -> int: ...
def set_log_level(level: int) -> None: ...
def note_exit_code(code: int) -> None: ...
def close_all() -> bool: ...
def close_at_c_exit() -> None: ...
def begin_exit() -> None: ...
def end_with(end: Callable[..., object], arguments: tuple[int, ...]) -> None: ...
def intercept_signal(number: int) -> None: ...
def take_signal(number: int) -> int | None: ...
def restore_signal(number: int) -> None: ...
def is_unhandled(number: int) -> bool: ...
def bare_address(text: str) -> str: ...
def json_rpc_labels(body: bytes) -> dict[str, str]: ...
def json_rpc_failed(body: bytes) -> bool: ...

MAX_INSPECTED_BYTES: int

@final
class Completions:
    def __new__(cls) -> Completions: ...
    def fileno(self) -> int: ...
    def drain(self) -> list[tuple[int, object, QuorateError | None]]: ...
    def finished(self) -> list[int]: ...

@final
class Operation(Generic[_T_co]):
    def wait(self) -> _T_co: ...
    def result(self) -> _T_co: ...
    def start(self, completions: Completions, ticket: int) -> None: ...
    def cancel(self) -> None: ...

@final
class Stream(Generic[_T_co]):
    def next(self, timeout: Duration | None = None) -> Operation[_T_co | None]: ...
    def close(self) -> None: ...

@final
class Limits:
    def __new__(cls, max_hold: Duration | None) -> Limits: ...
    def checks(self, interval: Duration) -> Stream[Check]: ...
    def stop(self) -> None: ...

@final
class Guard:
    @property
    def name(self) -> str: ...
    @property
    def key(self) -> bytes: ...
    @property
    def token(self) -> int: ...
    def is_active(self) -> bool: ...
    def is_lost(self) -> bool: ...
    def wait_lost(self, timeout: Duration | None) -> Operation[bool]: ...
    def is_released(self) -> bool: ...
    def unlock(self) -> Operation[None]: ...
    def finish(self, timeout: Duration | None) -> Operation[None]: ...
    def complete(self, outcome: str, failure: tuple[int, str, str]) -> Operation[PendingTurn | None]: ...
    def set_collectable(self) -> None: ...
    def set_scoped(self) -> float: ...
    def set_remote(self) -> None: ...
    def set_error(self, error: str) -> None: ...
    def set_delay(self, delay: Duration) -> None: ...
    def interrupt(self) -> None: ...
    def put(
        self, key: str | bytes, value: str | bytes, lease: HasId | int | None, previous: bool
    ) -> Operation[PutResult]: ...
    def txn(
        self, when: list[Compare], then: list[Op], otherwise: list[Op]
    ) -> Operation[TxnResult]: ...
    def proclaim(self, value: str | bytes) -> Operation[None]: ...

@final
class Lease:
    @property
    def id(self) -> int: ...
    @property
    def ttl(self) -> float: ...
    def is_active(self) -> bool: ...
    def is_lost(self) -> bool: ...
    def wait_lost(self, timeout: Duration | None) -> Operation[bool]: ...
    def revoke(self) -> Operation[None]: ...

@final
class PendingTurn:
    def drop_if_stale(self) -> bool: ...
    def deliver(self) -> tuple[Guard, Any]:
        """The guard, with its ``QueueItem``, its time in Unix seconds, or its ``Tenure``."""

@final
class Runner:
    def is_serial(self) -> bool: ...
    def stop(self) -> None: ...
    def next(self) -> Operation[PendingTurn | None]: ...

@final
class Schedule:
    def __new__(
        cls, core: Core, name: str, when: Duration, zone: str, grace: Duration | None, overlap: bool, ttl: Duration | None
    ) -> Schedule: ...
    def runner(self, limits: Limits) -> Runner: ...
    def stop(self) -> None: ...

def fire_schedule(
    core: Core, name: str, time: datetime | float | None, timeout: Duration
) -> Operation[tuple[float, str | None, str | None]]: ...

@final
class Partitions:
    def __new__(
        cls,
        core: Core,
        name: str,
        count: int | str | None,
        ttl: Duration,
        weight: int | str,
        worker: str | None,
        grace: Duration | None,
        handover_timeout: Duration | None,
    ) -> Partitions: ...
    def runner(self, limits: Limits, instance: RegistrationRequest | None) -> Runner: ...
    def stop(self) -> None: ...
    def add(self, names: list[str]) -> Operation[None]: ...
    def remove(self, names: list[str]) -> Operation[None]: ...
    def partition_of(self, key: int | str | bytes) -> str: ...

@final
class Tenure:
    @property
    def index(self) -> int | None: ...
    def checkpoint(self) -> bytes | None: ...
    def save(self, value: str | bytes) -> Operation[None]: ...
    def is_stopping(self) -> bool: ...
    def wait_stopping(self, timeout: Duration | None) -> Operation[bool]: ...

def take_partition(core: Core, group: str, partition: str, timeout: Duration) -> Operation[bytes | None]: ...
def give_partition(
    core: Core, group: str, partition: str, checkpoint: str | bytes | None, timeout: Duration
) -> Operation[None]: ...

@final
class Queue:
    def __new__(
        cls,
        core: Core,
        name: str,
        priority: bool,
        ttl: Duration,
        max_deliveries: int | None,
        opens_at_size: int | None,
        opens_on_item: str | None,
        opens_on_release: bool,
    ) -> Queue: ...
    def put(
        self,
        value: str | bytes,
        priority: int | None,
        name: str | None,
        idempotency_key: str | None,
        delay: Duration | None,
    ) -> Operation[bool]: ...
    def runner(
        self, concurrency: int, retry_delay: Duration | None, max_retry_delay: Duration | None, limits: Limits
    ) -> Runner: ...
    def stop(self) -> None: ...
    def claim(self, timeout: Duration | None, limits: Limits) -> Operation[PendingTurn]: ...
    def release(self) -> Operation[None]: ...
    def status(self) -> Operation[QueueStatus]: ...
    def dead_letters(self, limit: int) -> Operation[tuple[QueueItem, ...]]: ...
    def requeue_dead_letters(self) -> Operation[int]: ...
    def purge(self) -> Operation[int]: ...
    def reset(self) -> Operation[None]: ...

@final
class Barrier:
    def __new__(cls, core: Core, name: str) -> Barrier: ...
    def hold(self, ttl: Duration) -> Operation[Guard]: ...
    def set(self) -> Operation[None]: ...
    def remove(self) -> Operation[bool]: ...
    def wait(self, timeout: Duration | None) -> Operation[None]: ...

@final
class DoubleBarrier:
    def __new__(
        cls, core: Core, name: str, count: int, ttl: Duration, timeout: Duration | None
    ) -> DoubleBarrier: ...
    def enter(self) -> Operation[Guard]: ...

@final
class Once:
    def __new__(
        cls, core: Core, name: str, scheduled: datetime | float, ttl: Duration, timeout: Duration | None
    ) -> Once: ...
    def acquire(self, limits: Limits) -> Operation[Guard | None]: ...

@final
class Candidate:
    @property
    def revision(self) -> int: ...
    def entries(self, older: Candidate | None) -> list[tuple[str, bytes | None]]: ...

@final
class Config:
    def __new__(
        cls, core: Core, prefix: str, document: bool, json: bool, has_validator: bool, timeout: Duration | None
    ) -> Config: ...
    @property
    def prefix(self) -> str: ...
    @property
    def json(self) -> bool: ...
    def current(self) -> ConfigSnapshot: ...
    def next_candidate(self) -> Operation[Candidate]: ...
    def accept(self, decoded: ConfigSnapshot) -> None: ...
    def reject(self, message: str) -> None: ...
    def saved(self) -> Operation[None]: ...
    def freshness(self) -> ConfigFreshness: ...
    def rejection(self) -> ConfigRejection | None: ...
    def changes(self) -> Stream[bool]: ...
    def note_exit_code(self, code: int) -> None: ...
    def close(self) -> None: ...

@final
class Check:
    def patience(self) -> float: ...
    def report(self, healthy: bool | None) -> None: ...

@final
class Serving:
    def leave(self, is_replaced: bool | None) -> Operation[None]: ...
    def drain(self, is_replaced: bool | None, idle: float, is_busy: bool) -> Operation[bool]: ...

@final
class RegistrationRequest:
    def __new__(
        cls,
        service: str,
        address: str,
        id: str | None,
        weight: int | str,
        zone: str,
        version: str,
        metadata: dict[str, str],
        status: str,
        ttl: Duration,
    ) -> RegistrationRequest: ...

@final
class Registration:
    @property
    def id(self) -> str: ...
    @property
    def namespace(self) -> str: ...
    @property
    def service(self) -> str: ...
    @property
    def address(self) -> str: ...
    @property
    def warning(self) -> str | None: ...
    def revision(self) -> int: ...
    def checks(self, interval: Duration) -> Stream[Check]: ...
    def is_active(self) -> bool: ...
    def evicted(self) -> RemovalReason | None: ...
    def wait_evicted(self, timeout: Duration | None) -> Operation[bool]: ...
    def update(
        self,
        status: str | None,
        weight: int | str | None,
        metadata: dict[str, str] | None,
    ) -> Operation[None]: ...
    def deregister(self) -> Operation[None]: ...

@final
class Service:
    """A followed service: picks without looking it up by name."""

    def _routing_headers(self) -> list[str]: ...
    def _attempts(
        self, method: str, path: str, labels: Labels, baggage: str, headers: Labels, retries: int
    ) -> Attempts: ...
    def _match_host(self) -> str | None: ...
    def _find_host(self, timeout: float | None) -> Operation[str]: ...
    @property
    def name(self) -> str: ...
    @property
    def view(self) -> ServiceView | None:
        """The view of this moment, from memory; ``None`` while nothing is known."""

    def pick(
        self,
        *,
        hash: int | str | bytes | None = None,
        exclude: Iterable[str] | None = None,
        method: str | None = None,
        path: str | None = None,
        labels: Labels | None = None,
        baggage: str | None = None,
        headers: Labels | None = None,
    ) -> Pick:
        """Chooses an instance for one call, from memory."""

    def may_retry(self) -> bool:
        """Whether the service can afford one more retry; takes it out of the budget if so."""

@final
class Pick:
    """An instance chosen for one call. Report how the call went; as a context manager it does so
    itself."""

    @property
    def address(self) -> str: ...
    @property
    def id(self) -> str: ...
    @property
    def instance(self) -> Instance: ...
    @property
    def state(self) -> CacheState:
        """Where the knowledge comes from."""

    @property
    def why(self) -> _Why:
        """How it came to be this one."""

    @property
    def route(self) -> str | None:
        """The policy's route that matched the call."""

    @property
    def subset(self) -> str | None:
        """The subset that the instance was picked from."""

    @property
    def lane(self) -> str | None:
        """The lane that the instance is in."""

    @property
    def fallback(self) -> _Fallback | None:
        """Why the pick left its target."""

    @property
    def timeout(self) -> float | None:
        """The policy's limit for the call with all its attempts, in seconds."""

    @property
    def try_timeout(self) -> float | None:
        """The policy's limit for one attempt, in seconds."""

    @property
    def attempts(self) -> int | None:
        """The policy's maximum number of attempts, including the first."""

    @property
    def retry_on(self) -> tuple[Outcome, ...] | None:
        """The outcomes after which the policy allows a retry."""

    def _finish(self, verdict: Verdict, latency: float | None, traceparent: str) -> None: ...
    def may_retry(self) -> bool:
        """Whether to make a retry with this pick: its instance is not an excluded one, and the service's retry budget
        allows it. Takes the retry out of that budget if so."""
    def report(
        self,
        outcome: Outcome,
        *,
        latency: float | None = None,
        retry_after: float | None = None,
    ) -> None:
        """Says how the call went; only the first report counts. ``latency``: the seconds the call
        took; without it, the time since the pick. ``retry_after``: of ``OVERLOADED``, the seconds
        the instance asked for."""

    def report_refused(self) -> None:
        """Reports that the provider refused this caller or key: its response has the header
        ``quorate-refused``. That says nothing about the instance. Do not retry the call at another."""

    def __enter__(self) -> Pick: ...
    def __exit__(
        self,
        kind: type[BaseException] | None,
        _exception: BaseException | None,
        _traceback: TracebackType | None,
    ) -> None: ...

@final
class Attempts:
    is_idempotent: bool
    def another(self, skipped: Iterable[str]) -> Pick | None: ...
    def hedge(self) -> Pick | None: ...
    def hedge_delay(self) -> float | None: ...
    def offer_hedge(self, by_default: bool) -> None: ...
    def pick(self) -> Pick: ...
    def retry(self, instance: str, verdict: Verdict, has_expired: bool) -> Pick | None: ...
    def time_limits(self) -> tuple[float | None, float | None]: ...

@final
class Admission:
    """An admitted call. It counts against concurrency limits until it is released or dropped."""

    @property
    def audited(self) -> bool:
        """Whether a caller list in audit mode would have denied the call."""

    def release(self) -> None:
        """Ends the call. Has no effect the second time, or in a forked child."""

    def __enter__(self) -> Admission: ...
    def __exit__(self, *_exception: object) -> None: ...

@final
class Compare:
    """A condition on one key, or on every key of a prefix."""

    @staticmethod
    def exists(key: str | bytes) -> Compare: ...
    @staticmethod
    def missing(key: str | bytes) -> Compare: ...
    @staticmethod
    def value(key: str | bytes, symbol: _Comparison, value: str | bytes) -> Compare: ...
    @staticmethod
    def version(key: str | bytes, symbol: _Comparison, version: int) -> Compare: ...
    @staticmethod
    def create_revision(key: str | bytes, symbol: _Comparison, revision: int) -> Compare: ...
    @staticmethod
    def mod_revision(key: str | bytes, symbol: _Comparison, revision: int) -> Compare: ...
    @staticmethod
    def lease(key: str | bytes, symbol: _Comparison, lease: HasId | int) -> Compare: ...
    def prefix(self) -> Compare:
        """The same for every key that begins with this one's key."""

    def __eq__(self, value: object, /) -> bool: ...

@final
class Op:
    """One operation of a transaction."""

    @staticmethod
    def put(
        key: str | bytes,
        value: str | bytes,
        *,
        lease: HasId | int | None = None,
        previous: bool = False,
    ) -> Op: ...
    @staticmethod
    def get(key: str | bytes) -> Op: ...
    @staticmethod
    def range(
        prefix: str | bytes | None = None,
        *,
        start: str | bytes | None = None,
        end: str | bytes | None = None,
        limit: int = 0,
        revision: int = 0,
        sort: _SortBy = "key",
        descending: bool = False,
        keys_only: bool = False,
        count_only: bool = False,
        serializable: bool = False,
        max_create_revision: int = 0,
    ) -> Op: ...
    @staticmethod
    def delete(key: str | bytes, *, prefix: bool = False) -> Op: ...
    @staticmethod
    def txn(
        when: list[Compare] = ..., then: list[Op] = ..., otherwise: list[Op] = ...
    ) -> Op: ...
    def __eq__(self, value: object, /) -> bool: ...

@final
class Core:
    def __new__(
        cls,
        endpoints: list[str],
        namespace: str | None,
        cache_dir: str | os.PathLike[str] | None,
        request_timeout: Duration,
        connect_timeout: Duration,
        algorithm: str,
        balancer: dict[str, float | str],
        client_name: str | None,
        static_instances: dict[str, list[Instance]],
        selectors: dict[str, str],
        majority: bool | str,
        security: dict[str, str | os.PathLike[str] | None],
        backup_endpoints: list[str],
        caller: str | None,
        zone: str | None,
        ignore_policies: bool | str,
        admit_without_policy: bool | str,
    ) -> Core: ...
    def connection_state(self) -> ConnectionState: ...
    def connected(self) -> Operation[None]: ...
    def close(self) -> Operation[None]: ...
    def metrics(self) -> dict[str, int]: ...
    def server_status(self) -> Operation[tuple[ServerStatus, ...]]: ...
    def register(
        self, request: RegistrationRequest, leader: Guard | None, serving: Serving | None
    ) -> Operation[Registration]: ...
    def discover(self, service: str, timeout: Duration | None) -> Operation[ServiceView]: ...
    def watch_service(self, service: str) -> Stream[ServiceEvent]: ...
    def service(self, service: str) -> Service: ...
    def pick(
        self,
        service: str,
        hash: int | str | bytes | None,
        exclude: Iterable[str] | None,
        method: str | None,
        path: str | None,
        labels: Labels | None,
        baggage: str | None,
        headers: Labels | None,
    ) -> Pick: ...
    def caller(self) -> str | None: ...
    def zone(self) -> str | None: ...
    def policy(self, service: str) -> Policy | None: ...
    def try_admit(
        self,
        service: str,
        caller: str | None,
        method: str | None,
        path: str | None,
        labels: Labels | None,
        headers: Labels | None,
        verified: bool,
    ) -> Admission | None: ...
    def incoming_headers(self, service: str) -> list[str] | None: ...
    def note_exit_code(self, code: int) -> None: ...
    def report_served(
        self, service: str, status: int | None, has_retry_after: bool, is_marked: bool, has_failed: bool, latency: float
    ) -> None: ...
    def policy_known(self, service: str) -> Operation[None]: ...
    def may_retry(self, service: str) -> bool: ...
    def list_services(
        self, namespace: str | None
    ) -> Operation[tuple[ServiceSummary, ...]]: ...
    def has_guards(self) -> bool: ...
    def lock(
        self, name: str, ttl: Duration, timeout: Duration | None, shared: bool, limits: Limits
    ) -> Operation[Guard]: ...
    def semaphore(
        self, name: str, limit: int, ttl: Duration, timeout: Duration | None, limits: Limits
    ) -> Operation[Guard]: ...
    def try_lock(self, name: str, ttl: Duration, shared: bool, limits: Limits) -> Operation[Guard]: ...
    def campaign(
        self, name: str, value: str | bytes, ttl: Duration, timeout: Duration | None, limits: Limits
    ) -> Operation[Guard]: ...
    def leader_runner(self, name: str, value: str | bytes, ttl: Duration, limits: Limits) -> Runner: ...
    def leader(self, name: str) -> Operation[Leader | None]: ...
    def observe(self, name: str) -> Stream[Leader]: ...
    def lease(self, ttl: Duration) -> Operation[Lease]: ...
    def lease_time_to_live(self, lease: HasId | int) -> Operation[LeaseInfo | None]: ...
    def put(
        self,
        key: str | bytes,
        value: str | bytes,
        lease: HasId | int | None,
        previous: bool,
    ) -> Operation[PutResult]: ...
    def get(
        self, key: str | bytes, revision: int, serializable: bool
    ) -> Operation[KeyValue | None]: ...
    def range(self, op: Op) -> Operation[RangeResult]: ...
    def delete(self, key: str | bytes, prefix: bool) -> Operation[int]: ...
    def txn(
        self, when: list[Compare], then: list[Op], otherwise: list[Op]
    ) -> Operation[TxnResult]: ...
    def compact(self, revision: int) -> Operation[None]: ...
    def watches_started(self) -> Operation[None]: ...
    def watch(
        self, key: str | bytes, prefix: bool, start_revision: int, previous: bool
    ) -> Stream[WatchBatch]: ...
