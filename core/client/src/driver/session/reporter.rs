//! Collects traffic reports and the demand for fleet limits, each at its interval, and hands them to the engine.
//!
//! Counts are sent at the server's interval, at a random but fixed phase, and at close. Demand is sent at least once
//! a second. Servers respond to neither, so neither replaces a heartbeat.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_proto::v1;
use quorate_types::ServiceKey;

use super::Shared;
use super::provider::Provider;
use crate::engine::session::pair::Sessions;
use crate::traffic::report;

/// The report interval until a server sets one. Counts are discarded this often, so that the first report is no spike.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(10);
const MAX_DEMAND_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Reporter {
    random: fastrand::Rng,
    interval: Duration,
    next_report: Instant,
    reports: u64,
    /// `None` while the process enforces no fleet limit.
    next_demand: Option<Instant>,
    last_demand: Instant,
}

impl Reporter {
    pub(super) fn new(now: Instant, random: fastrand::Rng) -> Self {
        Self {
            random,
            interval: DEFAULT_INTERVAL,
            next_report: now + DEFAULT_INTERVAL,
            reports: 0,
            next_demand: None,
            last_demand: now,
        }
    }

    /// Hands what is due to the sessions.
    pub(super) fn advance(&mut self, shared: &Shared, now: Instant, sessions: &mut Sessions) {
        let interval = sessions.reporting().report_interval();
        if let Some(interval) = interval.filter(|interval| *interval != self.interval) {
            // A random phase spreads the reports of clients that started together.
            self.interval = interval;
            self.next_report = now + interval.mul_f64(self.random.f64());
        }
        let demand_interval = self.interval.min(MAX_DEMAND_INTERVAL);
        if shared.demand_requested.swap(false, Ordering::Acquire) {
            self.next_demand = Some(match self.next_demand {
                // The process has the whole limit until its first demand is answered, so that one is early.
                None => {
                    self.last_demand = now;
                    now + demand_interval / 10
                }
                // A rate over a shorter time says little.
                Some(due) => due.min(self.last_demand + demand_interval / 2),
            });
        }
        if self.next_report <= now {
            // The phase stays, because servers count a report in the interval in which it arrives.
            let late = (now - self.next_report).as_nanos() % self.interval.as_nanos();
            self.next_report = now + self.interval - Duration::from_nanos(late as u64);
            self.report(shared, sessions);
        }
        if self.next_demand.is_some_and(|due| due <= now) {
            let demand = demand(shared, now - self.last_demand);
            self.last_demand = now;
            self.next_demand = demand.as_ref().map(|_| now + demand_interval);
            sessions.reporting().demand(demand);
        }
    }

    pub(super) fn next_timer(&self) -> Instant {
        self.next_report
            .min(self.next_demand.unwrap_or(self.next_report))
    }

    /// Reports everything that was counted since the last report, if anything was.
    pub(super) fn report(&mut self, shared: &Shared, sessions: &mut Sessions) {
        let (services, providers) = (shared.services(), shared.providers.load_full());
        let mut traffic: BTreeMap<&ServiceKey, v1::ServiceTraffic> = BTreeMap::new();
        for service in services.values() {
            let edges = service.traffic.take();
            if edges.is_empty() {
                continue;
            }
            for counts in edges.iter().flat_map(|edge| &edge.counts) {
                report::add_made(&mut shared.made_calls.lock(), counts);
            }
            let traffic = traffic.entry(&service.key).or_default();
            traffic.edges = edges;
            traffic.instances = service.take_instance_counts();
        }
        for provider in providers.values() {
            if let Some(served) = served(provider, sessions) {
                traffic
                    .entry(&provider.key)
                    .or_default()
                    .served
                    .push(served);
            }
            let admitted = provider.admitter.take_admitted();
            if admitted > 0 {
                traffic.entry(&provider.key).or_default().admitted = admitted;
            }
            for refusals in provider.admitter.take_refusals() {
                let traffic = traffic.entry(&provider.key).or_default();
                traffic.admissions.push(report::admission(refusals));
            }
        }
        let named = traffic
            .into_iter()
            .map(|(key, traffic)| v1::ServiceTraffic {
                service: Some(report::name(key)),
                ..traffic
            });
        let mut services = named.collect();
        report::fit(&mut services, &mut self.random);
        if !services.is_empty() {
            self.reports += 1;
            let number = self.reports;
            sessions.report(v1::TrafficReport { number, services });
        }
    }
}

/// A middleware does not know which instance a request was sent to, so all count for the client's first one.
fn served(provider: &Provider, sessions: &Sessions) -> Option<v1::InstanceTraffic> {
    let counts = provider.served.take()?;
    let mut wanted = sessions.primary.registrations.wanted_instances();
    let registered = wanted.find(|(service, _)| **service == provider.key);
    let id = registered.map(|(_, instance)| instance.id.clone());
    let id = id.or_else(|| provider.former_instance.lock().clone())?;
    Some(v1::InstanceTraffic {
        id,
        counts: Some(counts),
        ..Default::default()
    })
}

fn demand(shared: &Shared, elapsed: Duration) -> Option<v1::FleetDemand> {
    let mut limits = Vec::new();
    for provider in shared
        .providers
        .load()
        .values()
        .filter(|provider| provider.is_admitting())
    {
        for (limit, calls) in provider.admitter.take_demand() {
            limits.push(v1::LimitDemand {
                service: Some(report::name(&provider.key)),
                limit: limit.to_string(),
                per_second: calls as f64 / elapsed.as_secs_f64(),
                refused_per_second: provider.admitter.take_shortfall(&limit) as f64
                    / elapsed.as_secs_f64(),
            });
        }
    }
    (!limits.is_empty()).then_some(v1::FleetDemand { limits })
}
