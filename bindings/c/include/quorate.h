/*
 * Quorate for C: service discovery, client-side load balancing, locks, elections, key-values, work
 * queues, barriers and live configuration.
 * The work is done in-process by the Rust client core, on two threads of its own.
 *
 * Conventions, which hold unless a function says otherwise:
 *
 * - Errors. Functions that can fail return a quorate_code_t, and last take a quorate_error_t **:
 *   NULL, or a place that is set to NULL on success and to an error object otherwise, which you free
 *   with quorate_error_free(). Whatever was there before the call is not freed. If a function fails
 *   its results are NULL.
 * - Ownership. What you pass stays yours and is copied if needed. What you receive through a T ** is
 *   yours: free it with the quorate_..._free() of its type, which takes the address of your pointer
 *   and sets it to NULL, so that a second call does nothing. A copy of the pointer does not know: to
 *   use it then is undefined, although often found. Everything inside a result lives as long as it.
 * - Threads. All functions may be called from any thread, and all handles used by several at once;
 *   only whoever frees a handle must be the last to use it. Results do not change.
 *   pthread_cancel() takes effect only after a function has returned, so fire its cancel handle too.
 * - Waiting. Functions that wait take timeout_ms: below 0 (QUORATE_NO_LIMIT) there is no limit but
 *   the client's request timeout, which bounds every call to the servers, though not the wait for a
 *   lock, an item, a barrier or a run; 0 gives up at once if it would wait, but tries those and a
 *   campaign once. And a quorate_cancel_t *, or NULL, with which another thread or a signal handler
 *   withdraws the call. A signal alone does not end a wait. An unlock, acknowledgement, resignation,
 *   revocation, deregistration or close that times out or is cancelled goes on in the background.
 * - Not waiting. The same functions do not block if that handle is an operation: they return
 *   QUORATE_PENDING, and their end is an event in a queue. See quorate_operation_open().
 * - Arguments. NULL where something is needed, text that is not UTF-8, a number that is none of its
 *   enum and a handle of another kind are QUORATE_INVALID_ARGUMENT. Text ends with a NUL; bytes have
 *   a size instead, and if that is 0 the pointer may be NULL.
 * - Options. A struct of options starts with its size. Have its defaults written first:
 *   quorate_x_options_t options; quorate_x_options_init(&options, sizeof options);
 *   NULL stands for all defaults. So programs and libraries of different ages fit: what an older
 *   program does not know has its default, and what an older library does not know is refused
 *   unless it is 0. Structs that you receive may grow at their end; do not copy or allocate them.
 * - Fork. In a child process everything made before the fork answers QUORATE_FORKED and may be
 *   freed, which does nothing to the parent's; open a new client there.
 * - Exit. exit(), and return from main, closes the clients that are still open, within about a
 *   second. The program's exit handlers and C++ destructors run first, and can use them. For those
 *   that are older than the first client, locks are lost but still renewed, watches have ended, and
 *   other threads' calls return QUORATE_CLOSED, so that they can be joined. Locks are then treated as
 *   if the exiting thread had called quorate_client_close(). After _exit(), abort() or a signal that
 *   is not handled, everything goes by its time to live. The library stays loaded after dlclose().
 */

#ifndef QUORATE_H
#define QUORATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The version of this header; that of the library is quorate_version(). */
#define QUORATE_VERSION "0.6.0"
#define QUORATE_VERSION_MAJOR 0
#define QUORATE_VERSION_MINOR 6
#define QUORATE_VERSION_PATCH 0


/**
 * As a `timeout_ms`: no limit but the request timeout, and none for standing in line.
 */
#define QUORATE_NO_LIMIT -1

/**
 * The default of a numeric option that has no value unless the program sets one.
 */
#define QUORATE_UNSET INT32_MIN

/**
 * "As it is", for a weight in an update.
 */
#define QUORATE_UNCHANGED INT32_MIN

/**
 * What a function answers: QUORATE_OK, or why it failed. The numbers never change their meaning;
 * there may be more of them in a newer library.
 */
enum quorate_code_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * Not an error: the call was given an operation, and goes on. See quorate_operation_open().
   */
  QUORATE_PENDING = -1,
  /**
   * It succeeded.
   */
  QUORATE_OK = 0,
  /**
   * The arguments can never be right.
   */
  QUORATE_INVALID_ARGUMENT = 1,
  /**
   * No server answers, or the cluster has no leader.
   */
  QUORATE_UNAVAILABLE = 2,
  /**
   * The time was up; the call may or may not have taken effect.
   */
  QUORATE_TIMEOUT = 3,
  /**
   * Somebody else was first: a lock is held, a compare failed, an id is taken.
   */
  QUORATE_CONFLICT = 4,
  /**
   * There is no such thing.
   */
  QUORATE_NOT_FOUND = 5,
  /**
   * Not known who calls.
   */
  QUORATE_UNAUTHENTICATED = 6,
  /**
   * Known who calls, and it is not allowed.
   */
  QUORATE_PERMISSION_DENIED = 7,
  /**
   * A lock or leadership is no longer held.
   */
  QUORATE_LOCK_LOST = 8,
  /**
   * The session or lease behind a handle has ended.
   */
  QUORATE_SESSION_EXPIRED = 9,
  /**
   * The client or the queue was closed, or the process is exiting.
   */
  QUORATE_CLOSED = 10,
  /**
   * The handle was made before this process was forked; only the parent may use it.
   */
  QUORATE_FORKED = 11,
  /**
   * It was cancelled.
   */
  QUORATE_CANCELLED = 12,
  /**
   * A limit was reached: size, rate, quota, queue.
   */
  QUORATE_RESOURCE_EXHAUSTED = 13,
  /**
   * The revision asked for is compacted away or in the future.
   */
  QUORATE_OUT_OF_RANGE = 14,
  /**
   * There are no instances to choose from.
   */
  QUORATE_NO_ENDPOINTS = 15,
  /**
   * This server does not have the operation.
   */
  QUORATE_UNIMPLEMENTED = 16,
  /**
   * The state of the system does not allow it.
   */
  QUORATE_FAILED_PRECONDITION = 17,
  /**
   * Stored data is damaged.
   */
  QUORATE_CORRUPT = 18,
  /**
   * Reading or writing local files failed.
   */
  QUORATE_IO = 19,
  /**
   * A defect in Quorate.
   */
  QUORATE_INTERNAL = 20,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_code_t quorate_code_t;
#else
typedef int32_t quorate_code_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * Where knowledge of a service comes from, best first.
 */
enum quorate_state_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * From a server this client is in contact with.
   */
  QUORATE_STATE_LIVE = 1,
  /**
   * From a server, kept in memory; no contact right now.
   */
  QUORATE_STATE_STALE = 2,
  /**
   * From the disk, written by an earlier run; no server has answered yet.
   */
  QUORATE_STATE_SNAPSHOT = 3,
  /**
   * From the static instances; nothing better is known.
   */
  QUORATE_STATE_STATIC = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_state_t quorate_state_t;
#else
typedef int32_t quorate_state_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * Whether an instance wants calls. Only those that are up receive new ones.
 */
enum quorate_status_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * Ready.
   */
  QUORATE_STATUS_UP = 1,
  /**
   * Registered, not ready yet.
   */
  QUORATE_STATUS_STARTING = 2,
  /**
   * Finishing what it has.
   */
  QUORATE_STATUS_DRAINING = 3,
  /**
   * Reports itself unhealthy.
   */
  QUORATE_STATUS_DOWN = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_status_t quorate_status_t;
#else
typedef int32_t quorate_status_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What an event is about.
 */
enum quorate_event_kind_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * A service that is watched: see `service`.
   */
  QUORATE_EVENT_SERVICE = 1,
  /**
   * Keys that are watched: see `keys`.
   */
  QUORATE_EVENT_KEYS = 2,
  /**
   * An election that is observed: see `leader`.
   */
  QUORATE_EVENT_LEADER = 3,
  /**
   * A lock of any kind, leadership or a lease is lost.
   */
  QUORATE_EVENT_LOST = 4,
  /**
   * Somebody else removed or replaced a registered instance: see `reason`.
   */
  QUORATE_EVENT_EVICTED = 5,
  /**
   * The client has something to say: see `log`.
   */
  QUORATE_EVENT_LOG = 6,
  /**
   * Nothing more comes from this watch: see `error`. NULL if its client was closed.
   */
  QUORATE_EVENT_END = 7,
  /**
   * A health check is due: respond with quorate_registration_report() or quorate_hold_check_report().
   */
  QUORATE_EVENT_CHECK = 8,
  /**
   * A configuration that is watched: see `config`.
   */
  QUORATE_EVENT_CONFIG = 9,
  /**
   * An operation's call has ended: call quorate_operation_finish().
   */
  QUORATE_EVENT_DONE = 10,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_event_kind_t quorate_event_kind_t;
#else
typedef int32_t quorate_event_kind_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * Why an instance went.
 */
enum quorate_reason_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * It is there, or nobody said why it went.
   */
  QUORATE_REASON_NONE = 0,
  /**
   * Its program asked for it, or closed its client.
   */
  QUORATE_REASON_DEREGISTERED = 1,
  /**
   * No sign of life for its time to live.
   */
  QUORATE_REASON_LEASE_EXPIRED = 2,
  /**
   * Its session broke and did not come back within its time to live.
   */
  QUORATE_REASON_SESSION_LOST = 3,
  /**
   * A person took it out.
   */
  QUORATE_REASON_OPERATOR = 4,
  /**
   * Another node is responsible now.
   */
  QUORATE_REASON_MOVED = 5,
  /**
   * Another program registered the same id: it is there, but no longer this one's.
   */
  QUORATE_REASON_REPLACED = 6,
  /**
   * It is no longer among those that the selector of its service selects.
   */
  QUORATE_REASON_UNSELECTED = 7,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_reason_t quorate_reason_t;
#else
typedef int32_t quorate_reason_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What happened to a service.
 */
enum quorate_service_change_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * The first event: everything known.
   */
  QUORATE_SERVICE_SNAPSHOT = 1,
  /**
   * Instances came, changed or went.
   */
  QUORATE_SERVICE_CHANGED = 2,
  /**
   * The thread of changes was lost and the service fetched whole: read the view anew.
   */
  QUORATE_SERVICE_RESYNC = 3,
  /**
   * Only the freshness changed: contact was lost or found, or the view became complete.
   */
  QUORATE_SERVICE_STATE = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_service_change_t quorate_service_change_t;
#else
typedef int32_t quorate_service_change_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What happened to a key.
 */
enum quorate_key_change_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * It was written.
   */
  QUORATE_KEY_PUT = 1,
  /**
   * It was deleted, or its lease ended.
   */
  QUORATE_KEY_DELETE = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_key_change_t quorate_key_change_t;
#else
typedef int32_t quorate_key_change_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * How serious a log record is.
 */
enum quorate_log_level_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * Nothing at all.
   */
  QUORATE_LOG_OFF = 0,
  /**
   * The finest detail.
   */
  QUORATE_LOG_TRACE = 1,
  /**
   * For whoever looks for a defect.
   */
  QUORATE_LOG_DEBUG = 2,
  /**
   * Normal events worth knowing.
   */
  QUORATE_LOG_INFO = 3,
  /**
   * Something is not as it should be, and is being dealt with.
   */
  QUORATE_LOG_WARN = 4,
  /**
   * Something failed.
   */
  QUORATE_LOG_ERROR = 5,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_log_level_t quorate_log_level_t;
#else
typedef int32_t quorate_log_level_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What an operation of a transaction was.
 */
enum quorate_op_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * A write: see `put`.
   */
  QUORATE_OP_PUT = 1,
  /**
   * A read: see `range`.
   */
  QUORATE_OP_RANGE = 2,
  /**
   * A deletion: see `deleted`.
   */
  QUORATE_OP_DELETE = 3,
  /**
   * A transaction: see `txn`.
   */
  QUORATE_OP_TXN = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_op_t quorate_op_t;
#else
typedef int32_t quorate_op_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * How instances are drawn. All give each instance its weight's share.
 */
enum quorate_algorithm_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * The better of two weighted draws, by latency and calls under way.
   */
  QUORATE_P2C = 0,
  /**
   * One weighted draw.
   */
  QUORATE_WEIGHTED_RANDOM = 1,
  /**
   * Evenly spaced, no chance involved.
   */
  QUORATE_WEIGHTED_ROUND_ROBIN = 2,
  /**
   * The same sticky key gives the same instance, on every client.
   */
  QUORATE_MAGLEV = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_algorithm_t quorate_algorithm_t;
#else
typedef int32_t quorate_algorithm_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * When an operation of a transaction is done.
 */
enum quorate_branch_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * If all conditions hold.
   */
  QUORATE_THEN = 0,
  /**
   * If one does not.
   */
  QUORATE_OTHERWISE = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_branch_t quorate_branch_t;
#else
typedef int32_t quorate_branch_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * How two values are compared.
 */
enum quorate_comparison_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * The same.
   */
  QUORATE_EQUAL = 0,
  /**
   * Not the same.
   */
  QUORATE_NOT_EQUAL = 1,
  /**
   * The stored one is greater.
   */
  QUORATE_GREATER = 2,
  /**
   * The stored one is less.
   */
  QUORATE_LESS = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_comparison_t quorate_comparison_t;
#else
typedef int32_t quorate_comparison_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * Why a pick left the instances that the policy prefers. If several apply, the one named last here.
 */
enum quorate_fallback_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * The pick needed no fallback.
   */
  QUORATE_FALLBACK_NONE = 0,
  /**
   * The preferred zone has too few healthy instances.
   */
  QUORATE_FALLBACK_ZONE = 1,
  /**
   * The call's lane has no instance.
   */
  QUORATE_FALLBACK_EMPTY_LANE = 2,
  /**
   * The call's target is empty, so the call went to another target of the route.
   */
  QUORATE_FALLBACK_EMPTY_SUBSET = 3,
  /**
   * All targets are empty, so the call went to the route's `else`.
   */
  QUORATE_FALLBACK_ELSE = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_fallback_t quorate_fallback_t;
#else
typedef int32_t quorate_fallback_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * How a call went.
 */
enum quorate_outcome_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * The instance did its work; also when its answer is an error of the caller's making.
   */
  QUORATE_OUTCOME_OK = 0,
  /**
   * The instance answered that it failed, or broke off.
   */
  QUORATE_OUTCOME_FAIL = 1,
  /**
   * It did not answer in time.
   */
  QUORATE_OUTCOME_TIMEOUT = 2,
  /**
   * It could not be reached.
   */
  QUORATE_OUTCOME_CONNECT_FAIL = 3,
  /**
   * It asked to be left alone: HTTP 429 or 503 with Retry-After.
   */
  QUORATE_OUTCOME_OVERLOADED = 4,
  /**
   * The caller gave up. Counts against the instance only if a response was long overdue.
   */
  QUORATE_OUTCOME_CANCELLED = 5,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_outcome_t quorate_outcome_t;
#else
typedef int32_t quorate_outcome_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * What records are ordered by.
 */
enum quorate_sort_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * The key.
   */
  QUORATE_SORT_KEY = 0,
  /**
   * The number of changes.
   */
  QUORATE_SORT_VERSION = 1,
  /**
   * The revision of creation.
   */
  QUORATE_SORT_CREATE_REVISION = 2,
  /**
   * The revision of the last change.
   */
  QUORATE_SORT_MOD_REVISION = 3,
  /**
   * The value.
   */
  QUORATE_SORT_VALUE = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_sort_t quorate_sort_t;
#else
typedef int32_t quorate_sort_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * A number of a key to compare.
 */
enum quorate_target_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * How many changes since the creation.
   */
  QUORATE_TARGET_VERSION = 0,
  /**
   * The revision at which the key was created; 0 of a key that is not there.
   */
  QUORATE_TARGET_CREATE_REVISION = 1,
  /**
   * The revision of the key's last change.
   */
  QUORATE_TARGET_MOD_REVISION = 2,
  /**
   * The lease the key is attached to.
   */
  QUORATE_TARGET_LEASE = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_target_t quorate_target_t;
#else
typedef int32_t quorate_target_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * How an instance came to be picked. If several are true, the one named last here.
 */
enum quorate_why_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * It was its turn.
   */
  QUORATE_WHY_NORMAL = 0,
  /**
   * It was its turn, and it is warming up.
   */
  QUORATE_WHY_SLOW_START = 1,
  /**
   * Only excluded instances are healthy, so the exclusion was ignored.
   */
  QUORATE_WHY_EXCLUDED_FALLBACK = 2,
  /**
   * Too few instances are healthy, so health was ignored.
   */
  QUORATE_WHY_PANIC = 3,
  /**
   * Its breaker is on probation, and this is the one call that decides.
   */
  QUORATE_WHY_PROBE = 4,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_why_t quorate_why_t;
#else
typedef int32_t quorate_why_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * The state of a client's connection.
 */
enum quorate_connection_state_t
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
  /**
   * No server was needed yet, or the first attempt is running.
   */
  QUORATE_CONNECTION_IDLE = 0,
  /**
   * A server is reachable.
   */
  QUORATE_CONNECTION_CONNECTED = 1,
  /**
   * No server is reachable.
   */
  QUORATE_CONNECTION_DISCONNECTED = 2,
  /**
   * The client was closed.
   */
  QUORATE_CONNECTION_CLOSED = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum quorate_connection_state_t quorate_connection_state_t;
#else
typedef int32_t quorate_connection_state_t;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

/**
 * An admitted call. It counts against concurrency limits until quorate_admission_free().
 */
typedef struct quorate_admission_t quorate_admission_t;

/**
 * The attempts of one request: it sends each to a different instance, by the rules of its first pick.
 */
typedef struct quorate_attempts_t quorate_attempts_t;

/**
 * Withdraws calls: each call that waits can be given one, and ends with QUORATE_CANCELLED when it
 * is fired. One may serve any number of calls, one after the other and at the same time.
 * An operation is a cancel handle too: see quorate_operation_open().
 */
typedef struct quorate_cancel_t quorate_cancel_t;

/**
 * A connection to a Quorate cluster. One serves a whole program, all its threads. It is closed
 * when the process exits, if it was not before.
 */
typedef struct quorate_client_t quorate_client_t;

/**
 * The keys under a prefix, kept current in memory until it is closed or freed.
 */
typedef struct quorate_config_t quorate_config_t;

/**
 * A health check for any number of locks, permits, leaderships, claims and runs.
 */
typedef struct quorate_hold_check_t quorate_hold_check_t;

/**
 * Leadership that is held, renewed in the background until it is resigned or freed. Cast to a
 * `quorate_lock_t`, it is a lock.
 */
typedef struct quorate_leadership_t quorate_leadership_t;

/**
 * A lease, renewed in the background until it is revoked or freed; then the keys put with it go.
 */
typedef struct quorate_lease_t quorate_lease_t;

/**
 * A held lock, renewed in the background until it is unlocked or freed. A semaphore's permit, a
 * work queue's claim, a barrier's hold, a double barrier's participant, a run and a partition are locks
 * too: every `quorate_lock_` function takes them.
 */
typedef struct quorate_lock_t quorate_lock_t;

/**
 * A group of partitions, which its live workers divide among them.
 */
typedef struct quorate_partitions_t quorate_partitions_t;

/**
 * An instance chosen for one call. Say how the call went with quorate_pick_report(), then free it;
 * freed without a report, the call counts as cancelled.
 */
typedef struct quorate_pick_t quorate_pick_t;

/**
 * A queue of events. One is enough for a program; there may be several.
 */
typedef struct quorate_queue_t quorate_queue_t;

/**
 * A registered instance. It stays registered, through broken connections and restarted servers,
 * until it is deregistered or freed.
 */
typedef struct quorate_registration_t quorate_registration_t;

/**
 * A followed service, for those who pick often: without the look-up by name.
 */
typedef struct quorate_service_t quorate_service_t;

/**
 * A server's life in the registry: it registers through outages, and drains before its port closes.
 */
typedef struct quorate_serving_t quorate_serving_t;

/**
 * A transaction under construction: add conditions and operations, then quorate_txn_commit() it.
 * Belongs to no client, and may be committed several times.
 */
typedef struct quorate_txn_t quorate_txn_t;

/**
 * Something that puts events into a queue until it is freed.
 */
typedef struct quorate_watch_t quorate_watch_t;

/**
 * A queue of work items in the cluster. Keep one handle per queue for all threads.
 */
typedef struct quorate_work_queue_t quorate_work_queue_t;

/**
 * A text that the library made. Free it with quorate_text_free().
 */
typedef struct quorate_text_t {
  /**
   * The text, with a NUL after it.
   */
  const char *text;
  /**
   * The text's length in bytes.
   */
  size_t size;
} quorate_text_t;

/**
 * An error, made by the library and freed with quorate_error_free(). More fields may follow in a
 * newer library.
 */
typedef struct quorate_error_t {
  /**
   * What kind of error it is; the same as the function returned.
   */
  quorate_code_t code;
  /**
   * Whether the same call may succeed later.
   */
  bool retryable;
  /**
   * One line for a person: what, and where.
   */
  const char *message;
  /**
   * The code's stable name, such as `invalid_argument`.
   */
  const char *name;
  /**
   * What the caller can do next, as one clause for a person.
   */
  const char *next_step;
} quorate_error_t;

/**
 * A name and a text of an instance's metadata.
 */
typedef struct quorate_label_t {
  /**
   * The name; never NULL.
   */
  const char *key;
  /**
   * The text; never NULL.
   */
  const char *value;
} quorate_label_t;

/**
 * The attributes of a call that a policy's routes and limits match. Initialise it with
 * quorate_call_init(). Each text may be NULL. All but the labels may come straight
 * from a request: bytes that are not UTF-8 are no error in them.
 */
typedef struct quorate_call_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * The HTTP method, such as `GET`.
   */
  const char *method;
  /**
   * The path, as in the request line. A query is ignored.
   */
  const char *path;
  /**
   * Labels of the program's choice, such as the user.
   */
  const struct quorate_label_t *labels;
  /**
   * How many labels there are.
   */
  size_t label_count;
  /**
   * The W3C `baggage` header, which may name a lane. Join several headers with commas.
   */
  const char *baggage;
  /**
   * For quorate_admit_or_refuse(): the calling service, from quorate_certificate_caller() under mutual
   * TLS, or else from the header `quorate-caller`. A malformed name counts as none.
   */
  const char *caller;
  /**
   * The request's headers or gRPC metadata, with names in any letter case. Join the values of a
   * repeated header with commas.
   */
  const struct quorate_label_t *headers;
  /**
   * How many headers there are.
   */
  size_t header_count;
  /**
   * Whether `caller` comes from a verified client certificate (nonzero) or from a header (0).
   */
  int64_t verified;
} quorate_call_t;

/**
 * How an attempt ended.
 */
typedef struct quorate_verdict_t {
  /**
   * A quorate_outcome_t; for a response, from quorate_http_outcome() or quorate_grpc_status_outcome().
   */
  int32_t outcome;
  /**
   * The response's HTTP status or gRPC code; below 0 without a response.
   */
  int32_t status;
  /**
   * The back-off that an overloaded instance has requested; below 0 if none. See quorate_pick_report().
   */
  int64_t retry_after_ms;
  /**
   * Whether the response has the header or trailer `quorate-refused`.
   */
  bool marked;
} quorate_verdict_t;

/**
 * How to hold a lock of any kind, or leadership. Initialise it with quorate_hold_options_init().
 * Barriers and double barriers use only `ttl_ms`.
 */
typedef struct quorate_hold_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * How long it outlives a program that vanishes; rounded up to whole seconds, and the server
   * may raise it. Default: 10000.
   */
  int64_t ttl_ms;
  /**
   * The longest hold: the lock is lost this long after it was granted, and passes on when it is
   * unlocked or freed, or a TTL later. Default: 0, no limit.
   */
  int64_t max_hold_ms;
  /**
   * A health check whose failure has the same effect. Default: NULL.
   */
  const struct quorate_hold_check_t *check;
} quorate_hold_options_t;

/**
 * What an instance is, apart from its service and address. Initialise it with
 * quorate_instance_options_init().
 */
typedef struct quorate_instance_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * Unique in the service; NULL, the default, is the address.
   */
  const char *id;
  /**
   * Where it runs; NULL is nowhere in particular.
   */
  const char *zone;
  /**
   * The program's version; NULL is none.
   */
  const char *version;
  /**
   * Labels, so many.
   */
  const struct quorate_label_t *metadata;
  /**
   * How many labels there are.
   */
  size_t metadata_count;
  /**
   * How long it stays when this program vanishes: 1 s to 1 h. Default: 10 s.
   */
  int64_t ttl_ms;
  /**
   * The share of calls relative to others, 0 to 65535; 0 receives none. Default: 100.
   */
  int32_t weight;
  /**
   * A quorate_status_t. Default: up.
   */
  int32_t status;
} quorate_instance_options_t;

/**
 * An instance that is known beforehand.
 */
typedef struct quorate_static_instance_t {
  /**
   * The service's name.
   */
  const char *service;
  /**
   * `host:port`.
   */
  const char *address;
  /**
   * The rest; NULL is all defaults.
   */
  const struct quorate_instance_options_t *options;
} quorate_static_instance_t;

/**
 * One setting of the balancer: breakers, slow start, ejection, retry budget.
 */
typedef struct quorate_setting_t {
  /**
   * Its name, such as `panic_threshold`; a wrong one is answered with a list of all.
   */
  const char *name;
  /**
   * Its value; times are in milliseconds, switches 0 or 1.
   */
  double value;
} quorate_setting_t;

/**
 * The options of a client. Initialise them with quorate_client_options_init().
 */
typedef struct quorate_client_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * The servers, as `host:port` or an `http://` or `https://` URL, all of one cluster, in any
   * order. An entry may be a comma-separated list.
   */
  const char *const *endpoints;
  /**
   * How many entries there are. Without any: QUORATE_ENDPOINTS, or else 127.0.0.1:2379.
   */
  size_t endpoint_count;
  /**
   * The namespace of services. NULL, the default, is `default`, or QUORATE_NAMESPACE if there
   * are no endpoints either.
   */
  const char *default_namespace;
  /**
   * The directory in which services, policies and configurations survive a restart of this program,
   * or "off". NULL is QUORATE_CACHE_DIR, or else `quorate` in the user's cache directory.
   */
  const char *cache_dir;
  /**
   * What this program calls itself, for people who read the servers' logs. NULL is a default.
   */
  const char *client_name;
  /**
   * How long a call to the servers may take, failover included. Default: 5000; at most an hour.
   */
  int64_t request_timeout_ms;
  /**
   * How long one attempt to connect may take. Default: 2000; at most an hour.
   */
  int64_t connect_timeout_ms;
  /**
   * What a service falls back on while neither a server nor the cache knows it.
   */
  const struct quorate_static_instance_t *static_instances;
  /**
   * How many of these there are.
   */
  size_t static_instance_count;
  /**
   * Settings of the balancer; those that are not named have their defaults.
   */
  const struct quorate_setting_t *balancer;
  /**
   * How many settings there are.
   */
  size_t balancer_count;
  /**
   * A quorate_algorithm_t. Default: QUORATE_P2C.
   */
  int32_t algorithm;
  /**
   * Which instances the servers are to send: the key is a service, the value such as `zone=fra-1,subset=20`.
   */
  const struct quorate_label_t *selectors;
  /**
   * How many selectors there are.
   */
  size_t selector_count;
  /**
   * Not 0: registering returns when most replicas have the instance, not when the first has.
   */
  int32_t majority;
  /**
   * The following options default to their variables, such as QUORATE_TLS_CA, if they are NULL;
   * "" means none. Files are read again when they change.
   *
   * PEM file with the CAs that sign the servers' certificates. Any TLS option turns TLS on.
   */
  const char *tls_ca;
  /**
   * PEM file with the client's certificate, for mutual TLS.
   */
  const char *tls_cert;
  /**
   * PEM file with the private key of that certificate.
   */
  const char *tls_key;
  /**
   * The name that the servers' certificates must have, instead of each address's host.
   */
  const char *tls_server_name;
  /**
   * One PEM file with a key, its certificate and the CA: the default of those three.
   */
  const char *credentials;
  /**
   * The user to log in as.
   */
  const char *user;
  /**
   * The user's password.
   */
  const char *password;
  /**
   * A file with the user's password; it is read again for each login.
   */
  const char *password_file;
  /**
   * A JWT to send instead of logging in.
   */
  const char *token;
  /**
   * The servers of a standby cluster. The client registers in both clusters, discovers from the
   * standby while the primary is unreachable, and uses it for keys and locks once it is promoted.
   */
  const char *const *backup_endpoints;
  /**
   * How many entries there are. Without any, and without endpoints: QUORATE_BACKUP_ENDPOINTS.
   */
  size_t backup_endpoint_count;
  /**
   * A credentials file for the standby cluster, if it has a CA of its own. NULL is
   * QUORATE_BACKUP_CREDENTIALS.
   */
  const char *backup_credentials;
  /**
   * The service that this program calls as, for routes, caller lists and the call graph: `name`
   * or `namespace/name`. NULL is QUORATE_CALLER, or else the first service that it registers.
   */
  const char *caller;
  /**
   * This program's zone, for a policy's `zones`. NULL is QUORATE_ZONE, or else the zone of the
   * first instance that it registers.
   */
  const char *zone;
  /**
   * Not 0: picks and admission behave as if no service had a policy. QUORATE_IGNORE_POLICIES does
   * the same.
   */
  int32_t ignore_policies;
  /**
   * Not 0: admission accepts every call while no server is reachable and the disk cache lacks the
   * policy. QUORATE_ADMIT_WITHOUT_POLICY does the same.
   */
  int64_t admit_without_policy;
} quorate_client_options_t;

/**
 * What a client has counted since it was made. Set `struct_size` before the call; what an older
 * library does not count is 0.
 */
typedef struct quorate_metrics_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * Calls repeated after a failed attempt.
   */
  uint64_t retries;
  /**
   * Servers put aside because they failed.
   */
  uint64_t server_failures;
  /**
   * Watch and lease streams opened again after they broke.
   */
  uint64_t stream_reconnects;
  /**
   * Leases lost: expired, revoked by somebody else, or not renewed in time.
   */
  uint64_t leases_lost;
  /**
   * Sessions with the registry on which a server answered.
   */
  uint64_t sessions_opened;
  /**
   * Of these, those that found all registrations as they were.
   */
  uint64_t sessions_resumed;
  /**
   * Sessions that broke or fell silent.
   */
  uint64_t sessions_broken;
  /**
   * Heartbeats sent; other messages are signs of life too.
   */
  uint64_t heartbeats;
  /**
   * Instances this client keeps registered.
   */
  uint64_t registrations;
  /**
   * Services followed of which nothing is known yet.
   */
  uint64_t services_unknown;
  /**
   * Services known from a server in contact.
   */
  uint64_t services_live;
  /**
   * Services known from memory, without contact.
   */
  uint64_t services_stale;
  /**
   * Services known from disk.
   */
  uint64_t services_snapshot;
  /**
   * Services known from the static instances.
   */
  uint64_t services_static;
  /**
   * Picks from services followed now.
   */
  uint64_t picks;
  /**
   * Services fetched whole because a message was missing or did not fit.
   */
  uint64_t resyncs;
  /**
   * Of these, because content and hash disagreed.
   */
  uint64_t hash_mismatches;
  /**
   * Messages that would have emptied a service without a reason.
   */
  uint64_t empties_refused;
  /**
   * Messages that would have removed most of a service, held until confirmed.
   */
  uint64_t shrinks_held;
  /**
   * Cached services on disk that could not be used.
   */
  uint64_t cache_files_bad;
  /**
   * Services written to disk.
   */
  uint64_t cache_files_written;
  /**
   * Services that could not be written.
   */
  uint64_t cache_files_failed;
  /**
   * 1 if the client has a registry session with its backup cluster.
   */
  uint64_t backup_connected;
  /**
   * This client's instances that are registered in the backup cluster.
   */
  uint64_t backup_registrations;
  /**
   * Services that are discovered from the backup cluster.
   */
  uint64_t backup_services;
  /**
   * 1 if keys, leases and locks use the backup cluster, because it was promoted.
   */
  uint64_t backup_promoted;
} quorate_metrics_t;

/**
 * One server's answer, or why there is none.
 */
typedef struct quorate_server_t {
  /**
   * The address, as the client was given it.
   */
  const char *address;
  /**
   * Why there is no answer; NULL if there is one. If not NULL, the fields below are empty.
   */
  const struct quorate_error_t *error;
  /**
   * The version of the protocol it speaks.
   */
  const char *version;
  /**
   * Its id.
   */
  uint64_t member_id;
  /**
   * The id of its cluster.
   */
  uint64_t cluster_id;
  /**
   * The id of the leader it knows; 0 is none.
   */
  uint64_t leader;
  /**
   * The Raft term.
   */
  uint64_t term;
  /**
   * The newest log index.
   */
  uint64_t raft_index;
  /**
   * The newest log index that was applied.
   */
  uint64_t raft_applied_index;
  /**
   * The store's revision.
   */
  int64_t revision;
  /**
   * The store's size in bytes.
   */
  uint64_t db_size;
  /**
   * What is wrong, in the server's own words.
   */
  const char *const *problems;
  /**
   * How many of these there are.
   */
  size_t problem_count;
  /**
   * Whether it is one of the backup endpoints.
   */
  bool backup;
  /**
   * Whether the client uses its cluster for keys, leases and locks.
   */
  bool active;
} quorate_server_t;

/**
 * How all servers are, in the order of the client's endpoints.
 */
typedef struct quorate_server_list_t {
  /**
   * The servers.
   */
  const struct quorate_server_t *const *servers;
  /**
   * How many there are.
   */
  size_t server_count;
} quorate_server_list_t;

/**
 * One key of a configuration. More fields may follow in a newer library.
 */
typedef struct quorate_config_value_t {
  /**
   * The key without the prefix, followed by a NUL.
   */
  const char *key;
  /**
   * The key's size, without that NUL.
   */
  size_t key_size;
  /**
   * The value, followed by a NUL.
   */
  const char *value;
  /**
   * The value's size, without that NUL.
   */
  size_t value_size;
  /**
   * The revision of the key's last change.
   */
  int64_t mod_revision;
} quorate_config_value_t;

/**
 * A whole configuration at one revision. More fields may follow in a newer library.
 */
typedef struct quorate_config_snapshot_t {
  /**
   * The store's revision at which the prefix had these values.
   */
  int64_t revision;
  /**
   * The values, sorted by key. NULL follows.
   */
  const struct quorate_config_value_t *const *values;
  /**
   * The number of values.
   */
  size_t value_count;
} quorate_config_snapshot_t;

/**
 * Returns NULL to accept a candidate, or the reason to reject it. The library copies the reason
 * after the return and then frees the candidate, so use a literal or a buffer in `user_data`. Calls
 * never overlap: they run inside quorate_config_open(), and later on a thread of the
 * configuration's own. It may call every function of this library; it must not throw or jump out.
 */
typedef const char *(*quorate_validator_t)(const struct quorate_config_snapshot_t *candidate,
                                           void *user_data);

/**
 * The checks of a configuration. If new values fail one, all of the last good values stay in
 * force. Initialise it with quorate_config_options_init().
 */
typedef struct quorate_config_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * Checks each candidate as a whole. Default: NULL.
   */
  quorate_validator_t validator;
  /**
   * Passed to the validator until the configuration is closed, or fails to open.
   */
  void *user_data;
  /**
   * Rejects values that are not JSON, if nonzero. Values are still returned as text.
   */
  int32_t json;
  /**
   * Reads the configuration document NAME or NAMESPACE/NAME instead of a prefix, if nonzero.
   */
  int64_t document;
} quorate_config_options_t;

/**
 * Why a configuration's newest values are not in force. More fields may follow in a newer library.
 */
typedef struct quorate_rejection_t {
  /**
   * The revision of the rejected values.
   */
  int64_t revision;
  /**
   * The key whose value is not JSON; otherwise NULL.
   */
  const char *key;
  /**
   * The reason, such as the validator's.
   */
  const char *message;
} quorate_rejection_t;

/**
 * How fresh a configuration's values are. More fields may follow in a newer library.
 */
typedef struct quorate_config_status_t {
  /**
   * QUORATE_STATE_LIVE if the values are the cluster's current values; QUORATE_STATE_STALE without contact or after
   * a rejection; QUORATE_STATE_SNAPSHOT if they come from the disk.
   */
  quorate_state_t state;
  /**
   * The time since the values were last confirmed to be current.
   */
  int64_t age_ms;
  /**
   * Why the servers cannot be watched now, or NULL.
   */
  const struct quorate_error_t *error;
  /**
   * NULL unless the newest values were rejected.
   */
  const struct quorate_rejection_t *rejection;
} quorate_config_status_t;

/**
 * One address that serves a service. More fields may follow in a newer library.
 */
typedef struct quorate_instance_t {
  /**
   * Unique in its service.
   */
  const char *id;
  /**
   * `host:port`; IPv6 hosts in brackets.
   */
  const char *address;
  /**
   * Where it runs; may be empty.
   */
  const char *zone;
  /**
   * The program's version; may be empty.
   */
  const char *version;
  /**
   * Labels, by key. A value with a NUL in it seems to end there.
   */
  const struct quorate_label_t *metadata;
  /**
   * How many labels there are.
   */
  size_t metadata_count;
  /**
   * How long it stays without a sign of life.
   */
  int64_t ttl_ms;
  /**
   * Grows with every change of this record.
   */
  uint64_t revision;
  /**
   * The share of calls relative to others; 0 receives none.
   */
  int32_t weight;
  /**
   * Whether it wants calls.
   */
  quorate_status_t status;
} quorate_instance_t;

/**
 * The instances of a service at one moment. More fields may follow in a newer library.
 */
typedef struct quorate_view_t {
  /**
   * The service's namespace.
   */
  const char *service_namespace;
  /**
   * The service's name.
   */
  const char *service;
  /**
   * All instances, by id, also those that are not up or have weight 0. NULL follows.
   */
  const struct quorate_instance_t *const *instances;
  /**
   * How many there are.
   */
  size_t instance_count;
  /**
   * The epoch the revision counts in; 0 if no server vouches for exactly this content.
   */
  uint64_t epoch;
  /**
   * Grows with each change within an epoch.
   */
  uint64_t revision;
  /**
   * Since when nobody confirmed it.
   */
  int64_t age_ms;
  /**
   * Where it comes from.
   */
  quorate_state_t state;
  /**
   * Whether a server vouched that nothing is missing.
   */
  bool complete;
} quorate_view_t;

/**
 * A service, in short. More fields may follow in a newer library.
 */
typedef struct quorate_summary_t {
  /**
   * Its namespace.
   */
  const char *service_namespace;
  /**
   * Its name.
   */
  const char *service;
  /**
   * How many instances it has.
   */
  uint32_t instances;
  /**
   * How many of these are up.
   */
  uint32_t up;
  /**
   * How many clients follow it.
   */
  uint32_t subscribers;
  /**
   * The slot it belongs to.
   */
  uint32_t slot;
  /**
   * How many of its instances an operator's override hides from consumers.
   */
  uint32_t out_of_service;
} quorate_summary_t;

/**
 * Services, by name.
 */
typedef struct quorate_summary_list_t {
  /**
   * The services. NULL follows.
   */
  const struct quorate_summary_t *const *services;
  /**
   * How many there are.
   */
  size_t service_count;
} quorate_summary_list_t;

/**
 * Who leads. More fields may follow in a newer library.
 */
typedef struct quorate_leader_t {
  /**
   * What the leader says of itself. A NUL follows, which does not count.
   */
  const char *value;
  /**
   * How many bytes that is.
   */
  size_t value_size;
  /**
   * The key that stands for the leader. A NUL follows, which does not count.
   */
  const char *key;
  /**
   * How many bytes that is.
   */
  size_t key_size;
  /**
   * Greater than that of every earlier leader; the same while one leads.
   */
  int64_t token;
} quorate_leader_t;

/**
 * An instance that is no longer there. More fields may follow in a newer library.
 */
typedef struct quorate_removed_t {
  /**
   * As it was last seen.
   */
  const struct quorate_instance_t *instance;
  /**
   * Why it went.
   */
  quorate_reason_t reason;
} quorate_removed_t;

/**
 * A change of a service. More fields may follow in a newer library.
 */
typedef struct quorate_service_event_t {
  /**
   * What happened.
   */
  quorate_service_change_t change;
  /**
   * The view after it; never NULL.
   */
  const struct quorate_view_t *view;
  /**
   * New instances. NULL follows.
   */
  const struct quorate_instance_t *const *added;
  /**
   * How many there are.
   */
  size_t added_count;
  /**
   * Changed instances, as they are now. NULL follows.
   */
  const struct quorate_instance_t *const *updated;
  /**
   * How many there are.
   */
  size_t updated_count;
  /**
   * Instances that went. NULL follows.
   */
  const struct quorate_removed_t *const *removed;
  /**
   * How many there are.
   */
  size_t removed_count;
} quorate_service_event_t;

/**
 * One version of one key. More fields may follow in a newer library.
 */
typedef struct quorate_key_value_t {
  /**
   * The key. A NUL follows, which does not count.
   */
  const char *key;
  /**
   * How many bytes the key has.
   */
  size_t key_size;
  /**
   * The value; empty also if only keys were asked for. A NUL follows, which does not count.
   */
  const char *value;
  /**
   * How many bytes the value has.
   */
  size_t value_size;
  /**
   * The revision at which the key was last created; 0 in a deletion.
   */
  int64_t create_revision;
  /**
   * The revision of the last change.
   */
  int64_t mod_revision;
  /**
   * How many changes since the creation, itself included; 0 in a deletion.
   */
  int64_t version;
  /**
   * The lease the key lives and dies with; 0 is none.
   */
  int64_t lease;
} quorate_key_value_t;

/**
 * One change of one key. More fields may follow in a newer library.
 */
typedef struct quorate_key_event_t {
  /**
   * What happened.
   */
  quorate_key_change_t change;
  /**
   * The key as it is now; after a deletion only `key` and `mod_revision` are set.
   */
  const struct quorate_key_value_t *kv;
  /**
   * The key as it was, if asked for and still kept; NULL otherwise.
   */
  const struct quorate_key_value_t *previous;
} quorate_key_event_t;

/**
 * Changes of keys in the order of their revisions; all changes of a revision are together. More
 * fields may follow in a newer library.
 */
typedef struct quorate_key_events_t {
  /**
   * The revision of the last change: to go on later, watch from this + 1.
   */
  int64_t revision;
  /**
   * The changes, at least one. NULL follows.
   */
  const struct quorate_key_event_t *const *events;
  /**
   * How many there are.
   */
  size_t event_count;
} quorate_key_events_t;

/**
 * A log record. More fields may follow in a newer library.
 */
typedef struct quorate_log_record_t {
  /**
   * How serious it is.
   */
  quorate_log_level_t level;
  /**
   * How many records were dropped before this one, because nobody took them.
   */
  uint64_t lost;
  /**
   * When it was written, in microseconds since 1970.
   */
  int64_t time_us;
  /**
   * The module that wrote it.
   */
  const char *target;
  /**
   * The message, and behind it the fields as `name=value`.
   */
  const char *message;
} quorate_log_record_t;

/**
 * An event. Of the pointers, those are not NULL that belong to its kind. More fields may follow in
 * a newer library.
 */
typedef struct quorate_event_t {
  /**
   * What it is about; a newer library may have more kinds.
   */
  quorate_event_kind_t kind;
  /**
   * Why an instance was removed, in QUORATE_EVENT_EVICTED.
   */
  quorate_reason_t reason;
  /**
   * As it was given when the watch or the operation was made; NULL in QUORATE_EVENT_LOG.
   */
  void *user_data;
  /**
   * Of QUORATE_EVENT_SERVICE.
   */
  const struct quorate_service_event_t *service;
  /**
   * Of QUORATE_EVENT_KEYS.
   */
  const struct quorate_key_events_t *keys;
  /**
   * Of QUORATE_EVENT_LEADER.
   */
  const struct quorate_leader_t *leader;
  /**
   * Of QUORATE_EVENT_LOG.
   */
  const struct quorate_log_record_t *log;
  /**
   * Of QUORATE_EVENT_END: why it ended; NULL if its client was closed.
   */
  const struct quorate_error_t *error;
  /**
   * Of QUORATE_EVENT_CONFIG.
   */
  const struct quorate_config_snapshot_t *config;
} quorate_event_t;

/**
 * How to write a key. Initialise it with quorate_put_options_init().
 */
typedef struct quorate_put_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * The id of the lease with which the key is deleted; 0, the default, is none: the key stays.
   */
  int64_t lease;
  /**
   * Not 0 to be told what the key was before.
   */
  int32_t previous;
} quorate_put_options_t;

/**
 * What a write did. More fields may follow in a newer library.
 */
typedef struct quorate_put_result_t {
  /**
   * The store's revision right after it.
   */
  int64_t revision;
  /**
   * What the key was before, if asked for and if it was; NULL otherwise.
   */
  const struct quorate_key_value_t *previous;
} quorate_put_result_t;

/**
 * The records read. More fields may follow in a newer library.
 */
typedef struct quorate_range_result_t {
  /**
   * The records, in the order asked for. NULL follows.
   */
  const struct quorate_key_value_t *const *kvs;
  /**
   * How many there are here.
   */
  size_t kv_count;
  /**
   * How many there are in the range, whatever the limit.
   */
  uint64_t count;
  /**
   * The store's revision at the read.
   */
  int64_t revision;
  /**
   * Whether the limit cut some off.
   */
  bool more;
} quorate_range_result_t;

/**
 * What one operation of a transaction did. More fields may follow in a newer library.
 */
typedef struct quorate_op_result_t {
  /**
   * What it was.
   */
  quorate_op_t op;
  /**
   * How many keys are gone.
   */
  uint64_t deleted;
  /**
   * Of a write; NULL otherwise.
   */
  const struct quorate_put_result_t *put;
  /**
   * Of a read; NULL otherwise.
   */
  const struct quorate_range_result_t *range;
  /**
   * Of a transaction; NULL otherwise.
   */
  const struct quorate_txn_result_t *txn;
} quorate_op_result_t;

/**
 * What a transaction did. More fields may follow in a newer library.
 */
typedef struct quorate_txn_result_t {
  /**
   * The store's revision right after it.
   */
  int64_t revision;
  /**
   * One for each operation done, in their order. NULL follows.
   */
  const struct quorate_op_result_t *const *results;
  /**
   * How many there are.
   */
  size_t result_count;
  /**
   * Whether all conditions held, so that QUORATE_THEN was done and not QUORATE_OTHERWISE.
   */
  bool succeeded;
} quorate_txn_result_t;

/**
 * Which keys to read, and how: all that begin with `prefix`, or those from `start`, included, to
 * `end`, excluded. Initialise it with quorate_range_options_init().
 */
typedef struct quorate_range_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * What the keys begin with; not NULL and empty is all keys. NULL, the default: see `start`.
   */
  const void *prefix;
  /**
   * How many bytes the prefix has.
   */
  size_t prefix_size;
  /**
   * The first key; NULL, the default, is the smallest there is.
   */
  const void *start;
  /**
   * How many bytes it has.
   */
  size_t start_size;
  /**
   * The key behind the last one; NULL, the default, is none: to the end.
   */
  const void *end;
  /**
   * How many bytes it has.
   */
  size_t end_size;
  /**
   * As it was at this revision; 0, the default, is now.
   */
  int64_t revision;
  /**
   * Only records created at this revision or before; 0, the default, is no bound.
   */
  int64_t max_create_revision;
  /**
   * At most so many records; 0, the default, is all of them.
   */
  uint32_t limit;
  /**
   * A quorate_sort_t. Default: by key.
   */
  int32_t sort;
  /**
   * Not 0 for the greatest first.
   */
  int32_t descending;
  /**
   * Not 0 to leave the values out.
   */
  int32_t keys_only;
  /**
   * Not 0 to be told only how many there are.
   */
  int32_t count_only;
  /**
   * Not 0 for whatever the asked server has, which may be stale.
   */
  int32_t serializable;
} quorate_range_options_t;

/**
 * The job of quorate_run_as_leader(). Returns QUORATE_OK, or the code of the call that has failed, or
 * another code for a failure of its own. It must not keep or free `leadership`, throw or jump out.
 */
typedef int32_t (*quorate_leader_job_t)(struct quorate_leadership_t *leadership, void *user_data);

/**
 * Bytes. A NUL follows, which does not count.
 */
typedef struct quorate_bytes_t {
  /**
   * The bytes; never NULL.
   */
  const char *data;
  /**
   * How many there are.
   */
  size_t size;
} quorate_bytes_t;

/**
 * What a server knows of a lease. More fields may follow in a newer library.
 */
typedef struct quorate_lease_info_t {
  /**
   * Its id.
   */
  int64_t id;
  /**
   * The time to live it was granted.
   */
  int64_t granted_ms;
  /**
   * What is left of it, in whole seconds.
   */
  int64_t remaining_ms;
  /**
   * The keys that go with it.
   */
  const struct quorate_bytes_t *keys;
  /**
   * How many there are.
   */
  size_t key_count;
} quorate_lease_info_t;

/**
 * The job of quorate_run_once(); returns whether it succeeded. It may use `run` for fenced writes
 * and to detect a loss, but not after it returns. It must not throw or jump out.
 */
typedef bool (*quorate_job_t)(const struct quorate_lock_t *run, void *user_data);

/**
 * The set of a group, and the settings of this program's workers. Initialise it with
 * quorate_partitions_options_init().
 */
typedef struct quorate_partitions_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * The number of partitions, 1 to 16384, which are named from "0" up. Default: QUORATE_UNSET, for
   * the names of quorate_partitions_add().
   */
  int64_t count;
  /**
   * How long after this program's death other workers take over. Default: 10000.
   */
  int64_t ttl_ms;
  /**
   * The worker's share relative to the others: 1 to 65535. Default: 100.
   */
  int64_t weight;
  /**
   * A name that the worker keeps across restarts. A second live worker of that name stands by.
   * Default: NULL.
   */
  const char *worker;
  /**
   * Only with `worker`: how long its partitions stay unowned and wait for its return. It is rounded
   * up to whole seconds; with 0 they move at once. Default: QUORATE_UNSET, which is 30000.
   */
  int64_t grace_ms;
  /**
   * A job that has not returned this long after a handover was requested loses its partition, which
   * passes on a TTL later. Default: 30000.
   */
  int64_t handover_timeout_ms;
  /**
   * The maximum hold time of a partition; see quorate_hold_options_t. Default: 0, no limit.
   */
  int64_t max_hold_ms;
  /**
   * A health check. While it fails, the worker is not in the group. Default: NULL.
   */
  const struct quorate_hold_check_t *check;
  /**
   * A service that the worker is an instance of while it runs. A pick of that service with a key
   * goes to the owner of the key's partition. Default: NULL.
   */
  const char *service;
  /**
   * The address of that instance, as for quorate_register().
   */
  const char *address;
  /**
   * The options of that instance. May be NULL.
   */
  const struct quorate_instance_options_t *instance;
} quorate_partitions_options_t;

/**
 * The job of quorate_partitions_run(). It works until quorate_partition_is_stopping(), and returns a
 * code as a quorate_work_job_t does. `partition` is a lock too, for the token, the loss and fenced
 * writes. The job must not keep or free it, throw or jump out.
 */
typedef int32_t (*quorate_partition_job_t)(struct quorate_lock_t *partition, void *user_data);

/**
 * What a call wants of its instance. Initialise it with quorate_pick_options_init().
 */
typedef struct quorate_pick_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * What must stick to one instance: the same bytes give the same one under every algorithm.
   * NULL, the default, is nothing.
   */
  const void *sticky;
  /**
   * How many bytes that is.
   */
  size_t sticky_size;
  /**
   * Ids of instances to avoid, because this call was there already.
   */
  const char *const *exclude;
  /**
   * How many ids there are.
   */
  size_t exclude_count;
  /**
   * The sticky key as a hash, if `has_hash` is not 0: instead of `sticky`.
   */
  uint64_t hash;
  /**
   * Not 0 if `hash` is meant.
   */
  int32_t has_hash;
} quorate_pick_options_t;

/**
 * The policy of a service. More fields may follow in a newer library.
 */
typedef struct quorate_policy_t {
  /**
   * The policy's revision, as `quorate policy apply` prints it.
   */
  uint64_t revision;
  /**
   * The document with its namespace's defaults, as JSON.
   */
  const char *json;
} quorate_policy_t;

/**
 * An incoming request's caller and the headers to propagate. More fields may follow in a newer library.
 */
typedef struct quorate_received_t {
  /**
   * The caller's name, for quorate_admit_or_refuse() and for the application. Empty if the caller is unnamed.
   */
  const char *caller;
  /**
   * Whether a verified certificate names the caller.
   */
  bool verified;
  /**
   * The headers for the calls that the request causes, unless they have such a header themselves.
   */
  const struct quorate_label_t *propagated;
  /**
   * The number of propagated headers.
   */
  size_t propagated_count;
} quorate_received_t;

/**
 * The response to a request that was not admitted. More fields may follow in a newer library.
 */
typedef struct quorate_response_t {
  /**
   * The HTTP status or gRPC code.
   */
  int32_t status;
  /**
   * The HTTP headers or gRPC trailers. One whose name ends in `-bin` has its bytes, before base64.
   */
  const struct quorate_label_t *headers;
  /**
   * The number of headers.
   */
  size_t header_count;
  /**
   * The HTTP body or gRPC message.
   */
  const char *body;
} quorate_response_t;

/**
 * What is called for each event, on the queue's own thread. The event is freed when it returns. It
 * may call every function of this library; it must not throw or jump out.
 */
typedef void (*quorate_callback_t)(const struct quorate_event_t *event, void *user_data);

/**
 * What to change of a registration. Initialise it with quorate_update_init().
 */
typedef struct quorate_update_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * All labels, if `set_metadata` is not 0.
   */
  const struct quorate_label_t *metadata;
  /**
   * How many labels there are.
   */
  size_t metadata_count;
  /**
   * Not 0 to replace all metadata.
   */
  int32_t set_metadata;
  /**
   * The new weight, 0 to 65535. Default: QUORATE_UNCHANGED.
   */
  int32_t weight;
  /**
   * A quorate_status_t. Default: 0, unchanged.
   */
  int32_t status;
} quorate_update_t;

/**
 * The options of quorate_work_queue_run(). Initialise them with quorate_work_run_options_init().
 */
typedef struct quorate_work_run_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * How many items are worked on at once: 1 to 1024. Default: 1.
   */
  int64_t concurrency;
  /**
   * The delay of an item after its first failure. It doubles with each delivery, and a random part of
   * up to half is taken off. 0 returns the item to the front at once. Default: 1000.
   */
  int64_t retry_delay_ms;
  /**
   * The limit of that doubling. Default: 300000.
   */
  int64_t max_retry_delay_ms;
} quorate_work_run_options_t;

/**
 * An item of a work queue. More fields may follow in a newer library.
 */
typedef struct quorate_work_item_t {
  /**
   * The value, followed by a NUL.
   */
  const char *value;
  /**
   * The value's size, without that NUL.
   */
  size_t value_size;
  /**
   * The item's name, or NULL.
   */
  const char *name;
  /**
   * How often it has been delivered: 1 in its first claim.
   */
  uint32_t deliveries;
  /**
   * The item's priority; lower numbers come first.
   */
  uint16_t priority;
  /**
   * Why its last delivery has failed, if its consumer has said so or died; otherwise NULL.
   */
  const char *last_error;
  /**
   * The item's id.
   */
  const char *id;
  /**
   * The W3C header of the trace in which it was put, or NULL.
   */
  const char *traceparent;
  /**
   * The time since its put, or QUORATE_UNSET if that is unknown.
   */
  int64_t age_ms;
  /**
   * The time until its delay ends, or QUORATE_UNSET.
   */
  int64_t due_in_ms;
  /**
   * In a list of claimed items: the host and process id of its consumer; otherwise NULL.
   */
  const char *holder;
} quorate_work_item_t;

/**
 * The job of quorate_work_queue_run(). Returns QUORATE_OK, or the code of the call that has failed, or
 * another code for a failure of its own. It must not keep or free `claim` or `item`, throw or jump out.
 */
typedef int32_t (*quorate_work_job_t)(struct quorate_lock_t *claim,
                                      const struct quorate_work_item_t *item,
                                      void *user_data);

/**
 * The options of quorate_run_schedule(). Initialise them with quorate_schedule_options_init().
 */
typedef struct quorate_schedule_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * The IANA name of the time zone, such as `Europe/London`. Default: NULL, which is UTC.
   */
  const char *zone;
  /**
   * The grace period: the latest of the missed times still runs if it is no older than this. 0 skips
   * them all. Default: 300000.
   */
  int64_t grace_ms;
  /**
   * If nonzero, up to 8 runs go on at once. Otherwise a time that comes during a run counts as missed.
   */
  int64_t overlap;
  /**
   * How long after this program's death another replica takes over. Default: 60000.
   */
  int64_t ttl_ms;
  /**
   * The maximum hold time of a run; see quorate_hold_options_t. Default: 0, no limit.
   */
  int64_t max_hold_ms;
  /**
   * A health check whose failure has the same effect. Default: NULL.
   */
  const struct quorate_hold_check_t *check;
} quorate_schedule_options_t;

/**
 * The job of quorate_run_schedule(), for the time `scheduled_ms` in milliseconds since 1970. It returns
 * a code as a quorate_work_job_t does, and must not keep or free `run`, throw or jump out.
 */
typedef int32_t (*quorate_scheduled_job_t)(struct quorate_lock_t *run,
                                           int64_t scheduled_ms,
                                           void *user_data);

/**
 * Which changes of keys to watch. Initialise it with quorate_watch_options_init().
 */
typedef struct quorate_watch_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * From this revision on, included; 0, the default, is from now on.
   */
  int64_t start_revision;
  /**
   * Not 0 for all keys that begin with the key; an empty one is all keys.
   */
  int32_t prefix;
  /**
   * Not 0 to be told what each key was before, as far as it is kept.
   */
  int32_t previous;
} quorate_watch_options_t;

/**
 * A work queue's settings. All but `ttl_ms`, `max_hold_ms` and `check` are stored with the queue: a
 * handle that leaves one unset follows the stored value, another `max_deliveries` replaces it, and
 * other conditions get QUORATE_CONFLICT. A queue with conditions hands out items once any of them has been met.
 * Initialise it with quorate_work_queue_options_init().
 */
typedef struct quorate_work_queue_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * How long this handle's claims outlive a consumer that vanishes. Default: 10000.
   */
  int64_t ttl_ms;
  /**
   * An item is set aside after so many deliveries without an acknowledgement. Default:
   * QUORATE_UNSET, which is 10 for a new queue.
   */
  int64_t max_deliveries;
  /**
   * A condition: the queue has so many items (1 to 100000). Default: QUORATE_UNSET.
   */
  int64_t opens_at_size;
  /**
   * A condition: the queue has an item of this name. Default: NULL.
   */
  const char *opens_on_item;
  /**
   * A condition, if nonzero: quorate_work_queue_release() has been called.
   */
  int32_t opens_on_release;
  /**
   * Has no effect, since every queue takes priorities.
   */
  int32_t priority;
  /**
   * The maximum hold time: a claim is lost this long after it was granted, and passes on when it is unlocked or
   * freed, or a TTL later. Default: 0, no limit.
   */
  int64_t max_hold_ms;
  /**
   * A health check whose failure has the same effect. Default: NULL.
   */
  const struct quorate_hold_check_t *check;
} quorate_work_queue_options_t;

/**
 * The attributes of a new item. Initialise it with quorate_work_item_options_init().
 */
typedef struct quorate_work_item_options_t {
  /**
   * The size of this struct, as the program knows it.
   */
  size_t struct_size;
  /**
   * A name for consumers and for the condition `opens_on_item`. Default: NULL.
   */
  const char *name;
  /**
   * A put with a key that was used in the last hour adds nothing. Default: NULL.
   */
  const char *idempotency_key;
  /**
   * 0 to 65535, lower numbers first. Default: QUORATE_UNSET, which counts as 0.
   */
  int64_t priority;
  /**
   * The item is delivered only after this time. Default: 0.
   */
  int64_t delay_ms;
  /**
   * The W3C header of the trace that the item's job continues. Default: NULL.
   */
  const char *traceparent;
} quorate_work_item_options_t;

/**
 * Ids of items, or names of queues. More fields may follow in a newer library.
 */
typedef struct quorate_text_list_t {
  /**
   * The texts. NULL follows.
   */
  const char *const *texts;
  /**
   * The number of texts.
   */
  size_t text_count;
} quorate_text_list_t;

/**
 * An item for quorate_work_queue_put_all().
 */
typedef struct quorate_new_work_item_t {
  /**
   * The value.
   */
  const void *value;
  /**
   * The value's size.
   */
  size_t value_size;
  /**
   * May be NULL.
   */
  const struct quorate_work_item_options_t *options;
} quorate_new_work_item_t;

/**
 * Items of a work queue, in their order. More fields may follow in a newer library.
 */
typedef struct quorate_work_item_list_t {
  /**
   * The items. NULL follows.
   */
  const struct quorate_work_item_t *const *items;
  /**
   * The number of items.
   */
  size_t item_count;
} quorate_work_item_list_t;

/**
 * The counts of a work queue. More fields may follow in a newer library.
 */
typedef struct quorate_work_queue_status_t {
  /**
   * Items that wait for a consumer.
   */
  uint64_t ready;
  /**
   * Items that are claimed.
   */
  uint64_t claimed;
  /**
   * Items that were set aside after their last delivery.
   */
  uint64_t dead;
  /**
   * Consumers that wait for an item.
   */
  uint64_t waiting;
  /**
   * Whether the queue hands out items.
   */
  bool open;
  /**
   * Items that wait for the end of a delay.
   */
  uint64_t delayed;
  /**
   * Whether it is paused.
   */
  bool paused;
} quorate_work_queue_status_t;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

/**
 * The version of the library, such as "0.1.0"; that of the header is QUORATE_VERSION.
 */
const char *quorate_version(void);

/**
 * The request headers that the routes of the service's policy read, separated by commas, or NULL
 * if there are none. Free them with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_attempts_headers(const struct quorate_service_t *service,
                                        struct quorate_text_t **names,
                                        struct quorate_error_t **error);

/**
 * Whether a request with this HTTP method may run twice.
 */
bool quorate_attempts_idempotent(const char *method);

/**
 * Begins the attempts of a call. `retries` applies unless the policy gives a number of attempts;
 * below 0 it is the default. Free them with quorate_attempts_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_attempts_open(const struct quorate_service_t *service,
                                     const struct quorate_call_t *call,
                                     int32_t retries,
                                     struct quorate_attempts_t **attempts,
                                     struct quorate_error_t **error);

/**
 * The first pick, as from quorate_ticket_pick(). The ticket belongs to `service`.
 *
 * Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_attempts_pick(const struct quorate_attempts_t *attempts,
                                     const struct quorate_service_t *service,
                                     uint64_t *ticket,
                                     uint64_t *choice,
                                     struct quorate_error_t **error);

/**
 * An instance that has not failed the call, and whose id is not `skipped`. The ticket is 0 if there
 * is none.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_attempts_another(const struct quorate_attempts_t *attempts,
                                        const struct quorate_service_t *service,
                                        const char *const *skipped,
                                        size_t skipped_count,
                                        uint64_t *ticket,
                                        uint64_t *choice,
                                        struct quorate_error_t **error);

/**
 * The instance for the attempt after that at `instance`. The ticket is 0 unless the rules and the
 * retry budget allow one. `expired` says that the policy's time limit ended the last attempt; any
 * other timeout ends the call.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_attempts_retry(const struct quorate_attempts_t *attempts,
                                      const struct quorate_service_t *service,
                                      const char *instance,
                                      struct quorate_verdict_t verdict,
                                      bool idempotent,
                                      bool expired,
                                      uint64_t *ticket,
                                      uint64_t *choice,
                                      struct quorate_error_t **error);

/**
 * Declares, before the first pick, that the program can run two attempts of this call at once. The
 * policy's `hedge` decides, or else `by_default`. Only a call that is safe to race is hedged: one that
 * is `idempotent` and has a read's method, or one with the label `quorate.safe_to_race` set to `true`.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_attempts_offer_hedge(const struct quorate_attempts_t *attempts,
                                            bool idempotent,
                                            bool by_default,
                                            struct quorate_error_t **error);

/**
 * How long after the first pick a call without a result is late, or QUORATE_NO_LIMIT if it is not hedged.
 */
int64_t quorate_attempts_hedge_delay_ms(const struct quorate_attempts_t *attempts);

/**
 * The instance for the one copy of a late call. The ticket is 0 unless the rules and the budgets
 * allow it. Use the first good response, cancel the other attempt, and report that as cancelled.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_attempts_hedge(const struct quorate_attempts_t *attempts,
                                      const struct quorate_service_t *service,
                                      uint64_t *ticket,
                                      uint64_t *choice,
                                      struct quorate_error_t **error);

/**
 * The time left of the policy's timeout for all attempts together, or QUORATE_NO_LIMIT.
 */
int64_t quorate_attempts_remaining_ms(const struct quorate_attempts_t *attempts);

/**
 * How long an attempt that starts now may wait for the head of its response, or QUORATE_NO_LIMIT.
 */
int64_t quorate_attempts_timeout_ms(const struct quorate_attempts_t *attempts);

/**
 * Microseconds on a monotonic clock, for timing attempts in standard C, which has no such clock.
 */
int64_t quorate_attempts_clock_us(void);

/**
 * Frees the attempts and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_attempts_free(struct quorate_attempts_t **attempts);

/**
 * Reports an attempt like quorate_ticket_report(), and adds the response's status and the attempt's `traceparent`
 * header, which may be NULL.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_ticket_finish(const struct quorate_service_t *service,
                                     uint64_t ticket,
                                     struct quorate_verdict_t verdict,
                                     int64_t latency_us,
                                     const char *traceparent,
                                     struct quorate_error_t **error);

/**
 * Sets a barrier until the hold is unlocked, freed or lost, so the barrier does not outlive this
 * program. `options` may be NULL. Free the hold with quorate_lock_free().
 *
 * Errors: QUORATE_CONFLICT if the barrier is set or held; QUORATE_INVALID_ARGUMENT,
 * QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_barrier_hold(const struct quorate_client_t *client,
                                    const char *name,
                                    const struct quorate_hold_options_t *options,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_lock_t **hold,
                                    struct quorate_error_t **error);

/**
 * Sets a barrier until quorate_barrier_remove(). Succeeds if it is already set.
 *
 * Errors: QUORATE_CONFLICT if the barrier is held, or `name` is a key with a value; otherwise as
 * quorate_put().
 */
quorate_code_t quorate_barrier_set(const struct quorate_client_t *client,
                                   const char *name,
                                   int64_t timeout_ms,
                                   struct quorate_cancel_t *cancel,
                                   struct quorate_error_t **error);

/**
 * Removes a barrier, so that its waiters continue; a holder loses its hold. Whether it was set or
 * held goes to `removed`, unless that is NULL.
 *
 * Errors: QUORATE_CONFLICT if `name` is a key with a value; otherwise as quorate_put().
 */
quorate_code_t quorate_barrier_remove(const struct quorate_client_t *client,
                                      const char *name,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      bool *removed,
                                      struct quorate_error_t **error);

/**
 * Waits until a barrier is neither set nor held, as long as `timeout_ms` allows; 0 checks once.
 *
 * Errors: as quorate_lock().
 */
quorate_code_t quorate_barrier_wait(const struct quorate_client_t *client,
                                    const char *name,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_error_t **error);

/**
 * Waits until `count` participants (1 to 10000) have entered, as long as `timeout_ms` allows; 0
 * tries once. Later arrivals wait for the next round. `options` may be NULL. Free the participant
 * with quorate_lock_free().
 *
 * Errors: QUORATE_CONFLICT if a participant has another count; otherwise as quorate_lock().
 */
quorate_code_t quorate_double_barrier_enter(const struct quorate_client_t *client,
                                            const char *name,
                                            uint32_t count,
                                            const struct quorate_hold_options_t *options,
                                            int64_t timeout_ms,
                                            struct quorate_cancel_t *cancel,
                                            struct quorate_lock_t **participant,
                                            struct quorate_error_t **error);

/**
 * Leaves a double barrier, and waits until all participants of the round have left or died. After a
 * timeout or a cancellation this participant has left all the same. A second call returns the result
 * of the first. The handle still has to be freed.
 *
 * Errors: QUORATE_LOCK_LOST if the participant was lost or unlocked; otherwise as quorate_lock().
 */
quorate_code_t quorate_double_barrier_leave(struct quorate_lock_t *participant,
                                            int64_t timeout_ms,
                                            struct quorate_cancel_t *cancel,
                                            struct quorate_error_t **error);

/**
 * Writes the defaults into a call of `struct_size` bytes: pass `sizeof call`.
 */
void quorate_call_init(struct quorate_call_t *call, size_t struct_size);

/**
 * Frees a text and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_text_free(struct quorate_text_t **text);

/**
 * The value to send in the header `quorate-caller`: `namespace/name`, from the option `caller` or
 * the first registration. NULL while the client has neither. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_client_caller(const struct quorate_client_t *client,
                                     struct quorate_text_t **caller,
                                     struct quorate_error_t **error);

/**
 * This program's zone, from the option `zone` or the first registration. NULL while the client has
 * none. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_client_zone(const struct quorate_client_t *client,
                                   struct quorate_text_t **zone,
                                   struct quorate_error_t **error);

/**
 * The service that a client certificate identifies, given as `size` bytes of DER. The certificate
 * must have been verified. NULL if it names no service: the caller is then unnamed, whatever its
 * header says. Free the name with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_certificate_caller(const void *der,
                                          size_t size,
                                          struct quorate_text_t **caller,
                                          struct quorate_error_t **error);

/**
 * The lane that a `baggage` header names, or NULL. `baggage` may be NULL. Free the lane with
 * quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_baggage_lane(const char *baggage,
                                    struct quorate_text_t **lane,
                                    struct quorate_error_t **error);

/**
 * A `baggage` header with `lane` in place of its own lane, or without one if `lane` is NULL.
 * `baggage` may be NULL. Its other members are kept, up to 64 members and 8,192 bytes. If the
 * result is empty, send no header. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_baggage_with_lane(const char *baggage,
                                         const char *lane,
                                         struct quorate_text_t **header,
                                         struct quorate_error_t **error);

/**
 * The `baggage` header for an outgoing request: its `own` members, then those of the `incoming`
 * request that it does not set itself. Both may be NULL. Free the header with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_baggage_merge(const char *own,
                                     const char *incoming,
                                     struct quorate_text_t **header,
                                     struct quorate_error_t **error);

/**
 * Makes a cancel handle. Free it with quorate_cancel_free().
 */
quorate_code_t quorate_cancel_open(struct quorate_cancel_t **cancel,
                                   struct quorate_error_t **error);

/**
 * Withdraws all calls that wait with this handle, and those that will, until it is reset. May be
 * called from any thread and from a signal handler. Does nothing with NULL, and in a forked child
 * with a handle of its parent.
 *
 * An operation must not be fired from a signal handler. Its QUORATE_EVENT_DONE still comes, and the
 * call's result is QUORATE_CANCELLED unless it had ended before.
 */
void quorate_cancel_fire(struct quorate_cancel_t *cancel);

/**
 * Whether it was fired and not reset since; false for NULL.
 */
bool quorate_cancel_is_fired(const struct quorate_cancel_t *cancel);

/**
 * Makes it ready to be used again, once no call waits with it. Not for signal handlers.
 */
void quorate_cancel_reset(struct quorate_cancel_t *cancel);

/**
 * Frees it and sets the program's pointer to NULL. No call may be blocked with it. Does nothing
 * with NULL.
 *
 * An operation may be freed at any time. Its pending call is cancelled and its event is dropped, as
 * in quorate_watch_free(). A result that was not taken is released: a lock is unlocked, an instance
 * deregistered, and an item returns to its queue without counting as delivered.
 */
void quorate_cancel_free(struct quorate_cancel_t **cancel);

/**
 * Makes a client. Does not connect: see quorate_client_connected(). `options` may be NULL. Free
 * it with quorate_client_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT names the option that is wrong.
 */
quorate_code_t quorate_client_open(const struct quorate_client_options_t *options,
                                   struct quorate_client_t **client,
                                   struct quorate_error_t **error);

/**
 * Waits until a server answers, at most `timeout_ms` and at most the client's request timeout. No
 * other call needs it.
 *
 * Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_client_connected(const struct quorate_client_t *client,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        struct quorate_error_t **error);

/**
 * The client's quorate_connection_state_t, from memory. QUORATE_CONNECTION_CLOSED for NULL, and for
 * an inherited client in a forked child.
 */
int32_t quorate_client_connection_state(const struct quorate_client_t *client);

/**
 * Ends everything this client does for the program, at most within `timeout_ms` and the request
 * timeout: instances are deregistered, leases revoked, watches ended. Afterwards calls on it and on
 * its handles return QUORATE_CLOSED. The handles still have to be freed, in any order. If the time is
 * up or the call is cancelled the client goes on closing in the background.
 *
 * Every lock and leadership is lost. Work may still run under it, so it passes on when it is unlocked
 * (with QUORATE_LOCK_LOST) or freed, or after its TTL; but see quorate_lock_release_at_close().
 *
 * Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_FORKED.
 */
quorate_code_t quorate_client_close(const struct quorate_client_t *client,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_error_t **error);

/**
 * Says with which code the program is about to exit. Call it before its configurations are closed.
 * With any but 0, 129, 130 and 143, the release of a document counts the program's end as a crash.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_client_note_exit_code(const struct quorate_client_t *client,
                                             int32_t code,
                                             struct quorate_error_t **error);

/**
 * Frees a client and sets the program's pointer to NULL. What was made with it stays usable; when
 * the last of it is freed, what the client does ends in the background: close it first to be sure
 * that the servers know. Does nothing with NULL.
 *
 * The library's threads and descriptors end with the last client. If all that was made with it has
 * been freed, this waits for that, for at most 200 ms.
 */
void quorate_client_free(struct quorate_client_t **client);

/**
 * Reads what the client has counted, from memory.
 *
 * Errors: QUORATE_INVALID_ARGUMENT if `struct_size` is not set; QUORATE_FORKED.
 */
quorate_code_t quorate_metrics(const struct quorate_client_t *client,
                               struct quorate_metrics_t *metrics,
                               struct quorate_error_t **error);

/**
 * Asks every server at once how it is; each has the request timeout to answer. Free the list with
 * quorate_server_list_free().
 *
 * Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED; that a server does not answer is in the list.
 */
quorate_code_t quorate_server_status(const struct quorate_client_t *client,
                                     int64_t timeout_ms,
                                     struct quorate_cancel_t *cancel,
                                     struct quorate_server_list_t **servers,
                                     struct quorate_error_t **error);

/**
 * Frees a list of servers and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_server_list_free(struct quorate_server_list_t **servers);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_config_options_init(struct quorate_config_options_t *options, size_t struct_size);

/**
 * Reads the keys under `prefix` and follows their changes. The prefix is a directory: `app` means
 * `app/`. If no server is reachable or the values are rejected, it starts from the client's
 * `cache_dir`. Without a cache it retries as long as `timeout_ms` allows, or for one request timeout
 * with QUORATE_NO_LIMIT. `options` may be NULL. Free it with quorate_config_free().
 *
 * Errors: QUORATE_FAILED_PRECONDITION if the values are rejected; QUORATE_RESOURCE_EXHAUSTED beyond
 * 10000 keys or 16 MiB; QUORATE_PERMISSION_DENIED, QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE,
 * QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_config_open(const struct quorate_client_t *client,
                                   const char *prefix,
                                   const struct quorate_config_options_t *options,
                                   int64_t timeout_ms,
                                   struct quorate_cancel_t *cancel,
                                   struct quorate_config_t **config,
                                   struct quorate_error_t **error);

/**
 * Opens a configuration like quorate_config_open(), for a program that validates without a callback. Does not wait,
 * and has no values at first. Call quorate_config_next_candidate() and quorate_config_decide() in turn for as long as
 * it is open. `timeout_ms` limits the time until the first candidate is accepted.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, also if `options` has a validator; QUORATE_CLOSED.
 */
quorate_code_t quorate_config_start(const struct quorate_client_t *client,
                                    const char *prefix,
                                    const struct quorate_config_options_t *options,
                                    int64_t timeout_ms,
                                    struct quorate_config_t **config,
                                    struct quorate_error_t **error);

/**
 * Waits for values to validate, in a configuration of quorate_config_start(). Free the candidate with
 * quorate_config_snapshot_free().
 *
 * Errors: QUORATE_CLOSED once the configuration is closed; before the first acceptance, those of
 * quorate_config_open(); QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_config_next_candidate(const struct quorate_config_t *config,
                                             int64_t timeout_ms,
                                             struct quorate_cancel_t *cancel,
                                             struct quorate_config_snapshot_t **candidate,
                                             struct quorate_error_t **error);

/**
 * Accepts the candidate if `reason` is NULL, and rejects it otherwise. Does nothing if there is none.
 * The status shows a rejection once the next candidate has been requested.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_config_decide(struct quorate_config_t *config,
                                     const char *reason,
                                     struct quorate_error_t **error);

/**
 * Waits until the accepted values are in the client's `cache_dir`, if it has one, as
 * quorate_config_open() does before it returns.
 *
 * Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_config_saved(const struct quorate_config_t *config,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_error_t **error);

/**
 * The prefix, with its trailing `/`. The text lives as long as the handle. NULL for no
 * configuration.
 */
const char *quorate_config_prefix(const struct quorate_config_t *config);

/**
 * Copies one value from memory; NULL if the key is not there. Two calls may see different revisions:
 * take a snapshot to read keys that belong together. Free it with quorate_config_value_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_config_get(const struct quorate_config_t *config,
                                  const char *key,
                                  struct quorate_config_value_t **value,
                                  struct quorate_error_t **error);

/**
 * Copies all values from memory. Free them with quorate_config_snapshot_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_config_snapshot(const struct quorate_config_t *config,
                                       struct quorate_config_snapshot_t **snapshot,
                                       struct quorate_error_t **error);

/**
 * Reads freshness and rejection from memory. Free the status with quorate_config_status_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_config_status(const struct quorate_config_t *config,
                                     struct quorate_config_status_t **status,
                                     struct quorate_error_t **error);

/**
 * Frees a status and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_config_status_free(struct quorate_config_status_t **status);

/**
 * Puts QUORATE_EVENT_CONFIG with `user_data` into the queue: the current snapshot, then the later
 * ones that are accepted. The queue holds one at a time, and the next one is the newest.
 * QUORATE_EVENT_END follows when the configuration is closed. Free the watch with
 * quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_config_watch(const struct quorate_config_t *config,
                                    struct quorate_queue_t *queue,
                                    void *user_data,
                                    struct quorate_watch_t **watch,
                                    struct quorate_error_t **error);

/**
 * Stops following changes; reads return the last values. Waits for a running validator, unless that
 * is the caller. The handle still has to be freed.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_config_close(struct quorate_config_t *config,
                                    struct quorate_error_t **error);

/**
 * Closes a configuration, frees it and sets the program's pointer to NULL. A running validator may
 * use the configuration until it returns. Does nothing with NULL.
 */
void quorate_config_free(struct quorate_config_t **config);

/**
 * Finds a key in a snapshot, without allocating. The value lives as long as the snapshot: do not
 * free it. NULL if the key is not there, or an argument is NULL.
 */
const struct quorate_config_value_t *quorate_config_snapshot_get(const struct quorate_config_snapshot_t *snapshot,
                                                                 const char *key);

/**
 * Frees a value of quorate_config_get() and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_config_value_free(struct quorate_config_value_t **value);

/**
 * Frees the result of quorate_config_snapshot() and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_config_snapshot_free(struct quorate_config_snapshot_t **snapshot);

/**
 * The instances of a service, from memory if it is followed already. The first call waits for a
 * server, at most `timeout_ms` and the request timeout; while none can be reached it answers from
 * disk or with the static instances: see the view's state. A service nobody registered is an
 * empty view. Free the view with quorate_view_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_discover(const struct quorate_client_t *client,
                                const char *service,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                struct quorate_view_t **view,
                                struct quorate_error_t **error);

/**
 * Frees a view and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_view_free(struct quorate_view_t **view);

/**
 * Follows a service from now on. Does not wait. Free the handle with quorate_service_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_service_open(const struct quorate_client_t *client,
                                    const char *name,
                                    struct quorate_service_t **service,
                                    struct quorate_error_t **error);

/**
 * Frees a service and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_service_free(struct quorate_service_t **service);

/**
 * The view of this moment, from memory, without waiting; NULL while nothing is known. Free it
 * with quorate_view_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_service_view(const struct quorate_service_t *service,
                                    struct quorate_view_t **view,
                                    struct quorate_error_t **error);

/**
 * The service that this handle's name means as the host of a URL, whose letter case URL parsers do
 * not keep. From memory; NULL if quorate_service_find_host() has to search. Free the name with
 * quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, also if several services differ only in case; QUORATE_FORKED.
 */
quorate_code_t quorate_service_match_host(const struct quorate_service_t *service,
                                          struct quorate_text_t **name,
                                          struct quorate_error_t **error);

/**
 * As quorate_service_match_host(), but searches the services that the servers know.
 *
 * Errors: those of quorate_service_match_host() and quorate_discover().
 */
quorate_code_t quorate_service_find_host(const struct quorate_service_t *service,
                                         int64_t timeout_ms,
                                         struct quorate_cancel_t *cancel,
                                         struct quorate_text_t **name,
                                         struct quorate_error_t **error);

/**
 * Asks a server for the services of a namespace: NULL is the client's own, `*` is all. Free the
 * list with quorate_summary_list_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
 * QUORATE_RESOURCE_EXHAUSTED with more than 100,000 services, QUORATE_CLOSED.
 */
quorate_code_t quorate_list_services(const struct quorate_client_t *client,
                                     const char *of_namespace,
                                     int64_t timeout_ms,
                                     struct quorate_cancel_t *cancel,
                                     struct quorate_summary_list_t **services,
                                     struct quorate_error_t **error);

/**
 * Frees a list of services and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_summary_list_free(struct quorate_summary_list_t **services);

/**
 * Waits to become the leader, in the order of arrival, as long as `timeout_ms` allows; others then
 * see `value`. `options` may be NULL. Whoever stops waiting leaves the line. Free the leadership
 * with quorate_leadership_free().
 *
 * Errors: as quorate_lock().
 */
quorate_code_t quorate_campaign(const struct quorate_client_t *client,
                                const char *election,
                                const void *value,
                                size_t value_size,
                                const struct quorate_hold_options_t *options,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                struct quorate_leadership_t **leadership,
                                struct quorate_error_t **error);

/**
 * The election's name. The text lives as long as the handle. NULL for no leadership.
 */
const char *quorate_leadership_name(const struct quorate_leadership_t *leadership);

/**
 * The key that stands for this leader, with a NUL behind it; its size goes to `size`, unless that
 * is NULL. It lives as long as the handle. NULL for no leadership.
 */
const char *quorate_leadership_key(const struct quorate_leadership_t *leadership, size_t *size);

/**
 * The fencing token: greater than that of every earlier leader. 0 for no leadership.
 */
int64_t quorate_leadership_token(const struct quorate_leadership_t *leadership);

/**
 * Whether leadership is lost. `false` is a snapshot, not a promise: see quorate_leadership_token().
 * `true` for no leadership and in a forked child.
 */
bool quorate_leadership_is_lost(const struct quorate_leadership_t *leadership);

/**
 * Waits until leadership is lost, and writes `true`; `false` when the time is up or it was
 * resigned.
 *
 * Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_leadership_wait_lost(const struct quorate_leadership_t *leadership,
                                            int64_t timeout_ms,
                                            struct quorate_cancel_t *cancel,
                                            bool *lost,
                                            struct quorate_error_t **error);

/**
 * Puts a QUORATE_EVENT_LOST with `user_data` into the queue when leadership is lost. Free the watch
 * with quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_leadership_notify(const struct quorate_leadership_t *leadership,
                                         struct quorate_queue_t *queue,
                                         void *user_data,
                                         struct quorate_watch_t **watch,
                                         struct quorate_error_t **error);

/**
 * Changes what others see of the leader.
 *
 * Errors: QUORATE_LOCK_LOST if this is not the leader any more; QUORATE_UNAVAILABLE,
 * QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_leadership_proclaim(struct quorate_leadership_t *leadership,
                                           const void *value,
                                           size_t value_size,
                                           int64_t timeout_ms,
                                           struct quorate_cancel_t *cancel,
                                           struct quorate_error_t **error);

/**
 * Gives leadership up; the next in line leads when this returns. Does nothing the second time. The
 * handle still has to be freed.
 *
 * Errors: as quorate_lock_unlock().
 */
quorate_code_t quorate_leadership_resign(struct quorate_leadership_t *leadership,
                                         int64_t timeout_ms,
                                         struct quorate_cancel_t *cancel,
                                         struct quorate_error_t **error);

/**
 * Frees leadership and sets the program's pointer to NULL. If it was not resigned, it is in the
 * background. Does nothing with NULL.
 */
void quorate_leadership_free(struct quorate_leadership_t **leadership);

/**
 * Who leads now; NULL if nobody does. Free it with quorate_leader_free().
 *
 * Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT,
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_leader(const struct quorate_client_t *client,
                              const char *election,
                              int64_t timeout_ms,
                              struct quorate_cancel_t *cancel,
                              struct quorate_leader_t **leader,
                              struct quorate_error_t **error);

/**
 * Frees a leader and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_leader_free(struct quorate_leader_t **leader);

/**
 * Frees an error and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_error_free(struct quorate_error_t **error);

/**
 * The stable name of a code, such as `invalid_argument`; `ok` for 0, `unknown` for a number this
 * library does not know. The text lives as long as the library.
 */
const char *quorate_code_name(int32_t code);

/**
 * Frees an event and sets the program's pointer to NULL. Does nothing with NULL. Not for events
 * that a callback was given.
 */
void quorate_event_free(struct quorate_event_t **event);

/**
 * Writes a key like quorate_put(), but only while the lock is held, which the server checks in the same transaction.
 *
 * Errors: QUORATE_LOCK_LOST, with nothing written, if it was lost or released; otherwise as
 * quorate_put().
 */
quorate_code_t quorate_lock_put(const struct quorate_lock_t *lock,
                                const void *key,
                                size_t key_size,
                                const void *value,
                                size_t value_size,
                                const struct quorate_put_options_t *options,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                struct quorate_put_result_t **result,
                                struct quorate_error_t **error);

/**
 * Commits a transaction like quorate_txn_commit(), but only while the lock is held. The result's `succeeded` is about
 * the transaction's own conditions.
 *
 * Errors: as quorate_lock_put().
 */
quorate_code_t quorate_lock_txn(const struct quorate_lock_t *lock,
                                const struct quorate_txn_t *txn,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                struct quorate_txn_result_t **result,
                                struct quorate_error_t **error);

/**
 * Writes a key only while the leadership is held; see quorate_lock_put().
 */
quorate_code_t quorate_leadership_put(const struct quorate_leadership_t *leadership,
                                      const void *key,
                                      size_t key_size,
                                      const void *value,
                                      size_t value_size,
                                      const struct quorate_put_options_t *options,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      struct quorate_put_result_t **result,
                                      struct quorate_error_t **error);

/**
 * Commits a transaction only while the leadership is held; see quorate_lock_txn().
 */
quorate_code_t quorate_leadership_txn(const struct quorate_leadership_t *leadership,
                                      const struct quorate_txn_t *txn,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      struct quorate_txn_result_t **result,
                                      struct quorate_error_t **error);

/**
 * Registers an instance like quorate_register(), but it is listed only while this program leads. Its metadata has the
 * fencing token under `quorate.leader.token`. It is deregistered for good when leadership is resigned, freed or lost;
 * that is no eviction, so use quorate_leadership_notify() to learn of it.
 *
 * Errors: QUORATE_LOCK_LOST if this is not the leader any more; otherwise as quorate_register().
 */
quorate_code_t quorate_leadership_register(const struct quorate_leadership_t *leadership,
                                           const char *service,
                                           const char *address,
                                           const struct quorate_instance_options_t *options,
                                           int64_t timeout_ms,
                                           struct quorate_cancel_t *cancel,
                                           struct quorate_registration_t **registration,
                                           struct quorate_error_t **error);

/**
 * Makes a health check for the option `check`. An acquisition with that option puts a
 * QUORATE_EVENT_CHECK with `user_data` into the queue before it waits, and `interval_ms` (10 ms to
 * 1 h) after each quorate_hold_check_report(), until its lock ends. For a blocking acquisition, another
 * thread must read the queue: see quorate_queue_dispatch(). Free the check with
 * quorate_hold_check_free().
 *
 * No report within the interval (at least 2 s) counts as unhealthy. An unhealthy holder loses its lock,
 * a waiter leaves the wait queue until it is healthy, and a call that does not wait fails with
 * QUORATE_FAILED_PRECONDITION.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED. An interval out of range fails the acquisition.
 */
quorate_code_t quorate_hold_check_open(int64_t interval_ms,
                                       struct quorate_queue_t *queue,
                                       void *user_data,
                                       struct quorate_hold_check_t **check,
                                       struct quorate_error_t **error);

/**
 * Responds to the check's outstanding QUORATE_EVENT_CHECK events, if there are any. Never waits.
 */
void quorate_hold_check_report(struct quorate_hold_check_t *check, bool healthy);

/**
 * Frees a check and sets the program's pointer to NULL. Locks that still use it become unhealthy, as
 * they do when its queue is closed. Does nothing with NULL.
 */
void quorate_hold_check_free(struct quorate_hold_check_t **check);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_put_options_init(struct quorate_put_options_t *options, size_t struct_size);

/**
 * Writes a key. `options` may be NULL, and so may `result`, if it does not matter. Free the result
 * with quorate_put_result_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT for an empty key, or if it is too large; QUORATE_NOT_FOUND if the
 * lease is not there; QUORATE_RESOURCE_EXHAUSTED if the store is full; QUORATE_UNAVAILABLE,
 * QUORATE_TIMEOUT and QUORATE_CANCELLED, after which the write may still have taken effect;
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_put(const struct quorate_client_t *client,
                           const void *key,
                           size_t key_size,
                           const void *value,
                           size_t value_size,
                           const struct quorate_put_options_t *options,
                           int64_t timeout_ms,
                           struct quorate_cancel_t *cancel,
                           struct quorate_put_result_t **result,
                           struct quorate_error_t **error);

/**
 * Frees a write's result and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_put_result_free(struct quorate_put_result_t **result);

/**
 * Reads a key, as it is now or, if `revision` is not 0, was then; NULL if it is not there.
 * `serializable`: whatever the asked server has, which may be stale. Free it with
 * quorate_key_value_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT for an empty key, QUORATE_OUT_OF_RANGE for a revision that is
 * compacted away or in the future, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_get(const struct quorate_client_t *client,
                           const void *key,
                           size_t key_size,
                           int64_t revision,
                           bool serializable,
                           int64_t timeout_ms,
                           struct quorate_cancel_t *cancel,
                           struct quorate_key_value_t **found,
                           struct quorate_error_t **error);

/**
 * Frees a key-value and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_key_value_free(struct quorate_key_value_t **found);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_range_options_init(struct quorate_range_options_t *options, size_t struct_size);

/**
 * Reads a range of keys. Free the result with quorate_range_result_free().
 *
 * Errors: as quorate_get(); QUORATE_INVALID_ARGUMENT also without prefix, start and end, and for
 * an empty range.
 */
quorate_code_t quorate_range(const struct quorate_client_t *client,
                             const struct quorate_range_options_t *options,
                             int64_t timeout_ms,
                             struct quorate_cancel_t *cancel,
                             struct quorate_range_result_t **result,
                             struct quorate_error_t **error);

/**
 * Frees a range's result and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_range_result_free(struct quorate_range_result_t **result);

/**
 * Deletes a key or, with `prefix`, all keys that begin with it; an empty prefix is refused. How
 * many are gone goes to `deleted`, unless that is NULL.
 *
 * Errors: as quorate_put().
 */
quorate_code_t quorate_delete(const struct quorate_client_t *client,
                              const void *key,
                              size_t key_size,
                              bool prefix,
                              int64_t timeout_ms,
                              struct quorate_cancel_t *cancel,
                              uint64_t *deleted,
                              struct quorate_error_t **error);

/**
 * Forgets all versions older than `revision`.
 *
 * Errors: QUORATE_OUT_OF_RANGE if that is done already or the revision is in the future,
 * QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_compact(const struct quorate_client_t *client,
                               int64_t revision,
                               int64_t timeout_ms,
                               struct quorate_cancel_t *cancel,
                               struct quorate_error_t **error);

/**
 * Calls `job` with `user_data` whenever this program becomes the leader, also after outages; others then
 * see `value`. `options` may be NULL. The job runs on this thread, or with a longest hold on another.
 *
 * The job must return once its leadership is lost. While a server has the lease, no other leader starts
 * before that. The next campaign then begins, as it does if an outage has caused the job's failure.
 * Otherwise this resigns, and returns the job's code. Firing `cancel` signals a loss to the job.
 *
 * Errors: the job's; QUORATE_CANCELLED, QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT,
 * QUORATE_UNAUTHENTICATED, QUORATE_PERMISSION_DENIED.
 */
quorate_code_t quorate_run_as_leader(const struct quorate_client_t *client,
                                     const char *election,
                                     const void *value,
                                     size_t value_size,
                                     const struct quorate_hold_options_t *options,
                                     struct quorate_cancel_t *cancel,
                                     quorate_leader_job_t job,
                                     void *user_data,
                                     struct quorate_error_t **error);

/**
 * Takes a lease and renews it. `ttl_ms` is rounded up to whole seconds; the server may raise it.
 * Free the lease with quorate_lease_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT for a time to live that cannot be, QUORATE_UNAVAILABLE,
 * QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_lease(const struct quorate_client_t *client,
                             int64_t ttl_ms,
                             int64_t timeout_ms,
                             struct quorate_cancel_t *cancel,
                             struct quorate_lease_t **lease,
                             struct quorate_error_t **error);

/**
 * The id, by which keys are attached. 0 for no lease.
 */
int64_t quorate_lease_id(const struct quorate_lease_t *lease);

/**
 * The time to live the server granted. 0 for no lease.
 */
int64_t quorate_lease_ttl_ms(const struct quorate_lease_t *lease);

/**
 * Whether it ended although it was not revoked here. `true` for no lease and in a forked child.
 */
bool quorate_lease_is_lost(const struct quorate_lease_t *lease);

/**
 * Waits until the lease is lost, and writes `true`; `false` when the time is up or it was revoked.
 *
 * Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_lease_wait_lost(const struct quorate_lease_t *lease,
                                       int64_t timeout_ms,
                                       struct quorate_cancel_t *cancel,
                                       bool *lost,
                                       struct quorate_error_t **error);

/**
 * Puts a QUORATE_EVENT_LOST with `user_data` into the queue when the lease is lost. Free the watch
 * with quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_lease_notify(const struct quorate_lease_t *lease,
                                    struct quorate_queue_t *queue,
                                    void *user_data,
                                    struct quorate_watch_t **watch,
                                    struct quorate_error_t **error);

/**
 * Ends the lease now; its keys are deleted. Does nothing the second time. The handle still has to
 * be freed.
 *
 * Errors: QUORATE_SESSION_EXPIRED if it had ended before; QUORATE_UNAVAILABLE, QUORATE_TIMEOUT or
 * QUORATE_CANCELLED if no server answers in time: it then ends by its time to live at the latest;
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_lease_revoke(struct quorate_lease_t *lease,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_error_t **error);

/**
 * Frees a lease and sets the program's pointer to NULL. If it was not revoked, it is in the
 * background. Does nothing with NULL.
 */
void quorate_lease_free(struct quorate_lease_t **lease);

/**
 * What is left of a lease, and which keys it has; NULL if there is no such lease. Free it with
 * quorate_lease_info_free().
 *
 * Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_lease_time_to_live(const struct quorate_client_t *client,
                                          int64_t id,
                                          int64_t timeout_ms,
                                          struct quorate_cancel_t *cancel,
                                          struct quorate_lease_info_t **info,
                                          struct quorate_error_t **error);

/**
 * Frees a lease's info and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_lease_info_free(struct quorate_lease_info_t **info);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_hold_options_init(struct quorate_hold_options_t *options, size_t struct_size);

/**
 * Waits for a lock, first come, first served, as long as `timeout_ms` allows; 0 tries once. Once
 * the call has reached a server, it outlasts an outage. `options` may be NULL. A call that fails
 * leaves the wait queue. Free the lock with quorate_lock_free().
 *
 * Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_UNAVAILABLE if it reaches no server within
 * the request timeout, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_lock(const struct quorate_client_t *client,
                            const char *name,
                            const struct quorate_hold_options_t *options,
                            int64_t timeout_ms,
                            struct quorate_cancel_t *cancel,
                            struct quorate_lock_t **lock,
                            struct quorate_error_t **error);

/**
 * Takes a lock if nobody holds it and nobody waits for it. With a `timeout_ms` of 0, only the
 * request timeout applies. `options` may be NULL. Free the lock with quorate_lock_free().
 *
 * Errors: QUORATE_CONFLICT if somebody does; otherwise as quorate_lock().
 */
quorate_code_t quorate_try_lock(const struct quorate_client_t *client,
                                const char *name,
                                const struct quorate_hold_options_t *options,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                struct quorate_lock_t **lock,
                                struct quorate_error_t **error);

/**
 * As quorate_lock(), for a reader: shared holders exclude only the other locks of the name. A reader
 * waits for the writers that arrived before it, so writers do not starve.
 */
quorate_code_t quorate_lock_shared(const struct quorate_client_t *client,
                                   const char *name,
                                   const struct quorate_hold_options_t *options,
                                   int64_t timeout_ms,
                                   struct quorate_cancel_t *cancel,
                                   struct quorate_lock_t **lock,
                                   struct quorate_error_t **error);

/**
 * As quorate_try_lock(), for a reader: QUORATE_CONFLICT if a writer holds the lock or waits for it.
 */
quorate_code_t quorate_try_lock_shared(const struct quorate_client_t *client,
                                       const char *name,
                                       const struct quorate_hold_options_t *options,
                                       int64_t timeout_ms,
                                       struct quorate_cancel_t *cancel,
                                       struct quorate_lock_t **lock,
                                       struct quorate_error_t **error);

/**
 * As quorate_lock(), for one of a semaphore's `limit` permits (1 to 10000).
 *
 * Errors: QUORATE_CONFLICT if the semaphore is in use with another limit; otherwise as
 * quorate_lock().
 */
quorate_code_t quorate_semaphore(const struct quorate_client_t *client,
                                 const char *name,
                                 uint32_t limit,
                                 const struct quorate_hold_options_t *options,
                                 int64_t timeout_ms,
                                 struct quorate_cancel_t *cancel,
                                 struct quorate_lock_t **permit,
                                 struct quorate_error_t **error);

/**
 * As quorate_try_lock(), for one of a semaphore's `limit` permits: QUORATE_CONFLICT if none is free,
 * or if the semaphore is in use with another limit.
 */
quorate_code_t quorate_try_semaphore(const struct quorate_client_t *client,
                                     const char *name,
                                     uint32_t limit,
                                     const struct quorate_hold_options_t *options,
                                     int64_t timeout_ms,
                                     struct quorate_cancel_t *cancel,
                                     struct quorate_lock_t **permit,
                                     struct quorate_error_t **error);

/**
 * The lock's name. The text lives as long as the handle. NULL for no lock.
 */
const char *quorate_lock_name(const struct quorate_lock_t *lock);

/**
 * The key that stands for this holder, with a NUL behind it; its size goes to `size`, unless that
 * is NULL. It lives as long as the handle. NULL for no lock.
 */
const char *quorate_lock_key(const struct quorate_lock_t *lock, size_t *size);

/**
 * The fencing token: greater than that of every earlier holder. Resources that take part refuse
 * tokens older than ones they saw. 0 for no lock.
 */
int64_t quorate_lock_token(const struct quorate_lock_t *lock);

/**
 * Whether the lock is lost: it could not be renewed in time, somebody else ended it, it exceeded a
 * limit, or its client was closed. `false` is a snapshot, not a promise: see quorate_lock_token().
 * `true` for no lock and in a forked child.
 */
bool quorate_lock_is_lost(const struct quorate_lock_t *lock);

/**
 * Waits until the lock is lost, and writes `true`; `false` when the time is up or it was unlocked.
 *
 * Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_lock_wait_lost(const struct quorate_lock_t *lock,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      bool *lost,
                                      struct quorate_error_t **error);

/**
 * Puts a QUORATE_EVENT_LOST with `user_data` into the queue when the lock is lost. Free the watch
 * with quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_lock_notify(const struct quorate_lock_t *lock,
                                   struct quorate_queue_t *queue,
                                   void *user_data,
                                   struct quorate_watch_t **watch,
                                   struct quorate_error_t **error);

/**
 * Releases the lock; the next in line has it when this returns. Does nothing the second time. The
 * handle still has to be freed. A claim's item returns to its queue, a run is left to another
 * replica, and a participant leaves without waiting for the others.
 *
 * Errors: QUORATE_LOCK_LOST if it was lost before; QUORATE_UNAVAILABLE, QUORATE_TIMEOUT or
 * QUORATE_CANCELLED if no server answers in time: it is then released in the background, by its
 * time to live at the latest; QUORATE_CLOSED.
 */
quorate_code_t quorate_lock_unlock(struct quorate_lock_t *lock,
                                   int64_t timeout_ms,
                                   struct quorate_cancel_t *cancel,
                                   struct quorate_error_t **error);

/**
 * Frees a lock and sets the program's pointer to NULL. If it was not unlocked, it is released in
 * the background. Does nothing with NULL.
 */
void quorate_lock_free(struct quorate_lock_t **lock);

/**
 * Puts what the client has to say into the queue, as QUORATE_EVENT_LOG: records of this
 * quorate_log_level_t and above, of all clients of this process. At most 1024 records wait; how
 * many were dropped is in the next one. Without a queue, or with QUORATE_LOG_OFF, nothing more
 * comes. Records go to one queue at a time.
 *
 * Notices, such as that of an outage, are warnings with the target `quorate::notice`. They go to
 * standard error until this is called, after the queue is closed, and in a forked child.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED, QUORATE_FORKED.
 */
quorate_code_t quorate_log(struct quorate_queue_t *queue,
                           int32_t level,
                           struct quorate_error_t **error);

/**
 * Acquires the run of a scheduled time, given in milliseconds since 1970; `run` is NULL if that run
 * is done. Waits while another replica has it, as long as `timeout_ms` allows; 0 tries once. Call
 * quorate_once_done() after the job: a run that is unlocked, freed or lost before that is taken over.
 * `options` may be NULL. Free the run with quorate_lock_free().
 *
 * Errors: QUORATE_OUT_OF_RANGE if the time is older than the records of done runs; otherwise as
 * quorate_lock().
 */
quorate_code_t quorate_once_acquire(const struct quorate_client_t *client,
                                    const char *name,
                                    int64_t scheduled_ms,
                                    const struct quorate_hold_options_t *options,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_lock_t **run,
                                    struct quorate_error_t **error);

/**
 * Records a run as done, so that no replica runs its time again. The handle still has to be freed.
 *
 * Timeouts, repeated calls and errors: as quorate_claim_ack().
 */
quorate_code_t quorate_once_done(struct quorate_lock_t *run,
                                 int64_t timeout_ms,
                                 struct quorate_cancel_t *cancel,
                                 struct quorate_error_t **error);

/**
 * Acquires a run as quorate_once_acquire() does, calls `job` with `user_data` on this thread, and
 * records the run as done. `timeout_ms` and `cancel` apply only to the wait before the job. Whether
 * the job was called goes to `ran`, unless that is NULL, also if the call fails.
 *
 * Errors: QUORATE_FAILED_PRECONDITION if the job returns `false`, which leaves the run to another
 * replica; those of quorate_once_acquire() and quorate_once_done().
 */
quorate_code_t quorate_run_once(const struct quorate_client_t *client,
                                const char *name,
                                int64_t scheduled_ms,
                                const struct quorate_hold_options_t *options,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                quorate_job_t job,
                                void *user_data,
                                bool *ran,
                                struct quorate_error_t **error);

/**
 * Makes an operation: a cancel handle with which a function does not block. It needs no descriptor
 * and no thread. Free it with quorate_cancel_free().
 *
 * A function that is given an operation as its `cancel` copies its arguments, and either ends at
 * once, as usual, or returns QUORATE_PENDING. In that case one QUORATE_EVENT_DONE with `user_data`
 * follows in the queue: call quorate_operation_finish() then. Until that call or the operation's end,
 * the function's output pointers other than `error` must stay valid; handles may be freed.
 *
 * An operation serves one call at a time. quorate_queue_next(), quorate_run_once() and
 * quorate_config_open() with a validator refuse it.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_operation_open(struct quorate_queue_t *queue,
                                      void *user_data,
                                      struct quorate_cancel_t **operation,
                                      struct quorate_error_t **error);

/**
 * Ends the operation's pending call: returns that call's code and error, and writes its results to the
 * output pointers that it was given. No other function or thread writes to them. Never waits: returns
 * QUORATE_PENDING if the call is still running. Afterwards the operation can serve another call.
 *
 * Errors: those of the call; QUORATE_CLOSED if the queue was closed before it ended;
 * QUORATE_FAILED_PRECONDITION if no call is pending; QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_operation_finish(struct quorate_cancel_t *operation,
                                        struct quorate_error_t **error);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_instance_options_init(struct quorate_instance_options_t *options, size_t struct_size);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_client_options_init(struct quorate_client_options_t *options, size_t struct_size);

/**
 * The quorate_outcome_t for an HTTP status and the response's `Retry-After` header, as the adapters of
 * the other SDKs report it. `retry_after_ms` is set to the value for the report. Both pointers may be
 * NULL.
 */
int32_t quorate_http_outcome(int32_t status,
                             const char *retry_after,
                             int64_t *retry_after_ms);

/**
 * The quorate_outcome_t for a gRPC status and the trailer `grpc-retry-pushback-ms`; see quorate_http_outcome(). A message
 * over a size limit is no overload. `may_retry` is set to false if the server forbids a retry. All pointers may be NULL.
 */
int32_t quorate_grpc_status_outcome(int32_t code,
                                    const char *message,
                                    const char *pushback,
                                    int64_t *retry_after_ms,
                                    bool *may_retry);

/**
 * Declares that the lock will be unlocked, completed or freed as soon as its work has ended. After a
 * loss or a close it then stays renewed, so that no other holder starts beside that work. Does nothing
 * with NULL.
 */
void quorate_lock_set_scoped(const struct quorate_lock_t *lock);

/**
 * Declares that the lock's work will have ended when its client is closed or the process has run its
 * exit handlers. Both then release it. Does nothing with NULL.
 */
void quorate_lock_release_at_close(const struct quorate_lock_t *lock);

/**
 * Declares that the leader's work will have ended at the close; see quorate_lock_release_at_close().
 */
void quorate_leadership_release_at_close(const struct quorate_leadership_t *leadership);

/**
 * Frees the lock, for a caller that cannot know whether the work has ended, such as a garbage
 * collector. A lock that was not unlocked is lost, and passes on after its TTL.
 */
void quorate_lock_abandon(struct quorate_lock_t **lock);

/**
 * Frees the leadership without releasing it; see quorate_lock_abandon().
 */
void quorate_leadership_abandon(struct quorate_leadership_t **leadership);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_partitions_options_init(struct quorate_partitions_options_t *options,
                                     size_t struct_size);

/**
 * Makes a handle of a group, without contacting a server. `options` may be NULL. Free it with
 * quorate_partitions_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_partitions_open(const struct quorate_client_t *client,
                                       const char *name,
                                       const struct quorate_partitions_options_t *options,
                                       struct quorate_partitions_t **group,
                                       struct quorate_error_t **error);

/**
 * Frees the handle and sets the program's pointer to NULL. The group and its checkpoints remain. Does
 * nothing with NULL.
 */
void quorate_partitions_free(struct quorate_partitions_t **group);

/**
 * Joins the group as one worker, and calls `job` with `user_data` for each partition that it owns,
 * through any outage. Each call has a new thread, which inherits this thread's signal mask.
 *
 * A code other than QUORATE_OK is logged (see quorate_job_set_error()), and only that partition starts
 * again, after 250 ms that double up to 30 s. A job that returns unasked starts again after 1 s.
 *
 * Firing `cancel` hands all partitions over, and the call returns QUORATE_OK when all jobs have returned.
 *
 * Errors: QUORATE_CONFLICT if the group has another count; QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT,
 * QUORATE_UNAUTHENTICATED, QUORATE_PERMISSION_DENIED; QUORATE_RESOURCE_EXHAUSTED as quorate_work_queue_run().
 */
quorate_code_t quorate_partitions_run(const struct quorate_partitions_t *group,
                                      struct quorate_cancel_t *cancel,
                                      quorate_partition_job_t job,
                                      void *user_data,
                                      struct quorate_error_t **error);

/**
 * Adds partitions to a group without a count, all or none. A name has 1 to 128 bytes without control
 * characters, and a group at most 10000 names. Adding a name again changes nothing.
 *
 * Errors: QUORATE_CONFLICT if the group has a count; otherwise as quorate_put().
 */
quorate_code_t quorate_partitions_add(const struct quorate_partitions_t *group,
                                      const char *const *names,
                                      size_t name_count,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      struct quorate_error_t **error);

/**
 * Removes partitions and their checkpoints, and stops their jobs; see quorate_partitions_add().
 */
quorate_code_t quorate_partitions_remove(const struct quorate_partitions_t *group,
                                         const char *const *names,
                                         size_t name_count,
                                         int64_t timeout_ms,
                                         struct quorate_cancel_t *cancel,
                                         struct quorate_error_t **error);

/**
 * The name of the partition that a pick with this `sticky` key goes to: the key's XXH3-64 modulo the
 * count, or the key itself in a group of names. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_partition_of(const struct quorate_partitions_t *group,
                                    const void *key,
                                    size_t key_size,
                                    struct quorate_text_t **partition,
                                    struct quorate_error_t **error);

/**
 * The partition's name, as from quorate_lock_name().
 */
const char *quorate_partition_name(const struct quorate_lock_t *partition);

/**
 * The partition's number, from 0. -1 in a group of names, and for no partition.
 */
int64_t quorate_partition_index(const struct quorate_lock_t *partition);

/**
 * A copy of the checkpoint, as this job received or last saved it; NULL if there is none. It may hold
 * any bytes. Never waits. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_partition_checkpoint(const struct quorate_lock_t *partition,
                                            struct quorate_text_t **checkpoint,
                                            struct quorate_error_t **error);

/**
 * Writes the checkpoint, of at most 16 KiB, that the partition's next job receives. It also works
 * during a handover.
 *
 * Errors: as quorate_lock_put().
 */
quorate_code_t quorate_partition_save(const struct quorate_lock_t *partition,
                                      const void *value,
                                      size_t value_size,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      struct quorate_error_t **error);

/**
 * Whether the job should return: a handover is requested, the run is stopped, or the partition is
 * lost. Only the last is a loss; otherwise the next owner starts when the job has returned. `true` for
 * no partition and in a forked child.
 */
bool quorate_partition_is_stopping(const struct quorate_lock_t *partition);

/**
 * Waits until the partition is stopping, and writes `true`; `false` when the time is up.
 *
 * Errors: QUORATE_CANCELLED, QUORATE_FORKED, QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_partition_wait_stopping(const struct quorate_lock_t *partition,
                                               int64_t timeout_ms,
                                               struct quorate_cancel_t *cancel,
                                               bool *stopping,
                                               struct quorate_error_t **error);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_pick_options_init(struct quorate_pick_options_t *options, size_t struct_size);

/**
 * Chooses an instance of a service for one call, from memory: no network, no waiting. A service
 * that was not followed is from now on, and has no endpoints until something is known: to wait for
 * that, quorate_discover() it first. `options` may be NULL. Free the pick with
 * quorate_pick_free().
 *
 * Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_pick(const struct quorate_client_t *client,
                            const char *service,
                            const struct quorate_pick_options_t *options,
                            struct quorate_pick_t **pick,
                            struct quorate_error_t **error);

/**
 * As quorate_pick(), for a call whose method, path, labels, headers and baggage the service's
 * policy may route by. `call` may be NULL; its `caller` is ignored.
 *
 * Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_pick_call(const struct quorate_client_t *client,
                                 const char *service,
                                 const struct quorate_pick_options_t *options,
                                 const struct quorate_call_t *call,
                                 struct quorate_pick_t **pick,
                                 struct quorate_error_t **error);

/**
 * Chooses an instance of this service for one call: as quorate_pick(), a little faster.
 *
 * Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_service_pick(const struct quorate_service_t *service,
                                    const struct quorate_pick_options_t *options,
                                    struct quorate_pick_t **pick,
                                    struct quorate_error_t **error);

/**
 * Chooses an instance of this service for one call: as quorate_pick_call(), a little faster.
 *
 * Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_service_pick_call(const struct quorate_service_t *service,
                                         const struct quorate_pick_options_t *options,
                                         const struct quorate_call_t *call,
                                         struct quorate_pick_t **pick,
                                         struct quorate_error_t **error);

/**
 * Where to call: `host:port`. The text lives as long as the pick. NULL for no pick.
 */
const char *quorate_pick_address(const struct quorate_pick_t *pick);

/**
 * The instance's id. The text lives as long as the pick. NULL for no pick.
 */
const char *quorate_pick_id(const struct quorate_pick_t *pick);

/**
 * Where the knowledge of it comes from: a quorate_state_t; 0 for no pick.
 */
int32_t quorate_pick_state(const struct quorate_pick_t *pick);

/**
 * How it came to be this one: a quorate_why_t; -1 for no pick.
 */
int32_t quorate_pick_why(const struct quorate_pick_t *pick);

/**
 * Everything known of the instance. Free it with quorate_instance_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_pick_instance(const struct quorate_pick_t *pick,
                                     struct quorate_instance_t **instance,
                                     struct quorate_error_t **error);

/**
 * Frees an instance and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_instance_free(struct quorate_instance_t **instance);

/**
 * Says how the call went: a quorate_outcome_t. Only the first report counts. `latency_us` is how
 * long the call took, in microseconds; below 0: the time since the pick. `retry_after_ms` is for
 * how long an overloaded instance wants to be left alone; below 0: it did not say. Both only
 * matter where they say something.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_pick_report(struct quorate_pick_t *pick,
                                   int32_t outcome,
                                   int64_t latency_us,
                                   int64_t retry_after_ms,
                                   struct quorate_error_t **error);

/**
 * Reports that the provider refused this caller or key: its response has the header
 * `quorate-refused`. That says nothing about the instance. Do not retry the call at another. Only
 * the first report counts.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_pick_report_refused(struct quorate_pick_t *pick,
                                           struct quorate_error_t **error);

/**
 * Frees a pick and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_pick_free(struct quorate_pick_t **pick);

/**
 * Whether to make a retry with this pick: its instance is not an excluded one, and the service's retry
 * budget allows it. Takes the retry out of that budget if so. False once the pick is reported.
 */
bool quorate_pick_may_retry(const struct quorate_pick_t *pick);

/**
 * Whether the service can afford one more retry; takes it out of the budget if so. A service that
 * is not followed cannot, nor can anything with wrong arguments.
 * Prefer quorate_pick_may_retry(), which also ends a call that has no untried instance left.
 */
bool quorate_may_retry(const struct quorate_client_t *client, const char *service);

/**
 * Whether this service can afford one more retry: as quorate_may_retry().
 */
bool quorate_service_may_retry(const struct quorate_service_t *service);

/**
 * The policy that is in force in this client, from memory, without waiting. NULL if the service
 * has none, or if it is not known yet; the first call subscribes to it. Free it with
 * quorate_policy_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_policy(const struct quorate_client_t *client,
                              const char *service,
                              struct quorate_policy_t **policy,
                              struct quorate_error_t **error);

/**
 * Frees a policy and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_policy_free(struct quorate_policy_t **policy);

/**
 * Decides whether this provider of `service` accepts a call, by the policy's caller lists and
 * limits. It decides from memory, and waits only while the policy is not known yet, at most
 * `timeout_ms` and the request timeout. `call` may be NULL. Free the admission with
 * quorate_admission_free() when the call has ended.
 *
 * `retry_after_ms` may be NULL. It is set to the time that the caller should wait if a limit
 * refuses the call, and to -1 otherwise.
 *
 * If a rejection concerns only this caller or key, `refused` is set to `denied` or `limited`, and
 * otherwise to NULL. Send it in the response header `quorate-refused`, so that the caller does not
 * take the instance for overloaded, and free it with quorate_text_free(). `refused` may be NULL.
 *
 * Errors: QUORATE_PERMISSION_DENIED (respond with 403), QUORATE_RESOURCE_EXHAUSTED (429 with
 * Retry-After); QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED (503);
 * QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_admit_or_refuse(const struct quorate_client_t *client,
                                       const char *service,
                                       const struct quorate_call_t *call,
                                       int64_t timeout_ms,
                                       struct quorate_cancel_t *cancel,
                                       struct quorate_admission_t **admission,
                                       int64_t *retry_after_ms,
                                       struct quorate_text_t **refused,
                                       struct quorate_error_t **error);

/**
 * Whether the caller lists would have denied the call, were they not in audit mode. False for NULL.
 */
bool quorate_admission_audited(const struct quorate_admission_t *admission);

/**
 * Ends an admitted call, and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_admission_free(struct quorate_admission_t **admission);

/**
 * The request headers that the policy of `service` limits by or propagates, separated by commas.
 * NULL while the policy is not known. Free them with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_provider_headers(const struct quorate_client_t *client,
                                        const char *service,
                                        struct quorate_text_t **names,
                                        struct quorate_error_t **error);

/**
 * Waits until the policy of `service` is known, at most `timeout_ms` and the request timeout.
 *
 * Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED,
 * QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_provider_wait(const struct quorate_client_t *client,
                                     const char *service,
                                     int64_t timeout_ms,
                                     struct quorate_cancel_t *cancel,
                                     struct quorate_error_t **error);

/**
 * Reads a request by the policy in force, from memory. `call` has the header `quorate-caller` as its
 * `caller`, and the request's headers. `der` is the peer's verified certificate, of size 0 if the
 * server asked for one and got none; without mutual TLS it is NULL, and `trust_header` says whether
 * the header may name the caller. Free the result with quorate_received_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_provider_receive(const struct quorate_client_t *client,
                                        const char *service,
                                        const struct quorate_call_t *call,
                                        const void *der,
                                        size_t der_size,
                                        bool trust_header,
                                        struct quorate_received_t **received,
                                        struct quorate_error_t **error);

/**
 * Frees a received request and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_received_free(struct quorate_received_t **received);

/**
 * The HTTP response, or with `grpc` the status and trailers, for an error of
 * quorate_admit_or_refuse(): its `name` and `message`, and that call's other results. It shows the
 * message only if the policy has rejected the call, and logs it otherwise, because it may name the
 * registry. `refused` may be NULL. Free the result with quorate_response_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_provider_reject(const char *name,
                                       const char *message,
                                       int64_t retry_after_ms,
                                       const char *refused,
                                       bool grpc,
                                       struct quorate_response_t **rejection,
                                       struct quorate_error_t **error);

/**
 * Frees a response and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_response_free(struct quorate_response_t **rejection);

/**
 * The value of `quorate-refused` for an HTTP status or gRPC code, or NULL unless it is that of a
 * rejection. A middleware adds it to a handler's response that has none, if a call for that request
 * ended in a refusal. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_provider_mark(int32_t status,
                                     struct quorate_text_t **mark,
                                     struct quorate_error_t **error);

/**
 * Counts a request that a middleware has admitted or rejected, for the client's instance of `service`.
 * `status` is the HTTP status or gRPC code, and below 0 without a response. `retry_after` and `marked`:
 * the response has the header `Retry-After` or `quorate-refused`. `failed`: the handler failed before
 * the response was complete. `latency_us` is the time until the response began, or the caller left.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_provider_served(const struct quorate_client_t *client,
                                       const char *service,
                                       int32_t status,
                                       bool retry_after,
                                       bool marked,
                                       bool failed,
                                       int64_t latency_us,
                                       struct quorate_error_t **error);

/**
 * A request header's value as a policy and the next hop see it: each byte outside printable ASCII
 * is percent-encoded. Free it with quorate_text_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_provider_header_text(const void *value,
                                            size_t value_size,
                                            struct quorate_text_t **encoded,
                                            struct quorate_error_t **error);

/**
 * Makes a queue. Free it with quorate_queue_free().
 *
 * Errors: QUORATE_RESOURCE_EXHAUSTED without free descriptors.
 */
quorate_code_t quorate_queue_open(struct quorate_queue_t **queue, struct quorate_error_t **error);

/**
 * From now on an event counts as unread until it is freed, instead of until it is taken. A watch
 * pauses at 16 unread events, so a program that hands events on to slower consumers stays bounded.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_queue_pause_until_freed(struct quorate_queue_t *queue,
                                               struct quorate_error_t **error);

/**
 * A descriptor that is readable while events wait, for poll(2) and event loops: when it is, call
 * quorate_queue_next() with a `timeout_ms` of 0 until it answers QUORATE_TIMEOUT. That may be at
 * once. Neither read nor close the descriptor; it lives as long as the queue. -1 for no queue and
 * in a forked child.
 */
int32_t quorate_queue_fd(const struct quorate_queue_t *queue);

/**
 * Takes the next event, waiting for one as long as `timeout_ms` allows: 0 does not wait. Signals
 * do not end the wait. Several threads may wait: each event goes to one of them. Free the event
 * with quorate_event_free().
 *
 * Errors: QUORATE_TIMEOUT without an event, QUORATE_CANCELLED, QUORATE_CLOSED once the queue is
 * closed, QUORATE_FAILED_PRECONDITION if a callback takes the events, QUORATE_FORKED.
 */
quorate_code_t quorate_queue_next(struct quorate_queue_t *queue,
                                  int64_t timeout_ms,
                                  struct quorate_cancel_t *cancel,
                                  struct quorate_event_t **event,
                                  struct quorate_error_t **error);

/**
 * From now on calls `callback` with `user_data` for each event, one after the other on a thread of
 * the queue's own, until the queue is closed. Instead of quorate_queue_next(), and only once.
 *
 * Errors: QUORATE_FAILED_PRECONDITION the second time, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED,
 * QUORATE_RESOURCE_EXHAUSTED if there is no thread.
 */
quorate_code_t quorate_queue_dispatch(struct quorate_queue_t *queue,
                                      quorate_callback_t callback,
                                      void *user_data,
                                      struct quorate_error_t **error);

/**
 * Closes a queue: whoever waits for its next event gets QUORATE_CLOSED, and no callback is called
 * any more. Waits for a callback that runs, unless that is what calls. Pending calls are cancelled.
 * Its watches and operations still have to be freed.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_queue_close(struct quorate_queue_t *queue, struct quorate_error_t **error);

/**
 * Closes a queue, frees it and sets the program's pointer to NULL. A running callback may use the
 * queue until it returns. No thread may be waiting for its next event. Does nothing with NULL.
 */
void quorate_queue_free(struct quorate_queue_t **queue);

/**
 * Registers an instance; returns when a server has it, at most after `timeout_ms` and the request
 * timeout. `options` may be NULL. Registering the same id of a service again replaces the earlier
 * registration. Nothing stays registered if it fails, times out or is cancelled. Free the
 * registration with quorate_registration_free().
 *
 * `address` is `host:port`, or a port alone. A missing or wildcard host becomes the local address of
 * the connection to the server. Port 0, or loopback toward a remote server, is logged as a warning,
 * on stderr if no log queue is set.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED,
 * QUORATE_CLOSED.
 */
quorate_code_t quorate_register(const struct quorate_client_t *client,
                                const char *service,
                                const char *address,
                                const struct quorate_instance_options_t *options,
                                int64_t timeout_ms,
                                struct quorate_cancel_t *cancel,
                                struct quorate_registration_t **registration,
                                struct quorate_error_t **error);

/**
 * The instance's id. The text lives as long as the registration. NULL for no registration.
 */
const char *quorate_registration_id(const struct quorate_registration_t *registration);

/**
 * The service's namespace. The text lives as long as the registration. NULL for no registration.
 */
const char *quorate_registration_namespace(const struct quorate_registration_t *registration);

/**
 * The service's name. The text lives as long as the registration. NULL for no registration.
 */
const char *quorate_registration_service(const struct quorate_registration_t *registration);

/**
 * The instance's address. The text lives as long as the registration. NULL for no registration.
 */
const char *quorate_registration_address(const struct quorate_registration_t *registration);

/**
 * The record's revision, as the server last said; 0 once it was deregistered.
 */
uint64_t quorate_registration_revision(const struct quorate_registration_t *registration);

/**
 * Why somebody else removed or replaced it: a quorate_reason_t, or 0. Only one that another program
 * has replaced returns, when that one has gone. quorate_registration_notify() tells when it happens.
 */
int32_t quorate_registration_evicted(const struct quorate_registration_t *registration);

/**
 * Writes the defaults into an update of `struct_size` bytes: pass `sizeof update`.
 */
void quorate_update_init(struct quorate_update_t *update, size_t struct_size);

/**
 * Changes status, weight or metadata; returns when a server has it. If no server answers in time
 * the change is remembered, and told to the next server that does.
 *
 * Errors: QUORATE_INVALID_ARGUMENT; QUORATE_NOT_FOUND if it was deregistered, removed by somebody
 * else or replaced by a later registration; QUORATE_UNAVAILABLE, QUORATE_TIMEOUT,
 * QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_registration_update(struct quorate_registration_t *registration,
                                           const struct quorate_update_t *update,
                                           int64_t timeout_ms,
                                           struct quorate_cancel_t *cancel,
                                           struct quorate_error_t **error);

/**
 * Removes the instance; returns when a server knows. If none answers in time, it is told when one
 * does. Does nothing the second time. The handle still has to be freed.
 *
 * Errors: QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_CLOSED.
 */
quorate_code_t quorate_registration_deregister(struct quorate_registration_t *registration,
                                               int64_t timeout_ms,
                                               struct quorate_cancel_t *cancel,
                                               struct quorate_error_t **error);

/**
 * Puts a QUORATE_EVENT_EVICTED with `user_data` into the queue when somebody else removes the
 * instance for good, or registers its id. Free the watch with quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_registration_notify(const struct quorate_registration_t *registration,
                                           struct quorate_queue_t *queue,
                                           void *user_data,
                                           struct quorate_watch_t **watch,
                                           struct quorate_error_t **error);

/**
 * Has the instance's health checked, in the place of any check before: puts a QUORATE_EVENT_CHECK
 * with `user_data` into the queue now, and `interval_ms` (10 ms to 1 h) after each
 * quorate_registration_report(). No report within the interval (at least 2 s) counts as unhealthy,
 * and the next event then comes about 10 s later.
 * When the instance is gone, QUORATE_EVENT_END. Free the watch with quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_NOT_FOUND, QUORATE_CLOSED.
 */
quorate_code_t quorate_registration_check(struct quorate_registration_t *registration,
                                          int64_t interval_ms,
                                          struct quorate_queue_t *queue,
                                          void *user_data,
                                          struct quorate_watch_t **watch,
                                          struct quorate_error_t **error);

/**
 * Answers a QUORATE_EVENT_CHECK; never waits. Healthy makes the instance up; unhealthy makes one
 * down that is up. One that is draining stays so. Does nothing if nothing was asked.
 */
void quorate_registration_report(struct quorate_registration_t *registration, bool healthy);

/**
 * Frees a registration and sets the program's pointer to NULL. If it was not deregistered, it is
 * in the background. Does nothing with NULL.
 */
void quorate_registration_free(struct quorate_registration_t **registration);

/**
 * The name of the route that matched, or NULL. The text lives as long as the pick.
 */
const char *quorate_pick_route(const struct quorate_pick_t *pick);

/**
 * The name of the subset that the instance was picked from, or NULL. The text lives as long as the
 * pick.
 */
const char *quorate_pick_subset(const struct quorate_pick_t *pick);

/**
 * The lane that the instance was picked from, or NULL. The text lives as long as the pick.
 */
const char *quorate_pick_lane(const struct quorate_pick_t *pick);

/**
 * Why the pick left the instances that the policy prefers: a quorate_fallback_t.
 */
int32_t quorate_pick_fallback(const struct quorate_pick_t *pick);

/**
 * The policy's timeout for all attempts together, or QUORATE_NO_LIMIT. The program enforces it.
 */
int64_t quorate_pick_timeout_ms(const struct quorate_pick_t *pick);

/**
 * The policy's timeout for one attempt, or QUORATE_NO_LIMIT. The program enforces it.
 */
int64_t quorate_pick_try_timeout_ms(const struct quorate_pick_t *pick);

/**
 * The policy's number of attempts, the first included; 0 if it gives none.
 */
uint32_t quorate_pick_attempts(const struct quorate_pick_t *pick);

/**
 * The outcomes that the policy retries, with the bit `1 << outcome` for each quorate_outcome_t; -1
 * if it does not say.
 */
int32_t quorate_pick_retry_on(const struct quorate_pick_t *pick);

/**
 * Whether to retry a call whose last attempt ended with this quorate_outcome_t, as the HTTP
 * adapters of the other SDKs decide it. `attempts_made` includes the first, `elapsed_ms` counts
 * from the start of the first, and `idempotent` says whether the call may safely run twice. Before
 * retrying, report the attempt, pick again with the tried ids excluded, and then check
 * quorate_pick_may_retry() of that pick, which ends the call when no untried instance is left.
 * False with wrong arguments. For libcurl, quorate_curl.h does all that.
 */
bool quorate_pick_should_retry(const struct quorate_pick_t *pick,
                               int32_t outcome,
                               uint32_t attempts_made,
                               int64_t elapsed_ms,
                               bool idempotent);

/**
 * Decides whether to retry like quorate_pick_should_retry(), with the program's own number of `retries`, which applies
 * unless the policy gives a number of attempts.
 */
bool quorate_pick_should_retry_or(const struct quorate_pick_t *pick,
                                  int32_t outcome,
                                  uint32_t attempts_made,
                                  int64_t elapsed_ms,
                                  bool idempotent,
                                  uint32_t retries);

/**
 * The timeout of an attempt that starts `elapsed_ms` after the first one did, by both of the policy's
 * timeouts; or QUORATE_NO_LIMIT.
 */
int64_t quorate_pick_attempt_timeout_ms(const struct quorate_pick_t *pick,
                                        int64_t elapsed_ms);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_work_run_options_init(struct quorate_work_run_options_t *options, size_t struct_size);

/**
 * Calls `job` with `user_data` for each item, through any outage. `options` may be NULL. With a
 * `concurrency` of 1 and no longest hold, the job runs on this thread; otherwise on others that inherit its
 * signal mask.
 *
 * QUORATE_OK acknowledges the item. Another code is logged and becomes the item's `last_error` (see
 * quorate_job_set_error()), and the item returns after its retry delay. The job may also acknowledge
 * or release the claim itself.
 *
 * Firing `cancel` stops the call: the items in hand are finished, and it returns QUORATE_OK.
 *
 * Errors: QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT, QUORATE_CONFLICT, QUORATE_UNAUTHENTICATED,
 * QUORATE_PERMISSION_DENIED; QUORATE_RESOURCE_EXHAUSTED if a thread cannot be started, or if more than 16
 * jobs run on past their longest hold. Those still use `user_data`, so end the process then.
 */
quorate_code_t quorate_work_queue_run(const struct quorate_work_queue_t *queue,
                                      const struct quorate_work_run_options_t *options,
                                      struct quorate_cancel_t *cancel,
                                      quorate_work_job_t job,
                                      void *user_data,
                                      struct quorate_error_t **error);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_schedule_options_init(struct quorate_schedule_options_t *options, size_t struct_size);

/**
 * Calls `job` with `user_data` for each scheduled time that falls to this replica, through any outage.
 * `when` is a cron expression of five fields, or of six with seconds first; or a period such as `15m`.
 * `options` may be NULL. The job runs on this thread, or with `overlap` or a longest hold on others.
 *
 * A code other than QUORATE_OK is logged and recorded (see quorate_job_set_error()), and the time is not
 * repeated. A run starts again if it is lost, or if an outage has caused its failure.
 *
 * Threads, `cancel` and errors: as quorate_work_queue_run().
 */
quorate_code_t quorate_run_schedule(const struct quorate_client_t *client,
                                    const char *name,
                                    const char *when,
                                    const struct quorate_schedule_options_t *options,
                                    struct quorate_cancel_t *cancel,
                                    quorate_scheduled_job_t job,
                                    void *user_data,
                                    struct quorate_error_t **error);

/**
 * Describes the failure that a job is about to return; `lock` is its claim, run or partition. The text
 * is copied, and replaces the code's name in the log and in the stored error, which keeps 1 KiB. Only
 * the first call counts. Does nothing with NULL.
 */
void quorate_job_set_error(const struct quorate_lock_t *lock,
                           const char *text);

/**
 * Registers a server that listens, in the background and however long an outage lasts. Never waits.
 * The arguments are those of quorate_register(). A later refusal is logged as a warning, and returned by
 * quorate_serving_registered(). Call quorate_serving_note_call() for each request, and
 * quorate_serving_drain() before the port closes. Free the handle with quorate_serving_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED, QUORATE_FORKED.
 */
quorate_code_t quorate_serving_open(const struct quorate_client_t *client,
                                    const char *service,
                                    const char *address,
                                    const struct quorate_instance_options_t *options,
                                    struct quorate_serving_t **serving,
                                    struct quorate_error_t **error);

/**
 * Waits until the server is registered, at most `timeout_ms`; the attempts continue after a timeout. The
 * registration serves for updates and health checks, and is NULL once the server has begun to leave. Free it
 * with quorate_registration_free(), which does not deregister this one.
 *
 * Errors: the registry's refusal, such as QUORATE_PERMISSION_DENIED; QUORATE_TIMEOUT, QUORATE_CANCELLED,
 * QUORATE_CLOSED, QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_serving_registered(const struct quorate_serving_t *serving,
                                          int64_t timeout_ms,
                                          struct quorate_cancel_t *cancel,
                                          struct quorate_registration_t **registration,
                                          struct quorate_error_t **error);

/**
 * Notes that a request or a connection has arrived. It takes no lock, and any thread may call it. Returns
 * whether the drain has begun: an HTTP/1 server then responds with `Connection: close`, because closing an
 * idle connection later would race with the caller's next request. Returns false for NULL.
 */
bool quorate_serving_note_call(const struct quorate_serving_t *serving);

/**
 * Deregisters the server, and waits until no call has arrived for 1 s: at least 250 ms and at most 3 s,
 * after up to 2 s for the deregistration. Keep serving meanwhile. After QUORATE_OK, close the port and finish
 * the requests in flight. An outage is no error.
 *
 * After QUORATE_TIMEOUT or QUORATE_CANCELLED, the next call continues the drain. So an event loop calls it
 * with a `timeout_ms` of 0 about every 50 ms, after it has read its sockets, until it returns QUORATE_OK.
 *
 * Errors: QUORATE_TIMEOUT, QUORATE_CANCELLED, QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_serving_drain(struct quorate_serving_t *serving,
                                     int64_t timeout_ms,
                                     struct quorate_cancel_t *cancel,
                                     struct quorate_error_t **error);

/**
 * Frees a serving handle and sets the program's pointer to NULL. A server that has not drained is
 * deregistered in the background. Does nothing with NULL.
 */
void quorate_serving_free(struct quorate_serving_t **serving);

/**
 * Picks an instance like quorate_service_pick_call(), but the result is two numbers, and nothing has to be freed. Both
 * are above 0 and belong to this service handle.
 *
 * `ticket` is for quorate_ticket_report(). With more than 65536 unreported tickets the oldest counts
 * as cancelled, as all do when the handle is freed. `choice` may be NULL. Picks with the same choice
 * have the same description, so a program can cache quorate_ticket_describe() by it. Choices are never
 * reused and change with the instances, so bound that cache; the library remembers 16384.
 *
 * Errors: QUORATE_NO_ENDPOINTS, QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_ticket_pick(const struct quorate_service_t *service,
                                   const struct quorate_pick_options_t *options,
                                   const struct quorate_call_t *call,
                                   uint64_t *ticket,
                                   uint64_t *choice,
                                   struct quorate_error_t **error);

/**
 * Describes a ticket before its report, as a pick for the `quorate_pick_` functions to read. The
 * description outlives the ticket, and reporting it does nothing. Free it with quorate_pick_free().
 *
 * Errors: QUORATE_NOT_FOUND if the ticket is not open; QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_ticket_describe(const struct quorate_service_t *service,
                                       uint64_t ticket,
                                       struct quorate_pick_t **description,
                                       struct quorate_error_t **error);

/**
 * Reports a ticket's outcome like quorate_pick_report(). Does nothing if the ticket is not open.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_FORKED.
 */
quorate_code_t quorate_ticket_report(const struct quorate_service_t *service,
                                     uint64_t ticket,
                                     int32_t outcome,
                                     int64_t latency_us,
                                     int64_t retry_after_ms,
                                     struct quorate_error_t **error);

/**
 * quorate_pick_may_retry() for a ticket. False if the ticket is not open.
 */
bool quorate_ticket_may_retry(const struct quorate_service_t *service, uint64_t ticket);

/**
 * Makes a transaction without conditions, which always does what is under QUORATE_THEN. Free it
 * with quorate_txn_free().
 */
quorate_code_t quorate_txn_open(struct quorate_txn_t **txn, struct quorate_error_t **error);

/**
 * Frees a transaction and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_txn_free(struct quorate_txn_t **txn);

/**
 * Adds a condition: the key is there or, with `missing`, is not.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_when_exists(struct quorate_txn_t *txn,
                                       const void *key,
                                       size_t key_size,
                                       bool missing,
                                       struct quorate_error_t **error);

/**
 * Adds a condition on the value of a key or, with `prefix`, of every key that begins with it. A
 * key that is not there has no value: the condition does not hold.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_when_value(struct quorate_txn_t *txn,
                                      const void *key,
                                      size_t key_size,
                                      bool prefix,
                                      int32_t comparison,
                                      const void *value,
                                      size_t value_size,
                                      struct quorate_error_t **error);

/**
 * Adds a condition on a number, a quorate_target_t, of a key or, with `prefix`, of every key that
 * begins with it.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_when_number(struct quorate_txn_t *txn,
                                       const void *key,
                                       size_t key_size,
                                       bool prefix,
                                       int32_t target,
                                       int32_t comparison,
                                       int64_t number,
                                       struct quorate_error_t **error);

/**
 * Adds a write to a branch, a quorate_branch_t. `options` may be NULL.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_put(struct quorate_txn_t *txn,
                               int32_t branch,
                               const void *key,
                               size_t key_size,
                               const void *value,
                               size_t value_size,
                               const struct quorate_put_options_t *options,
                               struct quorate_error_t **error);

/**
 * Adds a read of one key to a branch, a quorate_branch_t.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_get(struct quorate_txn_t *txn,
                               int32_t branch,
                               const void *key,
                               size_t key_size,
                               struct quorate_error_t **error);

/**
 * Adds a read of a range to a branch, a quorate_branch_t.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_range(struct quorate_txn_t *txn,
                                 int32_t branch,
                                 const struct quorate_range_options_t *options,
                                 struct quorate_error_t **error);

/**
 * Adds a deletion of a key or, with `prefix`, of all keys that begin with it, to a branch, a
 * quorate_branch_t.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_delete(struct quorate_txn_t *txn,
                                  int32_t branch,
                                  const void *key,
                                  size_t key_size,
                                  bool prefix,
                                  struct quorate_error_t **error);

/**
 * Adds a copy of another transaction to a branch, a quorate_branch_t.
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_txn_nested(struct quorate_txn_t *txn,
                                  int32_t branch,
                                  const struct quorate_txn_t *nested,
                                  struct quorate_error_t **error);

/**
 * Does a transaction, as one revision. Free the result with quorate_txn_result_free().
 *
 * Errors: as quorate_put().
 */
quorate_code_t quorate_txn_commit(const struct quorate_client_t *client,
                                  const struct quorate_txn_t *txn,
                                  int64_t timeout_ms,
                                  struct quorate_cancel_t *cancel,
                                  struct quorate_txn_result_t **result,
                                  struct quorate_error_t **error);

/**
 * Frees a transaction's result and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_txn_result_free(struct quorate_txn_result_t **result);

/**
 * Follows a service: puts QUORATE_EVENT_SERVICE with `user_data` into the queue, a snapshot first,
 * then what changes. One who takes them slowly is told of several changes as one. When the client
 * is closed, QUORATE_EVENT_END; with an error if the client may not discover the service. Free the
 * watch with quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_watch_service(const struct quorate_client_t *client,
                                     const char *service,
                                     struct quorate_queue_t *queue,
                                     void *user_data,
                                     struct quorate_watch_t **watch,
                                     struct quorate_error_t **error);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_watch_options_init(struct quorate_watch_options_t *options, size_t struct_size);

/**
 * Watches keys: puts QUORATE_EVENT_KEYS with `user_data` into the queue, every change in order and
 * without gaps, over broken connections. One who takes them slowly holds up nobody. In the end
 * QUORATE_EVENT_END, with QUORATE_OUT_OF_RANGE if the history it needs was compacted away.
 * `options` may be NULL. Free the watch with quorate_watch_free().
 *
 * Without a start revision, this call waits for a server, at most for the request timeout. The watch
 * then delivers every later write.
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CLOSED.
 */
quorate_code_t quorate_watch(const struct quorate_client_t *client,
                             const void *key,
                             size_t key_size,
                             const struct quorate_watch_options_t *options,
                             struct quorate_queue_t *queue,
                             void *user_data,
                             struct quorate_watch_t **watch,
                             struct quorate_error_t **error);

/**
 * Observes an election: puts QUORATE_EVENT_LEADER with `user_data` into the queue for the leader
 * there is, then for every new leader and every new value. Free the watch with
 * quorate_watch_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT, QUORATE_CLOSED.
 */
quorate_code_t quorate_observe(const struct quorate_client_t *client,
                               const char *election,
                               struct quorate_queue_t *queue,
                               void *user_data,
                               struct quorate_watch_t **watch,
                               struct quorate_error_t **error);

/**
 * Ends a watch, frees it and sets the program's pointer to NULL. Its events that still wait are
 * dropped, so that its user data is not handed out any more; a callback that runs at this moment
 * on the dispatcher's thread may still have it. Does nothing with NULL.
 */
void quorate_watch_free(struct quorate_watch_t **watch);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_work_queue_options_init(struct quorate_work_queue_options_t *options,
                                     size_t struct_size);

/**
 * Makes a handle of a work queue, without contacting a server. An invalid name or setting fails the
 * calls that use the handle. `options` may be NULL. Free it with quorate_work_queue_free().
 *
 * Errors: QUORATE_INVALID_ARGUMENT.
 */
quorate_code_t quorate_work_queue_open(const struct quorate_client_t *client,
                                       const char *name,
                                       const struct quorate_work_queue_options_t *options,
                                       struct quorate_work_queue_t **queue,
                                       struct quorate_error_t **error);

/**
 * The work queue's name. The text lives as long as the handle. NULL for no work queue.
 */
const char *quorate_work_queue_name(const struct quorate_work_queue_t *queue);

/**
 * Frees the handle and sets the program's pointer to NULL. The queue and its claims remain. Does
 * nothing with NULL.
 */
void quorate_work_queue_free(struct quorate_work_queue_t **queue);

/**
 * Writes the defaults into options of `struct_size` bytes: pass `sizeof options`.
 */
void quorate_work_item_options_init(struct quorate_work_item_options_t *options,
                                    size_t struct_size);

/**
 * Adds an item of at most 1 MiB. The library's own retries never add it twice. After
 * QUORATE_UNAVAILABLE, QUORATE_TIMEOUT or QUORATE_CANCELLED it may have been added: repeat the call
 * only with an idempotency key. `added` becomes `false` if that key was used before. `options` and
 * `added` may be NULL. quorate_work_queue_put_all() also returns ids.
 *
 * Errors: QUORATE_CONFLICT if the queue has other settings; otherwise as quorate_put().
 */
quorate_code_t quorate_work_queue_put(const struct quorate_work_queue_t *queue,
                                      const void *value,
                                      size_t value_size,
                                      const struct quorate_work_item_options_t *options,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      bool *added,
                                      struct quorate_error_t **error);

/**
 * Frees an item and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_work_item_free(struct quorate_work_item_t **item);

/**
 * Waits for the next item, as long as `timeout_ms` allows; 0 tries once. Call quorate_claim_ack()
 * after the work: if the claim is unlocked, freed or lost before that, the item is delivered again.
 * Free the claim with quorate_lock_free(), and the item with quorate_work_item_free().
 *
 * Errors: QUORATE_CONFLICT if the queue has other settings; otherwise as quorate_lock().
 */
quorate_code_t quorate_work_queue_claim(const struct quorate_work_queue_t *queue,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        struct quorate_lock_t **claim,
                                        struct quorate_work_item_t **item,
                                        struct quorate_error_t **error);

/**
 * Acknowledges a claim, which removes its item for good. If the call times out or is cancelled, the
 * acknowledgement goes on in the background until the client is closed; call again for its result.
 * The handle still has to be freed.
 *
 * Errors: QUORATE_LOCK_LOST if the claim was lost or unlocked, so that the work may be repeated;
 * QUORATE_UNAVAILABLE, QUORATE_TIMEOUT, QUORATE_CANCELLED or QUORATE_CLOSED if the outcome is not
 * known; QUORATE_INVALID_ARGUMENT for another kind of lock.
 */
quorate_code_t quorate_claim_ack(struct quorate_lock_t *claim,
                                 int64_t timeout_ms,
                                 struct quorate_cancel_t *cancel,
                                 struct quorate_error_t **error);

/**
 * Releases a claim as quorate_lock_unlock() does, but its item returns only after `delay_ms`, with
 * `last_error`, which may be NULL. A `delay_ms` of QUORATE_UNSET is no delay, or the retry delay under
 * quorate_work_queue_run(). The delivery counts like any other. The handle still has to be freed.
 *
 * Errors: QUORATE_INVALID_ARGUMENT for an invalid delay or another kind of lock, which stays held;
 * otherwise as quorate_lock_unlock(), and the item may then return without the delay.
 */
quorate_code_t quorate_claim_release(struct quorate_lock_t *claim,
                                     int64_t delay_ms,
                                     const char *last_error,
                                     int64_t timeout_ms,
                                     struct quorate_cancel_t *cancel,
                                     struct quorate_error_t **error);

/**
 * Sets a claim's item aside as a dead letter now, because no retry can help. `last_error` may be NULL.
 * The handle still has to be freed.
 *
 * Errors: as quorate_claim_release().
 */
quorate_code_t quorate_claim_reject(struct quorate_lock_t *claim,
                                    const char *last_error,
                                    int64_t timeout_ms,
                                    struct quorate_cancel_t *cancel,
                                    struct quorate_error_t **error);

/**
 * Returns a claim's item after `delay_ms`. This delivery does not count. The handle still has to be freed.
 *
 * Errors: as quorate_claim_release().
 */
quorate_code_t quorate_claim_postpone(struct quorate_lock_t *claim,
                                      int64_t delay_ms,
                                      int64_t timeout_ms,
                                      struct quorate_cancel_t *cancel,
                                      struct quorate_error_t **error);

/**
 * Frees a list of texts and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_text_list_free(struct quorate_text_list_t **texts);

/**
 * Adds items in order, in few requests. `ids` gets the id of each, or an empty text where its idempotency
 * key was used before. Free them with quorate_text_list_free().
 *
 * Errors: as quorate_work_queue_put(). The message says how many items were added before.
 */
quorate_code_t quorate_work_queue_put_all(const struct quorate_work_queue_t *queue,
                                          const struct quorate_new_work_item_t *items,
                                          size_t item_count,
                                          int64_t timeout_ms,
                                          struct quorate_cancel_t *cancel,
                                          struct quorate_text_list_t **ids,
                                          struct quorate_error_t **error);

/**
 * Reads the names of the work queues that have this prefix, which may be NULL, and which the user may read.
 * Free them with quorate_text_list_free().
 *
 * Errors: as quorate_get().
 */
quorate_code_t quorate_work_queues(const struct quorate_client_t *client,
                                   const char *prefix,
                                   int64_t timeout_ms,
                                   struct quorate_cancel_t *cancel,
                                   struct quorate_text_list_t **names,
                                   struct quorate_error_t **error);

/**
 * Reads the first `limit` items (1 to 1000) in a state: "ready", "claimed", "delayed" or "dead". Free them
 * with quorate_work_item_list_free().
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_items(const struct quorate_work_queue_t *queue,
                                        const char *state,
                                        size_t limit,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        struct quorate_work_item_list_t **items,
                                        struct quorate_error_t **error);

/**
 * Makes a delayed item or a dead letter ready now. `found`, which may be NULL, says
 * whether the queue had the item.
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_retry(const struct quorate_work_queue_t *queue,
                                        const char *id,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        bool *found,
                                        struct quorate_error_t **error);

/**
 * Deletes an item in any state. `found`, which may be NULL, says
 * whether the queue had the item.
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_remove(const struct quorate_work_queue_t *queue,
                                         const char *id,
                                         int64_t timeout_ms,
                                         struct quorate_cancel_t *cancel,
                                         bool *found,
                                         struct quorate_error_t **error);

/**
 * Delivers no item until quorate_work_queue_resume(). Puts and running jobs go on.
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_pause(const struct quorate_work_queue_t *queue,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        struct quorate_error_t **error);

/**
 * Ends a pause.
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_resume(const struct quorate_work_queue_t *queue,
                                         int64_t timeout_ms,
                                         struct quorate_cancel_t *cancel,
                                         struct quorate_error_t **error);

/**
 * Opens a conditional queue, whatever its conditions. To release a claim, use quorate_claim_release().
 *
 * Errors: as quorate_work_queue_put(); QUORATE_FAILED_PRECONDITION if the queue has no condition.
 */
quorate_code_t quorate_work_queue_release(const struct quorate_work_queue_t *queue,
                                          int64_t timeout_ms,
                                          struct quorate_cancel_t *cancel,
                                          struct quorate_error_t **error);

/**
 * Reads a work queue's counts. Free them with quorate_work_queue_status_free().
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_status(const struct quorate_work_queue_t *queue,
                                         int64_t timeout_ms,
                                         struct quorate_cancel_t *cancel,
                                         struct quorate_work_queue_status_t **status,
                                         struct quorate_error_t **error);

/**
 * Frees a status and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_work_queue_status_free(struct quorate_work_queue_status_t **status);

/**
 * Reads the first `limit` items (1 to 1000) that were set aside. Free them with
 * quorate_work_item_list_free().
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_dead_letters(const struct quorate_work_queue_t *queue,
                                               size_t limit,
                                               int64_t timeout_ms,
                                               struct quorate_cancel_t *cancel,
                                               struct quorate_work_item_list_t **items,
                                               struct quorate_error_t **error);

/**
 * Frees a list of items and sets the program's pointer to NULL. Does nothing with NULL.
 */
void quorate_work_item_list_free(struct quorate_work_item_list_t **items);

/**
 * Returns the items that were set aside to the queue, and restarts their delivery counts. Their
 * number goes to `count`, unless that is NULL.
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_requeue_dead_letters(const struct quorate_work_queue_t *queue,
                                                       int64_t timeout_ms,
                                                       struct quorate_cancel_t *cancel,
                                                       uint64_t *count,
                                                       struct quorate_error_t **error);

/**
 * Deletes all items that are not claimed, including those that were set aside. Their number goes to
 * `count`, unless that is NULL.
 *
 * Errors: as quorate_work_queue_put().
 */
quorate_code_t quorate_work_queue_purge(const struct quorate_work_queue_t *queue,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        uint64_t *count,
                                        struct quorate_error_t **error);

/**
 * Allows new settings. Items stay, and a closed queue stays closed.
 *
 * Errors: as quorate_put().
 */
quorate_code_t quorate_work_queue_reset(const struct quorate_work_queue_t *queue,
                                        int64_t timeout_ms,
                                        struct quorate_cancel_t *cancel,
                                        struct quorate_error_t **error);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* QUORATE_H */
