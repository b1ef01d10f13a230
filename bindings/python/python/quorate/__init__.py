"""Quorate: service discovery, load balancing, locks, queues, configuration and key-values.

``Client`` blocks, ``AsyncClient`` is for asyncio; they are otherwise the same. One client serves
a whole program, from all its threads or tasks.

A client can be used in a forked child, where it opens a connection of its own. Locks, registrations
and streams stay the parent's, and raise ``ForkedClientError`` in the child.
"""

import typing as _typing

# The redundant alias tells a type checker that the name is exported.
from quorate._async import AsyncClient as AsyncClient
from quorate._async_barrier import AsyncBarrier as AsyncBarrier
from quorate._async_barrier import AsyncDoubleBarrier as AsyncDoubleBarrier
from quorate._async_barrier import AsyncParticipant as AsyncParticipant
from quorate._async_config import AsyncConfig as AsyncConfig
from quorate._async_election import AsyncElection as AsyncElection
from quorate._async_handles import AsyncLeadership as AsyncLeadership
from quorate._async_handles import AsyncLease as AsyncLease
from quorate._async_handles import AsyncLock as AsyncLock
from quorate._async_handles import AsyncLockGuard as AsyncLockGuard
from quorate._async_handles import AsyncRegistration as AsyncRegistration
from quorate._async_held import AsyncLostSignal as AsyncLostSignal
from quorate._async_once import AsyncOnce as AsyncOnce
from quorate._async_once import AsyncRun as AsyncRun
from quorate._async_partitions import AsyncPartition as AsyncPartition
from quorate._async_partitions import AsyncPartitions as AsyncPartitions
from quorate._async_queue import AsyncClaim as AsyncClaim
from quorate._async_queue import AsyncQueue as AsyncQueue
from quorate._async_schedule import AsyncSchedule as AsyncSchedule
from quorate._async_schedule import AsyncScheduledRun as AsyncScheduledRun
from quorate._context import call_context as call_context
from quorate._context import current_baggage as current_baggage
from quorate._context import current_lane as current_lane
from quorate._errors import CancelledError as CancelledError
from quorate._errors import ClosedError as ClosedError
from quorate._errors import ConflictError as ConflictError
from quorate._errors import CorruptError as CorruptError
from quorate._errors import FailedPreconditionError as FailedPreconditionError
from quorate._errors import ForkedClientError as ForkedClientError
from quorate._errors import InternalError as InternalError
from quorate._errors import InvalidArgumentError as InvalidArgumentError
from quorate._errors import LocalFileError as LocalFileError
from quorate._errors import LockLostError as LockLostError
from quorate._errors import NoEndpointsError as NoEndpointsError
from quorate._errors import NotFoundError as NotFoundError
from quorate._errors import OutOfRangeError as OutOfRangeError
from quorate._errors import PermissionDeniedError as PermissionDeniedError
from quorate._errors import QuorateError as QuorateError
from quorate._errors import QuorateTimeoutError as QuorateTimeoutError
from quorate._errors import ResourceExhaustedError as ResourceExhaustedError
from quorate._errors import SessionExpiredError as SessionExpiredError
from quorate._errors import UnauthenticatedError as UnauthenticatedError
from quorate._errors import UnavailableError as UnavailableError
from quorate._errors import UnimplementedError as UnimplementedError
from quorate._exit import close_on_sigterm as close_on_sigterm
from quorate._http import HttpResponse as HttpResponse
from quorate._limits import HoldLimits as HoldLimits
from quorate._ownership import DroppedHandleWarning as DroppedHandleWarning
from quorate._quorate import Admission as Admission
from quorate._quorate import Compare as Compare
from quorate._quorate import Op as Op
from quorate._quorate import Pick as Pick
from quorate._quorate import Service as Service
from quorate._quorate import lane_of as lane_of
from quorate._quorate import with_lane as with_lane
from quorate._snapshot import ConfigSnapshot as ConfigSnapshot
from quorate._sync import Client as Client
from quorate._sync_barrier import Barrier as Barrier
from quorate._sync_barrier import DoubleBarrier as DoubleBarrier
from quorate._sync_barrier import Participant as Participant
from quorate._sync_config import Config as Config
from quorate._sync_election import Election as Election
from quorate._sync_handles import Leadership as Leadership
from quorate._sync_handles import Lease as Lease
from quorate._sync_handles import Lock as Lock
from quorate._sync_handles import LockGuard as LockGuard
from quorate._sync_handles import Registration as Registration
from quorate._sync_held import LostSignal as LostSignal
from quorate._sync_once import Once as Once
from quorate._sync_once import Run as Run
from quorate._sync_partitions import Partition as Partition
from quorate._sync_partitions import Partitions as Partitions
from quorate._sync_queue import Claim as Claim
from quorate._sync_queue import Queue as Queue
from quorate._sync_schedule import Schedule as Schedule
from quorate._sync_schedule import ScheduledRun as ScheduledRun
from quorate._tasks import AsyncStream as AsyncStream
from quorate._tasks import Entering as Entering
from quorate._threads import Stream as Stream
from quorate._values import CacheState as CacheState
from quorate._values import ConfigFreshness as ConfigFreshness
from quorate._values import ConfigRejection as ConfigRejection
from quorate._values import ConnectionState as ConnectionState
from quorate._values import Duration as Duration
from quorate._values import Freshness as Freshness
from quorate._values import Instance as Instance
from quorate._values import InstanceStatus as InstanceStatus
from quorate._values import KeyEvent as KeyEvent
from quorate._values import KeyValue as KeyValue
from quorate._values import Labels as Labels
from quorate._values import Leader as Leader
from quorate._values import LeaseInfo as LeaseInfo
from quorate._values import NewItem as NewItem
from quorate._values import Outcome as Outcome
from quorate._values import Policy as Policy
from quorate._values import PutResult as PutResult
from quorate._values import QueueItem as QueueItem
from quorate._values import QueueStatus as QueueStatus
from quorate._values import RangeResult as RangeResult
from quorate._values import RemovalReason as RemovalReason
from quorate._values import Removed as Removed
from quorate._values import ServerStatus as ServerStatus
from quorate._values import ServiceEvent as ServiceEvent
from quorate._values import ServiceSummary as ServiceSummary
from quorate._values import ServiceView as ServiceView
from quorate._values import TxnResult as TxnResult
from quorate._values import WatchBatch as WatchBatch

# A type checker would take a computed list for an empty one.
if not _typing.TYPE_CHECKING:
    __all__ = sorted(name for name in globals() if not name.startswith("_"))
