/**
 * Quorate: service discovery, load balancing, locks, elections, queues, live configuration and key-values.
 *
 * One `Client` serves a whole program. Times are in milliseconds, or text such as `'1m30s'`.
 * Revisions, tokens and versions are numbers: they count up from 1 and stay exact to 2^53; ids of
 * leases, members and clusters are 64 random bits and therefore `bigint`.
 */

// First, so that a bundle fails with the addon's advice, and not at some built-in module.
import '../native/index.js';

export { Admission } from './admission.js';
export type { AdmitOptions } from './admission.js';
export { Barrier, DoubleBarrier, Participant } from './barrier.js';
export type { CallOptions, Labels } from './call.js';
export { Client } from './client.js';
export type {
  ClientOptions,
  GetOptions,
  LockMode,
  WatchOptions,
} from './client.js';
export { Config, ConfigSnapshot } from './config.js';
export type { ConfigFreshness, ConfigOptions } from './config.js';
export { callContext, currentBaggage, currentLane, laneOf, withLane } from './context.js';
export type { CallContext } from './context.js';
export { Election } from './election.js';
export type { LeadOptions } from './election.js';
export {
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
  ResourceExhaustedError,
  SessionExpiredError,
  TimeoutError,
  UnauthenticatedError,
  UnavailableError,
  UnimplementedError,
} from './errors.js';
export { Leadership, LockGuard } from './guards.js';
export type { HoldLimits, Limited } from './limits.js';
export { Lease } from './held.js';
export type { HeldEvents, WaitingLost } from './held.js';
export { setLogger } from './logs.js';
export type { Timeout, Ttl, Waiting } from './native.js';
export { Once, Run } from './once.js';
export type { Duration } from './options.js';
export { Partition, Partitions } from './partitions.js';
export type { PartitionsOptions } from './partitions.js';
export { Pick, Service } from './pick.js';
export type { PickOptions, ReportOptions } from './pick.js';
export { Claim, Queue } from './queue.js';
export type { ItemListing, ItemOptions, NewItem, QueueOptions, ReleaseOptions, WorkerOptions } from './queue.js';
export { Registration } from './registration.js';
export type { CheckOptions, RegisterOptions, RegistrationEvents, UpdateOptions } from './registration.js';
export type { Stoppable } from './runner.js';
export { Schedule, ScheduledRun } from './schedule.js';
export type { ScheduleOptions } from './schedule.js';
export { Stream } from './stream.js';
export type { StreamEvents } from './stream.js';
export { Compare, Op } from './txn.js';
export type { Bytes, ComparisonSymbol, LeaseLike, PutOptions, RangeOptions, Txn } from './txn.js';
export type {
  Algorithm,
  CacheState,
  ConfigRejection,
  ConnectionState,
  Fallback,
  Freshness,
  Instance,
  InstanceDescription,
  InstanceStatus,
  KeyEvent,
  KeyValue,
  Leader,
  LeaseInfo,
  LogLevel,
  LogRecord,
  Outcome,
  Policy,
  PutResult,
  QueueItem,
  QueueStatus,
  RangeResult,
  RemovalReason,
  Removed,
  ServerInfo,
  ServerStatus,
  ServiceEvent,
  ServiceSummary,
  ServiceView,
  SortBy,
  TxnResult,
  WatchBatch,
  Why,
} from '../native/index.js';
