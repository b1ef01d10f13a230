//! Lists partition groups, and shows one's workers and owners. docs/reference/recipes.md describes their keys.

pub(super) mod stored;

use quorate_alert::Problem;
use quorate_auth::Rights;
use quorate_partition::{PartitionState, PartitionStatus, WorkerStatus};
use quorate_server_base::service_error::ServiceError;
use quorate_store::{Store, VisibleKeys};
use serde::Serialize;
use utoipa::ToSchema;

use self::stored::{StoredGroup, read};
use super::search::{Recipe, Search, count, may_read_all, under};
use crate::{Caller, Service};

/// A page of partition groups.
#[derive(Serialize, ToSchema)]
pub struct PartitionGroupPage {
    /// The groups, sorted by name.
    groups: Vec<PartitionGroup>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Whether there were too many keys to search them all. A longer prefix can find more groups.
    incomplete: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A group of workers that divide partitions among them.
#[derive(Serialize, ToSchema)]
pub struct PartitionGroup {
    pub name: String,
    /// The start of its keys.
    state_prefix: String,
    /// The count that its workers state; null if its partitions have names.
    #[schema(required)]
    count: Option<u32>,
    /// The number of its partitions.
    pub partitions: usize,
    /// The number of its workers, without those that are away.
    pub workers: usize,
    /// Partitions without an owner, including the reserved ones, but not the paused ones.
    pub unowned: usize,
    /// Partitions whose owner was asked to hand them over more than 5 s ago.
    pub slow_handovers: usize,
    /// Partitions that are taken from the workers on purpose.
    paused: usize,
    /// Whether it has far more keys or bytes than workers write. The figures then cover only the first keys.
    pub(super) truncated: bool,
    /// Outages first.
    pub problems: Vec<Problem>,
}

/// A partition group, with a page of its workers and a page of its partitions.
#[derive(Serialize, ToSchema)]
pub struct PartitionGroupDetails {
    group: PartitionGroup,
    workers: Vec<PartitionWorker>,
    /// Pass it as `workers_after` for the next page of workers; null on the last.
    #[schema(required)]
    workers_next: Option<String>,
    /// The number of workers on all pages, including those that are away.
    workers_total: usize,
    /// The partitions that match the filters, sorted by index or by name.
    partitions: Vec<Partition>,
    /// Pass it as `after` for the next page of partitions; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// The number of matching partitions on all pages.
    total: usize,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A worker of a partition group.
#[derive(Serialize, ToSchema)]
struct PartitionWorker {
    /// The worker's stable name, or a generated one.
    id: String,
    /// `live`; `leaving` while it hands over all partitions; `away` while it is gone, and its partitions wait for it.
    state: &'static str,
    host: String,
    pid: u32,
    weight: u16,
    /// The number of partitions that it should own.
    assigned: usize,
    /// The number of partitions that it owns.
    owned: usize,
}

/// A partition and its owner.
#[derive(Serialize, ToSchema)]
struct Partition {
    name: String,
    /// `owned`, `handing_over`, `slow_handover`, `unowned`, `reserved` for a worker that is away, or `paused`.
    state: &'static str,
    /// The worker that owns it.
    #[schema(required)]
    owner: Option<String>,
    /// The owner's fencing token.
    #[schema(required)]
    token: Option<i64>,
    /// The worker that should own it.
    #[schema(required)]
    assigned: Option<String>,
    /// The error with which its work has last failed on that worker, until it has run for a minute.
    #[schema(required)]
    error: Option<String>,
}

/// Selects partitions. An empty field selects all.
#[derive(Clone)]
pub struct PartitionFilter {
    /// The start of the names.
    pub prefix: String,
    /// Names of states, separated by commas.
    pub states: String,
    /// A worker that owns the partitions, or should.
    pub worker: String,
}

/// Selects a page of a list.
#[derive(Clone, Copy)]
pub struct Window {
    /// The position of the first item, in the list without filters.
    pub start: usize,
    /// The most items.
    pub limit: usize,
}

impl Service {
    /// For a user who may read any key; shows the groups whose keys are all readable.
    pub async fn list_partition_groups(
        &self,
        caller: &Caller,
        search: Search,
    ) -> Result<PartitionGroupPage, ServiceError> {
        let describe = |store: &Store, name: &str| {
            read(store, name).map(|stored| (stored.summary, stored.cost))
        };
        let found = self.search(caller, Recipe::Partitions, search, describe);
        let found = found.await?;
        Ok(PartitionGroupPage {
            groups: found.entries,
            next: found.next,
            incomplete: found.incomplete,
            stale: found.stale,
        })
    }

    /// For a user who may read all the group's keys.
    pub async fn partition_group(
        &self,
        caller: &Caller,
        name: String,
        filter: PartitionFilter,
        partitions: Window,
        workers: Window,
    ) -> Result<PartitionGroupDetails, ServiceError> {
        filter.check()?;
        let prefix = Recipe::Partitions.state_prefix(&name);
        let keys = under(prefix.clone());
        let describe = move |store: &Store, _: &VisibleKeys| {
            if count(store, keys)? == 0 {
                return Ok(None);
            }
            let stored = read(store, &name)?;
            Ok(Some(details(stored, &filter, partitions, workers)))
        };
        let is_allowed = |rights: &Rights<'_>| may_read_all(rights, &prefix);
        let (details, reading) = self.browse(caller, is_allowed, describe).await?;
        let mut details = details.ok_or_else(|| {
            ServiceError::not_found("no partition group has this name; check it, or start a worker")
        })?;
        details.stale = reading.stale;
        Ok(details)
    }
}

impl PartitionFilter {
    fn check(&self) -> Result<(), ServiceError> {
        use PartitionState::{HandingOver, Owned, Paused, Reserved, SlowHandover, Unowned};
        let known = [Owned, HandingOver, SlowHandover, Unowned, Reserved, Paused];
        let known = known.map(PartitionState::name);
        let mut states = self.states.split_terminator(',').enumerate();
        if states.all(|(position, state)| position < known.len() && known.contains(&state)) {
            return Ok(());
        }
        Err(ServiceError::invalid_argument(format!(
            "invalid state: pass some of {}",
            known.join(",")
        )))
    }

    fn matches(&self, partition: &PartitionStatus) -> bool {
        let is_state = |state: &str| state == partition.state.name();
        let workers = [partition.owner.as_deref(), partition.assigned.as_deref()];
        partition.name.starts_with(&self.prefix)
            && (self.states.is_empty() || self.states.split(',').any(is_state))
            && (self.worker.is_empty() || workers.contains(&Some(self.worker.as_str())))
    }
}

impl Window {
    /// Returns the page, the start of the next one, and the number of all matches.
    fn cut<T>(
        self,
        items: Vec<T>,
        matches: impl Fn(&T) -> bool,
    ) -> (Vec<T>, Option<String>, usize) {
        let (mut page, mut next, mut total) = (Vec::new(), None, 0);
        let items = items.into_iter().enumerate();
        for (position, item) in items.filter(|(_, item)| matches(item)) {
            total += 1;
            if position >= self.start && page.len() < self.limit {
                page.push(item);
            } else if position >= self.start {
                next.get_or_insert_with(|| position.to_string());
            }
        }
        (page, next, total)
    }
}

fn details(
    stored: StoredGroup,
    filter: &PartitionFilter,
    partitions: Window,
    workers: Window,
) -> PartitionGroupDetails {
    let (workers, workers_next, workers_total) = workers.cut(stored.status.workers, |_| true);
    let matches = |partition: &PartitionStatus| filter.matches(partition);
    let (partitions, next, total) = partitions.cut(stored.status.partitions, matches);
    PartitionGroupDetails {
        group: stored.summary,
        workers: workers.into_iter().map(PartitionWorker::from).collect(),
        workers_next,
        workers_total,
        partitions: partitions.into_iter().map(Partition::from).collect(),
        next,
        total,
        stale: false,
    }
}

impl From<WorkerStatus> for PartitionWorker {
    fn from(worker: WorkerStatus) -> Self {
        Self {
            id: worker.id,
            state: worker.state.name(),
            host: worker.host,
            pid: worker.pid,
            weight: worker.weight,
            assigned: worker.assigned,
            owned: worker.owned,
        }
    }
}

impl From<PartitionStatus> for Partition {
    fn from(partition: PartitionStatus) -> Self {
        Self {
            name: partition.name,
            state: partition.state.name(),
            owner: partition.owner,
            token: partition.token,
            assigned: partition.assigned,
            error: partition.error,
        }
    }
}
