//! Which instances take the calls of a service that has copies from other regions. Pure.
//!
//! Every protocol gets the result in the fields that it knows: the instances that take calls are up, and their weights
//! give each side its share. Clients that know priorities also get the others, as standby instances.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use quorate_policy::{Policy, Regions};
use quorate_types::InstanceStatus;
use quorate_types::origin::{DRAINED_METADATA, STALE_METADATA, STANDBY_METADATA};

use crate::record::{Draft, Record};

/// The highest weight while both sides share the calls.
const TOP_WEIGHT: f64 = 1_000.0;
/// The standby rank of the instances of this region while it is drained.
const DRAINED_LOCAL: usize = 200;

/// The inputs of a service's failover, beside its instances.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failover {
    /// In percent.
    drained: u8,
    policy: Option<Arc<Policy>>,
}

/// The order of remote instances: drained regions last, before them stale ones, and otherwise by the policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_drained: bool,
    is_stale: bool,
    position: usize,
}

/// The decision for one version of a service.
pub(crate) struct Shares {
    rules: Regions,
    /// The percentage of the calls that leaves the region.
    remote: u64,
    /// The ranks that have an instance which can take calls, the best first.
    ranks: Vec<Rank>,
    /// How many of those take calls.
    active: usize,
}

impl PartialEq for Failover {
    fn eq(&self, other: &Self) -> bool {
        let policy = |one: &Self| one.policy.as_ref().map(Arc::as_ptr);
        self.drained == other.drained && policy(self) == policy(other)
    }
}

impl Failover {
    pub(crate) fn new(drained: u8, policy: Option<Arc<Policy>>) -> Self {
        Self { drained, policy }
    }

    /// `records` are all instances, after overrides. Unless the list `is_complete`, missing ones are no shortage.
    pub(crate) fn decide(&self, records: &[Arc<Record>], is_complete: bool) -> Shares {
        let policy = self.policy.as_deref();
        let rules = policy.map(|it| it.regions.clone()).unwrap_or_default();
        let lanes = policy.and_then(|it| it.lanes.as_ref());
        let is_in_lane = |record: &Record| {
            let lane = lanes.and_then(|lanes| record.label(&lanes.label));
            lane.is_some_and(|lane| !lane.is_empty())
        };
        let (mut local, mut counts) = (0, BTreeMap::<Rank, u64>::new());
        for record in endpoints(records).filter(|it| !is_in_lane(it)) {
            if record.region().is_none() {
                local += 1;
            } else if let Some(rank) = rank(&rules, record) {
                *counts.entry(rank).or_default() += 1;
            }
        }
        let needed = u64::from(rules.min_local);
        let missing = if is_complete {
            needed.saturating_sub(local)
        } else {
            0
        };
        let shortage = (missing * 100).div_ceil(needed);
        // A region whose copies are stale may be lost, so a drain moves no calls there from instances that work.
        let has_target = counts.keys().any(|it| !it.is_stale && !it.is_drained);
        let remote = match has_target || local == 0 {
            true => shortage.max(self.drained.into()),
            false => shortage,
        };
        let avoids_stale = has_target && remote > shortage;
        // A drained region takes calls only if nothing else can.
        let is_last_resort = is_complete && local == 0;
        let (mut active, mut found) = (0, 0);
        for (rank, count) in &counts {
            let is_usable = !(rank.is_drained || (rank.is_stale && avoids_stale))
                || (is_last_resort && found == 0);
            if remote > 0 && found < missing.max(1) && is_usable {
                (active, found) = (active + 1, found + count);
            }
        }
        Shares {
            rules,
            remote: if active > 0 { remote } else { 0 },
            ranks: counts.into_keys().collect(),
            active,
        }
    }
}

/// The instances that take calls, with one for the workers at an address.
fn endpoints(records: &[Arc<Record>]) -> impl Iterator<Item = &Arc<Record>> {
    let mut seen = HashSet::new();
    let active = records.iter().filter(|it| it.takes_calls());
    active.filter(move |it| {
        it.worker()
            .is_none_or(|worker| seen.insert(worker.endpoint()))
    })
}

/// `None` for a local instance, and for a region that the policy excludes.
fn rank(rules: &Regions, record: &Record) -> Option<Rank> {
    let region = record.region()?;
    let listed = rules.then.iter().position(|it| it.as_bytes() == region);
    Some(Rank {
        is_drained: record.label(DRAINED_METADATA).is_some(),
        is_stale: record.label(STALE_METADATA).is_some(),
        position: listed.or(rules.others.then_some(rules.then.len()))?,
    })
}

impl Shares {
    /// The place of a copy among the ranks.
    fn place(&self, record: &Record) -> Option<usize> {
        self.ranks.binary_search(&rank(&self.rules, record)?).ok()
    }

    /// Whether a reader gets an instance.
    pub(crate) fn includes(&self, record: &Record, knows_standby: bool) -> bool {
        let is_wanted = |place| place < self.active || knows_standby;
        record.region().is_none()
            || (record.takes_calls() && self.place(record).is_some_and(is_wanted))
    }

    /// Gives the instances that a reader gets their status and weight.
    pub(crate) fn apply(&self, records: &mut [Arc<Record>], knows_standby: bool) {
        // The sum and the highest of the weights of each side.
        let mut sides = [(0.0, 0.0_f64); 2];
        let side = |record: &Record| match record.region() {
            _ if !record.takes_calls() => None,
            None => Some(0),
            Some(_) => self.place(record).filter(|it| *it < self.active).map(|_| 1),
        };
        for record in endpoints(records) {
            if let Some((sum, highest)) = side(record).map(|side| &mut sides[side]) {
                let weight = f64::from(record.weight());
                (*sum, *highest) = (*sum + weight, highest.max(weight));
            }
        }
        // A selector may have left nothing of one side.
        let has_both = sides.iter().all(|(sum, _)| *sum > 0.0);
        let shares = [100 - self.remote, self.remote];
        let unit = |side: usize| shares[side] as f64 / sides[side].0;
        let scale = TOP_WEIGHT / (unit(0) * sides[0].1).max(unit(1) * sides[1].1);
        for record in records {
            let standby = match side(record) {
                None => self.place(record),
                Some(_) if !has_both => continue,
                Some(0) if self.remote == 100 => Some(DRAINED_LOCAL),
                Some(_) if self.remote == 100 => continue,
                Some(side) => {
                    let weight = f64::from(record.weight()) * unit(side) * scale;
                    *record = record.weighing((weight.round() as u16).max(1)).into();
                    continue;
                }
            };
            let Some(standby) = standby else { continue };
            let mut instance = record.to_instance();
            instance.status = InstanceStatus::Draining;
            if knows_standby {
                instance.status = InstanceStatus::Starting;
                (instance.metadata).insert(STANDBY_METADATA.to_owned(), standby.to_string());
                // A local instance may have used up its metadata, and clients reject one beyond the limit.
                if instance.validate().is_err() {
                    instance.metadata.remove(STANDBY_METADATA);
                }
            }
            *record = Draft::new(instance).into_record(record.revision()).into();
        }
    }
}
