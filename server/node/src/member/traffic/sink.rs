//! Takes a session's reports and demands, as far as its rights go.

use std::sync::Weak;

use quorate_policy::{LimitKind, qualified_name};
use quorate_proto::v1::{FleetDemand, LimitDemand, TrafficReport};
use quorate_registry::{Registry, Reporter, TrafficSink};
use quorate_traffic::{Demand, Report, Role, Source, service_key};
use quorate_types::ServiceKey;

use super::{Inner, Traffic, steady_ms};

/// Weak, because the registry holds it.
pub(super) struct Sink(pub(super) Weak<Inner>);

impl TrafficSink for Sink {
    fn interval_ms(&self) -> u32 {
        let interval = self.0.upgrade().map(|inner| inner.timing.interval());
        interval.unwrap_or_default().as_millis() as u32
    }

    fn report(&self, from: &Reporter<'_>, report: TrafficReport) {
        let Some(inner) = self.0.upgrade() else {
            return;
        };
        let caller = from.caller();
        let has_role = |service: &ServiceKey, role| match role {
            // A subscription needs the right to discover.
            Role::Caller => from.calls(service),
            Role::Witness => {
                let may_register = |service: &ServiceKey| from.may_register(service);
                is_witness(&inner.registry, may_register, caller.as_ref(), service)
            }
            Role::Provider => is_provider(from, service),
        };
        let report = Report::check(report, caller.as_ref(), inner.timing, has_role);
        inner.collector.report(steady_ms(), source(from), report);
    }

    fn demand(&self, from: &Reporter<'_>, demand: FleetDemand) {
        let Some(inner) = self.0.upgrade() else {
            return;
        };
        let checked = |wire: LimitDemand| {
            let service = service_key(wire.service.as_ref())?;
            let policy = inner.registry.policy(&service)?;
            let mut limits = policy.policy.limits.iter();
            match limits.find(|limit| *limit.name == *wire.limit)?.kind {
                LimitKind::Rate {
                    per_second,
                    burst,
                    fleet: true,
                } if is_provider(from, &service) => Some(Demand {
                    service,
                    limit: wire.limit,
                    ratio: wire.per_second / per_second,
                    refused_ratio: wire.refused_per_second / per_second,
                    per_second,
                    burst,
                }),
                _ => None,
            }
        };
        let demands = demand.limits.into_iter().filter_map(checked);
        let now = steady_ms();
        inner.collector.demand(now, source(from), demands);
        if inner.collector.has_newcomers(now) {
            inner.newcomer.notify_one();
        }
    }
}

impl Traffic {
    /// Takes the report of a client that has no session, as far as its user's rights go.
    pub fn report_calls(
        &self,
        source: Source,
        caller: Option<&ServiceKey>,
        report: TrafficReport,
        may_discover: impl Fn(&ServiceKey) -> bool,
        may_register: impl Fn(&ServiceKey) -> bool,
    ) {
        let has_role = |service: &ServiceKey, role| match role {
            Role::Caller => may_discover(service),
            Role::Witness => is_witness(&self.0.registry, &may_register, caller, service),
            Role::Provider => false,
        };
        let report = Report::check(report, caller, self.0.timing, has_role);
        self.0.collector.report(steady_ms(), source, report);
    }
}

/// The right to discover a service must not be enough to steer its traffic. A user who may register the service can
/// steer it anyway, as can anybody while authentication is off. Any other user must own the name that it calls under,
/// and the service's caller lists must permit that name.
fn is_witness(
    registry: &Registry,
    may_register: impl Fn(&ServiceKey) -> bool,
    caller: Option<&ServiceKey>,
    service: &ServiceKey,
) -> bool {
    let is_permitted = |caller: &ServiceKey| {
        let current = registry.policy(service);
        current.is_none_or(|one| one.policy.callers.permits(Some(&qualified_name(caller))))
    };
    may_register(service)
        || caller.is_some_and(|caller| may_register(caller) && is_permitted(caller))
}

fn is_provider(from: &Reporter<'_>, service: &ServiceKey) -> bool {
    (from.calls(service) || from.provides(service)) && from.may_register(service)
}

fn source(from: &Reporter<'_>) -> Source {
    let user = from.user().unwrap_or_default();
    Source::new(user, from.client_id(), from.session()).of_root(from.is_root())
}
