//! etcd's counters of key, lease and watch operations.

use std::fmt;

use quorate_server_api::sheet::Sheet;
use quorate_store::Counter;

use super::Watched;

/// The encoder appends `_total`.
const COUNTERS: [(Counter, &str, &str); 9] = [
    (
        Counter::Ranges,
        "etcd_mvcc_range",
        "Range reads on this member, also in transactions; compares do not count",
    ),
    (
        Counter::Puts,
        "etcd_mvcc_put",
        "Puts that this member has applied, also in transactions",
    ),
    (
        Counter::Deletes,
        "etcd_mvcc_delete",
        "Deletes that this member has applied: one for each range, and for each key of a revoked lease",
    ),
    (
        Counter::Txns,
        "etcd_mvcc_txn",
        "Transactions that have run more than one operation on this member",
    ),
    (
        Counter::WatchEvents,
        "etcd_debugging_mvcc_events",
        "Events that this member has sent to clients' watchers",
    ),
    (
        Counter::LeaseGrants,
        "etcd_debugging_lease_granted",
        "Lease grants that this member has applied",
    ),
    (
        Counter::LeaseRenewals,
        "etcd_debugging_lease_renewed",
        "Leases that this member has renewed as the leader",
    ),
    (
        Counter::LeaseRevocations,
        "etcd_debugging_lease_revoked",
        "Lease revocations that this member has applied, including expiries",
    ),
    (
        Counter::LeaseExpiries,
        "etcd_debugging_server_lease_expired",
        "Expired leases that this member has revoked as the leader",
    ),
];

impl Watched {
    pub(super) fn etcd_operations(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let store = self.member.store();
        for (counter, name, help) in COUNTERS {
            to.counter(name, help, store.operations().get(counter))?;
        }
        to.gauge(
            "etcd_debugging_mvcc_total_put_size_in_bytes",
            "Bytes of the keys and values in the puts that this member has applied",
            store.operations().get(Counter::PutBytes),
        )?;
        let watches = store.watch_counts();
        to.gauge(
            "etcd_debugging_mvcc_watch_stream_total",
            "Number of open watch streams",
            watches.streams,
        )?;
        to.gauge(
            "etcd_debugging_mvcc_watcher_total",
            "Number of watchers",
            watches.watchers,
        )?;
        to.gauge(
            "etcd_debugging_mvcc_slow_watcher_total",
            "Number of watchers that are catching up from the history",
            watches.lagging,
        )
    }
}
