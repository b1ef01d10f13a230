//! Ejections that the servers decided from the reports of all callers. They use the same circuit breaker state and the
//! same budget as the local sweep's, and expire unless the servers repeat them.

use crate::config::OutlierConfig;
use crate::gate::{Event, Gate};
use crate::moment::Moment;
use crate::outlier::max_shut;
use crate::pool::{Member, find};
use crate::stats::EndpointStats;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(crate) struct FleetEjections {
    ids: Vec<String>,
    until: Moment,
    /// The endpoints that `apply` has ejected, and the millisecond at which that ends. Other ejections are left alone.
    shut: Vec<Arc<EndpointStats>>,
    shut_until: u64,
}

impl FleetEjections {
    pub(crate) fn replace(&mut self, ids: &[String], until: Moment) {
        (self.ids, self.until) = (ids.to_vec(), until);
    }

    /// Applies the servers' ejections to the members: renews, ends and starts them.
    pub(crate) fn apply<P>(&mut self, config: &OutlierConfig, members: &[Member<P>], now: Moment) {
        if now >= self.until {
            self.ids.clear();
        }
        if self.ids.is_empty() && self.shut.is_empty() {
            return;
        }
        let (now, until) = (now.as_millis(), self.until.as_millis());
        let weighted = || members.iter().filter(|m| m.endpoint.weight > 0);
        let budget = max_shut(config, weighted().count());
        let wanted = self.ids.iter().filter_map(|id| find(members, id));
        let wanted: Vec<_> = wanted.filter(|m| m.endpoint.weight > 0).collect();

        let from = std::mem::replace(&mut self.shut_until, until);
        for stats in std::mem::take(&mut self.shut) {
            let stays =
                self.shut.len() < budget && wanted.iter().any(|m| Arc::ptr_eq(&m.stats, &stats));
            let until = if stays { until } else { now };
            let is_ours = stats.gate.apply(Event::Reschedule { from, until });
            stats.gate.apply(Event::Expire { now });
            if stays && is_ours {
                self.shut.push(stats);
            }
        }

        let shut = weighted().filter(|m| m.stats.gate.load() != Gate::Closed);
        let ejected = (wanted.iter().map(|m| &m.stats))
            .filter(|stats| stats.gate.apply(Event::Eject { until }))
            .take(budget.saturating_sub(shut.count()));
        self.shut.extend(ejected.cloned());
    }
}
