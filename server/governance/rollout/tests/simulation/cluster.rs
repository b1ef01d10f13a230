//! The servers' traffic statistics: a session node and a replica, as the server's tasks drive them.

use std::time::Duration;

use quorate_policy::{Admitter, LimitKind, Policy};
use quorate_proto::v1::{self, ServiceStatistics, ServiceTraffic, TrafficReport};
use quorate_traffic::{
    Collector, Demand, NodeState, Period, Query, Replica, Report, Source, Timing, traffic_name,
};
use quorate_types::{Instance, ServiceKey};

/// The report interval, in seconds.
pub(crate) const INTERVAL: u64 = 10;
/// Second 0 on the servers' steady clock.
const ORIGIN_MS: u64 = 1_800_000_000_500;

pub(crate) fn service() -> ServiceKey {
    ServiceKey::new("default", "shop").unwrap()
}

fn timing() -> Timing {
    Timing::new(Duration::from_secs(INTERVAL))
}

fn source(client: usize) -> Source {
    Source::new("", &client.to_string(), client as u64)
}

pub(crate) struct Cluster {
    now: u64,
    collector: Collector,
    pub(crate) replica: Replica,
}

impl Cluster {
    pub(crate) fn new(second: u64) -> Self {
        Self::with(&[service()], second)
    }

    pub(crate) fn with(services: &[ServiceKey], second: u64) -> Self {
        let now = ORIGIN_MS + second * 1_000;
        let mut replica = Replica::new(timing(), now);
        replica.keep(&[0], |kept| {
            services.iter().any(|one| one.slot().number() == kept)
        });
        Self {
            now,
            collector: Collector::new(timing(), now),
            replica,
        }
    }

    pub(crate) fn report(
        &self,
        client: usize,
        caller: Option<&ServiceKey>,
        traffic: ServiceTraffic,
    ) {
        let services = vec![ServiceTraffic {
            service: traffic.service.clone().or(Some(traffic_name(&service()))),
            ..traffic
        }];
        let report = Report::check(
            TrafficReport {
                number: self.now,
                services,
            },
            caller,
            timing(),
            |_, _| true,
        );
        self.collector.report(self.now, source(client), report);
    }

    /// Sends a provider's demand of the last second. Its client number is its index in [`tick`](Self::tick).
    pub(crate) fn demand(&self, client: usize, admitter: &Admitter, policy: &Policy) {
        let demands = admitter.take_demand().into_iter().map(|(name, calls)| {
            let limit = policy
                .limits
                .iter()
                .find(|limit| limit.name == name)
                .unwrap();
            let LimitKind::Rate {
                per_second, burst, ..
            } = limit.kind
            else {
                unreachable!()
            };
            let ratio = calls as f64 / per_second;
            let refused_ratio = admitter.take_shortfall(&name) as f64 / per_second;
            Demand {
                refused_ratio,
                service: service(),
                limit: name.to_string(),
                ratio,
                per_second,
                burst,
            }
        });
        self.collector.demand(self.now, source(client), demands);
    }

    /// One second passes, and the providers get their shares.
    pub(crate) fn tick(&mut self, admitters: &[Admitter]) {
        self.now += 1_000;
        let state = NodeState {
            has_sessions: true,
            ..NodeState::default()
        };
        let replica = self.replica.at(self.now);
        for batch in self
            .collector
            .flush(self.now, state, &[0], |_| vec![0])
            .into_values()
        {
            let shares = replica.receive(0, batch, |_| true, true).shares;
            self.collector.distribute(&shares, |_, client, quotas| {
                for one in quotas.limits {
                    admitters[client.id as usize].set_share(&one.limit, one.share);
                }
                true
            });
        }
    }

    /// Ejects outliers at the end of an interval.
    pub(crate) fn review(&mut self, policy: &Policy, instances: &[Instance]) {
        if !self.replica.suspects().is_empty() {
            let instances = Vec::from_iter(instances.iter().map(v1::Instance::from));
            self.replica.review(&service(), policy, &instances);
        }
        self.replica.age_evidence();
    }

    /// The evidence of the last `ms`, for a member whose wall clock shows `clock_ms`.
    pub(crate) fn recent(&self, ms: u64, clock_ms: u64) -> ServiceStatistics {
        let query = Query::of_evidence(
            &service(),
            Period::Within(Duration::from_millis(ms)),
            clock_ms,
        );
        self.answer(&service(), &query, clock_ms)
    }

    /// The same by instance.
    pub(crate) fn by_instance(
        &self,
        service: &ServiceKey,
        period: Duration,
        clock_ms: u64,
    ) -> ServiceStatistics {
        let query = Query::of_evidence(service, Period::Within(period), clock_ms).by_instance();
        self.answer(service, &query, clock_ms)
    }

    fn answer(&self, service: &ServiceKey, query: &Query, clock_ms: u64) -> ServiceStatistics {
        let selected = self
            .replica
            .select(query, &[service.slot().number().into()], clock_ms);
        selected.answer().services.pop().unwrap_or_default()
    }
}
