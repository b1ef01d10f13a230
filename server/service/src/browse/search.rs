//! Finds the names of queues, scheduled jobs and partition groups. docs/reference/recipes.md describes their keys.

use std::collections::{BTreeSet, VecDeque};

use quorate_auth::{Access, Rights};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::role_json::prefix_range;
use quorate_server_base::service_error::ServiceError;
use quorate_store::{EtcdError, Listed, Listing, ListingPage, Store, VisibleKeys};

use super::may_read_some;
use crate::{Caller, Service};

/// No index has the names. One request visits this many keys and folders, and finds this many names, at most.
const MAX_VISITED: usize = 2_000;
/// Maximum number of entries visited in one folder, so that a large one does not hide the others.
const MAX_VISITED_IN_FOLDER: usize = 200;
/// A page ends once its entries have cost this much, in keys read or the like.
const MAX_PAGE_COST: usize = 100_000;
/// Longer JSON about an item or a run is ignored. The SDKs store at most 1 KiB of an error, before escaping.
pub(super) const MAX_RECORD_BYTES: usize = 8 << 10;

/// A recipe that keeps the state of `FOLDER/NAME` under `FOLDER/__quorate/KIND/NAME/`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Recipe {
    Queue,
    Job,
    Partitions,
}

impl Recipe {
    fn directory(self) -> &'static str {
        match self {
            Self::Queue => "__quorate/queue/",
            Self::Job => "__quorate/once/",
            Self::Partitions => "__quorate/partitions/",
        }
    }

    pub(super) fn state_prefix(self, name: &str) -> String {
        let (folder, last) = split(name);
        format!("{folder}{}{last}/", self.directory())
    }

    pub(super) fn is_readable(self, rights: &Rights<'_>, name: &str) -> bool {
        may_read_all(rights, &self.state_prefix(name))
            && (self != Self::Queue || may_read_all(rights, &format!("{name}/")))
    }
}

/// A request for a page of names.
pub struct Search {
    /// The start of the names.
    pub prefix: String,
    /// The last name of the previous page, or empty.
    pub after: String,
    /// The most names.
    pub limit: usize,
}

/// A page of queues, jobs or partition groups.
pub(super) struct Found<T> {
    pub(super) entries: Vec<T>,
    pub(super) next: Option<String>,
    pub(super) incomplete: bool,
    pub(super) stale: bool,
}

impl Service {
    /// For a user who may read any key; describes the names whose keys are all readable.
    ///
    /// `describe` also returns its cost, or 0 if the limit of the search bounds that well enough.
    pub(super) async fn search<T: Send + 'static>(
        &self,
        caller: &Caller,
        recipe: Recipe,
        search: Search,
        describe: impl Fn(&Store, &str) -> Result<(T, usize), EtcdError> + Send + 'static,
    ) -> Result<Found<T>, ServiceError> {
        let read = move |store: &Store, visible: &VisibleKeys| {
            let (names, incomplete) = find(store, visible, recipe, &search.prefix)?;
            let mut names = names.into_iter().filter(|name| *name > search.after);
            let (mut page, mut page_cost) = (Vec::new(), 0);
            for name in names.by_ref().take(search.limit) {
                let (entry, cost) = describe(store, &name)?;
                page.push((entry, name));
                page_cost += cost;
                if page_cost >= MAX_PAGE_COST {
                    break;
                }
            }
            let next = names.next().and(page.last()).map(|(_, name)| name.clone());
            Ok((page, next, incomplete))
        };
        let ((mut page, next, incomplete), reading) =
            self.browse(caller, may_read_some, read).await?;
        self.rights_of(&reading.identity, |rights: &Rights<'_>| {
            page.retain(|(_, name)| recipe.is_readable(rights, name));
        })?;
        Ok(Found {
            entries: page.into_iter().map(|(entry, _)| entry).collect(),
            next,
            incomplete,
            stale: reading.stale,
        })
    }
}

pub(super) fn may_read_all(rights: &Rights<'_>, prefix: &str) -> bool {
    let (key, end) = prefix_range(prefix.as_bytes().to_vec());
    rights.may_access(Access::Read, &key, &end)
}

/// Reads the keys with a prefix.
pub(super) fn under(prefix: String) -> RangeRequest {
    let (key, end) = prefix_range(prefix.into_bytes());
    RangeRequest {
        key,
        range_end: end,
        ..Default::default()
    }
}

pub(super) fn count(store: &Store, mut range: RangeRequest) -> Result<i64, EtcdError> {
    range.count_only = true;
    store.range(&range).map(|response| response.count)
}

/// Splits after the last slash.
fn split(name: &str) -> (&str, &str) {
    name.split_at(name.rfind('/').map_or(0, |slash| slash + 1))
}

/// The names of a page's folders, without their final slashes.
fn folders(page: ListingPage) -> impl Iterator<Item = String> {
    page.entries.into_iter().filter_map(|entry| match entry {
        Listed::Folder(mut name, _) => name.pop().and_then(|_| String::from_utf8(name).ok()),
        Listed::Key(..) => None,
    })
}

/// Searches the folders breadth first. Returns the names, and whether a bound has cut the search short.
pub(super) fn find(
    store: &Store,
    visible: &VisibleKeys,
    recipe: Recipe,
    prefix: &str,
) -> Result<(BTreeSet<String>, bool), EtcdError> {
    let list = |prefix: String, start: String, limit| {
        let listing = Listing {
            prefix: prefix.into(),
            delimiter: b"/".into(),
            start: start.into(),
            limit,
        };
        store.list(&listing, visible)
    };
    let (mut names, mut visited, mut incomplete) = (BTreeSet::new(), 0, false);
    let mut pending = VecDeque::from([prefix.to_owned()]);
    while let Some(prefix) = pending.pop_front() {
        if names.len() >= MAX_VISITED {
            return Ok((names, true));
        }
        let (folder, rest) = split(&prefix);
        let states = list(
            format!("{folder}{}{rest}", recipe.directory()),
            String::new(),
            MAX_VISITED - names.len(),
        )?;
        incomplete |= states.next.is_some();
        names.extend(folders(states).map(|state| format!("{folder}{}", split(&state).1)));
        if visited >= MAX_VISITED {
            incomplete = true;
            continue;
        }
        // A queue's items start with digits, which sort before the colon.
        let is_queue = recipe == Recipe::Queue
            && prefix
                .strip_suffix('/')
                .is_some_and(|name| names.contains(name));
        let start = if is_queue {
            format!("{prefix}:")
        } else {
            String::new()
        };
        let page = list(prefix, start, MAX_VISITED_IN_FOLDER)?;
        visited += page.entries.len();
        incomplete |= page.next.is_some();
        let below = folders(page).filter(|name| split(name).1 != "__quorate");
        pending.extend(below.map(|name| name + "/"));
    }
    Ok((names, incomplete))
}
