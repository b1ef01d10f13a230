//! The metrics of the service registry.

use std::fmt;

use quorate_proto::v1::RegistryWaitReason;
use quorate_server_api::sheet::Sheet;
use quorate_server_service::User;

use super::Node;

/// How many services have series of their own.
const MAX_SERVICES: usize = 500;

impl Node {
    pub(super) fn available_plane(&self, to: &mut Sheet<'_>) -> fmt::Result {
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

    pub(super) fn slots(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let (now, table) = (self.registry.metrics(), self.registry.table());
        let me = self.id;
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
        let waits = self.registry.waits();
        let reasons = [
            ("grace_period", RegistryWaitReason::GracePeriod),
            ("clients_returning", RegistryWaitReason::ClientsReturning),
            (
                "replica_unreachable",
                RegistryWaitReason::ReplicaUnreachable,
            ),
            ("no_replica", RegistryWaitReason::NoReplica),
        ];
        to.gauges(
            "quorate_registry_slots_incomplete",
            "Number of this member's slots of which no responding replica has a complete view, by the reason for the wait",
            reasons.map(|(name, reason)| {
                let wait = waits.iter().find(|wait| wait.reason() == reason);
                ([("reason", name)], wait.map_or(0, |wait| u64::from(wait.slots)))
            }),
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

    /// Names only the services that the scraping user may discover.
    pub(super) fn services(&self, user: Option<&User>, to: &mut Sheet<'_>) -> fmt::Result {
        to.histogram(
            "quorate_registry_push_delay_seconds",
            "Time from a change of an instance on this member until a subscriber's stream takes the update; includes --push-interval",
            self.registry.push_delay(),
        )?;
        self.links(to)?;
        let (mut largest, smaller) = self.registry.largest_services(MAX_SERVICES);
        let all = largest.len() + smaller;
        largest.retain(|one| user.is_some_and(|user| user.may_discover(one.service.as_ref())));
        // Kubernetes' service discovery takes the label names `namespace` and `service`.
        let labelled = largest.iter().filter_map(|summary| {
            let key = summary.service.as_ref()?;
            let labels = [
                ("service_namespace", key.namespace.as_str()),
                ("service_name", key.name.as_str()),
            ];
            Some((labels, summary))
        });
        to.gauges(
            "quorate_registry_service_instances",
            &format!("Number of instances of a service, for the {MAX_SERVICES} largest services in this member's slots"),
            labelled.clone().map(|(labels, service)| (labels, service.instances)),
        )?;
        to.gauges(
            "quorate_registry_service_instances_up",
            "Number of those instances that are up",
            labelled
                .clone()
                .map(|(labels, service)| (labels, service.up)),
        )?;
        to.gauges(
            "quorate_registry_service_instances_callable",
            "Number of those instances that can take calls: up, with a weight, not ejected, in no lane, and reached by a route",
            labelled.filter_map(|(labels, service)| Some((labels, service.capacity.as_ref()?.callable))),
        )?;
        to.gauge(
            "quorate_registry_services_omitted",
            "Number of services in this member's slots that the metrics per service leave out",
            all - largest.len(),
        )
    }

    fn links(&self, to: &mut Sheet<'_>) -> fmt::Result {
        let report = self.registry.links_report().unwrap_or_default();
        let imports = report
            .imports
            .iter()
            .filter(|one| one.slots > 0)
            .map(|one| ([("home_region", &*one.region)], one));
        to.gauges(
"quorate_registry_link_up",
"1 unless the link from a region is broken for some of the slots that this member leads",
imports.clone().map(|(labels, one)| (labels, u32::from(one.stale_slots == 0))),
)?;
        to.gauges(
"quorate_registry_link_lag_seconds",
"A round trip of that link with all pending changes; for a broken link, the time since it last worked",
imports.clone().map(|(labels, one)| (labels, one.lag_ms as f64 / 1e3)),
)?;
        to.gauges(
            "quorate_registry_link_copies",
            "Number of instances that this member has copied over that link",
            imports.map(|(labels, one)| (labels, one.copies)),
        )?;
        to.gauge(
            "quorate_registry_region_drained_ratio",
            "The part of this region's calls that a drain sends to other regions",
            f64::from(report.drained_percent) / 100.0,
        )
    }
}
