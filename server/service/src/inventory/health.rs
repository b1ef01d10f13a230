//! Derives a service's health from the numbers of its instances, its calls and its alerts.

use std::collections::BTreeMap;

use quorate_alert::Problem;
use quorate_proto::v1::{Alert, ServiceCapacity};
use quorate_registry::InstanceState;
use serde::Serialize;
use utoipa::ToSchema;

/// `healthy`: it has no problem. `degraded`: it has one, such as instances that are not up, or calls that fail.
/// `down`: no instance is up with a weight above 0.
/// `empty`: none is registered, though the service has subscribers or lost its last instance recently.
/// `remote`: none is registered in this region, but other regions have some, and it has no problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServiceHealth {
    Healthy,
    Degraded,
    Down,
    Empty,
    Remote,
}

/// The numbers of a service's instances.
#[derive(Clone, Copy, Debug, Default, Serialize, ToSchema)]
pub struct ServiceCounts {
    /// Registered.
    pub(super) instances: u32,
    /// In service, with the status `up` and a weight above 0.
    pub(super) up: u32,
    /// In service, with the status `up` and the weight 0.
    pub(super) zero_weight: u32,
    /// Hidden from callers by an override.
    pub(super) out_of_service: u32,
    /// Ejected for all callers.
    pub(super) ejected: u32,
    /// Instances that can take calls: up, in service, with a weight, not ejected, in no lane, and reached by a route.
    pub(super) callable: u32,
    /// Instances that could take calls, but no route sends any to their subsets, or the policy excludes their zone.
    pub(super) unrouted: u32,
    /// Instances that take only the calls of their lane.
    pub(super) in_lane: u32,
    /// Evicted for missed heartbeats in the last ten minutes, and not replaced. They are not among `instances`.
    pub(super) lost: u32,
    /// The instances of other regions. No other count includes them.
    pub(super) copies: u32,
}

/// The numbers of services by health, and the sums of their instances.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct ServiceTotals {
    services: u32,
    healthy: u32,
    degraded: u32,
    down: u32,
    empty: u32,
    remote: u32,
    /// The services that have instances up, but none for some or all of their calls.
    unreachable: u32,
    /// The services that have a problem.
    impaired: u32,
    /// The services with a problem that is an outage.
    outages: u32,
    #[serde(flatten)]
    counts: ServiceCounts,
}

impl ServiceCounts {
    /// `states` includes the `copies`.
    pub(super) fn of_states(
        states: &BTreeMap<InstanceState, u32>,
        copies: &[InstanceState],
    ) -> Self {
        use InstanceState::{Ejected, OutOfService, Pending, Suspect, Up, ZeroWeight};
        let count = |state: InstanceState| {
            let copied = copies.iter().filter(|one| **one == state).count() as u32;
            states
                .get(&state)
                .map_or(0, |all| all.saturating_sub(copied))
        };
        Self {
            instances: states.keys().copied().map(count).sum::<u32>() - count(Pending),
            up: [Up, Suspect, Ejected].map(count).iter().sum(),
            zero_weight: count(ZeroWeight),
            out_of_service: count(OutOfService),
            ejected: count(Ejected),
            copies: copies.len() as u32,
            ..Self::default()
        }
    }
}

/// The verdict on a service, which every view shows.
#[derive(Clone)]
pub struct ServiceVerdict {
    pub health: ServiceHealth,
    pub counts: ServiceCounts,
    /// Outages first.
    pub problems: Vec<Problem>,
    /// Whether it has instances up, but none for some or all of its calls.
    is_unreachable: bool,
}

/// The evidence on a service beside its instances.
pub(super) struct Evidence<'a> {
    /// Whether a program subscribes to it.
    pub(super) is_wanted: bool,
    pub(super) call_problems: &'a [Problem],
    /// One of its firing alerts.
    pub(super) alert: Option<&'a Alert>,
}

impl ServiceVerdict {
    pub(super) fn new(
        counts: ServiceCounts,
        capacity: &ServiceCapacity,
        evidence: &Evidence<'_>,
    ) -> Self {
        let counts = ServiceCounts {
            callable: capacity.callable,
            unrouted: capacity.unrouted,
            in_lane: capacity.in_lane,
            lost: capacity.lost.iter().map(|lost| lost.count).sum(),
            ..counts
        };
        let mut problems = quorate_alert::problems(capacity, counts.out_of_service);
        // A service may run in other regions only, or have been stopped on purpose.
        let is_stopped = !evidence.is_wanted && counts.lost == 0;
        if counts.instances == 0 && (counts.copies > 0 || is_stopped) {
            problems.retain(|problem| !problem.outage);
        }
        let is_unreachable = counts.up > 0 && problems.iter().any(|problem| problem.outage);
        problems.extend_from_slice(evidence.call_problems);
        problems.sort_by_key(|problem| !problem.outage);
        // An alert's thresholds can be stricter than these rules. Otherwise it only repeats a problem.
        if let Some(alert) = evidence.alert.filter(|_| problems.is_empty()) {
            let text = format!("the alert {} is firing: {}", alert.name, alert.summary);
            let advice = "correct the cause, or the alert's rule in the service's policy";
            problems.push(Problem::warning("alert_firing", text, advice));
        }
        let health = match counts {
            ServiceCounts {
                instances: 0,
                copies: 0,
                ..
            } => ServiceHealth::Empty,
            ServiceCounts {
                instances: 1..,
                up: 0,
                ..
            } => ServiceHealth::Down,
            _ if !problems.is_empty() => ServiceHealth::Degraded,
            ServiceCounts { instances: 0, .. } => ServiceHealth::Remote,
            _ => ServiceHealth::Healthy,
        };
        Self {
            health,
            counts,
            problems,
            is_unreachable,
        }
    }
}

impl ServiceTotals {
    pub(super) fn add(&mut self, verdict: &ServiceVerdict) {
        let service = verdict.counts;
        self.unreachable += u32::from(verdict.is_unreachable);
        self.impaired += u32::from(!verdict.problems.is_empty());
        self.outages += u32::from(verdict.problems.iter().any(|problem| problem.outage));
        self.services += 1;
        *match verdict.health {
            ServiceHealth::Healthy => &mut self.healthy,
            ServiceHealth::Degraded => &mut self.degraded,
            ServiceHealth::Down => &mut self.down,
            ServiceHealth::Empty => &mut self.empty,
            ServiceHealth::Remote => &mut self.remote,
        } += 1;
        self.counts.instances += service.instances;
        self.counts.up += service.up;
        self.counts.zero_weight += service.zero_weight;
        self.counts.out_of_service += service.out_of_service;
        self.counts.ejected += service.ejected;
        self.counts.callable += service.callable;
        self.counts.unrouted += service.unrouted;
        self.counts.in_lane += service.in_lane;
        self.counts.lost += service.lost;
        self.counts.copies += service.copies;
    }
}
