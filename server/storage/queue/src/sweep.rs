//! Returns the items whose delay is over, and those whose consumer's lease has ended.
//!
//! A worker dies with all its items, whichever has caused that. So such an item is set aside only if it has been at two
//! deaths, and at more than any other item of that worker. To tell them apart, items that were at two deaths, or have had
//! their last delivery, return at different times. No worker waits for that.

use std::collections::BTreeMap;

use quorate_proto::queue::NO_CONSUMER;

use crate::layout::{CLAIMED, OWNERS};
use crate::places::Place;
use crate::record::Record;
use crate::settings::Settings;
use crate::{Found, Keys, KeysMut, Queue};

/// One command moves at most this many items for each cause, and stops once it has moved this many bytes.
pub(crate) const MAX_MOVED: usize = 2048;
pub(crate) const MAX_MOVED_BYTES: usize = 16 << 20;
/// The time between the returns of a worker's items. It doubles with each further death, up to the maximum.
const STAGGER_MS: u64 = 1000;
const MAX_STAGGER_MS: u64 = 60_000;
/// More items than this return closer together.
const MAX_STEPS: u64 = 16;

impl<K: Keys> Queue<K> {
    /// The number of claimed items without an owner.
    pub(crate) fn orphans(&self) -> Result<usize, K::Error> {
        Ok(self.count(CLAIMED)?.saturating_sub(self.count(OWNERS)?))
    }

    /// The number of delayed items whose time has come.
    pub(crate) fn due(&self) -> Result<usize, K::Error> {
        self.keys.count(&self.layout.due_until(self.now_ms))
    }

    /// Whether a sweep would change a key.
    ///
    /// # Errors
    /// A read has failed.
    pub fn needs_sweep(&self) -> Result<bool, K::Error> {
        Ok(self.orphans()? + self.due()? > 0)
    }
}

impl<K: KeysMut> Queue<K> {
    /// Afterwards, any item may move again.
    pub(crate) fn sweep(&mut self, settings: &Settings) -> Result<(), K::Error> {
        self.recover(settings)?;
        let (due, mut bytes) = (self.layout.due_until(self.now_ms), 0);
        for (entry, _) in self.keys.first(&due, MAX_MOVED, i64::MAX)? {
            let (time, id) = self.layout.due_of(&entry);
            if let Some(mut record) = self.read(id, &Place::Delayed(time))? {
                self.file(&mut record, Some(&Place::Delayed(time)), &Place::Ready);
                bytes += record.value.len();
            }
            self.keys.delete(&entry);
            if bytes >= MAX_MOVED_BYTES {
                break;
            }
        }
        self.settle();
        Ok(())
    }

    fn recover(&mut self, settings: &Settings) -> Result<(), K::Error> {
        let mut bytes = 0;
        let orphan = |(key, _): &Found| {
            let id = self.layout.name_in(CLAIMED, key);
            if bytes >= MAX_MOVED_BYTES || self.keys.get(&self.layout.key(OWNERS, id))?.is_some() {
                return Ok(None);
            }
            let record = self.read(id, &Place::Claimed)?;
            Ok(record.inspect(|record| bytes += record.value.len()))
        };
        let bounds = (self.orphans()?.min(MAX_MOVED), i64::MAX);
        let mut by_lease = BTreeMap::<_, Vec<_>>::new();
        for mut record in self.scan(self.layout.directory(CLAIMED), bounds, orphan)? {
            if record.header.delayed {
                self.file(&mut record, Some(&Place::Claimed), &Place::Ready);
                continue;
            }
            record.header.error = Some(NO_CONSUMER.to_owned());
            record.header.deaths = record.header.deaths.saturating_add(1);
            let lease = record.header.claim.map(|(_, lease)| lease);
            by_lease.entry(lease).or_default().push(record);
        }
        for records in by_lease.into_values() {
            self.return_after_death(records, settings);
        }
        Ok(())
    }

    /// `records` are the items of one consumer.
    fn return_after_death(&mut self, mut records: Vec<Record>, settings: &Settings) {
        let deaths = || records.iter().map(|record| record.header.deaths);
        let most = deaths().max().unwrap_or(0);
        let has_culprit = most >= 2 && deaths().filter(|&count| count == most).count() == 1;
        let (count, mut turn) = (records.len() as u64, 0);
        // Another item is first each time.
        records.rotate_left((self.keys.revision().unsigned_abs() % count.max(1)) as usize);
        for mut record in records {
            let header = &record.header;
            let is_spent = header.deliveries >= settings.max_deliveries();
            let to = if is_spent && (!header.shared || (has_culprit && header.deaths == most)) {
                Place::Dead
            } else if header.shared && (is_spent || header.deaths >= 2) {
                let doublings = header.deaths.saturating_sub(2).min(16);
                let step = (STAGGER_MS << doublings).min(MAX_STAGGER_MS);
                turn += 1;
                self.after_delay((turn - 1) * step * count.min(MAX_STEPS) / count)
            } else {
                Place::Ready
            };
            self.file(&mut record, Some(&Place::Claimed), &to);
        }
    }
}
