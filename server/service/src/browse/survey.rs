//! The state of all queues, scheduled jobs and partition groups, for the metrics and the list of problems.
//!
//! A request starts a survey on a blocking thread, unless one is recent. A survey reads only the partition groups that
//! have changed since the previous one.

use std::sync::Arc;
use std::time::Duration;

use quorate_alert::Problem;
use quorate_auth::Rights;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_diagnosis::ProblemKind;
use quorate_server_node::auth::Auth;
use quorate_store::{EtcdError, Store, VisibleKeys};

use super::jobs::{self, Job};
use super::partitions::PartitionGroup;
use super::partitions::stored::{self, Version};
use super::queues::{self, Queue};
use super::search::{Recipe, find};
use super::unreadable;
use crate::User;
use crate::recent::Recent;

/// Maximum number of queues in a survey, and likewise of scheduled jobs and of groups.
pub const MAX_NAMES: usize = 500;
/// Maximum number of workers that have figures of their own, in all groups together.
pub const MAX_WORKERS: usize = 2_000;
/// The groups end at this cost. Unchanged groups count too, so that the same groups are left out each time.
const MAX_COST: usize = 500_000;
/// A longer name is left out, because each of its series repeats it.
const MAX_NAME_BYTES: usize = 1_024;

/// The figures of one group.
pub struct SurveyedGroup {
    pub summary: PartitionGroup,
    /// The ID of each worker, and the number of partitions that it owns.
    owned: Vec<(String, usize)>,
    version: Version,
    cost: usize,
}

/// The entries of one kind, as one user sees them.
pub struct Entries<T> {
    /// The entries whose keys the user may read, with their names, sorted.
    pub named: Vec<(String, Arc<T>)>,
    /// The other entries. Only their sums may be shown.
    pub hidden: Vec<Arc<T>>,
}

impl<T> Default for Entries<T> {
    fn default() -> Self {
        Self {
            named: Vec::new(),
            hidden: Vec::new(),
        }
    }
}

impl<T> Entries<T> {
    /// Every entry with its name, which is empty for a hidden one.
    pub fn all(&self) -> impl Iterator<Item = (&str, &T)> {
        let named = self
            .named
            .iter()
            .map(|(name, entry)| (name.as_str(), &**entry));
        named.chain(self.hidden.iter().map(|entry| ("", &**entry)))
    }

    fn seen_by(&self, may_read: impl Fn(&str) -> bool) -> Self {
        let (named, hidden): (Vec<_>, Vec<_>) = self
            .named
            .iter()
            .cloned()
            .partition(|(name, _)| may_read(name));
        let hidden = hidden.into_iter().map(|(_, entry)| entry).collect();
        Self { named, hidden }
    }
}

/// The result of a survey.
#[derive(Default)]
pub struct Figures {
    pub queues: Entries<Queue>,
    pub jobs: Entries<Job>,
    pub groups: Entries<SurveyedGroup>,
    /// Whether entries or workers may be missing.
    pub incomplete: bool,
}

impl Figures {
    /// Each worker's group, ID and number of owned partitions, for the first [`MAX_WORKERS`].
    pub fn workers(&self) -> impl Iterator<Item = (&str, &str, usize)> {
        let all = self.groups.named.iter().flat_map(|(name, group)| {
            let owned = group.owned.iter();
            owned.map(move |(worker, owned)| (name.as_str(), worker.as_str(), *owned))
        });
        all.take(MAX_WORKERS)
    }

    /// Every problem, with the kind and the name of its entry. The name of a hidden entry is empty.
    pub fn problems(&self) -> impl Iterator<Item = (ProblemKind, &str, &Problem)> {
        let queues = self
            .queues
            .all()
            .map(|(name, queue)| (ProblemKind::Queue, name, &queue.problems));
        let jobs = self
            .jobs
            .all()
            .map(|(name, job)| (ProblemKind::Schedule, name, &job.problems));
        let groups = self
            .groups
            .all()
            .map(|(name, group)| (ProblemKind::Partitions, name, &group.summary.problems));
        let all = queues.chain(jobs).chain(groups);
        all.flat_map(|(kind, name, problems)| {
            problems.iter().map(move |problem| (kind, name, problem))
        })
    }
}

/// Takes and keeps one member's surveys.
pub struct Surveyor {
    surveys: Recent<Result<Figures, ServiceError>>,
    /// Requests within this time share a survey.
    shared_for: Duration,
    /// A request waits this long for a survey, and then takes the previous one.
    patience: Duration,
}

impl Surveyor {
    pub fn new(shared_for: Duration, patience: Duration) -> Self {
        Self {
            surveys: Recent::new(),
            shared_for,
            patience,
        }
    }

    /// `user` is `None` for a scrape without valid credentials. The result is `None` if the store was not read in time.
    pub async fn figures(
        &self,
        store: &Store,
        auth: &Auth,
        user: Option<&User>,
    ) -> Option<Figures> {
        let (store, previous) = (store.clone(), self.surveys.newest(Duration::MAX));
        let survey = away(move || {
            let previous = previous.as_deref().and_then(|survey| survey.as_ref().ok());
            take(&store, previous).map_err(unreadable)
        });
        let survey = self
            .surveys
            .get_or_previous(self.shared_for, self.patience, survey)
            .await?;
        let survey = (*survey).as_ref().ok()?;
        let may_read = |recipe: Recipe| {
            move |name: &str| {
                let check = |rights: &Rights<'_>| recipe.is_readable(rights, name);
                user.is_some_and(|user| auth.with_rights(user.identity(), check).unwrap_or(false))
            }
        };
        let mut groups = survey.groups.seen_by(may_read(Recipe::Partitions));
        groups.named.retain(|(_, group)| !group.summary.truncated);
        groups.hidden.retain(|group| !group.summary.truncated);
        Some(Figures {
            queues: survey.queues.seen_by(may_read(Recipe::Queue)),
            jobs: survey.jobs.seen_by(may_read(Recipe::Job)),
            groups,
            incomplete: survey.incomplete,
        })
    }
}

fn take(store: &Store, previous: Option<&Figures>) -> Result<Figures, EtcdError> {
    let all_keys = VisibleKeys::new(vec![(vec![0], vec![0])]);
    let mut survey = Figures::default();
    let mut names = |recipe| {
        let (found, is_cut) = find(store, &all_keys, recipe, "")?;
        let count = found.len();
        // The empty name stands for the hidden entries in the metrics.
        let fitting = found
            .into_iter()
            .filter(|name| (1..=MAX_NAME_BYTES).contains(&name.len()));
        let names = Vec::from_iter(fitting.take(MAX_NAMES));
        survey.incomplete |= is_cut || names.len() < count;
        Ok::<_, EtcdError>(names)
    };
    let [queues, jobs, groups] = [Recipe::Queue, Recipe::Job, Recipe::Partitions].map(&mut names);
    for name in queues? {
        let queue = queues::describe(store, &name)?;
        survey.queues.named.push((name, Arc::new(queue)));
    }
    for name in jobs? {
        let job = jobs::describe(store, &name, 0)?;
        survey.jobs.named.push((name, Arc::new(job)));
    }
    let previous = previous.map_or(&[][..], |survey| &survey.groups.named);
    let (mut cost, mut workers) = (0, 0);
    for name in groups? {
        if cost >= MAX_COST {
            survey.incomplete = true;
            break;
        }
        let group = current(store, &name, previous)?;
        cost += group.cost;
        workers += group.owned.len();
        survey.incomplete |= workers > MAX_WORKERS || group.summary.truncated;
        survey.groups.named.push((name, group));
    }
    Ok(survey)
}

fn current(
    store: &Store,
    name: &str,
    previous: &[(String, Arc<SurveyedGroup>)],
) -> Result<Arc<SurveyedGroup>, EtcdError> {
    // The version is read first, so a change during the read makes the next survey read again.
    let version = stored::version(store, name)?;
    if let Ok(at) = previous.binary_search_by_key(&name, |(name, _)| name.as_str())
        && previous[at].1.version == version
    {
        return Ok(Arc::clone(&previous[at].1));
    }
    let stored = stored::read(store, name)?;
    let workers = stored.status.workers.into_iter();
    Ok(Arc::new(SurveyedGroup {
        summary: stored.summary,
        owned: workers.map(|worker| (worker.id, worker.owned)).collect(),
        version,
        cost: stored.cost,
    }))
}
