"""The names in Java and in Go of each row of `operations.py`. Kotlin's follow from Java's by a rule."""

from spelling import Lacks, camel, each

Names = dict[str, tuple[str | Lacks, str | Lacks]]

DEADLINE = Lacks("The deadline of the call's `context.Context` is its timeout.")
CANCEL = Lacks("Cancel the context.")
INITIALISMS = {"id": "ID", "ttl": "TTL", "tls": "TLS", "ca": "CA", "json": "JSON"}


def members(row: str, java: str, go: str, names: str) -> Names:
    """Rows whose names follow the languages' conventions. Each pattern has `{}` for the name."""

    def exported(name: str) -> str:
        return "".join(INITIALISMS.get(word, word.capitalize()) for word in name.split("_"))

    return {row.format(name): (java.format(camel(name)), go.format(exported(name))) for name in names.split()}


def guard(row: str, java: str, go: str) -> Names:
    return {
        f"{row}.name": (f"{java}.name", f"{go}.Name"),
        **members(row + ".{}", "Guard.{}", go + ".{}", "key token put"),
        f"{row}.is_lost": ("Holding.isLost", f"{go}.IsLost"),
        f"{row}.lost": ("Holding.waitLost Holding.waitLost(timeout)", f"{go}.Lost {go}.Context"),
        f"{row}.txn": ("Guard.execute", f"{go}.Txn"),
    }


def timed(row: str, java: str, go_options: str = "HoldOptions") -> Names:
    return {f"{row}.ttl": (f"{java}.ttl", f"{go_options}.TTL"), f"{row}.timeout": (f"{java}.timeout", DEADLINE)}


CLIENT: Names = {
    "next_event": ("EventStream.next EventStream.next(timeout)", "Stream.Next"),
    "open": ("QuorateClient.open QuorateClient.builder ClientBuilder.build", "Open"),
    "open.servers": ("ClientBuilder.endpoints", "Options.Endpoints"),
    "open.selectors": ("ClientBuilder.selector", "Options.Selectors"),
    **members(
        "open.{}",
        "ClientBuilder.{}",
        "Options.{}",
        "namespace cache_dir request_timeout connect_timeout algorithm balancer client_name static_instances majority "
        "tls_ca tls_cert tls_key tls_server_name credentials user password password_file token backup_endpoints "
        "backup_credentials caller zone ignore_policies admit_without_policy",
    ),
    **members(
        "{}",
        "QuorateClient.{}",
        "Client.{}",
        "connected metrics server_status register discover watch_service list_services pick may_retry service caller "
        "zone policy admit election lease queue barrier double_barrier once put get range delete compact watch "
        "connection_state",
    ),
    "close": ("QuorateClient.close", "Client.Close Client.Shutdown"),
    "cancel": (Lacks("Interrupt the thread, or cancel the future or the coroutine."), CANCEL),
    "logs": (Lacks("Logs go to the SLF4J loggers below `io.quorate`."), "SetLogger"),
    "close_on_sigterm": ("ClientBuilder.closeOnExit", Lacks("Use `signal.NotifyContext`, and defer `Client.Close`.")),
}

DISCOVERY: Names = {
    **members("register.{}", "RegisterOptions.{}", "InstanceOptions.{}", "id weight zone version metadata status ttl"),
    **members("{}", "Registration.{}", "Registration.{}", "update check deregister"),
    **members("update.{}", "InstanceUpdate.{}", "InstanceUpdate.{}", "status weight metadata"),
    **members("registration.{}", "Registration.{}", "Registration.{}", "id address revision evicted"),
    "registration.service": (
        "Registration.service Registration.namespace",
        "Registration.Service Registration.Namespace",
    ),
    "wait_evicted": ("Registration.waitEvicted Registration.waitEvicted(timeout)", "Registration.WaitEvicted"),
    "check.interval": ("Registration.check(interval)", "Registration.Check"),
    "discover.shared": (Lacks("A view is an immutable copy."), Lacks("A view is a copy that the program owns.")),
    "discover.timeout": ("QuorateClient.discover(timeout)", DEADLINE),
    "list_services.namespace": ("QuorateClient.listServices(namespace)", "Client.ListServices"),
}

PICKING: Names = {
    "pick.hash": ("Call.hash", "PickOptions.Hash PickOptions.Sticky"),
    "pick.exclude": ("Call.exclude", "PickOptions.Exclude"),
    **members(
        "picked.{}",
        "Pick.{}",
        "Pick.{}",
        "address id instance state why route subset lane fallback timeout try_timeout attempts retry_on "
        "may_retry should_retry",
    ),
    "report": ("Pick.report", "Pick.Report Pick.ReportWith"),
    "report_refused": ("Pick.reportRefused", "Pick.ReportRefused"),
    **members("report.{}", "Pick.report({})", "ReportOptions.{}", "latency retry_after"),
    **members("service.{}", "Service.{}", "Service.{}", "name view pick may_retry"),
    "pick_call": ("QuorateClient.pick(call) Service.pick(call)", "Client.Pick Service.Pick"),
    **members("pick_call.{}", "Call.{}", "PickOptions.{}", "method path baggage"),
    "pick_call.labels": ("Call.labels Call.label", "PickOptions.Labels"),
    "pick_call.headers": ("Call.header", "PickOptions.Headers"),
    **members("admit.{}", "Call.{}", "AdmitOptions.{}", "caller verified method path labels"),
    "admit.headers": ("Call.header", "AdmitOptions.Headers"),
    "admit.refused": (Lacks("It is `refused()` of the exception."), Lacks("It is `Refused` of the `*Error`.")),
    "admit.retry_after": (
        Lacks("It is `retryAfter()` of the `ResourceExhaustedException`."),
        Lacks("It is `RetryAfter` of the `*Error`."),
    ),
    "admission.audited": ("Admission.audited", "Admission.Audited"),
    "release": ("Admission.release", "Admission.Release"),
    "certificate_caller": ("Admission.certificateCaller", "CertificateCaller"),
    **members("{}", "Baggage.{}", "{}", "lane_of with_lane"),
    "call_context": (
        "CallContext.current CallContext.attach CallContext.baggage CallContext.lane",
        "ContextWithLane ContextWithBaggage ContextWithLabels LaneFromContext BaggageFromContext",
    ),
}

LOCKS: Names = {
    "lock": ("QuorateClient.lock LockRequest.acquire", "Client.Lock"),
    **timed("lock", "LockRequest", "LockOptions"),
    "lock.shared": ("LockRequest.shared", "LockOptions.Shared"),
    "try_lock": ("LockRequest.tryAcquire", "Client.TryLock"),
    **members("try_lock.{}", "LockRequest.{}", "LockOptions.{}", "ttl shared"),
    "semaphore": ("QuorateClient.semaphore", "Client.Semaphore Client.TrySemaphore"),
    **timed("semaphore", "LockRequest"),
    **guard("guard", "LockGuard", "Lock"),
    "unlock": ("LockGuard.unlock", "Lock.Unlock"),
    **members("{}", "Election.{}", "Election.{}", "campaign leader observe"),
    "run_as_leader": ("Election.runAsLeader Election.runAsLeader(value)", "Election.Run"),
    "run_as_leader.cancel": ("Election.cancel", CANCEL),
    "limits": (
        each("LockRequest Election QueueOptions Once Schedule Partitions", ".limits"),
        each("Lock Hold Queue Schedule Partitions", "Options.Limits"),
    ),
    "limits.max_hold": ("HoldLimits.maxHold", Lacks("It is the field `MaxHold` of `HoldLimits`.")),
    "limits.check": (
        "HoldLimits.check HoldLimits.check(interval)",
        Lacks("It is the fields `Healthy` and `Interval` of `HoldLimits`."),
    ),
    **timed("campaign", "Election"),
    **guard("leadership", "Leadership", "Leadership"),
    "leadership.register": ("Leadership.register", "Leadership.Register"),
    **members("{}", "Leadership.{}", "Leadership.{}", "proclaim resign"),
    **members("lease.{}", "Lease.{}", "Lease.{}", "id ttl"),
    "lease.is_lost": ("Holding.isLost", "Lease.IsLost"),
    "lease.lost": ("Holding.waitLost", "Lease.Lost Lease.Context"),
    "lease_time_to_live": ("QuorateClient.leaseTimeToLive Lease.timeToLive", "Client.LeaseTimeToLive Lease.TimeToLive"),
    "revoke": ("Lease.revoke", "Lease.Revoke"),
}

RECIPES: Names = {
    "queue.name": ("WorkQueue.name", "Queue.Name"),
    **members(
        "queue.{}",
        "QueueOptions.{}",
        "QueueOptions.{}",
        "ttl priority max_deliveries opens_at_size opens_on_item opens_on_release",
    ),
    "enqueue": ("WorkQueue.put", "Queue.Put"),
    **members("enqueue.{}", "ItemOptions.{}", "ItemOptions.{}", "priority name idempotency_key delay"),
    **members("{}", "WorkQueue.{}", "Queue.{}", "claim dead_letters requeue_dead_letters"),
    "claim.timeout": ("WorkQueue.claim(timeout)", DEADLINE),
    **members("claim.{}", "Claim.{}", "Item.{}", "value name priority deliveries last_error id traceparent"),
    "ack": ("Claim.ack", "Claim.Ack"),
    "release_claim": ("Claim.release", "Claim.Release Claim.ReleaseWith"),
    "release_claim.delay": ("ReleaseOptions.delay", "ReleaseOptions.Delay"),
    "release_claim.error": ("ReleaseOptions.error", "ReleaseOptions.Err"),
    "run_queue": ("WorkQueue.runWorker", "Queue.Run"),
    **members("run_queue.{}", "WorkerOptions.{}", "QueueRunOptions.{}", "concurrency retry_delay max_retry_delay"),
    "run_queue.stop": ("WorkQueue.stop", CANCEL),
    **members("{}_queue", "WorkQueue.{}", "Queue.{}", "release purge reset pause resume"),
    "enqueue.traceparent": (Lacks("A put takes the trace of its context."), "ItemOptions.Traceparent"),
    "enqueue_all": ("WorkQueue.putAll", "Queue.PutAll"),
    **members("{}_claim", "Claim.{}", "Claim.{}", "reject postpone"),
    **members("{}_item", "WorkQueue.{}", "Queue.{}", "retry remove"),
    "list_queues": ("QuorateClient.queues", "Client.Queues"),
    "list_queues.prefix": ("QuorateClient.queues(prefix)", "Client.Queues"),
    "queue_items": ("WorkQueue.items", "Queue.Items Item.Age Item.DueIn Item.Holder"),
    "queue_items.state": ("WorkQueue.items(state)", "Queue.Items"),
    "queue_items.limit": ("WorkQueue.items(limit)", "Queue.Items"),
    "queue_status": ("WorkQueue.status", "Queue.Status"),
    "dead_letters.limit": ("WorkQueue.deadLetters(limit)", "Queue.DeadLetters"),
    **members("{}_barrier", "Barrier.{}", "Barrier.{}", "set remove hold"),
    "hold_barrier.ttl": ("Barrier.hold(ttl)", "HoldOptions.TTL"),
    "wait_barrier": ("Barrier.await", "Barrier.Wait"),
    "wait_barrier.timeout": ("Barrier.await(timeout)", DEADLINE),
    "enter": ("DoubleBarrier.enter", "DoubleBarrier.Enter"),
    **timed("enter", "DoubleBarrier"),
    "leave": ("Participant.leave", "Participant.Leave"),
    "leave.timeout": ("Participant.leave(timeout)", DEADLINE),
    "leave_without_waiting": ("Participant.release", "Participant.Release"),
    "acquire_run": ("Once.acquire", "Once.Acquire"),
    **timed("acquire_run", "Once"),
    "done": ("Run.done", "Run.Done"),
    "release_run": ("Run.release", "Run.Release"),
    "run_once": ("Once.run", "Once.Run"),
    **timed("run_once", "Once"),
    **members("{}", "QuorateClient.{}", "Client.{}", "schedule partitions"),
    **members("schedule.{}", "Schedule.{}", "ScheduleOptions.{}", "zone grace overlap ttl"),
    "run_schedule": ("Schedule.run", "Schedule.Run"),
    "run_schedule.scheduled": ("ScheduledRun.scheduled", "ScheduledRun.Scheduled"),
    "run_schedule.stop": ("Schedule.stop", CANCEL),
    **members(
        "partitions.{}", "Partitions.{}", "PartitionsOptions.{}", "count ttl weight worker grace handover_timeout"
    ),
    "partitions.register": (
        "Partitions.register",
        "PartitionsOptions.Service PartitionsOptions.Address PartitionsOptions.Instance",
    ),
    **members("{}_partitions", "Partitions.{}", "Partitions.{}", "run add remove"),
    "run_partitions.stop": ("Partitions.stop", CANCEL),
    "partition_of": ("Partitions.partitionOf", "Partitions.PartitionOf"),
    **members("partition.{}", "Partition.{}", "Partition.{}", "name index checkpoint save"),
    "partition.stopping": ("Partition.isStopping", "Partition.IsStopping"),
    "partition.wait_stopping": (
        "Partition.waitStopping Partition.waitStopping(timeout)",
        "Partition.Stopping Partition.StopContext",
    ),
}

CONFIG: Names = {
    "config": ("QuorateClient.config ConfigRequest.open", "Client.Config"),
    **members("config.{}", "ConfigRequest.{}", "ConfigOptions.{}", "document json validator"),
    "config.timeout": ("ConfigRequest.timeout", DEADLINE),
    **members("config.{}", "Config.{}", "Config.{}", "prefix freshness rejection"),
    "config_get": ("Config.get Config.getString", "Config.Get"),
    "config_snapshot": ("Config.snapshot", "Config.Snapshot"),
    **members("config_snapshot.{}", "ConfigSnapshot.{}", "ConfigSnapshot.{}", "revision"),
    "config_snapshot.get": ("ConfigSnapshot.get ConfigSnapshot.getString", "ConfigSnapshot.Get ConfigSnapshot.Decode"),
    "config_snapshot.values": ("ConfigSnapshot.values", "ConfigSnapshot.All ConfigSnapshot.Len"),
    "watch_config": ("Config.changes", "Config.Changes"),
    "close_config": ("Config.close", "Config.Close"),
}

KEYS: Names = {
    **members("put.{}", "Op.Put.{}", "PutOptions.{}", "lease previous"),
    **members("get.{}", "Op.Get.{}", "GetOptions.{}", "revision serializable"),
    "range.prefix": ("Op.range(prefix)", "RangeOptions.Prefix"),
    **members(
        "range.{}",
        "Op.Range.{}",
        "RangeOptions.{}",
        "start end limit revision sort descending keys_only count_only serializable max_create_revision",
    ),
    "delete.prefix": ("Op.Delete.prefix", "Client.DeletePrefix"),
    **members("watch.{}", "WatchOptions.{}", "WatchOptions.{}", "prefix start_revision previous"),
    "stream.close": ("EventStream.close", "Stream.Close"),
    "txn": ("QuorateClient.execute Op.txn", "Client.Txn"),
    **members("txn.{}", "Op.Txn.{}", "Txn.{}", "when then otherwise"),
    **members("compare.{}", "Compare.{}", "{}", "exists missing"),
    **members("compare.{}", "Compare.{}", "Compare{}", "value version create_revision mod_revision lease"),
    "compare.prefix": ("Compare.prefix", "Compare.Prefix"),
    **members("op.{}", "Op.{}", "Op{}", "put get range delete txn"),
    "op.delete.prefix": ("Op.Delete.prefix", "OpDeletePrefix"),
}

NAMES = CLIENT | DISCOVERY | PICKING | LOCKS | RECIPES | CONFIG | KEYS

#: As `BESIDE` in `operations.py`.
BESIDE = {
    "Java": {
        "*.close": "Releases the handle at the end of a `try` block.",
        "*.name": "The name that the handle was created with.",
        "Bytes.*": "An immutable byte string, for keys and values.",
        "EventStream.*": "Reads events one by one, in a `for` loop or as a `Stream`.",
        "CallContext.*": "Derives a call context, and carries it to other threads.",
        "Baggage.merge": "Merges two `baggage` headers.",
        "Pick.run": "Reports the outcome automatically, like Python's context manager.",
        "Pick.attemptTimeout": "The time left for the next attempt, for adapters.",
        "Pick.finish": "Reports an attempt with its status and trace, for adapters.",
        "CallAttempts.*": "The attempts of one request, for adapters.",
        "RequestReader.*": "Reads an incoming request, for middleware.",
        "Serving.*": "Registers a server, and drains it before it stops.",
        "Served.*": "Counts a served request, for middleware.",
        "Schedule.validate": "Checks a schedule before it runs, for frameworks.",
        "Service.*Host": "The service that a URL's host names, for adapters.",
    },
    "Go": {
        "*.Name": "The name that the handle was created with.",
        "*.Try*": "Does not wait. The other SDKs take a timeout of zero.",
        "Stream.*": "Reads events one by one, or in a `range` loop.",
        "*Outcome": "The outcome that an HTTP or gRPC status stands for.",
        "MergeBaggage": "Merges two `baggage` headers.",
        "Client.ServiceOfHost": "The service that a URL's host names, for adapters.",
        "*Attempts*": "The attempts of one request, for adapters.",
        "*Verdict": "How an attempt ended, for adapters.",
        "Verdict.IsRefusal": "Whether an attempt was refused, for adapters.",
        "RefusalMark": "Marks a response that passes a refusal on, for middleware.",
        "Pick.Finish": "Reports an attempt with its status and trace, for adapters.",
        "IsIdempotent": "Whether a request with an HTTP method may run twice, for adapters.",
        "Client.Receive": "Reads an incoming request, for middleware.",
        "*Rejection": "The response for an error of `Admit`, for middleware.",
        "Client.Serve": "Registers a server, and drains it before it stops.",
        "ServeOptions.*": "The options of `Client.Serve`.",
        "Client.ReportServed": "Counts a served request, for middleware.",
        "Error.Timeout": "Makes `os.IsTimeout` and `net/http` recognize a timeout.",
        "Version": "The library version.",
    },
}
