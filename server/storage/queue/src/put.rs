//! Adding items once: the receipts of senders, idempotency keys, and the end of both.

use quorate_proto::v1::{NewQueueItem, QueueOutcome, QueuePut, QueueReceipt};
use serde::{Deserialize, Serialize};

use crate::layout::{ACCEPTED, EXPIRY, IDEMPOTENCY, Layout, new_id};
use crate::record::{Header, Record};
use crate::{KeysMut, Queue, Stated};

/// A sender repeats a put for 30 s; a copy may also wait in a member that is frozen.
const SENDER_MS: u64 = 600_000;
const IDEMPOTENCY_MS: u64 = 3_600_000;
/// The stored size of an item beside its value and labels, about.
const OVERHEAD_BYTES: usize = 80;

/// A note that a sender's put, or an item with an idempotency key, has been applied.
#[derive(Default, Deserialize, Serialize)]
struct Note {
    expires: u64,
    revision: i64,
    /// The put's sequence number, or the item's index in its put.
    number: u64,
}

/// The prefix under which a put stores its items, and their size, about.
#[must_use]
pub fn added_bytes(queue: &str, put: &QueuePut) -> (Vec<u8>, usize) {
    let prefix = Layout::new(queue).key("", "");
    let bytes = |item: &NewQueueItem| {
        let labels = [&item.name, &item.idempotency_key].into_iter().flatten();
        let labels = labels.map(|label| 2 * (prefix.len() + label.len()) + OVERHEAD_BYTES);
        let own = prefix.len() + item.value.len() + item.traceparent().len() + OVERHEAD_BYTES;
        own + labels.sum::<usize>()
    };
    let total = put.items.iter().map(bytes).sum();
    (prefix, total)
}

impl<K: KeysMut> Queue<K> {
    pub(crate) fn put(&mut self, stated: &Stated, put: QueuePut) -> Result<QueueOutcome, K::Error> {
        let (mut outcome, sender) = (
            QueueOutcome::default(),
            format!("{ACCEPTED}{:x}", put.sender),
        );
        let last = self.note(&sender)?;
        let earlier = last.filter(|last| last.number >= put.sequence);
        if earlier.is_none()
            && let Err(refusal) = self.state(stated)?
        {
            outcome.refusal = Some(refusal);
            return Ok(outcome);
        }
        let (is_repeat, count) = (earlier.is_some(), put.items.len());
        let (revision, put_ms) = match earlier {
            Some(earlier) => (earlier.revision, earlier.expires.saturating_sub(SENDER_MS)),
            None => (self.keys.revision(), self.now_ms),
        };
        for (index, item) in put.items.into_iter().enumerate() {
            let number = index as u64;
            let key = (item.idempotency_key).map(|key| format!("{IDEMPOTENCY}{key}"));
            let note = key.as_deref().map(|key| self.note(key)).transpose()?;
            let is_added = note.flatten().is_none_or(|note| match is_repeat {
                true => (note.revision, note.number) == (revision, number),
                false => note.expires <= self.now_ms,
            });
            let name = item.name.as_deref();
            let due_ms = (item.delay_ms > 0).then(|| put_ms.saturating_add(item.delay_ms));
            let id = new_id(item.priority, (revision, index), due_ms, name);
            if is_added && !is_repeat {
                let header = Header {
                    put: Some(self.now_ms),
                    trace: item.traceparent,
                    ..Header::default()
                };
                let (id, value) = (id.clone().into(), item.value.into());
                let place = self.after_delay(item.delay_ms);
                self.file(&mut Record { id, header, value }, None, &place);
                key.map(|key| self.write_note(&key, IDEMPOTENCY_MS, number))
                    .transpose()?;
            }
            let id = if is_added { id } else { String::new() };
            outcome.receipts.push(QueueReceipt { id, is_added });
        }
        if !is_repeat && put.sender != 0 {
            self.write_note(&sender, SENDER_MS, put.sequence)?;
        }
        // A put adds fewer notes than this.
        self.forget(2 * count + 2)?;
        Ok(outcome)
    }

    /// An idempotency key of release 0.5.0 has another value, and ends with its lease.
    fn note(&self, name: &str) -> Result<Option<Note>, K::Error> {
        let leased = Note {
            expires: u64::MAX,
            ..Note::default()
        };
        let row = self.keys.get(&self.layout.key(name, ""))?;
        Ok(row.map(|row| serde_json::from_slice(&row.value).unwrap_or(leased)))
    }

    fn write_note(&mut self, name: &str, lifetime_ms: u64, number: u64) -> Result<(), K::Error> {
        let (key, expires) = (self.layout.key(name, ""), self.now_ms + lifetime_ms);
        if self.keys.get(&key)?.is_none() {
            let entry = self.layout.timed(EXPIRY, expires, name.as_bytes());
            self.keys.put(entry, Vec::new(), 0);
        }
        let note = Note {
            expires,
            revision: self.keys.revision(),
            number,
        };
        let value = serde_json::to_vec(&note).unwrap_or_default();
        self.keys.put(key, value, 0);
        Ok(())
    }

    /// Deletes up to `limit` notes that have expired. The entry of a note that was written again moves to its new time.
    pub(crate) fn forget(&mut self, limit: usize) -> Result<(), K::Error> {
        let expired = self.layout.until(EXPIRY, self.now_ms);
        for (entry, _) in self.keys.first(&expired, limit, i64::MAX)? {
            self.keys.delete(&entry);
            let name = String::from_utf8_lossy(self.layout.time_in(EXPIRY, &entry).1);
            match self.note(&name)?.map(|note| note.expires) {
                None | Some(u64::MAX) => {}
                Some(expires) if expires > self.now_ms => {
                    let entry = self.layout.timed(EXPIRY, expires, name.as_bytes());
                    self.keys.put(entry, Vec::new(), 0);
                }
                Some(_) => _ = self.keys.delete(&self.layout.key(&name, "")),
            }
        }
        Ok(())
    }
}
