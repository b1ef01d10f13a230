//! A group's workers and partitions, as the command line, the console and the metrics show them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use serde::Serialize;

use crate::Group;
use crate::records::Worker;

/// A group at one revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Status {
    /// `None` for a set of names.
    pub count: Option<u32>,
    /// Sorted by id.
    pub workers: Vec<WorkerStatus>,
    /// The set in its order, and then any removed names that still have an owner.
    pub partitions: Vec<PartitionStatus>,
}

/// One worker of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WorkerStatus {
    /// The worker's stable name, or a generated id.
    pub id: String,
    /// Empty while it is away.
    pub host: String,
    /// 0 while it is away.
    pub pid: u32,
    /// The worker's share, relative to the others.
    pub weight: u16,
    /// Whether it takes partitions.
    pub state: WorkerState,
    /// The number of partitions in its plan.
    pub assigned: usize,
    /// The number of partitions that it owns.
    pub owned: usize,
}

/// The state of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    /// The worker takes partitions.
    Live,
    /// The worker is handing all its partitions over.
    Leaving,
    /// The worker has gone, and its partitions wait for its return.
    Away,
}

/// One partition of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartitionStatus {
    /// The partition's name, or its index in decimal.
    pub name: String,
    /// Whether it is worked on.
    pub state: PartitionState,
    /// The id of its owner.
    pub owner: Option<String>,
    /// The owner's fencing token.
    pub token: Option<i64>,
    /// The id of the worker that should own it.
    pub assigned: Option<String>,
    /// The error with which its work has last failed on that worker, until it has run for a minute.
    pub error: Option<String>,
}

/// The state of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PartitionState {
    /// The worker that should own it does.
    Owned,
    /// The owner is asked to stop.
    HandingOver,
    /// The owner was asked to stop more than 5 s ago.
    SlowHandover,
    /// Nobody works on it.
    Unowned,
    /// The partition waits for a worker that is away.
    Reserved,
    /// Nobody may own it.
    Paused,
}

impl WorkerState {
    /// The name in JSON and tables.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::Leaving => "leaving",
            Self::Away => "away",
        }
    }
}

impl PartitionState {
    /// The name in JSON and tables.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Owned => "owned",
            Self::HandingOver => "handing_over",
            Self::SlowHandover => "slow_handover",
            Self::Unowned => "unowned",
            Self::Reserved => "reserved",
            Self::Paused => "paused",
        }
    }
}

impl Status {
    /// The number of partitions without an owner, apart from the paused ones.
    #[must_use]
    pub fn unowned(&self) -> usize {
        self.count_of(PartitionState::Unowned) + self.count_of(PartitionState::Reserved)
    }

    /// The number of slow handovers.
    #[must_use]
    pub fn slow_handovers(&self) -> usize {
        self.count_of(PartitionState::SlowHandover)
    }

    fn count_of(&self, state: PartitionState) -> usize {
        let states = self.partitions.iter().map(|partition| partition.state);
        states.filter(|&other| other == state).count()
    }
}

impl Group {
    /// Describes the group. It must have been read with its owner keys.
    #[must_use]
    pub fn status(&self) -> Status {
        let workers = self.worker_statuses();
        let plans = (self.plans.iter()).filter(|(id, _)| workers.contains_key(id.as_str()));
        let assigned: HashMap<&String, &String> = plans
            .flat_map(|(id, plan)| plan.partitions.iter().map(move |name| (name, id)))
            .collect();
        let slow: HashSet<(&String, &String)> = (self.workers.iter())
            .flat_map(|(id, worker)| worker.slow.iter().map(move |name| (id, name)))
            .collect();
        let is_live = |id: &str| workers[id].state == WorkerState::Live;
        let describe = |name: &String| {
            let (owner, assigned) = (self.owners.get(name), assigned.get(name).copied());
            let state = match (owner, assigned) {
                (Some((id, _)), _) if slow.contains(&(id, name)) => PartitionState::SlowHandover,
                (Some((id, _)), Some(to)) if id == to && is_live(to) => PartitionState::Owned,
                (Some(_), _) => PartitionState::HandingOver,
                (None, _) if self.paused.contains(name) => PartitionState::Paused,
                (None, Some(to)) if !is_live(to) => PartitionState::Reserved,
                (None, _) => PartitionState::Unowned,
            };
            PartitionStatus {
                name: name.clone(),
                state,
                owner: owner.map(|(id, _)| id.clone()),
                token: owner.map(|&(_, token)| token),
                assigned: assigned.cloned(),
                error: assigned.and_then(|id| self.workers.get(id)?.errors.get(name).cloned()),
            }
        };
        let set = self.partitions();
        let in_set: HashSet<&String> = set.iter().collect();
        let removed = self.owners.keys().filter(|name| !in_set.contains(name));
        Status {
            count: self.set.and_then(|set| set.count),
            partitions: set.iter().chain(removed).map(describe).collect(),
            workers: workers.into_values().collect(),
        }
    }

    fn worker_statuses(&self) -> BTreeMap<&str, WorkerStatus> {
        let away = (self.plans.iter()).filter(|(_, plan)| plan.terms.grace_s > 0);
        let ids = BTreeSet::from_iter(self.workers.keys().chain(away.map(|(id, _)| id)));
        let mut statuses = BTreeMap::new();
        for id in ids {
            let plan = self.plans.get(id);
            let (state, worker) = match self.workers.get(id) {
                Some(worker) if worker.leaving => (WorkerState::Leaving, worker.clone()),
                Some(worker) => (WorkerState::Live, worker.clone()),
                None => {
                    let terms = plan.map(|plan| plan.terms).unwrap_or_default();
                    let worker = Worker {
                        terms,
                        ..Worker::default()
                    };
                    (WorkerState::Away, worker)
                }
            };
            let status = WorkerStatus {
                id: id.clone(),
                host: worker.host,
                pid: worker.pid,
                weight: worker.terms.weight,
                state,
                assigned: plan.map_or(0, |plan| plan.partitions.len()),
                owned: 0,
            };
            statuses.insert(id.as_str(), status);
        }
        for (id, _) in self.owners.values() {
            if let Some(status) = statuses.get_mut(id.as_str()) {
                status.owned += 1;
            }
        }
        statuses
    }
}
