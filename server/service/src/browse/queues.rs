//! Finds work queues and counts their items. docs/reference/recipes.md describes their keys.

use std::collections::{BTreeSet, VecDeque};

use quorate_auth::{Access, Rights};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::role_json::prefix_range;
use quorate_server_base::service_error::ServiceError;
use quorate_store::{EtcdError, Listed, Listing, ListingPage, Store, VisibleKeys};
use serde::Serialize;
use utoipa::ToSchema;

use super::may_read_some;
use crate::{Caller, Service};

/// The state of the queue `FOLDER/NAME` is under `FOLDER/__quorate/queue/NAME/`.
const STATE: &str = "__quorate/queue/";
/// No index has the queues. One request visits this many keys and folders, and finds this many queues, at most.
const MAX_VISITED: usize = 2_000;
/// Maximum number of entries visited in one folder, so that a large one does not hide the others.
const MAX_VISITED_IN_FOLDER: usize = 200;

/// A page of work queues.
#[derive(Serialize, ToSchema)]
pub struct QueuePage {
    /// The queues, sorted by name.
    queues: Vec<Queue>,
    /// Pass it as `after` for the next page; null on the last.
    #[schema(required)]
    next: Option<String>,
    /// Whether there were too many keys to search them all. A longer prefix can find more queues.
    incomplete: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A work queue, with the counts of `quorate queue status`.
#[derive(Serialize, ToSchema)]
struct Queue {
    name: String,
    /// The start of the keys with its settings, claims and dead letters.
    state_prefix: String,
    /// Items that wait for a consumer. Any key that continues `NAME/` with a digit counts as one.
    ready: i64,
    /// Items that a consumer holds.
    claimed: i64,
    /// Items that were set aside after their last delivery.
    dead: i64,
    /// Consumers that wait for an item.
    waiting: i64,
}

impl Service {
    /// For a user who may read any key; shows the queues whose keys are all readable.
    pub async fn list_queues(
        &self,
        caller: &Caller,
        prefix: String,
        after: String,
        limit: usize,
    ) -> Result<QueuePage, ServiceError> {
        let read = move |store: &Store, visible: &VisibleKeys| {
            let (names, incomplete) = find(store, visible, &prefix)?;
            let mut names = names.into_iter().filter(|name| *name > after);
            let queues = names.by_ref().take(limit).map(|name| count(store, name));
            let queues = queues.collect::<Result<Vec<_>, _>>()?;
            let next = names
                .next()
                .and(queues.last())
                .map(|last| last.name.clone());
            Ok((queues, next, incomplete))
        };
        let ((mut queues, next, incomplete), reading) =
            self.browse(caller, may_read_some, read).await?;
        self.rights_of(&reading.identity, |rights: &Rights<'_>| {
            let may_read = |prefix: String| {
                let (key, end) = prefix_range(prefix.into_bytes());
                rights.may_access(Access::Read, &key, &end)
            };
            queues.retain(|one| {
                may_read(format!("{}/", one.name)) && may_read(one.state_prefix.clone())
            });
        })?;
        Ok(QueuePage {
            queues,
            next,
            incomplete,
            stale: reading.stale,
        })
    }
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
fn find(
    store: &Store,
    visible: &VisibleKeys,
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
            format!("{folder}{STATE}{rest}"),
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
        let is_queue = prefix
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

fn count(store: &Store, name: String) -> Result<Queue, EtcdError> {
    let (folder, last) = split(&name);
    let state_prefix = format!("{folder}{STATE}{last}/");
    let between = |key: String, end: String| {
        let request = RangeRequest {
            key: key.into(),
            range_end: end.into(),
            count_only: true,
            ..Default::default()
        };
        store.range(&request).map(|response| response.count)
    };
    // `0` is the byte after the slash.
    let under = |part: &str| {
        between(
            format!("{state_prefix}{part}/"),
            format!("{state_prefix}{part}0"),
        )
    };
    let new = between(format!("{name}/0"), format!("{name}/:"))?;
    let claimed = under("owners")?;
    let abandoned = (under("claimed")? - claimed).max(0);
    Ok(Queue {
        ready: new + under("returned")? + abandoned,
        claimed,
        dead: under("dead")?,
        waiting: under("waiters")?,
        name,
        state_prefix,
    })
}
