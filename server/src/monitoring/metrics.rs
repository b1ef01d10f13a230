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
            "Instances known here now, at whichever member they are registered",
            now.instances,
        )?;
        to.gauge(
            "quorate_registry_suspects",
            "Instances now that are silent and stay, because too many are silent at once",
            now.suspects,
        )?;
        to.gauge(
            "quorate_registry_services",
            "Services in memory now, those included that only have subscribers or removals",
            now.services,
        )?;
        to.gauge(
            "quorate_registry_sessions",
            "Clients' sessions now, connected or waiting to be resumed",
            now.sessions,
        )?;
        to.gauge(
            "quorate_registry_subscriptions",
            "Subscriptions to services now",
            now.subscriptions,
        )?;
        to.counters(
            "quorate_registry_registrations",
            "Registrations, by whether they changed anything",
            "effect",
            &[
                ("changed", now.registrations),
                ("none", now.registrations_unchanged),
            ],
        )?;
        to.counter(
            "quorate_registry_updates",
            "Changes of an instance's status, weight or metadata",
            now.updates,
        )?;
        to.counters(
            "quorate_registry_removals",
            "Instances that went, by reason",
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
            "Views of services sent to subscribers, by whether they were whole",
            "kind",
            &[("snapshot", now.snapshots), ("delta", now.deltas)],
        )?;
        to.counter(
            "quorate_registry_views_encoded",
            "Views of services encoded: one serves all sessions that stand at the same version",
            now.views_encoded,
        )?;
        to.counters(
            "quorate_registry_session_events",
            "Sessions that began, were found again after their connection broke, ended in silence, or were advised to move",
            "event",
            &[
                ("opened", now.sessions_opened),
                ("resumed", now.sessions_resumed),
                ("expired", now.sessions_expired), ("sent_away", now.sessions_sent_away),
            ],
        )?;
        to.counter(
            "quorate_registry_stalls",
            "Times this server stood still for more than a quarter of a second",
            now.stalls,
        )?;
        to.counter(
            "quorate_registry_stall_credit_seconds",
            "Time given to every instance and session for stalls",
            now.stall_credited_ms as f64 / 1e3,
        )
    }

    fn slots(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let (now, table) = (self.registry.metrics(), self.registry.table());
        let me = self.member.options().member_id;
        to.gauge(
            "quorate_registry_table_epoch",
            "The epoch of the slot table that this member goes by",
            table.epoch,
        )?;
        to.gauge(
            "quorate_registry_slots_held",
            "Slots of which this member is a replica",
            table
                .slots
                .iter()
                .filter(|slot| slot.holders.contains(&me))
                .count(),
        )?;
        to.gauge(
            "quorate_registry_slots_moving",
            "Slots that are being handed over, anywhere",
            table
                .slots
                .iter()
                .filter(|slot| !slot.joining.is_empty())
                .count(),
        )?;
        to.gauge(
            "quorate_registry_slots_unsettled",
            "Slots that are not yet where they belong, those included",
            table.unsettled,
        )?;
        to.counters(
            "quorate_registry_slot_events",
            "Slots that this member began to keep, or let go of",
            "event",
            &[("taken", now.slots_taken), ("left", now.slots_left)],
        )?;
        to.gauge(
            "quorate_registry_mirrors",
            "Services followed at other members now",
            now.mirrors,
        )?;
        to.counter(
            "quorate_registry_repairs",
            "Parts of slots told again because a replica had something else",
            now.repairs,
        )
    }

    fn consensus(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let node = self.member.node().status();
        to.gauge("quorate_raft_term", "The term this member is in", node.term)?;
        to.gauge(
            "quorate_raft_has_leader",
            "Whether this member knows a leader",
            u64::from(self.member.has_leader()),
        )?;
        to.gauge(
            "quorate_raft_is_leader",
            "Whether this member leads",
            u64::from(node.is_leader),
        )?;
        to.gauge(
            "quorate_raft_members",
            "Members of the cluster",
            node.members.len(),
        )?;
        to.gauge(
            "quorate_raft_last_log_index",
            "Last entry of the log here",
            node.last_log,
        )?;
        to.gauge(
            "quorate_raft_committed_index",
            "Last entry known to be committed",
            node.committed,
        )?;
        to.gauge(
            "quorate_raft_applied_index",
            "Last entry applied to the state here",
            node.applied,
        )
    }

    fn store(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let store = self.member.store();
        to.gauge(
            "quorate_store_revision",
            "The newest revision here",
            store.revision(),
        )?;
        to.gauge(
            "quorate_store_compacted_revision",
            "The revision up to which history is gone",
            store.compacted_revision(),
        )?;
        to.gauge(
            "quorate_store_keys",
            "Keys in memory, those included that are deleted and not compacted away",
            store.indexed_keys(),
        )?;
        to.gauge(
            "quorate_store_leases",
            "Leases now",
            store.leases().ids().len(),
        )?;
        to.gauge(
            "quorate_store_file_bytes",
            "Size of the state's file",
            store.size_bytes(),
        )?;
        to.gauge(
            "quorate_store_stored_bytes",
            "Bytes of keys and values with their history",
            store.stored_bytes(),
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
        "CPU time used, of the system and of the user",
        usage.cpu_seconds,
    )?;
    to.gauge(
        "process_resident_memory_bytes",
        "Memory that is in use",
        usage.resident_bytes,
    )?;
    to.gauge(
        "process_virtual_memory_bytes",
        "Memory that has an address",
        usage.virtual_bytes,
    )?;
    to.gauge("process_threads", "Threads", usage.threads)?;
    to.gauge(
        "process_open_fds",
        "Open file descriptors",
        usage.open_files,
    )?;
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    match limit {
        Some(most) => to.gauge("process_max_fds", "File descriptors that may be open", most),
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
