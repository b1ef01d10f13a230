//! A store in memory, which checks that each revision changes a key once and has each item in one place.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::{QueueChange, QueueOutcome, QueueSettings};

use crate::{Found, Keys, KeysMut, Queue, Row, Span};

#[derive(Default)]
pub(super) struct Memory {
    rows: BTreeMap<Vec<u8>, Row>,
    pub(super) leases: BTreeSet<i64>,
    pub(super) stated: QueueSettings,
    pub(super) now_ms: u64,
    /// The time left of each shared lease.
    pub(super) shared_ms: BTreeMap<i64, u64>,
    revision: i64,
    changed: BTreeSet<Vec<u8>>,
}

impl Memory {
    pub(super) fn queue(&mut self) -> Queue<&mut Self> {
        let now_ms = self.now_ms;
        Queue::new(self, "q", now_ms)
    }

    pub(super) fn apply(&mut self, action: Action) -> QueueOutcome {
        let change = QueueChange {
            stated: Some(self.stated.clone()),
            action: Some(action),
            ..QueueChange::default()
        };
        let Ok(outcome) = self.queue().apply(change);
        self.end_revision();
        outcome
    }

    /// Time passes, on the leader's clock and for the leases.
    pub(super) fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        for (lease, left) in std::mem::take(&mut self.shared_ms) {
            match left.saturating_sub(ms) {
                0 => self.revoke(lease),
                left => _ = self.shared_ms.insert(lease, left),
            }
        }
    }

    pub(super) fn revoke(&mut self, lease: i64) {
        self.leases.remove(&lease);
        self.rows
            .retain(|_, row| row.lease == 0 || row.lease != lease);
    }

    pub(super) fn keys(&self) -> Vec<&str> {
        self.rows
            .keys()
            .map(|key| str::from_utf8(key).unwrap())
            .collect()
    }

    fn end_revision(&mut self) {
        for key in std::mem::take(&mut self.changed) {
            let id = str::from_utf8(&key).unwrap().rsplit('/').next().unwrap();
            let places = ["returned", "claimed", "delayed", "dead"]
                .map(|place| format!("__quorate/queue/q/{place}/{id}"));
            assert!(
                places
                    .iter()
                    .filter(|key| self.rows.contains_key(key.as_bytes()))
                    .count()
                    <= 1
            );
        }
        self.revision += 1;
    }

    fn within(&self, span: &Span) -> impl Iterator<Item = Found> {
        let rows = self.rows.range(span.start.clone()..span.end.clone());
        rows.map(|(key, row)| (key.clone().into(), row.modified))
    }
}

impl Keys for &mut Memory {
    type Error = Infallible;

    fn get(&self, key: &[u8]) -> Result<Option<Row>, Infallible> {
        Ok(self.rows.get(key).cloned())
    }

    fn count(&self, span: &Span) -> Result<usize, Infallible> {
        Ok(self.within(span).count())
    }

    fn first(&self, span: &Span, limit: usize, up_to: i64) -> Result<Vec<Found>, Infallible> {
        Ok(self
            .within(span)
            .filter(|found| found.1 <= up_to)
            .take(limit)
            .collect())
    }

    fn oldest(&self, span: &Span, limit: usize) -> Result<Vec<Found>, Infallible> {
        let mut found = Vec::from_iter(self.within(span));
        found.sort_by_key(|found| found.1);
        found.truncate(limit);
        Ok(found)
    }
}

impl KeysMut for &mut Memory {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>, lease: i64) {
        assert!(lease == 0 || self.has_lease(lease));
        assert!(self.changed.insert(key.clone()), "{}", key.escape_ascii());
        let modified = self.revision();
        let created = self.rows.get(&key).map_or(modified, |row| row.created);
        let value = value.into();
        self.rows.insert(
            key,
            Row {
                value,
                created,
                modified,
                lease,
            },
        );
    }

    fn delete(&mut self, key: &[u8]) -> bool {
        let existed = self.rows.remove(key).is_some();
        assert!(
            !existed || self.changed.insert(key.to_vec()),
            "{}",
            key.escape_ascii()
        );
        existed
    }

    fn revision(&self) -> i64 {
        self.revision + 1
    }

    fn next_revision(&mut self) {
        self.end_revision();
    }

    fn has_lease(&self, id: i64) -> bool {
        self.leases.contains(&id)
    }

    fn grant(&mut self, id: i64, _: i64) -> bool {
        self.leases.insert(id)
    }

    fn grant_shared(&mut self, ttl_seconds: i64) -> i64 {
        let id = (-2 * self.revision()..).find(|&id| self.leases.insert(id));
        (self.shared_ms).insert(id.unwrap(), ttl_seconds.cast_unsigned() * 1000);
        id.unwrap()
    }

    fn shared_size(&self, last: &Row) -> Option<usize> {
        let keys = self.rows.values().filter(|row| row.lease == last.lease);
        Some(keys.count())
    }
}
