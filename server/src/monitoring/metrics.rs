//! `/metrics`: this server in numbers, in Prometheus' text format.
//!
//! Nothing is counted for this: every number is read where it is kept, when somebody asks.

use std::fmt;

use axum::extract::State;
use axum::response::IntoResponse;
use http::StatusCode;
use http::header::CONTENT_TYPE;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeMetric,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::Watched;
use super::process::Usage;
use crate::member::quota::Space;

pub(super) async fn metrics(
    State(watched): State<Watched>,
) -> Result<impl IntoResponse, StatusCode> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(watched));
    let mut text = String::new();
    match prometheus_text::encode(&mut text, &registry) {
        Ok(()) => Ok(([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text)),
        // A number that the format can't hold.
        Err(fmt::Error) => Err(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

impl Collector for Watched {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut sheet = Sheet(encoder);
        self.available_plane(&mut sheet)?;
        self.slots(&mut sheet)?;
        self.consensus(&mut sheet)?;
        self.store(&mut sheet)?;
        process(&mut sheet)
    }
}

impl fmt::Debug for Watched {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watched").finish_non_exhaustive()
    }
}

impl Watched {
    fn available_plane(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let now = self.registry.metrics();
        to.gauge(
            "quorate_registry_instances",
            "Number of service instances known to this member, wherever they were registered",
            now.instances,
        )?;
        to.gauge(
            "quorate_registry_suspects",
            "Number of expired instances kept because the eviction budget is exhausted",
            now.suspects,
        )?;
        to.gauge(
            "quorate_registry_services",
            "Number of services in memory, including those with only subscribers or tombstones",
            now.services,
        )?;
        to.gauge(
            "quorate_registry_sessions",
            "Number of client sessions on this member, connected or waiting to be resumed",
            now.sessions,
        )?;
        to.gauge(
            "quorate_registry_subscriptions",
            "Number of active subscriptions to services",
            now.subscriptions,
        )?;
        to.counters(
            "quorate_registry_registrations",
            "Registrations handled, by whether they changed the instance",
            "effect",
            &[
                ("changed", now.registrations),
                ("none", now.registrations_unchanged),
            ],
        )?;
        to.counter(
            "quorate_registry_updates",
            "Updates to an instance's status, weight or metadata",
            now.updates,
        )?;
        to.counters(
            "quorate_registry_removals",
            "Instances removed, by reason",
            "reason",
            &[
                ("deregistered", now.removed_deregistered),
                ("lease_expired", now.removed_lease_expired),
                ("session_lost", now.removed_session_lost),
                ("operator", now.removed_operator),
                ("moved", now.removed_moved),
            ],
        )?;
        to.counters(
            "quorate_registry_views_sent",
            "Service updates sent to subscribers, as a full snapshot or a delta",
            "kind",
            &[("snapshot", now.snapshots), ("delta", now.deltas)],
        )?;
        to.counter(
            "quorate_registry_views_encoded",
            "Service updates encoded; subscribers at the same version share one encoding",
            now.views_encoded,
        )?;
        to.counters(
            "quorate_registry_session_events",
            "Client sessions opened, resumed after a disconnect, expired for missed heartbeats, or advised to move to another member (sent_away)",
            "event",
            &[
                ("opened", now.sessions_opened),
                ("resumed", now.sessions_resumed),
                ("expired", now.sessions_expired), ("sent_away", now.sessions_sent_away),
            ],
        )?;
        to.counter(
            "quorate_registry_stalls",
            "Process stalls longer than 250 ms",
            now.stalls,
        )?;
        to.counter(
            "quorate_registry_stall_credit_seconds",
            "Seconds added to instance and session deadlines to compensate for process stalls",
            now.stall_credited_ms as f64 / 1e3,
        )
    }

    fn slots(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let (now, table) = (self.registry.metrics(), self.registry.table());
        let me = self.member.options().member_id;
        to.gauge(
            "quorate_registry_table_epoch",
            "Version of the slot table that this member uses",
            table.epoch,
        )?;
        to.gauge(
            "quorate_registry_slots_held",
            "Number of slots of which this member is a replica",
            table
                .slots
                .iter()
                .filter(|slot| slot.holders.contains(&me))
                .count(),
        )?;
        to.gauge(
            "quorate_registry_slots_moving",
            "Number of slots being copied to a new replica, across the cluster",
            table
                .slots
                .iter()
                .filter(|slot| !slot.joining.is_empty())
                .count(),
        )?;
        to.gauge(
            "quorate_registry_slots_unsettled",
            "Number of slots not yet at their target placement, including those being moved",
            table.unsettled,
        )?;
        to.counters(
            "quorate_registry_slot_events",
            "Slots that this member acquired (taken) or released (left)",
            "event",
            &[("taken", now.slots_taken), ("left", now.slots_left)],
        )?;
        to.gauge(
            "quorate_registry_mirrors",
            "Number of services that this member mirrors from a replica on another member",
            now.mirrors,
        )?;
        to.counter(
            "quorate_registry_repairs",
            "Anti-entropy repairs: a slot's instances resent to a replica after a digest mismatch",
            now.repairs,
        )
    }

    fn consensus(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let node = self.member.node().status();
        to.gauge(
            "quorate_cluster_version",
            "Cluster version that this member has applied",
            u64::from(self.member.options().cluster_version.get()),
        )?;
        to.gauge(
            "quorate_raft_term",
            "Current Raft term of this member",
            node.term,
        )?;
        to.gauge(
            "quorate_raft_has_leader",
            "1 if this member knows a leader, otherwise 0",
            u64::from(self.member.has_leader()),
        )?;
        to.gauge(
            "quorate_raft_is_leader",
            "1 if this member is the leader, otherwise 0",
            u64::from(node.is_leader),
        )?;
        to.gauge(
            "quorate_raft_members",
            "Number of cluster members, including non-voting ones",
            node.members.len(),
        )?;
        to.gauge(
            "quorate_raft_last_log_index",
            "Index of the last entry in this member's Raft log",
            node.last_log,
        )?;
        to.gauge(
            "quorate_raft_committed_index",
            "Index of the last Raft entry that this member knows to be committed",
            node.committed,
        )?;
        to.gauge(
            "quorate_raft_applied_index",
            "Index of the last Raft entry applied to this member's store",
            node.applied,
        )
    }

    fn store(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let (store, space) = (self.member.store(), Space::of(&self.member));
        to.gauge(
            "quorate_store_revision",
            "Current revision of this member's key-value store",
            store.revision(),
        )?;
        to.gauge(
            "quorate_store_compacted_revision",
            "Revision up to which the history is compacted",
            store.compacted_revision(),
        )?;
        to.gauge(
            "quorate_store_keys",
            "Number of keys in the index, including deleted keys that are not yet compacted",
            store.indexed_keys(),
        )?;
        to.gauge(
            "quorate_store_leases",
            "Number of active leases",
            store.leases().count(),
        )?;
        to.gauge(
            "quorate_store_file_bytes",
            "Size of the store's database file in bytes",
            store.size_bytes(),
        )?;
        to.gauge(
            "quorate_store_stored_bytes",
            "Size of the keys and values with their history on disk in bytes; counts against the quota",
            space.stored,
        )?;
        to.gauge(
            "quorate_store_index_bytes",
            "Estimated memory of the index of keys and their history in bytes; counts against the quota",
            space.index,
        )?;
        to.gauge(
            "quorate_store_quota_bytes",
            "This member's quota in bytes, or 0 if it has none",
            space.quota,
        )?;
        to.gauge(
            "quorate_store_quota_warning",
            "1 if the stored bytes and the index together use 75% or more of the quota, otherwise 0",
            u64::from(space.is_near_quota()),
        )
    }
}

/// Under the names that Prometheus' own libraries have.
fn process(to: &mut Sheet<'_>) -> fmt::Result {
    // Elsewhere than on Linux there is nothing to say.
    let Ok(usage) = Usage::now() else {
        return Ok(());
    };
    to.counter(
        "process_cpu_seconds",
        "User and system CPU time used, in seconds",
        usage.cpu_seconds,
    )?;
    to.gauge(
        "process_resident_memory_bytes",
        "Resident memory size in bytes",
        usage.resident_bytes,
    )?;
    to.gauge(
        "process_virtual_memory_bytes",
        "Virtual memory size in bytes",
        usage.virtual_bytes,
    )?;
    to.gauge("process_threads", "Number of OS threads", usage.threads)?;
    to.gauge(
        "process_open_fds",
        "Number of open file descriptors",
        usage.open_files,
    )?;
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    match limit {
        Some(most) => to.gauge(
            "process_max_fds",
            "Maximum number of open file descriptors",
            most,
        ),
        None => Ok(()),
    }
}

/// What is written on.
struct Sheet<'a>(DescriptorEncoder<'a>);

impl Sheet<'_> {
    fn gauge(&mut self, name: &str, help: &str, now: impl EncodeGaugeValue) -> fmt::Result {
        let metric = ConstGauge::new(now);
        let place = self
            .0
            .encode_descriptor(name, help, None, metric.metric_type())?;
        metric.encode(place)
    }

    /// `_total` is added to the name.
    fn counter(&mut self, name: &str, help: &str, so_far: impl EncodeCounterValue) -> fmt::Result {
        let metric = ConstCounter::new(so_far);
        let place = self
            .0
            .encode_descriptor(name, help, None, metric.metric_type())?;
        metric.encode(place)
    }

    /// One for each value of a label.
    fn counters(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        so_far: &[(&str, u64)],
    ) -> fmt::Result {
        let mut place = self
            .0
            .encode_descriptor(name, help, None, MetricType::Counter)?;
        for (value, count) in so_far {
            let labels = [(label, *value)];
            ConstCounter::new(*count).encode(place.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
