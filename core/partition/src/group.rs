//! A group as its keys describe it, and the coordinator's decision.

use std::collections::{BTreeMap, BTreeSet};

use crate::assignment::{Member, assign};
use crate::records::{Plan, Set, Worker, decode};
use crate::{MAX_COUNT, MAX_NAMES, keys};

/// The keys of a group at one revision, without its checkpoints.
#[derive(Clone, Debug, Default)]
pub struct Group {
    /// `None` until a worker with a count has joined, or a name was added.
    pub set: Option<Set>,
    pub(crate) names: BTreeSet<String>,
    pub(crate) paused: BTreeSet<String>,
    pub(crate) workers: BTreeMap<String, Worker>,
    pub(crate) plans: BTreeMap<String, Plan>,
    /// The worker and the token of each owned partition.
    pub(crate) owners: BTreeMap<String, (String, i64)>,
}

/// A write to the plan of the worker with this id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The plan of a live worker, without a lease.
    Put(String, Plan),
    /// The plan of a worker that is away. It keeps its timer, or gets one: a lease of the grace period that nobody
    /// renews. The period therefore needs no clock, and outlasts the coordinator.
    Reserve(String, Plan),
    /// The worker has gone or is leaving, and nothing waits for it.
    Delete(String),
}

impl Group {
    /// Takes each key relative to the group's prefix, with its value and create revision.
    pub fn read<'a>(entries: impl IntoIterator<Item = (&'a [u8], &'a [u8], i64)>) -> Self {
        let mut group = Self::default();
        for (key, value, created) in entries {
            let key = String::from_utf8_lossy(key);
            let (directory, name) = key.split_at(key.find('/').map_or(key.len(), |at| at + 1));
            let name = name.to_owned();
            match directory {
                keys::SET => group.set = Some(decode(value)),
                // A line break would split the name in a plan.
                keys::NAMES if !name.contains('\n') => drop(group.names.insert(name)),
                keys::PAUSED => drop(group.paused.insert(name)),
                keys::WORKERS => drop(group.workers.insert(name, decode(value))),
                keys::PLANS => drop(group.plans.insert(name, Plan::decode(value))),
                keys::OWNERS => {
                    let worker = String::from_utf8_lossy(value).into_owned();
                    group.owners.insert(name, (worker, created));
                }
                _ => {}
            }
        }
        group
    }

    /// All partitions of the set, in order.
    #[must_use]
    pub fn partitions(&self) -> Vec<String> {
        match self.set.and_then(|set| set.count) {
            Some(count) => (0..count.min(MAX_COUNT)).map(|n| n.to_string()).collect(),
            None => self.names.iter().take(MAX_NAMES).cloned().collect(),
        }
    }

    /// The writes that make the plans an even division. `has_timer` says whether a worker's plan has a lease.
    pub fn replan(&self, has_timer: impl Fn(&str) -> bool) -> Vec<Change> {
        let live = |id: &str| self.workers.get(id).filter(|worker| !worker.leaving);
        let mut changes = Vec::new();
        let (mut kept, mut members) = (Vec::new(), Vec::new());
        for id in BTreeSet::from_iter(self.workers.keys().chain(self.plans.keys())) {
            let plan = self.plans.get(id);
            let terms = match (live(id), plan) {
                (Some(worker), _) => worker.terms,
                (None, Some(plan)) if plan.terms.grace_s > 0 => plan.terms,
                (None, plan) => {
                    changes.extend(plan.map(|_| Change::Delete(id.clone())));
                    continue;
                }
            };
            let partitions = plan.iter().flat_map(|plan| &plan.partitions);
            kept.push((id, terms));
            members.push(Member {
                weight: terms.weight,
                is_away: live(id).is_none(),
                partitions: partitions.map(String::as_str).collect(),
            });
        }
        let all = self.partitions();
        let active = all.iter().filter(|name| !self.paused.contains(*name));
        assign(&Vec::from_iter(active.map(String::as_str)), &mut members);
        for ((id, terms), member) in kept.into_iter().zip(members) {
            let partitions = member.partitions.into_iter().map(str::to_owned).collect();
            let plan = Plan { terms, partitions };
            if self.plans.get(id) != Some(&plan) || has_timer(id) != member.is_away {
                changes.push(match member.is_away {
                    true => Change::Reserve(id.clone(), plan),
                    false => Change::Put(id.clone(), plan),
                });
            }
        }
        changes
    }
}
