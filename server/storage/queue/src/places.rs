//! Where an item is: finding it, and moving it with all keys that stand for it.

use bytes::Bytes;

use crate::layout::{CLAIMED, DEAD, DELAYED, LEASED_DELAYS, OWNERS, READY, Span};
use crate::record::{Header, Record};
use crate::{Found, Keys, KeysMut, Queue};

/// The keys that are read from the index at a time.
const PAGE: usize = 4096;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// A ready item, as etcd's Go recipes or release 0.5.0 have put it under this key.
    Inbox(Bytes),
    Ready,
    /// A claimed item, whose owner key may have gone with its lease.
    Claimed,
    /// With its due time.
    Delayed(u64),
    Dead,
}

/// An item's id and place.
pub(crate) type Located = (Vec<u8>, Place);

impl<K: Keys> Queue<K> {
    pub(crate) fn count(&self, directory: &str) -> Result<usize, K::Error> {
        self.keys.count(&self.layout.directory(directory))
    }

    /// The first ids in a directory.
    pub(crate) fn ids(
        &self,
        directory: &str,
        limit: usize,
        up_to: i64,
    ) -> Result<Vec<Vec<u8>>, K::Error> {
        let found = (self.keys).first(&self.layout.directory(directory), limit, up_to)?;
        let id = |(key, _): &Found| self.layout.name_in(directory, key).to_vec();
        Ok(found.iter().map(id).collect())
    }

    /// The first `limit` results of `select` in a span.
    pub(crate) fn scan<T>(
        &self,
        mut span: Span,
        (limit, up_to): (usize, i64),
        mut select: impl FnMut(&Found) -> Result<Option<T>, K::Error>,
    ) -> Result<Vec<T>, K::Error> {
        let (mut selected, mut size) = (Vec::new(), limit.min(PAGE));
        while selected.len() < limit {
            let page = self.keys.first(&span, size, up_to)?;
            for found in &page {
                if selected.len() < limit {
                    selected.extend(select(found)?);
                }
            }
            match page.last() {
                Some((last, _)) if page.len() == size => span = span.after(last),
                _ => break,
            }
            size = PAGE.min(4 * size);
        }
        Ok(selected)
    }

    pub(crate) fn in_inbox(&self, (key, revision): &Found) -> Option<Located> {
        let id = self.layout.id_in_inbox(key, *revision)?;
        Some((id, Place::Inbox(key.clone())))
    }

    /// The first items of the inbox, by their keys.
    pub(crate) fn inbox(&self, limit: usize, up_to: i64) -> Result<Vec<Located>, K::Error> {
        let select = |found: &Found| Ok(self.in_inbox(found));
        self.scan(self.layout.inbox(), (limit, up_to), select)
    }

    /// The first ready items, in the order of delivery.
    pub(crate) fn front(&self, limit: usize) -> Result<Vec<Located>, K::Error> {
        // The inbox has priorities in the order of its keys, and the items of a FIFO queue in that of their revisions.
        let (mut front, mut size) = (self.inbox(limit, i64::MAX)?, limit);
        while limit > 0 && front.len() == limit {
            let oldest = self.keys.oldest(&self.layout.inbox(), size)?;
            let items = Vec::from_iter(oldest.iter().filter_map(|found| self.in_inbox(found)));
            if items.len() >= limit || oldest.len() < size {
                front.extend(items);
                break;
            }
            size *= 4;
        }
        let ready = self.ids(READY, limit, i64::MAX)?;
        front.extend(ready.into_iter().map(|id| (id, Place::Ready)));
        front.sort_by(|left, right| left.0.cmp(&right.0));
        front.dedup_by(|left, right| left.0 == right.0);
        front.truncate(limit);
        Ok(front)
    }

    fn record_key(&self, id: &[u8], place: &Place) -> Vec<u8> {
        match place {
            Place::Inbox(key) => key.to_vec(),
            Place::Ready => self.layout.key(READY, id),
            Place::Claimed => self.layout.key(CLAIMED, id),
            Place::Delayed(_) => self.layout.key(DELAYED, id),
            Place::Dead => self.layout.key(DEAD, id),
        }
    }

    /// The empty key that goes with the record.
    fn index_key(&self, id: &[u8], place: &Place) -> Option<Vec<u8>> {
        match place {
            Place::Inbox(_) | Place::Ready => self.layout.name_key(id),
            Place::Claimed => Some(self.layout.key(OWNERS, id)),
            Place::Delayed(due) => Some(self.layout.due_key(*due, id)),
            Place::Dead => None,
        }
    }

    pub(crate) fn read(&self, id: &[u8], place: &Place) -> Result<Option<Record>, K::Error> {
        let row = self.keys.get(&self.record_key(id, place))?;
        Ok(row.map(|row| match place {
            Place::Inbox(_) => Record {
                id: id.to_vec(),
                header: Header::default(),
                value: row.value,
            },
            _ => Record::decode(id, &row.value),
        }))
    }

    pub(crate) fn find(&self, id: &[u8]) -> Result<Option<(Place, Record)>, K::Error> {
        for place in [Place::Claimed, Place::Ready, Place::Delayed(0), Place::Dead] {
            if let Some(record) = self.read(id, &place)? {
                return Ok(Some(match place {
                    Place::Delayed(_) => (Place::Delayed(record.header.due.unwrap_or(0)), record),
                    place => (place, record),
                }));
            }
        }
        let Some(key) = self.layout.key_in_inbox(id) else {
            return Ok(None);
        };
        let found =
            (self.keys.get(&key)?).and_then(|row| self.in_inbox(&(key.into(), row.modified)));
        match found {
            Some((own, place)) if own == id => {
                Ok(self.read(id, &place)?.map(|record| (place, record)))
            }
            _ => Ok(None),
        }
    }

    /// Where an item goes for this time.
    pub(crate) fn after_delay(&self, delay_ms: u64) -> Place {
        match delay_ms {
            0 => Place::Ready,
            _ => Place::Delayed(self.now_ms.saturating_add(delay_ms)),
        }
    }
}

impl<K: KeysMut> Queue<K> {
    /// Deletes an item's keys, except `kept`. Returns whether it was there.
    fn vacate(&mut self, id: &[u8], place: &Place, kept: &[&[u8]]) -> bool {
        let delete = |keys: &mut K, key: &[u8]| !kept.contains(&key) && keys.delete(key);
        let (record, index) = (self.record_key(id, place), self.index_key(id, place));
        if index.is_some_and(|key| delete(&mut self.keys, &key)) && *place == Place::Claimed {
            self.keys.delete(&self.layout.key(LEASED_DELAYS, id));
        }
        delete(&mut self.keys, &record)
    }

    /// Returns whether the item was there.
    pub(crate) fn remove(&mut self, id: &[u8], place: &Place) -> bool {
        self.vacate(id, place, &[])
    }

    /// Stores an item, and takes it from its former place. A claimed one has its claim in its header.
    pub(crate) fn file(&mut self, record: &mut Record, from: Option<&Place>, to: &Place) {
        record.header.due = match to {
            Place::Delayed(due) => Some(*due),
            _ => None,
        };
        let is_timed =
            matches!(to, Place::Ready | Place::Claimed) && record.header.put != Some(self.now_ms);
        record.header.since = is_timed.then_some(self.now_ms);
        let (key, index) = (
            self.record_key(&record.id, to),
            self.index_key(&record.id, to),
        );
        if let Some(from) = from {
            let kept = [&key, index.as_deref().unwrap_or_default()];
            self.vacate(&record.id, from, &kept);
        }
        self.keys.put(key, record.encode(), 0);
        if let Some(index) = index {
            let claim = record.header.claim.filter(|_| *to == Place::Claimed);
            (self.keys).put(index, Vec::new(), claim.map_or(0, |(_, lease)| lease));
        }
        self.has_moved |= *to != Place::Claimed;
    }
}
