//! Takes a session's reports and demands, as far as its rights go.

use std::sync::Weak;

use quorate_policy::LimitKind;
use quorate_proto::v1::{FleetDemand, LimitDemand, TrafficReport};
use quorate_registry::{Reporter, TrafficSink};
use quorate_traffic::{Demand, Report, Role, Source, service_key};
use quorate_types::ServiceKey;

use super::{Inner, now_ms};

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
        let has_role = |service: &ServiceKey, role| match role {
            // A subscription needs the right to discover.
            Role::Caller => from.calls(service),
            Role::Provider => is_provider(from, service),
        };
        let report = Report::check(report, from.caller().as_ref(), inner.timing, has_role);
        inner.collector.report(now_ms(), source(from), report);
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
                    fleet: true,
                    ..
                } if is_provider(from, &service) => Some(Demand {
                    service,
                    limit: wire.limit,
                    ratio: wire.per_second / per_second,
                }),
                _ => None,
            }
        };
        let demands = demand.limits.into_iter().filter_map(checked);
        inner.collector.demand(now_ms(), source(from), demands);
    }
}

fn is_provider(from: &Reporter<'_>, service: &ServiceKey) -> bool {
    (from.calls(service) || from.provides(service)) && from.may_register(service)
}

fn source(from: &Reporter<'_>) -> Source {
    let user = from.user().unwrap_or_default();
    Source::new(user, from.client_id(), from.session())
}
