"""Quorate: service discovery, load balancing, locks, queues, configuration and key-values.

``Client`` blocks, ``AsyncClient`` is for asyncio; they are otherwise the same. One client serves
a whole program, from all its threads or tasks.

A client can be used in a forked child, where it opens a connection of its own. Locks, registrations
and streams stay the parent's, and raise ``ForkedClientError`` in the child.
"""

from quorate._async import AsyncClient
from quorate._async_barrier import AsyncBarrier, AsyncDoubleBarrier, AsyncParticipant
from quorate._async_election import AsyncElection
from quorate._async_handles import AsyncLeadership, AsyncLease, AsyncLock, AsyncLockGuard, AsyncRegistration
from quorate._async_held import AsyncLostSignal
from quorate._async_once import AsyncOnce, AsyncRun
from quorate._async_partitions import AsyncPartition, AsyncPartitions
from quorate._async_queue import AsyncClaim, AsyncQueue
from quorate._async_schedule import AsyncSchedule, AsyncScheduledRun
from quorate._config import AsyncConfig, Config
from quorate._context import call_context, current_baggage, current_lane
from quorate._errors import (
    CancelledError,
    ClosedError,
    ConflictError,
    CorruptError,
    FailedPreconditionError,
    ForkedClientError,
    InternalError,
    InvalidArgumentError,
    LocalFileError,
    LockLostError,
    NoEndpointsError,
    NotFoundError,
    OutOfRangeError,
    PermissionDeniedError,
    QuorateError,
    QuorateTimeoutError,
    ResourceExhaustedError,
    SessionExpiredError,
    UnauthenticatedError,
    UnavailableError,
    UnimplementedError,
)
from quorate._exit import close_on_sigterm
from quorate._http import HttpResponse
from quorate._limits import HoldLimits
from quorate._ownership import DroppedHandleWarning
from quorate._quorate import Admission, Compare, Op, Pick, Service, lane_of, with_lane
from quorate._snapshot import ConfigSnapshot
from quorate._sync import Client
from quorate._sync_barrier import Barrier, DoubleBarrier, Participant
from quorate._sync_election import Election
from quorate._sync_handles import Leadership, Lease, Lock, LockGuard, Registration
from quorate._sync_held import LostSignal
from quorate._sync_once import Once, Run
from quorate._sync_partitions import Partition, Partitions
from quorate._sync_queue import Claim, Queue
from quorate._sync_schedule import Schedule, ScheduledRun
from quorate._tasks import AsyncStream, Entering
from quorate._threads import Stream
from quorate._values import (
    CacheState,
    ConfigFreshness,
    ConfigRejection,
    ConnectionState,
    Duration,
    Freshness,
    Instance,
    InstanceStatus,
    KeyEvent,
    KeyValue,
    Labels,
    Leader,
    LeaseInfo,
    Outcome,
    Policy,
    PutResult,
    NewItem,
    QueueItem,
    QueueStatus,
    RangeResult,
    RemovalReason,
    Removed,
    ServerStatus,
    ServiceEvent,
    ServiceSummary,
    ServiceView,
    TxnResult,
    WatchBatch,
)

__all__ = [
    "Admission",
    "AsyncBarrier",
    "AsyncClaim",
    "AsyncClient",
    "AsyncConfig",
    "AsyncDoubleBarrier",
    "AsyncElection",
    "AsyncLeadership",
    "AsyncLease",
    "AsyncLock",
    "AsyncLockGuard",
    "AsyncLostSignal",
    "AsyncOnce",
    "AsyncParticipant",
    "AsyncPartition",
    "AsyncPartitions",
    "AsyncQueue",
    "AsyncRegistration",
    "AsyncRun",
    "AsyncSchedule",
    "AsyncScheduledRun",
    "AsyncStream",
    "Barrier",
    "CacheState",
    "CancelledError",
    "Claim",
    "Client",
    "ClosedError",
    "Compare",
    "Config",
    "ConfigFreshness",
    "ConfigRejection",
    "ConfigSnapshot",
    "ConflictError",
    "ConnectionState",
    "CorruptError",
    "DoubleBarrier",
    "DroppedHandleWarning",
    "Duration",
    "Election",
    "Entering",
    "FailedPreconditionError",
    "ForkedClientError",
    "Freshness",
    "HoldLimits",
    "HttpResponse",
    "Instance",
    "InstanceStatus",
    "InternalError",
    "InvalidArgumentError",
    "KeyEvent",
    "KeyValue",
    "Labels",
    "Leader",
    "Leadership",
    "Lease",
    "LeaseInfo",
    "LocalFileError",
    "Lock",
    "LockGuard",
    "LockLostError",
    "LostSignal",
    "NoEndpointsError",
    "NotFoundError",
    "Once",
    "Op",
    "OutOfRangeError",
    "Outcome",
    "Participant",
    "Partition",
    "Partitions",
    "PermissionDeniedError",
    "Pick",
    "Policy",
    "PutResult",
    "NewItem",
    "Queue",
    "QueueItem",
    "QueueStatus",
    "QuorateError",
    "QuorateTimeoutError",
    "RangeResult",
    "Registration",
    "RemovalReason",
    "Removed",
    "ResourceExhaustedError",
    "Run",
    "Schedule",
    "ScheduledRun",
    "ServerStatus",
    "Service",
    "ServiceEvent",
    "ServiceSummary",
    "ServiceView",
    "SessionExpiredError",
    "Stream",
    "TxnResult",
    "UnauthenticatedError",
    "UnavailableError",
    "UnimplementedError",
    "WatchBatch",
    "call_context",
    "close_on_sigterm",
    "current_baggage",
    "current_lane",
    "lane_of",
    "with_lane",
]
