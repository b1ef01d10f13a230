"""The one list of what a client offers, and how each language spells it.

Every row is an operation, or an option of one, and what it is called in Rust, in Python (where the
asyncio classes are the same with ``Async`` before their names), in Node.js and in C. Several names
are separated by spaces: all of them must be there. A language that lacks something says why with
``lacks``; what a language has beside the list stands under ``BESIDE``, with the reason too.
The names in Java and Go are in `java_and_go.py`.
"""

from __future__ import annotations

from dataclasses import dataclass

import java_and_go
from spelling import Lacks, camel, each

LANGUAGES = ("Rust", "Python", "asyncio", "Node.js", "C", "Java", "Go")


@dataclass(frozen=True)
class Row:
    """An operation, or with a dot an option of one."""

    name: str
    spelled: dict[str, str | Lacks]


lacks = Lacks


def row(
    name: str,
    rust: str | Lacks,
    python: str | Lacks,
    node: str | Lacks,
    c: str | Lacks,
    *,
    asyncio: str | Lacks | None = None,
) -> Row:
    both = python if asyncio is None else asyncio
    assert name in java_and_go.NAMES, f"add the row {name} to java_and_go.py"
    return Row(name, dict(zip(LANGUAGES, (rust, python, both, node, c, *java_and_go.NAMES[name]), strict=True)))


def ranges(option: str, rust: str, node: str, c: str) -> Row:
    python = f"Client.range({option}) Op.range({option})"
    return row(f"range.{option}", rust, python, each("Client.range Op.range", f"({node})"), c)


def fenced(name: str, handle: str, c: str) -> list[Row]:
    return [
        row(f"{name}.put", f"{handle}::put {handle}::put_with", *[f"{handle}.put {handle}.put(lease) {handle}.put(previous)"] * 2, f"{c}_put"),
        row(f"{name}.txn", f"{handle}::txn", *[f"{handle}.txn " + " ".join(f"{handle}.txn({part})" for part in ("when", "then", "otherwise"))] * 2, f"{c}_txn"),
    ]


def timed(name: str, rust: str, python: str, node_ttl: str, node_wait: str, c: str) -> list[Row]:
    return [
        row(f"{name}.ttl", f"{rust}::ttl", f"{python}(ttl)", f"{node_ttl}(ttlMs)", "quorate_hold_options_t.ttl_ms"),
        row(f"{name}.timeout", f"{rust}::timeout", f"{python}(timeout)", f"{node_wait}(timeoutMs)", f"{c}(timeout_ms)"),
    ]


#: In Python, Node.js and Go these types have every member that the rows `guard.*` list for a lock's guard.
GUARDS = ("Claim", "Participant", "Run")
IN_CONTEXT = lacks("A put takes the trace of its context.")

INSTANCE = ("id", "weight", "zone", "version", "metadata", "status")
C_LIMITS = "quorate_hold_options_t quorate_work_queue_options_t quorate_schedule_options_t quorate_partitions_options_t"
IS_DICT = lacks("A snapshot is a read-only `dict`.")
NO_HANDLE = lacks("There is no handle: each operation takes the name.")
REFUSED_IN_ERROR = lacks("It is `refused` of the error.")
IN_ADAPTERS = lacks("The adapters and the middleware do this themselves.")

GROUPS: dict[str, list[Row]] = {
    "Client": [
        row("open", "Client::builder Builder::build", "Client(servers)", "Client(servers)", "quorate_client_open"),
        row("open.servers", "Builder::endpoints", "Client(servers)", "Client(servers)", "quorate_client_options_t.endpoints"),
        row("open.namespace", "Builder::namespace", "Client(namespace)", "Client(namespace)", "quorate_client_options_t.default_namespace"),
        row("open.cache_dir", "Builder::cache_dir", "Client(cache_dir)", "Client(cacheDir)", "quorate_client_options_t.cache_dir"),
        row("open.request_timeout", "Builder::request_timeout", "Client(request_timeout)", "Client(requestTimeoutMs)", "quorate_client_options_t.request_timeout_ms"),
        row("open.connect_timeout", "Builder::connect_timeout", "Client(connect_timeout)", "Client(connectTimeoutMs)", "quorate_client_options_t.connect_timeout_ms"),
        row("open.algorithm", "Builder::algorithm", "Client(algorithm)", "Client(algorithm)", "quorate_client_options_t.algorithm"),
        row("open.balancer", "Builder::balancer Builder::balancer_setting Builder::balancer_setting_text", "Client(balancer)", "Client(balancer)", "quorate_client_options_t.balancer"),
        row("open.client_name", "Builder::client_name", "Client(client_name)", "Client(clientName)", "quorate_client_options_t.client_name"),
        row("open.static_instances", "Builder::static_instances", "Client(static_instances)", "Client(staticInstances)", "quorate_client_options_t.static_instances"),
        row("open.selectors", "Builder::selector", "Client(selectors)", "Client(selectors)", "quorate_client_options_t.selectors"),
        row("open.majority", "Builder::majority", "Client(majority)", "Client(majority)", "quorate_client_options_t.majority"),
        *(
            row(f"open.{name}", f"Builder::{name}", f"Client({name})", f"Client({node or name})", f"quorate_client_options_t.{name}")
            for name, node in (("tls_ca", "tlsCa"), ("tls_cert", "tlsCert"), ("tls_key", "tlsKey"), ("tls_server_name", "tlsServerName"), ("credentials", ""), ("user", ""), ("password", ""), ("password_file", "passwordFile"), ("token", ""))
        ),
        row("open.backup_endpoints", "Builder::backup_endpoints", "Client(backup_endpoints)", "Client(backupEndpoints)", "quorate_client_options_t.backup_endpoints"),
        row("open.backup_credentials", "Builder::backup_credentials", "Client(backup_credentials)", "Client(backupCredentials)", "quorate_client_options_t.backup_credentials"),
        *(
            row(f"open.{name}", f"Builder::{name}", f"Client({name})", f"Client({node or name})", f"quorate_client_options_t.{name}")
            for name, node in (("caller", ""), ("zone", ""), ("ignore_policies", "ignorePolicies"), ("admit_without_policy", "admitWithoutPolicy"))
        ),
        row("connected", "Client::connected", "Client.connected", "Client.connected", "quorate_client_connected"),
        row("close", "Client::close", "Client.close", "Client.close", "quorate_client_close"),
        row("metrics", "Client::metrics Metrics::named BackupMetrics::named", "Client.metrics", "Client.metrics", "quorate_metrics"),
        row("connection_state", "Client::connection_state", "Client.connection_state", "Client.connectionState", "quorate_client_connection_state"),
        row("server_status", "Client::server_status", "Client.server_status", "Client.serverStatus", "quorate_server_status"),
        row("cancel", lacks("Drop the future to cancel the call."), lacks("Ctrl-C cancels the call."), each("Client.connected Client.register Client.discover Client.lock Client.put Election.campaign Stream.next", "(signal)"), "quorate_cancel_open quorate_cancel_fire quorate_cancel_is_fired quorate_cancel_reset", asyncio=lacks("Cancel the task to cancel the call.")),
        row("next_event", lacks("A watch is a `futures::Stream`; limit a read with `tokio::time::timeout`."), "Stream.next Stream.next(timeout)", "Stream.next Stream.next(signal)", "quorate_queue_next quorate_queue_next(timeout_ms)"),
        row("logs", lacks("Logs are `tracing` events."), lacks('Logs go to `logging.getLogger("quorate")`.'), "setLogger", "quorate_log"),
        row("close_on_sigterm", lacks("Handle the signal in your async runtime and call `Client::close`."), "close_on_sigterm", lacks("It is automatic, unless the program handles the signal with `process.on('SIGTERM')`."), lacks("The library installs no signal handlers; the program handles signals.")),
    ],
    "Discovery": [
        row("register", "Client::register Registration::new", "Client.register", "Client.register", "quorate_register"),
        *(
            row(f"register.{name}", f"Registration::{name}", f"Client.register({name})", f"Client.register({node or name})", f"quorate_instance_options_t.{c or name}")
            for name, node, c in (("id", "", ""), ("weight", "", ""), ("zone", "", ""), ("version", "", ""), ("metadata", "", ""), ("status", "", ""), ("ttl", "ttlMs", "ttl_ms"))
        ),
        row("update", "Registered::update", "Registration.update", "Registration.update", "quorate_registration_update"),
        *(
            row(f"update.{name}", f"InstanceUpdate.{name}", f"Registration.update({name})", f"Registration.update({name})", f"quorate_update_t.{name}")
            for name in ("status", "weight", "metadata")
        ),
        row("registration.id", "Registered::id", "Registration.id", "Registration.id", "quorate_registration_id"),
        row("registration.service", "Registered::service", "Registration.service Registration.namespace", "Registration.service Registration.namespace", "quorate_registration_service quorate_registration_namespace"),
        row("registration.address", "Registered::address", "Registration.address", "Registration.address", "quorate_registration_address"),
        row("registration.revision", "Registered::revision", "Registration.revision", "Registration.revision", "quorate_registration_revision"),
        row("registration.evicted", "Registered::evicted", "Registration.evicted", "Registration.evicted", "quorate_registration_evicted"),
        row("wait_evicted", "Registered::eviction", "Registration.wait_evicted Registration.wait_evicted(timeout)", "Registration:evicted", "quorate_registration_notify"),
        row("check", "Registered::check Registered::checks Check::report Check::patience", "Registration.check", "Registration.check", "quorate_registration_check quorate_registration_report"),
        row("check.interval", "Registered::check", "Registration.check(interval)", "Registration.check(intervalMs)", "quorate_registration_check(interval_ms)"),
        row("deregister", "Registered::deregister", "Registration.deregister", "Registration.deregister", "quorate_registration_deregister"),
        row("discover", "Client::discover ServiceHandle::discover", "Client.discover", "Client.discover", "quorate_discover"),
        row("discover.shared", lacks("Views always share their instances."), lacks("Views always share their instances."), "Client.discover(shared)", lacks("A view is a copy that the program frees.")),
        row("discover.timeout", "Client::discover_within", "Client.discover(timeout)", "Client.discover(timeoutMs)", "quorate_discover(timeout_ms)"),
        row("watch_service", "Client::watch_service ServiceWatch::with_views ServiceWatch::try_with_views", "Client.watch_service", "Client.watchService", "quorate_watch_service"),
        row("list_services", "Client::list_services", "Client.list_services", "Client.listServices", "quorate_list_services"),
        row("list_services.namespace", "Client::list_services", "Client.list_services(namespace)", "Client.listServices(namespace)", "quorate_list_services(of_namespace)"),
    ],
    "Picking": [
        row("pick", "Client::pick", "Client.pick", "Client.pick", "quorate_pick"),
        row("pick.hash", "PickOptions.hash PickOptions::sticky", "Client.pick(hash) Service.pick(hash)", "Client.pick(hash) Service.pick(hash)", "quorate_pick_options_t.hash quorate_pick_options_t.has_hash quorate_pick_options_t.sticky"),
        row("pick.exclude", "PickOptions.exclude_ids PickOptions::excluding", "Client.pick(exclude) Service.pick(exclude)", "Client.pick(exclude) Service.pick(exclude)", "quorate_pick_options_t.exclude"),
        *(
            row(f"picked.{name}", f"Pick::{name}", f"Pick.{name}", f"Pick.{name}", f"quorate_pick_{name}")
            for name in ("address", "id", "instance", "state", "why")
        ),
        row("report", "Pick::report", "Pick.report", "Pick.report", "quorate_pick_report"),
        row("report.latency", "Pick::report", "Pick.report(latency)", "Pick.report(latencyMs)", "quorate_pick_report(latency_us)"),
        row("report.retry_after", "Pick::report", "Pick.report(retry_after)", "Pick.report(retryAfterMs)", "quorate_pick_report(retry_after_ms)"),
        row("report_refused", "Pick::report_refused", "Pick.report_refused", "Pick.reportRefused", "quorate_pick_report_refused"),
        row("may_retry", "Client::may_retry", "Client.may_retry", "Client.mayRetry", "quorate_may_retry"),
        row("service", "Client::service", "Client.service", "Client.service", "quorate_service_open"),
        row("service.name", "ServiceHandle::key", "Service.name", "Service.name", "quorate_client_zone"),
        row("service.view", "ServiceHandle::view", "Service.view", "Service.view", "quorate_service_view"),
        row("service.pick", "ServiceHandle::pick", "Service.pick", "Service.pick", "quorate_service_pick"),
        row("service.may_retry", "ServiceHandle::may_retry", "Service.may_retry", "Service.mayRetry", "quorate_service_may_retry"),
    ],
    "Traffic policies": [
        row("caller", "Client::caller", "Client.caller", "Client.caller", "quorate_client_caller"),
        row("zone", "Client::zone", "Client.zone", "Client.zone", lacks("The handle has no accessor; keep the value that you passed in.")),
        row("policy", "Client::policy ServicePolicy::revision ServicePolicy::json", "Client.policy", "Client.policy", "quorate_policy"),
        row("pick_call", "Client::pick_call ServiceHandle::pick_call Call::new", "Client.pick Service.pick", "Client.pick Service.pick", "quorate_pick_call quorate_service_pick_call"),
        *(
            row(f"pick_call.{name}", f"Call::{name}", each("Client Service", f".pick({name})"), each("Client Service", f".pick({name})"), f"quorate_call_t.{name}")
            for name in ("method", "path", "labels", "headers", "baggage")
        ),
        *(
            row(f"picked.{name}", f"Pick::{name}", f"Pick.{name}", f"Pick.{node or name}", f"quorate_pick_{c or name}")
            for name, node, c in (("route", "", ""), ("subset", "", ""), ("lane", "", ""), ("fallback", "", ""), ("timeout", "timeoutMs", "timeout_ms"), ("try_timeout", "tryTimeoutMs", "try_timeout_ms"), ("attempts", "", ""), ("retry_on", "retryOn", ""))
        ),
        row("picked.may_retry", "Pick::may_retry", "Pick.may_retry", "Pick.mayRetry", "quorate_pick_may_retry"),
        row("picked.should_retry", "Pick::rules", IN_ADAPTERS, IN_ADAPTERS, "quorate_pick_should_retry"),
        row("admit", "Client::admit", "Client.admit", "Client.admit", "quorate_admit_or_refuse"),
        *(
            row(f"admit.{name}", f"Call::{name}", f"Client.admit({name})", f"Client.admit({name})", f"quorate_call_t.{name}")
            for name in ("caller", "verified", "method", "path", "labels", "headers")
        ),
        row("admit.retry_after", "Refusal::retry_after", lacks("It is `retry_after` of the `ResourceExhaustedError`."), lacks("It is `retryAfterMs` of the `ResourceExhaustedError`."), "quorate_admit_or_refuse(retry_after_ms)"),
        row("admit.refused", "Refusal::refused", REFUSED_IN_ERROR, REFUSED_IN_ERROR, "quorate_admit_or_refuse(refused)"),
        row("admission.audited", "Admission::audited", "Admission.audited", "Admission.audited", "quorate_admission_audited"),
        row("release", "Admission::release", "Admission.release", "Admission.release", "quorate_admission_free"),
        row("certificate_caller", "caller_of_certificate caller_of_certificate_der", IN_ADAPTERS, IN_ADAPTERS, "quorate_certificate_caller"),
        row("lane_of", "baggage::lane", "lane_of", "laneOf", "quorate_baggage_lane"),
        row("with_lane", "baggage::with_lane", "with_lane", "withLane", "quorate_baggage_with_lane"),
        row("call_context", lacks("It is `adapters::CallContext`, which comes with the adapters."), "call_context current_baggage current_lane", "callContext currentBaggage currentLane", lacks("Pass the baggage to the pick, or to `quorate_curl_t`.", gap="an implicit call context")),
    ],
    "Locks, elections, leases": [
        row("lock", "Client::lock LockRequest::acquire", "Client.lock Lock.acquire", "Client.lock", "quorate_lock"),
        row("lock.ttl", "LockRequest::ttl", "Client.lock(ttl)", "Client.lock(ttlMs)", "quorate_hold_options_t.ttl_ms"),
        row("lock.timeout", "LockRequest::timeout", "Client.lock(timeout)", "Client.lock(timeoutMs)", "quorate_lock(timeout_ms)"),
        row("lock.shared", "LockRequest::shared", "Client.lock(shared)", "Client.lock(shared)", "quorate_lock_shared"),
        row("try_lock", "LockRequest::try_acquire", "Client.try_lock", "Client.tryLock", "quorate_try_lock"),
        row("try_lock.ttl", "LockRequest::ttl", "Client.try_lock(ttl)", "Client.tryLock(ttlMs)", "quorate_hold_options_t.ttl_ms"),
        row("try_lock.shared", "LockRequest::shared", "Client.try_lock(shared)", "Client.tryLock(shared)", "quorate_try_lock_shared"),
        row("semaphore", "Client::semaphore", "Client.semaphore", "Client.semaphore", "quorate_semaphore quorate_try_semaphore"),
        *timed("semaphore", "LockRequest", "Client.semaphore", "Client.semaphore", "Client.semaphore", "quorate_semaphore"),
        *(
            row(f"guard.{name}", f"LockGuard::{name}", f"LockGuard.{name}", f"LockGuard.{node}", f"quorate_lock_{name}")
            for name, node in (("name", "name"), ("key", "key"), ("token", "token"), ("is_lost", "isLost"))
        ),
        row("guard.lost", "LockGuard::lost", "LockGuard.lost LostSignal.is_set LostSignal.wait LostSignal.wait(timeout)", "LockGuard:lost LockGuard.signal LockGuard.waitLost LockGuard.waitLost(timeoutMs)", "quorate_lock_wait_lost quorate_lock_notify"),
        *fenced("guard", "LockGuard", "quorate_lock"),
        row("unlock", "LockGuard::unlock", "LockGuard.unlock", "LockGuard.unlock", "quorate_lock_unlock"),
        row("limits", "HoldLimits::new " + each("LockRequest Election Queue Once Schedule Partitions", "::limits"), each("Client.lock Client.try_lock Client.semaphore Client.election Client.queue Client.once Client.run_once Client.schedule Client.partitions", "(limits)"), each("Client.lock Client.tryLock Client.withLock Client.semaphore Client.election Client.queue Client.once Client.runOnce Client.schedule Client.partitions", "(limits)"), "quorate_lock(options) quorate_work_queue_open(options) quorate_run_schedule(options) quorate_partitions_open(options)"),
        row("limits.max_hold", "HoldLimits::max_hold", lacks("It is the field `max_hold` of `HoldLimits`."), lacks("It is the property `maxHoldMs` of `limits`."), each(C_LIMITS, ".max_hold_ms")),
        row("limits.check", "HoldLimits::check", lacks("It is the fields `healthy` and `interval` of `HoldLimits`."), lacks("It is the properties `healthy` and `intervalMs` of `limits`."), "quorate_hold_check_open quorate_hold_check_report " + each(C_LIMITS, ".check")),
        row("election", "Client::election", "Client.election", "Client.election", lacks("There is no election handle: each operation takes the election's name.")),
        row("run_as_leader", "Election::run", *["Election.run Election.run(value)"] * 2, "quorate_run_as_leader"),
        row("run_as_leader.cancel", "Election::cancel", "Election.cancel", "Election.run(signal)", "quorate_run_as_leader(cancel)"),
        row("campaign", "Election::campaign", "Election.campaign", "Election.campaign", "quorate_campaign"),
        row("campaign.ttl", "Election::ttl", "Client.election(ttl)", "Client.election(ttlMs)", "quorate_hold_options_t.ttl_ms"),
        row("campaign.timeout", "Election::timeout", "Election.campaign(timeout)", "Election.campaign(timeoutMs)", "quorate_campaign(timeout_ms)"),
        row("leader", "Election::leader", "Election.leader", "Election.leader", "quorate_leader"),
        row("observe", "Election::observe", "Election.observe", "Election.observe", "quorate_observe"),
        *(
            row(f"leadership.{name}", f"Leadership::{name}", f"Leadership.{name}", f"Leadership.{node}", f"quorate_leadership_{name}")
            for name, node in (("name", "name"), ("key", "key"), ("token", "token"), ("is_lost", "isLost"))
        ),
        row("leadership.lost", "Leadership::lost", "Leadership.lost", "Leadership:lost Leadership.signal Leadership.waitLost Leadership.waitLost(timeoutMs)", "quorate_leadership_wait_lost quorate_leadership_notify"),
        *fenced("leadership", "Leadership", "quorate_leadership"),
        row(
            "leadership.register",
            "Leadership::register",
            "Leadership.register " + " ".join(f"Leadership.register({name})" for name in (*INSTANCE, "ttl")),
            "Leadership.register " + " ".join(f"Leadership.register({name})" for name in (*INSTANCE, "ttlMs")),
            "quorate_leadership_register",
        ),
        row("proclaim", "Leadership::proclaim", "Leadership.proclaim", "Leadership.proclaim", "quorate_leadership_proclaim"),
        row("resign", "Leadership::resign", "Leadership.resign", "Leadership.resign", "quorate_leadership_resign"),
        row("lease", "Client::lease", "Client.lease", "Client.lease", "quorate_lease"),
        row("lease.id", "Lease::id", "Lease.id", "Lease.id", "quorate_lease_id"),
        row("lease.ttl", "Lease::ttl", "Lease.ttl", "Lease.ttlMs", "quorate_lease_ttl_ms"),
        row("lease.is_lost", "Lease::is_lost", "Lease.is_lost", "Lease.isLost", "quorate_lease_is_lost"),
        row("lease.lost", "Lease::lost", "Lease.lost", "Lease:lost Lease.signal Lease.waitLost Lease.waitLost(timeoutMs)", "quorate_lease_wait_lost quorate_lease_notify"),
        row("lease_time_to_live", "Client::lease_time_to_live", "Client.lease_time_to_live Lease.time_to_live", "Client.leaseTimeToLive Lease.timeToLive", "quorate_lease_time_to_live"),
        row("revoke", "Lease::revoke", "Lease.revoke", "Lease.revoke", "quorate_lease_revoke"),
    ],
    "Queues": [
        row("queue", "Client::queue", "Client.queue", "Client.queue", "quorate_work_queue_open"),
        row("queue.name", "Queue::name", "Queue.name", "Queue.name", "quorate_work_queue_name"),
        row("queue.ttl", "Queue::ttl", "Client.queue(ttl)", "Client.queue(ttlMs)", "quorate_work_queue_options_t.ttl_ms"),
        *(
            row(f"queue.{name}", f"Queue::{name}", f"Client.queue({name})", f"Client.queue({camel(name)})", f"quorate_work_queue_options_t.{name}")
            for name in ("priority", "max_deliveries", "opens_at_size", "opens_on_item", "opens_on_release")
        ),
        row("enqueue", "Queue::put Queue::put_with", "Queue.put", "Queue.put", "quorate_work_queue_put"),
        *(
            row(f"enqueue.{name}", f"ItemOptions::{name}", f"Queue.put({name})", f"Queue.put({camel(name)})", f"quorate_work_item_options_t.{name}")
            for name in ("priority", "name", "idempotency_key")
        ),
        row("enqueue.delay", "ItemOptions::delay", "Queue.put(delay)", "Queue.put(delayMs)", "quorate_work_item_options_t.delay_ms"),
        row("enqueue.traceparent", "ItemOptions::traceparent", IN_CONTEXT, IN_CONTEXT, "quorate_work_item_options_t.traceparent"),
        row("enqueue_all", "Queue::put_all", "Queue.put_all", "Queue.putAll", "quorate_work_queue_put_all"),
        row("claim", "Queue::claim", "Queue.claim", "Queue.claim", "quorate_work_queue_claim"),
        row("claim.timeout", "Queue::claim", "Queue.claim(timeout)", "Queue.claim(timeoutMs)", "quorate_work_queue_claim(timeout_ms)"),
        *(
            row(f"claim.{name}", f"Claim::{name}", f"Claim.{name}", f"Claim.{name}", "quorate_work_queue_claim(item)")
            for name in ("value", "name", "priority", "deliveries")
        ),
        row("claim.last_error", "Claim::last_error", "Claim.last_error", "Claim.lastError", "quorate_work_queue_claim(item)"),
        *(row(f"claim.{name}", f"Claim::{name}", f"Claim.{name}", f"Claim.{name}", "quorate_work_queue_claim(item)") for name in ("id", "traceparent")),
        row("ack", "Claim::ack", "Claim.ack", "Claim.ack", "quorate_claim_ack"),
        row("release_claim", "Claim::release Claim::release_with", "Claim.release", "Claim.release", "quorate_claim_release quorate_lock_unlock"),
        row("release_claim.delay", "ReleaseOptions::delay", "Claim.release(delay)", "Claim.release(delayMs)", "quorate_claim_release(delay_ms)"),
        row("release_claim.error", "ReleaseOptions::error", "Claim.release(error)", "Claim.release(error)", "quorate_claim_release(last_error)"),
        *(row(f"{name}_claim", f"Claim::{name}", f"Claim.{name}", f"Claim.{name}", f"quorate_claim_{name}") for name in ("reject", "postpone")),
        row("run_queue", "Queue::run", "Queue.run", "Queue.run", "quorate_work_queue_run"),
        row("run_queue.concurrency", "Queue::concurrency", "Queue.run(concurrency)", "Queue.run(concurrency)", "quorate_work_run_options_t.concurrency"),
        *(
            row(f"run_queue.{name}", f"Queue::{name}", f"Queue.run({name})", f"Queue.run({camel(name)}Ms)", f"quorate_work_run_options_t.{name}_ms")
            for name in ("retry_delay", "max_retry_delay")
        ),
        row("run_queue.stop", "Queue::stop", "Queue.stop", "Queue.run(signal)", "quorate_work_queue_run(cancel)"),
        row("release_queue", "Queue::release", "Queue.release", "Queue.release", "quorate_work_queue_release"),
        row("queue_status", "Queue::status", "Queue.status", "Queue.status", "quorate_work_queue_status"),
        row("list_queues", "Client::queues", "Client.queues", "Client.queues", "quorate_work_queues"),
        row("list_queues.prefix", "Client::queues", "Client.queues(prefix)", "Client.queues(prefix)", "quorate_work_queues(prefix)"),
        row("queue_items", "Queue::items", "Queue.items", "Queue.items", "quorate_work_queue_items"),
        *(row(f"queue_items.{name}", "Queue::items", f"Queue.items({name})", f"Queue.items({name})", f"quorate_work_queue_items({name})") for name in ("state", "limit")),
        *(row(f"{name}_item", f"Queue::{name}", f"Queue.{name}", f"Queue.{name}", f"quorate_work_queue_{name}") for name in ("retry", "remove")),
        *(row(f"{name}_queue", f"Queue::{name}", f"Queue.{name}", f"Queue.{name}", f"quorate_work_queue_{name}") for name in ("pause", "resume")),
        row("dead_letters", "Queue::dead_letters", "Queue.dead_letters", "Queue.deadLetters", "quorate_work_queue_dead_letters"),
        row("dead_letters.limit", "Queue::dead_letters", "Queue.dead_letters(limit)", "Queue.deadLetters(limit)", "quorate_work_queue_dead_letters(limit)"),
        row("requeue_dead_letters", "Queue::requeue_dead_letters", "Queue.requeue_dead_letters", "Queue.requeueDeadLetters", "quorate_work_queue_requeue_dead_letters"),
        row("purge_queue", "Queue::purge", "Queue.purge", "Queue.purge", "quorate_work_queue_purge"),
        row("reset_queue", "Queue::reset", "Queue.reset", "Queue.reset", "quorate_work_queue_reset"),
    ],
    "Barriers": [
        row("barrier", "Client::barrier Barrier::name", "Client.barrier Barrier.name", "Client.barrier Barrier.name", NO_HANDLE),
        *(
            row(f"{name}_barrier", f"Barrier::{name}", f"Barrier.{name}", f"Barrier.{name}", f"quorate_barrier_{name}")
            for name in ("set", "remove", "hold")
        ),
        row("hold_barrier.ttl", "Barrier::hold", "Barrier.hold(ttl)", "Barrier.hold(ttlMs)", "quorate_hold_options_t.ttl_ms"),
        row("wait_barrier", "Barrier::wait", "Barrier.wait", "Barrier.wait", "quorate_barrier_wait"),
        row("wait_barrier.timeout", "Barrier::wait", "Barrier.wait(timeout)", "Barrier.wait(timeoutMs)", "quorate_barrier_wait(timeout_ms)"),
        row("double_barrier", "Client::double_barrier", "Client.double_barrier DoubleBarrier.name", "Client.doubleBarrier DoubleBarrier.name", NO_HANDLE),
        row("enter", "DoubleBarrier::enter", "DoubleBarrier.enter", "DoubleBarrier.enter", "quorate_double_barrier_enter"),
        *timed("enter", "DoubleBarrier", "Client.double_barrier", "Client.doubleBarrier", "DoubleBarrier.enter", "quorate_double_barrier_enter"),
        row("leave", "Participant::leave", "Participant.leave", "Participant.leave", "quorate_double_barrier_leave"),
        row("leave.timeout", "Participant::leave", "Participant.leave(timeout)", "Participant.leave(timeoutMs)", "quorate_double_barrier_leave(timeout_ms)"),
        row("leave_without_waiting", lacks("Drop the participant."), "Participant.release", "Participant.release", "quorate_lock_unlock"),
    ],
    "Run once": [
        row("once", "Client::once", "Client.once Once.name", "Client.once Once.name", NO_HANDLE),
        row("acquire_run", "Once::acquire", "Once.acquire", "Once.acquire", "quorate_once_acquire"),
        *timed("acquire_run", "Once", "Client.once", "Client.once", "Once.acquire", "quorate_once_acquire"),
        row("done", "Run::done", "Run.done", "Run.done", "quorate_once_done"),
        row("release_run", "Run::release", "Run.release", "Run.release", "quorate_lock_unlock"),
        row("run_once", "Client::run_once Once::run", "Client.run_once Once.run", "Client.runOnce Once.run", "quorate_run_once"),
        row("run_once.ttl", "Once::ttl", "Client.run_once(ttl)", "Client.runOnce(ttlMs)", "quorate_hold_options_t.ttl_ms"),
        row("run_once.timeout", "Once::timeout", "Client.run_once(timeout)", "Client.runOnce(timeoutMs) Once.run(timeoutMs)", "quorate_run_once(timeout_ms)"),
    ],
    "Schedules": [
        row("schedule", "Client::schedule", *["Client.schedule Schedule.name"] * 2, NO_HANDLE),
        *(
            row(f"schedule.{name}", f"Schedule::{name}", f"Client.schedule({name})", f"Client.schedule({camel(name + unit)})", f"quorate_schedule_options_t.{name}{unit}")
            for name, unit in (("zone", ""), ("grace", "_ms"), ("overlap", ""), ("ttl", "_ms"))
        ),
        row("run_schedule", "Schedule::run", "Schedule.run", "Schedule.run", "quorate_run_schedule"),
        row("run_schedule.scheduled", "ScheduledRun::scheduled", *["ScheduledRun.scheduled"] * 2, lacks("It is the job's parameter `scheduled_ms`.")),
        row("run_schedule.stop", "Schedule::stop", "Schedule.stop", "Schedule.run(signal)", "quorate_run_schedule(cancel)"),
    ],
    "Partitions": [
        row("partitions", "Client::partitions", *["Client.partitions Partitions.name"] * 2, "quorate_partitions_open"),
        *(
            row(f"partitions.{name}", f"Partitions::{name}", f"Client.partitions({name})", f"Client.partitions({camel(name + unit)})", f"quorate_partitions_options_t.{name}{unit}")
            for name, unit in (("count", ""), ("ttl", "_ms"), ("weight", ""), ("worker", ""), ("grace", "_ms"), ("handover_timeout", "_ms"))
        ),
        row(
            "partitions.register",
            "Partitions::register",
            *("Partitions.register " + " ".join(f"Partitions.register({name})" for name in (*INSTANCE, ttl)) for ttl in ("ttl", "ttlMs")),
            "quorate_partitions_options_t.service quorate_partitions_options_t.address quorate_partitions_options_t.instance",
        ),
        row("run_partitions", "Partitions::run", "Partitions.run", "Partitions.run", "quorate_partitions_run"),
        row("run_partitions.stop", "Partitions::stop", "Partitions.stop", "Partitions.stop Partitions.run(signal)", "quorate_partitions_run(cancel)"),
        *(row(f"{name}_partitions", f"Partitions::{name}", *[f"Partitions.{name}"] * 2, f"quorate_partitions_{name}") for name in ("add", "remove")),
        row("partition_of", "Partitions::partition_of", "Partitions.partition_of", "Partitions.partitionOf", "quorate_partition_of"),
        row("partition.name", "LockGuard::name", "Partition.name", "Partition.name", "quorate_partition_name"),
        *(row(f"partition.{name}", f"Partition::{name}", *[f"Partition.{name}"] * 2, f"quorate_partition_{name}") for name in ("index", "checkpoint", "save")),
        row("partition.stopping", "Partition::is_stopping", "Partition.stopping", "Partition.stopping", "quorate_partition_is_stopping"),
        row("partition.wait_stopping", "Partition::stopping", "Partition.wait_stopping Partition.wait_stopping(timeout)", "Partition.waitStopping Partition.waitStopping(timeoutMs) Partition.stopSignal", "quorate_partition_wait_stopping"),
    ],
    "Live configuration": [
        row("config", "Client::config ConfigRequest::open", "Client.config", "Client.config", "quorate_config_open"),
        row("config.document", "ConfigRequest::document", "Client.config(document)", "Client.config(document)", "quorate_config_options_t.document"),
        row("config.json", "ConfigRequest::json", "Client.config(json)", "Client.config(json)", "quorate_config_options_t.json"),
        row("config.validator", "ConfigRequest::validator", "Client.config(validator)", "Client.config(validator)", "quorate_config_options_t.validator quorate_config_options_t.user_data"),
        row("config.timeout", "ConfigRequest::timeout", "Client.config(timeout)", "Client.config(timeoutMs)", "quorate_config_open(timeout_ms)"),
        *(
            row(f"config.{name}", f"Config::{name}", f"Config.{name}", f"Config.{name}", f"quorate_config_{c}")
            for name, c in (("prefix", "prefix"), ("freshness", "status"), ("rejection", "status"))
        ),
        row("config_get", "Config::get", "Config.get Config.get(default)", "Config.get", "quorate_config_get"),
        row("config_snapshot", "Config::snapshot", "Config.snapshot", "Config.snapshot", "quorate_config_snapshot"),
        row("config_snapshot.revision", "ConfigSnapshot::revision", "ConfigSnapshot.revision", "ConfigSnapshot.revision", "quorate_config_snapshot"),
        row("config_snapshot.get", "ConfigSnapshot::get", IS_DICT, "ConfigSnapshot.get", "quorate_config_snapshot_get"),
        row("config_snapshot.values", "ConfigSnapshot::iter ConfigSnapshot::len ConfigSnapshot::is_empty", IS_DICT, "ConfigSnapshot.keys ConfigSnapshot.has ConfigSnapshot.size", "quorate_config_snapshot"),
        row("watch_config", "Config::changes ConfigChanges::next", "Config.changes", "Config.changes", "quorate_config_watch"),
        row("close_config", "Config::close", "Config.close", "Config.close", "quorate_config_close"),
    ],
    "Keys": [
        row("put", "Client::put Client::put_with", "Client.put", "Client.put", "quorate_put"),
        row("put.lease", "PutOptions::lease", "Client.put(lease) Op.put(lease)", "Client.put(lease) Op.put(lease)", "quorate_put_options_t.lease"),
        row("put.previous", "PutOptions::previous", "Client.put(previous) Op.put(previous)", "Client.put(previous) Op.put(previous)", "quorate_put_options_t.previous"),
        row("get", "Client::get", "Client.get", "Client.get", "quorate_get"),
        row("get.revision", "RangeOptions::key RangeOptions::revision", "Client.get(revision)", "Client.get(revision)", "quorate_get(revision)"),
        row("get.serializable", "RangeOptions::key RangeOptions::serializable", "Client.get(serializable)", "Client.get(serializable)", "quorate_get(serializable)"),
        row("range", "Client::range", "Client.range", "Client.range", "quorate_range"),
        ranges("prefix", "RangeOptions::prefix RangeOptions::select", "prefix", "quorate_range_options_t.prefix"),
        ranges("start", "RangeOptions::from RangeOptions::between", "start", "quorate_range_options_t.start"),
        ranges("end", "RangeOptions::between", "end", "quorate_range_options_t.end"),
        ranges("limit", "RangeOptions::limit", "limit", "quorate_range_options_t.limit"),
        ranges("revision", "RangeOptions::revision", "revision", "quorate_range_options_t.revision"),
        ranges("sort", "RangeOptions::sort", "sort", "quorate_range_options_t.sort"),
        ranges("descending", "RangeOptions::sort", "descending", "quorate_range_options_t.descending"),
        ranges("keys_only", "RangeOptions::keys_only", "keysOnly", "quorate_range_options_t.keys_only"),
        ranges("count_only", "RangeOptions::count_only", "countOnly", "quorate_range_options_t.count_only"),
        ranges("serializable", "RangeOptions::serializable", "serializable", "quorate_range_options_t.serializable"),
        ranges("max_create_revision", "RangeOptions::max_create_revision", "maxCreateRevision", "quorate_range_options_t.max_create_revision"),
        row("delete", "Client::delete", "Client.delete", "Client.delete", "quorate_delete"),
        row("delete.prefix", "Client::delete_prefix", "Client.delete(prefix)", "Client.delete(prefix)", "quorate_delete(prefix)"),
        row("compact", "Client::compact", "Client.compact", "Client.compact", "quorate_compact"),
        row("watch", "Client::watch", "Client.watch", "Client.watch", "quorate_watch"),
        row("watch.prefix", "WatchOptions::prefix", "Client.watch(prefix)", "Client.watch(prefix)", "quorate_watch_options_t.prefix"),
        row("watch.start_revision", "WatchOptions::start_revision", "Client.watch(start_revision)", "Client.watch(startRevision)", "quorate_watch_options_t.start_revision"),
        row("watch.previous", "WatchOptions::previous", "Client.watch(previous)", "Client.watch(previous)", "quorate_watch_options_t.previous"),
        row("stream.close", lacks("Drop the stream to close it."), "Stream.close", "Stream.close", "quorate_watch_free"),
    ],
    "Transactions": [
        row("txn", "Client::txn Txn::new", "Client.txn", "Client.txn", "quorate_txn_open quorate_txn_commit"),
        row("txn.when", "Txn::when", "Client.txn(when) Op.txn(when)", "Client.txn(when) Op.txn(when)", "quorate_txn_when_exists quorate_txn_when_value quorate_txn_when_number"),
        row("txn.then", "Txn::then", "Client.txn(then) Op.txn(then)", "Client.txn(then) Op.txn(then)", "quorate_txn_put(branch)"),
        row("txn.otherwise", "Txn::otherwise", "Client.txn(otherwise) Op.txn(otherwise)", "Client.txn(otherwise) Op.txn(otherwise)", "quorate_txn_put(branch)"),
        row("compare.exists", "Compare::exists", "Compare.exists", "Compare.exists", "quorate_txn_when_exists"),
        row("compare.missing", "Compare::missing", "Compare.missing", "Compare.missing", "quorate_txn_when_exists(missing)"),
        row("compare.value", "Compare::value", "Compare.value", "Compare.value", "quorate_txn_when_value"),
        *(
            row(f"compare.{name}", f"Compare::{name}", f"Compare.{name}", f"Compare.{node}", "quorate_txn_when_number(target)")
            for name, node in (("version", "version"), ("create_revision", "createRevision"), ("mod_revision", "modRevision"), ("lease", "lease"))
        ),
        row("compare.prefix", "Compare::prefix", "Compare.prefix", "Compare.prefix", "quorate_txn_when_value(prefix) quorate_txn_when_number(prefix)"),
        row("op.put", "Op::put Op::put_with", "Op.put", "Op.put", "quorate_txn_put"),
        row("op.get", "Op::get", "Op.get", "Op.get", "quorate_txn_get"),
        row("op.range", "Op::range", "Op.range", "Op.range", "quorate_txn_range"),
        row("op.delete", "Op::delete", "Op.delete", "Op.delete", "quorate_txn_delete"),
        row("op.delete.prefix", "Op::delete_prefix", "Op.delete(prefix)", "Op.delete(prefix)", "quorate_txn_delete(prefix)"),
        row("op.txn", "Op::txn", "Op.txn", "Op.txn", "quorate_txn_nested"),
    ],
}

#: What a language has beside the list, by a pattern of its names, and why the others do not.
BESIDE: dict[str, dict[str, str]] = {
    "Rust": {
        "Client::ended": "Waits for the client's background work to end. The other SDKs wait at process exit.",
        "Registered::warning": "Why the published address may not be callable. The other SDKs issue a warning or log it.",
        "Registration::quiet": "Does not log that warning.",
        "Registered::is_active": "Whether the instance is not evicted and its client is open.",
        "KeyWatch::*": "The compaction revision that ended a watch. In the other SDKs, it is in the error message.",
        "Op::into_range": "For bindings that represent a range as an operation.",
        "*Options::new": "Default options.",
        "Client::try_admit": "`admit` without waiting; it gives `None` until the policy is known.",
        "Client::policy_known": "Waits until `try_admit` can decide.",
        "Refusal::*": "The error of a rejected call. The other SDKs raise or return it.",
        "Pick::facts": "The policy's decision as one shared value.",
        "Call::get_*": "Reads a call's description back.",
        "Call::label": "Reads one of a call's labels.",
        "Call::header": "Reads one of a call's headers.",
        "Call::is_verified": "Whether a certificate names a call's caller.",
        "Call::lane": "Reads the lane in a call's baggage.",
        "baggage::merge": "Merges two `baggage` headers. In Python and Node.js, the call context does.",
        "*::fence": "Fenced writes for another task, without the guard. The other SDKs share the guard itself.",
        "Fence::*": "The fenced writes of a guard.",
        "Queue::purge_dead_letters": "Deletes only the items that were set aside, for the command line.",
        "ConfigValue::*": "A configuration value with its key. The other SDKs return the bytes or the decoded value.",
        "ConfigSnapshot::changed_keys": "The keys in which two snapshots differ.",
        "ConnectionState::name": "The state as a string.",
        "CacheState::name": "The state as a string.",
        "ServiceView::instance": "Looks up an instance by id. In the other SDKs, search the view's instance list.",
    },
    "Python": {
        "Lock.name": "The name of a lock that is not acquired yet.",
        "Election.name": "The name that the election was created with.",
        "*(keep)": "With `False`, dropping the last reference releases the result.",
        "Lock.release": "Releases the lock that this object acquired, without its guard.",
    },
    "asyncio": {
        "Lock.name": "The name of a lock that is not acquired yet.",
        "Election.name": "The name that the election was created with.",
        "*(keep)": "With `False`, dropping the last reference releases the result.",
        "Lock.release": "Releases the lock that this object acquired, without its guard.",
        "*(cancel_on_loss)": "Cancels the task when the lock or leadership is lost; a thread cannot be cancelled.",
    },
    "Node.js": {
        "*(signal)": "An `AbortSignal` cancels any call that waits.",
        "Lease.toJSON": "For `JSON.stringify`, which rejects a `bigint`.",
        "Client.withLock*": "Runs a function under a lock, like Python's context manager.",
        "Stream.return": "Part of JavaScript's async iterator protocol.",
        "Stream:*": "Events, as an alternative to iteration.",
        "Queue.process*": "Acknowledges when its callback returns and releases when it throws, like Python's context manager.",
        "Queue.claims": "An async iterator of claims.",
        **dict.fromkeys(("ScheduledRun.done", "ScheduledRun.release"), "Ends the run before its job returns, as for a `Run`."),
        "Partition.release": "Gives the partition up before its job returns, as for a `Run`.",
        "Pick.run": "Reports the outcome automatically, like Python's context manager.",
        "Election.name": "The name that the election was created with.",
    },
    "C": {
        "*_free": "Frees a handle or a result.",
        "*_init": "Sets a struct's defaults and its `struct_size`.",
        "*_t.struct_size": "Lets older programs run with newer libraries.",
        "*_t.*_count": "The length of an array.",
        "*_t.*_size": "The length of a byte string.",
        "quorate_update_t.set_metadata": "Marks `metadata` as set, because C has no optional values.",
        "quorate_metrics_t.*": "A struct that the caller provides, with the same counters as in the other SDKs.",
        "quorate_queue_*": "An event queue, in place of iterators and callbacks.",
        "quorate_operation_*": "Makes a call non-blocking, in place of futures and promises.",
        "*_release_at_close": "Lets a close release a guard whose workers the library cannot know.",
        "quorate_lock_set_scoped": "Keeps a guard renewed until its work ends, as the other SDKs' blocks do.",
        "*_abandon": "Frees a guard and leaves it to expire, for bindings with a garbage collector.",
        "quorate_job_set_error": "Gives a job's failure a text. In the other SDKs, the job's error carries it.",
        "quorate_ticket_*": "Picks as numbers, for bindings to other languages.",
        "quorate_attempts_*": "The attempts of one request, for `quorate_curl.h` and the adapters of bindings to other languages.",
        "quorate_client_note_exit_code": "An exit handler in C cannot see the exit code.",
        "quorate_serving_*": "Registers a server and drains it, as the other SDKs' integrations do.",
        "quorate_provider_*": "Reads, rejects and counts requests, for middleware, which the other SDKs include.",
        **dict.fromkeys(
            ("quorate_pick_should_retry_or", "quorate_pick_attempt_timeout_ms", "quorate_http_outcome", "quorate_grpc_status_outcome", "quorate_baggage_merge", "quorate_service_*_host"),
            "For HTTP and gRPC adapters, which the other SDKs include.",
        ),
        **dict.fromkeys(
            ("quorate_config_start", "quorate_config_next_candidate", "quorate_config_decide", "quorate_config_saved"),
            "Validates a configuration without a callback, for event loops.",
        ),
        "quorate_code_name": "The name of an error code. In the other SDKs, the error carries it.",
        "quorate_version": "The library version. In the other SDKs, the package carries it.",
    },
    **java_and_go.BESIDE,
}
