//! Finds locks and elections through the index of their wait queues, without looking at other keys.
//!
//! The oldest key under `<name>/` wins, whether or not it is a contender for that name.

use quorate_proto::mvccpb::KeyValue;

use super::{MAX_PAGE_BYTES, VisibleKeys, separator, with_prefix};
use crate::error::{EtcdError, Stop};
use crate::index::{Query, Rank, lock_name};
use crate::key_range::KeyRange;
use crate::store::Store;
use crate::view::Reader;

/// A lock or an election that somebody holds or waits for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Lock {
    /// Without the final `/`.
    pub name: Vec<u8>,
    /// The number of all its contenders, the holder included.
    pub length: usize,
    /// The requested contenders, in the order in which they get the lock.
    pub contenders: Vec<Contender>,
    /// Whether there are more after them.
    pub more: bool,
    /// The oldest key under the lock's prefix, if that is not a contender.
    pub blocked_by: Option<Vec<u8>>,
}

/// A holder or a waiter.
#[derive(Clone, Debug, PartialEq)]
pub struct Contender {
    /// Its key. The create revision is the fencing token.
    pub kv: KeyValue,
    /// Whether no key under the lock's prefix is older.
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
                let name = &queue[..queue.len() - 1];
                if name.starts_with(prefix) && visible.includes(&with_prefix(&queue, &[])) {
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

    /// Adds what it reads to `bytes`.
    fn lock(
        &self,
        name: &[u8],
        after: (i64, i64),
        limit: usize,
        bytes: &mut usize,
    ) -> Result<Option<Lock>, Stop> {
        let prefix = [name, b"/"].concat();
        let (length, revisions) = {
            let index = &self.state_at(self.revision)?.index;
            index.queue(&prefix, after, self.revision, limit + 1)
        };
        if length == 0 {
            return Ok(None);
        }
        let Some(oldest) = self.oldest(&prefix)? else {
            return Ok(None);
        };
        *bytes += oldest.key.len() + oldest.value.len();
        let mut contenders = Vec::new();
        for &revision in revisions.iter().take(limit) {
            let kv = self.key_value(revision)?;
            *bytes += kv.key.len() + kv.value.len();
            let is_holder = kv.create_revision == oldest.create_revision;
            contenders.push(Contender { kv, is_holder });
            if *bytes > MAX_PAGE_BYTES {
                break;
            }
        }
        let is_held = lock_name(&oldest.key, oldest.lease) == Some(name)
            || contenders.iter().any(|one| one.is_holder);
        Ok(Some(Lock {
            name: name.to_vec(),
            length,
            more: contenders.len() < revisions.len(),
            contenders,
            blocked_by: (!is_held).then(|| oldest.key.to_vec()),
        }))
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
