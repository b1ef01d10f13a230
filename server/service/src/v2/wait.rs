//! One watcher's events: first those in the history, then new ones.

use std::ops::RangeInclusive;
use std::sync::Arc;

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, future};
use quorate_auth::Rights;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::Member;
use quorate_v2::layout::HISTORY;
use quorate_v2::rights::may_read;
use quorate_v2::{Code, V2Event, Wait, index_of, read};

use super::watchers::Subscription;
use super::{V2Failure, V2Position, V2Service};
use crate::Caller;

impl V2Service {
    /// The events from the index `since` on, or from now on if that is 0.
    ///
    /// The stream never skips an event. It ends instead: also when the member stops, or the caller loses its rights.
    pub async fn wait(
        &self,
        caller: &Caller,
        wait: Wait,
        since: u64,
    ) -> Result<(V2Position, BoxStream<'static, Arc<V2Event>>), V2Failure> {
        let Wait { path, recursive } = wait.clone();
        let is_allowed = move |rights: &Rights<'_>| {
            may_read(rights, path.as_str(), true)
                || (!recursive && may_read(rights, path.as_str(), false))
        };
        let (member, identity) = self.service.admit_keys(caller, &is_allowed).await?;
        // First, so that every event after `index` reaches it.
        let live = self.watchers.subscribe(wait.clone());
        let index = member.small_v2(|keys| read::index(keys)).await?;
        let next = index.saturating_add(1);
        let since = if since == 0 { next } else { since };
        if since < oldest(index) {
            let cause = format!(
                "the requested history has been cleared [{}/{since}]",
                oldest(index)
            );
            return Err(Code::HistoryCleared.at(cause, index).into());
        }
        let watcher = Watcher {
            member: member.clone(),
            wait,
            history: since..=index,
            first_live: since.max(next),
            live,
        };
        let events = stream::unfold(watcher, |mut watcher| async move {
            let event = watcher.next().await?;
            Some((event, watcher))
        });
        let auth = self.service.auth().clone();
        let lost = auth.lost(identity.clone(), is_allowed);
        // Rights on a directory do not cover a file of the same name.
        let visible = events.filter(move |event| {
            let mut nodes = event.node.iter().chain(&event.prev_node);
            let may_see = |rights: &Rights<'_>| {
                nodes.all(|node| node.dir || may_read(rights, &node.path, false))
            };
            future::ready(auth.with_rights(&identity, may_see) != Ok(false))
        });
        let served = caller.while_served(member, lost, visible.map(Ok).boxed());
        let events = served.scan((), |_, event| future::ready(event.ok()));
        Ok((V2Position::of(member, index), events.boxed()))
    }
}

/// The oldest index in the history of a tree at `index`.
fn oldest(index: u64) -> u64 {
    index.saturating_sub(HISTORY) + 1
}

struct Watcher {
    member: Member,
    wait: Wait,
    /// The part of the history that is still to be searched.
    history: RangeInclusive<u64>,
    first_live: u64,
    live: Subscription,
}

impl Watcher {
    async fn next(&mut self) -> Option<Arc<V2Event>> {
        if !self.history.is_empty() {
            let (member, wait) = (self.member.clone(), self.wait.clone());
            let mut rest = self.history.clone();
            let searched = away(move || Ok((search(&member, &wait, &mut rest)?, rest)));
            let (found, rest) = searched.await.ok()?;
            self.history = rest;
            if let Some(event) = found {
                return Some(Arc::new(event));
            }
        }
        loop {
            let event = self.live.next().await?;
            if index_of(&event) >= self.first_live {
                return Some(event);
            }
        }
    }
}

/// Takes indexes up to the first matching event. Fails if one has left the history meanwhile.
fn search(
    member: &Member,
    wait: &Wait,
    indexes: &mut RangeInclusive<u64>,
) -> Result<Option<V2Event>, ServiceError> {
    for index in indexes {
        match member.read_v2(|keys| read::event(keys, index))? {
            Some(event) if wait.matches(&event) => return Ok(Some(event)),
            None if index < oldest(member.read_v2(|keys| read::index(keys))?) => {
                return Err(ServiceError::out_of_range("the history has moved on"));
            }
            _ => {}
        }
    }
    Ok(None)
}
