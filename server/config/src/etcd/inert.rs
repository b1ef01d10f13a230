//! The table of etcd's flags that have no meaning here, with the reasons. `effective.rs` has the others.

use super::flag::Flag;
use super::flag::Kind::{Duration, List, Obsolete, OneOf, Signed, Switch, Text, Unsigned};
use super::flag::Meaning::{self, Absent, Moot};
use super::gates::{DEFRAGMENTATION, HASH_CHECKS, LEASE_CHECKPOINTS, NO_BBOLT};

const BBOLT: Meaning = Moot(NO_BBOLT);
const LOG_TAIL: Meaning = Moot(
    "the log is trimmed after each checkpoint, to 64 MiB or 100,000 entries, or to what a lagging member needs",
);
const COMPACTION: Meaning = Moot(
    "it paces bbolt transactions; compaction here runs in the background, in steps of its own",
);
const PEER_TIMEOUT: Meaning = Moot("HTTP/2 pings detect a broken connection between members");
const DISCOVERY_TIMEOUT: Meaning =
    Moot("each request to the discovery service may take 30s, including reconnects");
const DISCOVERY_SIZE: Meaning = Moot("discovery exchanges only short messages");
const PROXY: Meaning = Moot("a proxy replicates the log, and does not forward HTTP requests");
const TRACING: Meaning = Moot("there is no distributed tracing");
const REMOVED: Meaning = Moot("etcd accepts and ignores this flag, too");
const V2_STAGES: &[&str] = &[
    "",
    "not-yet",
    "write-only",
    "write-only-skip-check",
    "write-only-drop-data",
    "gone",
];

#[rustfmt::skip]
pub(super) const INERT: &[Flag] = &[
    Flag::new("unsafe-no-fsync", Switch, "false", Absent("writes are always synced before they are acknowledged")),
    Flag::new("memory-mlock", Switch, "false", Absent("it locks bbolt's memory map, and the store has none")),
    Flag::new("pre-vote", Switch, "true", Absent("pre-vote is always enabled")),
    Flag::new("enable-pprof", Switch, "false", Absent("pprof profiles the Go runtime; use perf")),
    Flag::new("enable-distributed-tracing", Switch, "false", Absent("there is no distributed tracing")),
    Flag::new("discovery-proxy", Text, "", Absent("set HTTPS_PROXY or HTTP_PROXY instead")),
    Flag::new("discovery-auth-token", Text, "", Absent("the login at the discovery service needs a user and a password")),
    Flag::new("enable-v2v3", Text, "", Absent("v2 keys are always kept in the v3 store, under a fixed prefix; set --enable-v2")),
    Flag::new("log-package-levels", Text, "", Absent("it names Go packages; --log-level takes directives such as info,openraft=debug")),
    Flag::new("config", Obsolete, "", Absent("etcd ignores it, too; use --config-file")),
    Flag::new("backend-bbolt-freelist-type", Text, "map", BBOLT),
    Flag::new("backend-batch-interval", Duration, "0s", BBOLT),
    Flag::new("backend-batch-limit", Signed, "0", BBOLT),
    Flag::new("bootstrap-defrag-threshold-megabytes", Unsigned, "0", BBOLT),
    Flag::new("txn-mode-write-with-shared-buffer", Switch, "true", BBOLT),
    Flag::new("snapshot-count", Unsigned, "10000", LOG_TAIL),
    Flag::new("snapshot-catchup-entries", Unsigned, "5000", LOG_TAIL),
    Flag::new("snapshot-catch-up-entries", Unsigned, "5000", LOG_TAIL),
    Flag::new("max-wals", Unsigned, "5", LOG_TAIL),
    Flag::new("max-snapshots", Unsigned, "5", Moot("the store is its own checkpoint, so no snapshot files are kept")),
    Flag::new("compaction-batch-limit", Signed, "1000", COMPACTION),
    Flag::new("compaction-sleep-interval", Duration, "0s", COMPACTION),
    Flag::new("stop-grpc-service-on-defrag", Switch, "false", Moot(DEFRAGMENTATION)),
    Flag::new("initial-corrupt-check", Switch, "false", Moot(HASH_CHECKS)),
    Flag::new("compact-hash-check-enabled", Switch, "false", Moot(HASH_CHECKS)),
    Flag::new("compact-hash-check-time", Duration, "1m", Moot(HASH_CHECKS)),
    Flag::new("enable-lease-checkpoint", Switch, "false", Moot(LEASE_CHECKPOINTS)),
    Flag::new("enable-lease-checkpoint-persist", Switch, "false", Moot(LEASE_CHECKPOINTS)),
    Flag::new("initial-election-tick-advance", Switch, "true", Moot("it tunes the ticks of etcd's Raft library; elections here use timers")),
    Flag::new("wait-cluster-ready-timeout", Duration, "5s", Moot("a member accepts connections without waiting for a leader")),
    Flag::new("raft-read-timeout", Duration, "5s", PEER_TIMEOUT),
    Flag::new("raft-write-timeout", Duration, "5s", PEER_TIMEOUT),
    Flag::new("downgrade-check-time", Duration, "5s", Moot("no member restarts with an older etcd, so there is no downgrade to poll for")),
    Flag::new("next-cluster-version-compatible", Switch, "false", Moot("a cluster cannot mix Quorate and etcd members")),
    Flag::new("v2-deprecation", OneOf(V2_STAGES), "write-only", Moot("there is no separate v2 store to retire")),
    Flag::new("grpc-keepalive-min-time", Duration, "5s", Moot("a client is never disconnected for pinging too often")),
    Flag::new("grpc-additional-server-options", List, "", Moot("it holds Go values, for programs that embed etcd")),
    Flag::new("socket-reuse-address", Switch, "false", Moot("SO_REUSEADDR is always set, as it is by Go")),
    Flag::new("skip-client-san-verification", Switch, "false", Moot("only the source addresses of members are checked against certificates")),
    Flag::new("discovery-dial-timeout", Duration, "2s", DISCOVERY_TIMEOUT),
    Flag::new("discovery-request-timeout", Duration, "5s", DISCOVERY_TIMEOUT),
    Flag::new("discovery-keepalive-time", Duration, "2s", DISCOVERY_TIMEOUT),
    Flag::new("discovery-keepalive-timeout", Duration, "6s", DISCOVERY_TIMEOUT),
    Flag::new("discovery-max-request-bytes", Signed, "0", DISCOVERY_SIZE),
    Flag::new("discovery-max-recv-bytes", Signed, "0", DISCOVERY_SIZE),
    Flag::new("proxy-failure-wait", Unsigned, "5000", PROXY),
    Flag::new("proxy-refresh-interval", Unsigned, "30000", PROXY),
    Flag::new("proxy-dial-timeout", Unsigned, "1000", PROXY),
    Flag::new("proxy-write-timeout", Unsigned, "5000", PROXY),
    Flag::new("proxy-read-timeout", Unsigned, "0", PROXY),
    Flag::new("logger", OneOf(&["zap", "capnslog", ""]), "zap", Moot("it selects a Go library; see --log-format")),
    Flag::new("disable-log-sampling", Switch, "false", Moot("the log is not sampled")),
    Flag::new("warning-apply-duration", Duration, "100ms", Moot("a slow request is logged as a whole; see --warning-unary-request-duration")),
    Flag::new("distributed-tracing-address", Text, "localhost:4317", TRACING),
    Flag::new("distributed-tracing-service-name", Text, "etcd", TRACING),
    Flag::new("distributed-tracing-instance-id", Text, "", TRACING),
    Flag::new("distributed-tracing-sampling-rate", Signed, "0", TRACING),
    Flag::new("cluster-active-size", Obsolete, "", REMOVED),
    Flag::new("cluster-remove-delay", Obsolete, "", REMOVED),
    Flag::new("cluster-sync-interval", Obsolete, "", REMOVED),
    Flag::new("force", Obsolete, "", REMOVED),
    Flag::new("max-result-buffer", Obsolete, "", REMOVED),
    Flag::new("max-retry-attempts", Obsolete, "", REMOVED),
    Flag::new("peer-heartbeat-interval", Obsolete, "", REMOVED),
    Flag::new("peer-election-timeout", Obsolete, "", REMOVED),
    Flag::new("retry-interval", Obsolete, "", REMOVED),
    Flag::new("snapshot", Obsolete, "", REMOVED),
    Flag::new("v", Obsolete, "", REMOVED),
    Flag::new("vv", Obsolete, "", REMOVED),
    Flag::new("test.coverprofile", Obsolete, "", REMOVED),
    Flag::new("test.outputdir", Obsolete, "", REMOVED),
];
