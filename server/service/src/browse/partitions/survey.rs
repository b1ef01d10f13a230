//! The figures of all partition groups, for the metrics.
//!
//! Only the leader has them, so that a sum over the members is right. A scrape starts a survey on a blocking thread,
//! unless one is recent. A survey reads only the groups that have changed since the previous one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quorate_auth::Rights;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::auth::Auth;
use quorate_server_node::member::Member;
use quorate_store::{EtcdError, Store, VisibleKeys};

use super::PartitionGroup;
use super::stored::{self, Version};
use crate::User;
use crate::browse::search::{Recipe, find};
use crate::browse::unreadable;
use crate::recent::Recent;

/// Maximum number of groups in a survey.
pub const MAX_GROUPS: usize = 500;
/// Maximum number of workers that have figures of their own, in all groups together.
pub const MAX_WORKERS: usize = 2_000;
/// A survey ends at this cost. Unchanged groups count too, so that the same groups are left out each time.
const MAX_COST: usize = 500_000;
/// A group with a longer name is left out, because each of its series repeats the name.
const MAX_NAME_BYTES: usize = 1_024;

/// Scrapes within this time share a survey.
const SHARED_FOR: Duration = Duration::from_secs(5);
/// A scrape waits this long for a survey, and then takes the previous one: a slow disk must not hide the other metrics.
const MAX_WAIT: Duration = Duration::from_millis(250);
/// An older survey is not reported. Members are scraped at least once a minute.
const MAX_AGE: Duration = Duration::from_secs(90);

/// The figures of one group.
pub struct SurveyedGroup {
    pub summary: PartitionGroup,
    /// The ID of each worker, and the number of partitions that it owns.
    owned: Vec<(String, usize)>,
    version: Version,
    cost: usize,
}

/// The figures for one scrape.
#[derive(Default)]
pub struct Figures {
    /// The groups whose keys the scraping user may read, sorted by name.
    pub named: Vec<Arc<SurveyedGroup>>,
    /// The other groups. Only their sums may be shown.
    pub hidden: Vec<Arc<SurveyedGroup>>,
    /// Whether groups or workers may be missing.
    pub incomplete: bool,
}

impl Figures {
    /// Each worker's group, ID and number of owned partitions, for the first [`MAX_WORKERS`].
    pub fn workers(&self) -> impl Iterator<Item = (&str, &str, usize)> {
        let all = self.named.iter().flat_map(|group| {
            let name = group.summary.name.as_str();
            let owned = group.owned.iter();
            owned.map(move |(worker, owned)| (name, worker.as_str(), *owned))
        });
        all.take(MAX_WORKERS)
    }
}

struct Survey {
    /// Sorted by name.
    groups: Vec<Arc<SurveyedGroup>>,
    incomplete: bool,
    started: Instant,
}

/// Takes and keeps one member's surveys.
pub struct Surveyor {
    attempts: Recent<Result<(), ServiceError>>,
    newest: Arc<Mutex<Option<Arc<Survey>>>>,
}

impl Default for Surveyor {
    fn default() -> Self {
        Self {
            attempts: Recent::new(),
            newest: Arc::default(),
        }
    }
}

impl Surveyor {
    /// `user` is `None` for a scrape without valid credentials.
    pub async fn figures(&self, member: &Member, auth: &Auth, user: Option<&User>) -> Figures {
        if !member.node().is_leader() {
            return Figures::default();
        }
        let Some(survey) = self.survey(member.store().clone()).await else {
            return Figures {
                incomplete: true,
                ..Figures::default()
            };
        };
        let may_read = |group: &Arc<SurveyedGroup>| {
            let check =
                |rights: &Rights<'_>| Recipe::Partitions.is_readable(rights, &group.summary.name);
            user.is_some_and(|user| auth.with_rights(user.identity(), check).unwrap_or(false))
        };
        let whole = survey
            .groups
            .iter()
            .filter(|group| !group.summary.truncated);
        let (named, hidden) = whole.cloned().partition(may_read);
        Figures {
            named,
            hidden,
            incomplete: survey.incomplete,
        }
    }

    async fn survey(&self, store: Store) -> Option<Arc<Survey>> {
        let newest = Arc::clone(&self.newest);
        let attempt = away(move || {
            let previous = newest.lock().clone();
            let previous = previous.as_ref().map_or(&[][..], |survey| &survey.groups);
            let survey = take(&store, previous).map_err(unreadable)?;
            *newest.lock() = Some(Arc::new(survey));
            Ok(())
        });
        // A survey that fails or takes longer leaves the previous one in place.
        drop(tokio::time::timeout(MAX_WAIT, self.attempts.get(SHARED_FOR, attempt)).await);
        let newest = self.newest.lock().clone();
        newest.filter(|survey| survey.started.elapsed() < MAX_AGE)
    }
}

fn take(store: &Store, previous: &[Arc<SurveyedGroup>]) -> Result<Survey, EtcdError> {
    let started = Instant::now();
    let all_keys = VisibleKeys::new(vec![(vec![0], vec![0])]);
    let (names, mut incomplete) = find(store, &all_keys, Recipe::Partitions, "")?;
    let (mut groups, mut cost, mut workers) = (Vec::new(), 0, 0);
    for name in names {
        if groups.len() >= MAX_GROUPS || cost >= MAX_COST {
            incomplete = true;
            break;
        }
        // The empty name stands for the hidden groups in the metrics.
        if !(1..=MAX_NAME_BYTES).contains(&name.len()) {
            incomplete = true;
            continue;
        }
        let group = current(store, &name, previous)?;
        cost += group.cost;
        workers += group.owned.len();
        incomplete |= workers > MAX_WORKERS || group.summary.truncated;
        groups.push(group);
    }
    Ok(Survey {
        groups,
        incomplete,
        started,
    })
}

fn current(
    store: &Store,
    name: &str,
    previous: &[Arc<SurveyedGroup>],
) -> Result<Arc<SurveyedGroup>, EtcdError> {
    // The version is read first, so a change during the read makes the next survey read again.
    let version = stored::version(store, name)?;
    if let Ok(at) = previous.binary_search_by_key(&name, |group| group.summary.name.as_str())
        && previous[at].version == version
    {
        return Ok(Arc::clone(&previous[at]));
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
