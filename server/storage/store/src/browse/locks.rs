//! Finds locks and elections through the index of their wait queues, without looking at other keys.
//!
//! A lock has a queue for each [`LockMode`] in use. A contender holds it if it waits for no older key.

use quorate_proto::mvccpb::KeyValue;

use super::{MAX_PAGE_BYTES, VisibleKeys, separator, with_prefix};
use crate::error::{EtcdError, Stop};
use crate::index::{Query, Rank};
use crate::key_range::KeyRange;
use crate::lock_keys::{GO_DIRECTORIES, LockMode, PERMITS, SHARED, contender_of, lock_of_queue};
use crate::store::Store;
use crate::view::Reader;

/// A lock or an election that somebody holds or waits for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Lock {
    /// Without the final `/`.
    pub name: Vec<u8>,
    /// The number of all its contenders, the holders included.
    pub length: usize,
    /// The number of its holders.
    pub holders: usize,
    /// The requested contenders, in the order in which they get the lock.
    pub contenders: Vec<Contender>,
    /// Whether there are more after them.
    pub more: bool,
    /// If it has no holder: the older key, not a contender, that they wait for.
    pub blocked_by: Option<Vec<u8>>,
}

/// A holder or a waiter.
#[derive(Clone, Debug, PartialEq)]
pub struct Contender {
    /// The contender's key. The create revision is the fencing token.
    pub kv: KeyValue,
    /// With whom it can hold the lock.
    pub mode: LockMode,
    /// False while it waits.
    pub is_holder: bool,
}

impl Store {
    /// Up to `limit` locks whose names have a prefix and whose keys are all visible, each with its first contender; and
    /// the `start` of the next page, if there is one.
    ///
    /// # Errors
    /// The state cannot be read, or a standby's copy is incomplete.
    pub fn locks(
        &self,
        prefix: &[u8],
        start: &[u8],
        limit: usize,
        visible: &VisibleKeys,
    ) -> Result<(Vec<Lock>, Option<Vec<u8>>), EtcdError> {
        self.read(false, |reader| {
            reader.if_complete()?;
            let mut rest = with_prefix(prefix, start);
            let (mut locks, mut last, mut bytes) = (Vec::new(), Vec::new(), 0);
            while let Some(queue) = reader.first_queue(&rest, visible)? {
                if locks.len() >= limit || bytes > MAX_PAGE_BYTES {
                    return Ok((locks, Some(separator(&last, &queue))));
                }
                // A lock is listed at the first of its queues.
                if let Some((name, _)) = lock_of_queue(&queue)
                    && name.starts_with(prefix)
                    && visible.includes(&with_prefix(&[name, b"/"].concat(), &[]))
                    && reader
                        .queues(name)?
                        .first()
                        .is_some_and(|(first, _)| *first == queue)
                {
                    locks.extend(reader.lock(name, (0, 0), 1, &mut bytes)?);
                }
                rest.start = [&queue[..], &[0]].concat().into();
                last = queue;
            }
            Ok((locks, None))
        })
    }

    /// A lock with up to `limit` contenders after the one with this token and lease; `None` if it has none at all.
    ///
    /// # Errors
    /// The state cannot be read, or a standby's copy is incomplete.
    pub fn lock(
        &self,
        name: &[u8],
        after: (i64, i64),
        limit: usize,
    ) -> Result<Option<Lock>, EtcdError> {
        self.read(false, |reader| {
            reader.if_complete()?.lock(name, after, limit, &mut 0)
        })
    }
}

impl Reader<'_> {
    fn first_queue(
        &self,
        range: &KeyRange,
        visible: &VisibleKeys,
    ) -> Result<Option<Vec<u8>>, EtcdError> {
        let index = &self.state_at(self.revision)?.index;
        let found = visible
            .within(range)
            .find_map(|part| index.first_queue(&part));
        Ok(found.map(<[u8]>::to_vec))
    }

    /// The prefix and mode of each of a lock's wait queues, in key order.
    fn queues(&self, name: &[u8]) -> Result<Vec<(Vec<u8>, LockMode)>, EtcdError> {
        let index = &self.state_at(self.revision)?.index;
        let first = |directory: &str| {
            let range = with_prefix(&[name, b"/", directory.as_bytes()].concat(), &[]);
            let queue = index.first_queue(&range)?;
            let (own, mode) = lock_of_queue(queue)?;
            // `<name>/` can only be the first queue under itself.
            let is_own = own == name && directory.is_empty() == (mode == LockMode::Exclusive);
            is_own.then(|| (queue.to_vec(), mode))
        };
        Ok(["", PERMITS, SHARED]
            .into_iter()
            .filter_map(first)
            .collect())
    }

    /// Adds what it reads to `bytes`.
    fn lock(
        &self,
        name: &[u8],
        after: (i64, i64),
        limit: usize,
        bytes: &mut usize,
    ) -> Result<Option<Lock>, Stop> {
        let queues = self.queues(name)?;
        let oldest = self.possible_blockers(name, &queues)?;
        if oldest.is_empty() {
            return Ok(None);
        }
        let sizes = oldest.iter().map(|kv| kv.key.len() + kv.value.len());
        *bytes += sizes.sum::<usize>();
        let mut lock = Lock {
            name: name.to_vec(),
            ..Lock::default()
        };
        let mut page = Vec::new();
        for (prefix, mode) in queues {
            let blocker = oldest
                .iter()
                .find(|kv| mode.waits_for(name, &kv.key, kv.lease));
            let is_foreign = |kv: &&KeyValue| {
                contender_of(&kv.key, kv.lease).is_none_or(|(other, _)| other != name)
            };
            let foreign = blocker.filter(is_foreign).map(|kv| kv.key.to_vec());
            lock.blocked_by = lock.blocked_by.or(foreign);

            let index = &self.state_at(self.revision)?.index;
            let cutoff = blocker.map_or(self.revision, |kv| kv.create_revision);
            let (holders, last_holder) = index
                .arrivals(&prefix)
                .take_while(|&created| created <= cutoff)
                .take(mode.limit().map_or(usize::MAX, |limit| limit as usize))
                .fold((0, 0), |(count, _), created| (count + 1, created));
            let (length, waiters) = index.queue(&prefix, after, self.revision, limit + 1);
            lock.length += length;
            lock.holders += holders;
            page.extend(
                waiters
                    .into_iter()
                    .map(|one| (one, mode, one.0 <= last_holder)),
            );
        }
        page.sort_unstable_by_key(|&((created, lease, _), ..)| (created, lease));
        for &((_, _, revision), mode, is_holder) in page.iter().take(limit) {
            let kv = self.key_value(revision)?;
            *bytes += kv.key.len() + kv.value.len();
            lock.contenders.push(Contender {
                kv,
                mode,
                is_holder,
            });
            if *bytes > MAX_PAGE_BYTES {
                break;
            }
        }
        lock.more = lock.contenders.len() < page.len();
        lock.blocked_by = lock.blocked_by.filter(|_| lock.holders == 0);
        Ok(Some(lock))
    }

    /// Candidate keys, sorted by age, which include the oldest key that each of a lock's queues waits for.
    fn possible_blockers(
        &self,
        name: &[u8],
        queues: &[(Vec<u8>, LockMode)],
    ) -> Result<Vec<KeyValue>, Stop> {
        let mut found = Vec::new();
        for (prefix, mode) in queues {
            found.extend(self.oldest(prefix)?);
            if *mode == LockMode::Exclusive && queues.len() > 1 {
                // The oldest key under `<name>/` need not be in that queue.
                let (_, first) = {
                    let index = &self.state_at(self.revision)?.index;
                    index.queue(prefix, (0, 0), self.revision, 1)
                };
                for (_, _, revision) in first {
                    found.push(self.key_value(revision)?);
                }
            }
        }
        if queues.iter().any(|(_, mode)| *mode != LockMode::Exclusive) {
            for directory in GO_DIRECTORIES {
                found.extend(self.oldest(&[name, b"/", directory.as_bytes()].concat())?);
            }
        }
        found.sort_by_key(|kv| kv.create_revision);
        Ok(found)
    }

    fn oldest(&self, prefix: &[u8]) -> Result<Option<KeyValue>, Stop> {
        let query = Query {
            wanted: 1,
            ..Query::all(self.revision)
        };
        let mut found = self.first_by(Rank::Created, &with_prefix(prefix, &[]), &query)?;
        self.complete_creation(&mut found)?;
        let oldest = found.iter().min_by_key(|seen| seen.create_revision);
        Ok(oldest
            .map(|seen| self.key_value(seen.revision))
            .transpose()?)
    }
}
