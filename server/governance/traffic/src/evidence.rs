//! Finds the instances that fail for many callers.
//!
//! An instance is an outlier if, over any of the last one to six intervals, three client processes saw it fail, and its
//! error ratio exceeds that of its peers both by a margin and significantly. The short windows matter because callers'
//! own circuit breakers leave a broken instance few calls beside its long healthy past. Only the reports of a
//! [`Role::Witness`](crate::Role::Witness) count.

use crate::pool::{Holder, Pool};
use std::collections::HashMap;

use quorate_proto::v1::{InstanceEvidence, InstanceTraffic, TrafficEvidence};
use quorate_types::ServiceKey;

use crate::counts::Counts;
use crate::sums::{MAX_INSTANCES, MAX_SERIES, Table};

const WINDOWS: usize = 6;
const MIN_WITNESSES: usize = 3;
const MAX_WITNESSES: usize = 16;
/// The error ratio that makes a client a witness, and by which an outlier exceeds its peers.
const MARGIN: f64 = 0.2;
/// ln(10^6): the log-likelihood ratio (G-test) that separates an outlier from bad luck.
const SIGNIFICANCE: f64 = 13.8;
/// One report weighs at most as much as this many calls to an instance.
const MAX_WEIGHT: f64 = 20.0;

/// The outcomes that a node's clients have reported for one service's instances since the last batch.
#[derive(Default)]
pub(crate) struct Testimony {
    /// Each instance's evidence, with the client that was added last.
    instances: Table<String, (InstanceEvidence, Option<u64>)>,
}

impl Testimony {
    /// Adds one client's report, each instance once. A client that fails at most instances is itself the outlier.
    pub(crate) fn add(&mut self, client: u64, instances: &[InstanceTraffic], room: &mut usize) {
        let called = instances.iter().filter_map(|one| {
            let counts = one.counts.as_ref()?;
            Some((&one.id, counts, counts.error_ratio()?))
        });
        let failing = called
            .clone()
            .filter(|(.., ratio)| *ratio >= MARGIN)
            .count();
        if failing > 1 && 2 * failing > called.clone().count() {
            return;
        }
        for (id, counts, ratio) in called {
            let table = &mut self.instances;
            let (sum, last) = match table.series.get_mut(id) {
                Some(known) => known,
                None => table.entry(Some(id.clone()), MAX_INSTANCES, room),
            };
            if last.replace(client) == Some(client) {
                continue;
            }
            let weight = ((counts.calls() - counts.cancelled) as f64).min(MAX_WEIGHT);
            sum.calls += weight;
            sum.errors += weight * ratio;
            let witnesses = &mut sum.witnesses;
            if ratio >= MARGIN && witnesses.len() < MAX_WITNESSES && !witnesses.contains(&client) {
                witnesses.push(client);
            }
        }
    }

    pub(crate) fn into_instances(self) -> Vec<InstanceEvidence> {
        let instances = self.instances.series.into_iter();
        let instances = instances.map(|(id, (sum, _))| InstanceEvidence { id, ..sum });
        instances.collect()
    }
}

#[derive(Clone, Copy, Default)]
struct Tally {
    calls: f64,
    errors: f64,
}

impl Tally {
    fn add(&mut self, other: Self) {
        self.calls += other.calls;
        self.errors += other.errors;
    }

    fn ratio(self) -> f64 {
        (self.errors / self.calls).clamp(0.0, 1.0)
    }

    /// The log-likelihood of these outcomes, if their error ratio is the true one.
    fn log_likelihood(self) -> f64 {
        let term = |part: f64| if part > 0.0 { part * part.ln() } else { 0.0 };
        self.calls * (term(self.ratio()) + term(1.0 - self.ratio()))
    }
}

#[derive(Default)]
struct Record {
    /// The tallies of the last one, two, ... intervals.
    windows: [Tally; WINDOWS],
    /// Clients, and how many intervals ago each last saw it fail.
    witnesses: Vec<(u64, usize)>,
}

/// Why an instance is an outlier.
pub(crate) struct Finding {
    pub(crate) witnesses: usize,
    pub(crate) error_ratio: f64,
    pub(crate) peer_error_ratio: f64,
}

/// The recent evidence about all services of a node's slots.
#[derive(Default)]
pub(crate) struct Evidence {
    services: HashMap<ServiceKey, Table<String, Record>>,
    /// The user or namespace whose share each service counts against.
    holders: HashMap<ServiceKey, Holder>,
    records: Pool<MAX_SERIES>,
}

impl Evidence {
    pub(crate) fn add(&mut self, key: ServiceKey, holder: Holder, evidence: TrafficEvidence) {
        self.records.within(holder, |room| {
            if evidence.instances.is_empty() || (*room == 0 && !self.services.contains_key(&key)) {
                return;
            }
            self.holders.insert(key.clone(), holder);
            let records = self.services.entry(key).or_default();
            for instance in evidence.instances {
                let (calls, errors) = (instance.calls, instance.errors);
                let record = records.entry(Some(instance.id), MAX_INSTANCES, room);
                for window in &mut record.windows {
                    window.add(Tally { calls, errors });
                }
                for client in instance.witnesses {
                    record.witnesses.retain(|(known, _)| *known != client);
                    record.witnesses.insert(0, (client, 0));
                    record.witnesses.truncate(MAX_WITNESSES);
                }
            }
        });
    }

    /// Begins a new interval.
    pub(crate) fn age(&mut self) {
        self.services.retain(|_, records| {
            records.series.retain(|_, record| {
                record.windows.rotate_right(1);
                record.windows[0] = Tally::default();
                record.witnesses.retain_mut(|(_, age)| {
                    *age += 1;
                    *age < WINDOWS
                });
                record.windows[WINDOWS - 1].calls > 0.0
            });
            !records.series.is_empty()
        });
        self.holders
            .retain(|key, _| self.services.contains_key(key));
        let holdings = self
            .holders
            .iter()
            .map(|(key, holder)| (*holder, self.services[key].series.len()));
        self.records = holdings.collect();
    }

    /// The services in which an instance has enough witnesses.
    pub(crate) fn suspects(&self) -> impl Iterator<Item = &ServiceKey> {
        let is_suspect = |record: &Record| record.witnesses.len() >= MIN_WITNESSES;
        let services = self.services.iter();
        services.filter_map(move |(key, all)| all.series.values().any(is_suspect).then_some(key))
    }

    /// Forgets an instance, so that it starts afresh after an ejection.
    pub(crate) fn forget(&mut self, key: &ServiceKey, id: &str) {
        if let Some(records) = self.services.get_mut(key) {
            records.series.remove(id);
        }
    }

    /// The outliers among instances that should behave alike.
    pub(crate) fn outliers<'a>(
        &self,
        key: &ServiceKey,
        group: impl Iterator<Item = &'a str>,
    ) -> Vec<(&'a str, Finding)> {
        let records = self.services.get(key);
        let group = group.filter_map(|id| Some((id, records?.series.get(id)?)));
        let group: Vec<_> = group.collect();
        let mut totals = [Tally::default(); WINDOWS];
        for (_, record) in &group {
            for (total, window) in totals.iter_mut().zip(record.windows) {
                total.add(window);
            }
        }
        let outliers = group.into_iter().filter_map(|(id, record)| {
            let mut findings = (0..WINDOWS).filter_map(|age| judge(record, age, totals[age]));
            Some((id, findings.next()?))
        });
        outliers.collect()
    }
}

/// Compares an instance with the rest of its group, over the last `age + 1` intervals.
fn judge(record: &Record, age: usize, group: Tally) -> Option<Finding> {
    let own = record.windows[age];
    let peers = Tally {
        calls: group.calls - own.calls,
        errors: group.errors - own.errors,
    };
    let witnesses = record.witnesses.iter().filter(|(_, ago)| *ago <= age);
    let witnesses = witnesses.count();
    let is_outlier = witnesses >= MIN_WITNESSES
        && peers.calls >= 1.0
        && own.ratio() >= peers.ratio() + MARGIN
        && own.log_likelihood() + peers.log_likelihood() - group.log_likelihood() >= SIGNIFICANCE;
    is_outlier.then(|| Finding {
        witnesses,
        error_ratio: own.ratio(),
        peer_error_ratio: peers.ratio(),
    })
}
