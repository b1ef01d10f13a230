//! Derives a service's health from the numbers of its instances.

use std::collections::BTreeMap;

use quorate_alert::Problem;
use quorate_proto::v1::ServiceCapacity;
use quorate_registry::InstanceState;
use serde::Serialize;
use utoipa::ToSchema;

/// `healthy`: every instance in service is up. `degraded`: some are not up, or are ejected. `down`: none is up
/// with a weight above 0.
/// `empty`: none is registered, though the service has subscribers or lost its last instance recently.
/// `remote`: none is registered in this region, but other regions have some.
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
    /// The services that are degraded, down or empty, or have a problem.
    impaired: u32,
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

    /// The same with the counts that depend on the policy, and the service's problems.
    pub(super) fn with_capacity(self, capacity: &ServiceCapacity) -> (Self, Vec<Problem>) {
        let counts = Self {
            callable: capacity.callable,
            unrouted: capacity.unrouted,
            in_lane: capacity.in_lane,
            lost: capacity.lost.iter().map(|one| one.count).sum(),
            ..self
        };
        let mut problems = quorate_alert::problems(capacity, self.out_of_service);
        problems.retain(|one| !one.outage || counts.health() != ServiceHealth::Remote);
        (counts, problems)
    }

    pub(super) fn is_impaired(self, problems: &[Problem]) -> bool {
        !matches!(
            self.health(),
            ServiceHealth::Healthy | ServiceHealth::Remote
        ) || !problems.is_empty()
    }

    pub fn health(self) -> ServiceHealth {
        if self.instances == 0 && self.copies > 0 {
            ServiceHealth::Remote
        } else if self.instances == 0 {
            ServiceHealth::Empty
        } else if self.up == 0 {
            ServiceHealth::Down
        } else if self.ejected > 0
            || self.up + self.zero_weight + self.out_of_service < self.instances
        {
            ServiceHealth::Degraded
        } else {
            ServiceHealth::Healthy
        }
    }
}

impl ServiceTotals {
    pub(super) fn add(&mut self, service: ServiceCounts, problems: &[Problem]) {
        self.unreachable += u32::from(service.up > 0 && problems.iter().any(|one| one.outage));
        self.impaired += u32::from(service.is_impaired(problems));
        self.services += 1;
        *match service.health() {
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
