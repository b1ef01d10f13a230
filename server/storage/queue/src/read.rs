//! Reads of a queue: its counts, its items, and whether a waiting consumer's turn has come.

use std::time::Duration;

use quorate_proto::v1::list_queue_items_request::State;
use quorate_proto::v1::{QueueItems, QueueSettings, QueueSummary};

use crate::layout::{CLAIMED, DEAD, DUE, LEASED_DELAYS, OWNERS, PAUSED, READY, WAITERS};
use crate::places::{Located, Place};
use crate::{Found, Keys, Queue, Stated};

/// This many waiters are called at once.
pub(crate) const WINDOW: usize = 16;
const MAX_PAGE_BYTES: usize = 4 << 20;
/// Stands for the inbox among the directories of a list.
const INBOX: &str = "";

/// The event that a waiting consumer needs.
#[derive(Debug, PartialEq, Eq)]
pub enum Outlook {
    /// The consumer should send a round.
    Called,
    /// The consumer is first, and waits for a change of the [sources](crate::Layout::sources), or until this time.
    First {
        /// The next due time.
        until_ms: Option<u64>,
    },
    /// The consumer waits for a change of another waiter's key.
    Behind {
        /// The other waiter's key.
        key: Vec<u8>,
        /// If an item is available: the revision of the first waiter, which has stalled if this stays the same.
        unserved: Option<i64>,
    },
}

impl<K: Keys> Queue<K> {
    /// Counts the items and the waiters. It reads the keys of the inbox.
    ///
    /// # Errors
    /// A read has failed.
    pub fn summary(&self, name: &str, stated: QueueSettings) -> Result<QueueSummary, K::Error> {
        let stated = Stated {
            settings: stated,
            replaces: false,
        };
        let stored = self.settings()?;
        let settings = stored.merged(&stated).unwrap_or(stored);
        let mut inbox = 0;
        self.scan::<()>(self.layout.inbox(), (usize::MAX, i64::MAX), |found| {
            inbox += usize::from(self.in_inbox(found).is_some());
            Ok(None)
        })?;
        let (due, leased) = (self.due()?, self.count(LEASED_DELAYS)?);
        Ok(QueueSummary {
            name: name.to_owned(),
            ready: (inbox + self.count(READY)? + due + self.orphans()?) as u64,
            claimed: self.count(OWNERS)?.saturating_sub(leased) as u64,
            delayed: (self.count(DUE)? + leased).saturating_sub(due) as u64,
            dead: self.count(DEAD)? as u64,
            waiting: self.count(WAITERS)? as u64,
            is_open: self.is_open(&settings)?,
            is_paused: self.has(PAUSED)?,
            settings: Some(settings.in_effect()),
        })
    }

    /// The longest wait of a ready item, and the age of the oldest claim. The items of the inbox have no age.
    ///
    /// # Errors
    /// A read has failed.
    pub fn ages(&self) -> Result<(Duration, Duration), K::Error> {
        let age = |since: u64| Duration::from_millis(self.now_ms.saturating_sub(since));
        let oldest = |directory: &str, place: Place| {
            let found = self.keys.oldest(&self.layout.directory(directory), 1)?;
            let id = found
                .first()
                .map(|(key, _)| self.layout.name_in(directory, key));
            let record = id.map(|id| self.read(id, &place)).transpose()?.flatten();
            let since = record.and_then(|record| record.header.since.or(record.header.put));
            Ok(since.map_or(Duration::ZERO, age))
        };
        // Without a consumer, no sweep returns the items whose delay or claim has ended.
        let due = self.keys.first(&self.layout.directory(DUE), 1, i64::MAX)?;
        let due = due.first().map(|(key, _)| age(self.layout.due_of(key).0));
        let mut waited = oldest(READY, Place::Ready)?.max(due.unwrap_or_default());
        if self.count(OWNERS)? == 0 {
            waited = waited.max(oldest(CLAIMED, Place::Claimed)?);
        }
        Ok((waited, oldest(OWNERS, Place::Claimed)?))
    }

    /// A page of the items in one state. `after` is the `next` of the previous page: a directory's index, and a key.
    ///
    /// # Errors
    /// A read has failed.
    pub fn items(&self, state: State, limit: usize, after: &[u8]) -> Result<QueueItems, K::Error> {
        let directories: &[&str] = match state {
            State::Ready => &[INBOX, READY],
            State::Claimed => &[OWNERS],
            State::Delayed => &[DUE, LEASED_DELAYS],
            State::Dead => &[DEAD],
        };
        let (&start, last) = after.split_first().unwrap_or((&0, &[]));
        let (mut page, mut bytes) = (QueueItems::default(), 0);
        for (index, &directory) in (0..).zip(directories).skip(start.into()) {
            let span = match directory {
                INBOX => self.layout.inbox(),
                _ => self.layout.directory(directory),
            };
            let span = span.after(if index == start { last } else { &[] });
            let select = |found: &Found| {
                let located = self.locate(directory, found)?;
                Ok(located.map(|located| (found.0.clone(), located)))
            };
            for (key, (id, place)) in self.scan(span, (limit + 1, i64::MAX), select)? {
                if page.items.len() >= limit || bytes >= MAX_PAGE_BYTES {
                    return Ok(page);
                }
                let Some(record) = self.read(&id, &place)? else {
                    continue;
                };
                let claim = record.header.claim.filter(|_| state == State::Claimed);
                let marker = claim.map(|(_, lease)| self.marker(lease)).transpose()?;
                let mut item = record.into_item(self.now_ms);
                item.holder = marker.flatten().map(|marker| marker.holder);
                bytes += item.value.len();
                page.items.push(item);
                page.next = [&[index], &key[..]].concat();
            }
        }
        page.next.clear();
        Ok(page)
    }

    fn locate(&self, directory: &str, found: &Found) -> Result<Option<Located>, K::Error> {
        let id = self.layout.name_in(directory, &found.0);
        let (id, place) = match directory {
            INBOX => return Ok(self.in_inbox(found)),
            OWNERS if (self.keys.get(&self.layout.key(LEASED_DELAYS, id))?).is_some() => {
                return Ok(None);
            }
            DUE => (self.layout.due_of(&found.0).1, Place::Delayed(0)),
            READY => (id, Place::Ready),
            DEAD => (id, Place::Dead),
            _ => (id, Place::Claimed),
        };
        Ok(Some((id.to_vec(), place)))
    }

    /// A waiter is called when there are more items than waiters before it. The first one also sweeps.
    ///
    /// # Errors
    /// A read has failed.
    pub fn outlook(&self, lease: i64) -> Result<Outlook, K::Error> {
        let own = self.layout.of_lease(WAITERS, lease);
        if self.keys.get(&own)?.is_none() {
            return Ok(Outlook::Called);
        }
        let waiters = self.keys.oldest(&self.layout.directory(WAITERS), WINDOW)?;
        let rank = waiters.iter().position(|(key, _)| *key == own);
        let supply = match self.has(PAUSED)? || !self.is_open(&self.settings()?)? {
            true => 0,
            false => self.count(READY)? + self.inbox(WINDOW, i64::MAX)?.len(),
        };
        let supply = supply.max(self.needs_sweep()?.into());
        let (Some(first), Some(last)) = (waiters.first(), waiters.last()) else {
            return Ok(Outlook::Called);
        };
        Ok(match rank {
            Some(rank) if rank < supply => Outlook::Called,
            Some(0) => Outlook::First {
                until_ms: self.next_due()?,
            },
            _ => Outlook::Behind {
                key: rank.map_or(last, |_| first).0.to_vec(),
                unserved: (supply > 0).then_some(first.1),
            },
        })
    }

    fn next_due(&self) -> Result<Option<u64>, K::Error> {
        let first = self.keys.first(&self.layout.directory(DUE), 1, i64::MAX)?;
        let time = first.first().map(|(key, _)| self.layout.due_of(key).0);
        Ok(time.filter(|time| *time > self.now_ms))
    }
}
