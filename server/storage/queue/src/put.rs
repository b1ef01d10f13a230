//! Adding items once, with a note of each sender's last put and of each idempotency key.
//!
//! Notes end with a lease, because a new leader's clock can be hours ahead just when puts are repeated.
//! All queues share these leases, so that their number does not grow with that of the queues.

use quorate_proto::v1::{NewQueueItem, QueueOutcome, QueuePut, QueueReceipt};
use serde::{Deserialize, Serialize};

use crate::layout::{ACCEPTED, IDEMPOTENCY, Layout, new_id, number};
use crate::record::{Header, Record};
use crate::{KeysMut, Queue, Stated};

/// A sender repeats a put for 30 s; a copy may also wait in a member that is frozen.
const SENDERS: Kind = Kind {
    last_lease: b"__quorate/queue-leases/accepted",
    lifetime_ms: 600_000,
    shared_ms: 600_000,
};
const IDEMPOTENCY_KEYS: Kind = Kind {
    last_lease: b"__quorate/queue-leases/idempotency",
    lifetime_ms: 3_600_000,
    shared_ms: 60_000,
};
/// The end of a lease deletes its keys in one revision.
const MAX_NOTES_PER_LEASE: usize = 4096;
/// The stored size of an item beside its value and labels, about.
const OVERHEAD_BYTES: usize = 80;

/// A kind of note.
struct Kind {
    /// This key is on the newest lease, and its value is the time of the grant.
    last_lease: &'static [u8],
    /// The shortest life of a note.
    lifetime_ms: u64,
    /// For this long after its grant, a lease takes new notes.
    shared_ms: u64,
}

/// A note that a sender's put, or an item with an idempotency key, has been applied.
#[derive(Default, Deserialize, Serialize)]
struct Note {
    time: u64,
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
        let mut outcome = QueueOutcome::default();
        let sender = self.layout.key(ACCEPTED, format!("{:x}", put.sender));
        let last = self.note(&sender)?;
        let earlier = last.filter(|last| last.number >= put.sequence);
        if earlier.is_none()
            && let Err(refusal) = self.state(stated)?
        {
            outcome.refusal = Some(refusal);
            return Ok(outcome);
        }
        let (is_repeat, mut key_lease) = (earlier.is_some(), None);
        let (revision, put_ms) = match earlier {
            Some(earlier) => (earlier.revision, earlier.time),
            None => (self.keys.revision(), self.now_ms),
        };
        for (index, item) in put.items.into_iter().enumerate() {
            let number = index as u64;
            let key = (item.idempotency_key).map(|key| self.layout.key(IDEMPOTENCY, key));
            let note = key.as_deref().map(|key| self.note(key)).transpose()?;
            let is_own = |note: Note| (note.revision, note.number) == (revision, number);
            let is_added = note.flatten().is_none_or(|note| is_repeat && is_own(note));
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
                if let Some(key) = key {
                    let lease = key_lease.map_or_else(|| self.lease_for(&IDEMPOTENCY_KEYS), Ok)?;
                    key_lease = Some(lease);
                    self.write_note(key, number, lease);
                }
            }
            let id = if is_added { id } else { String::new() };
            outcome.receipts.push(QueueReceipt { id, is_added });
        }
        if !is_repeat && put.sender != 0 {
            let lease = self.lease_for(&SENDERS)?;
            self.write_note(sender, put.sequence, lease);
        }
        Ok(outcome)
    }

    /// An idempotency key of release 0.5.0 has another value, which matches no put.
    fn note(&self, key: &[u8]) -> Result<Option<Note>, K::Error> {
        let row = self.keys.get(key)?;
        Ok(row.map(|row| serde_json::from_slice(&row.value).unwrap_or_default()))
    }

    fn write_note(&mut self, key: Vec<u8>, number: u64, lease: i64) {
        let note = Note {
            time: self.now_ms,
            revision: self.keys.revision(),
            number,
        };
        let value = serde_json::to_vec(&note).unwrap_or_default();
        self.keys.put(key, value, lease);
    }

    /// The lease for one put's notes of a kind. It is granted if the last one is too old or full.
    fn lease_for(&mut self, kind: &Kind) -> Result<i64, K::Error> {
        if let Some(last) = self.keys.get(kind.last_lease)? {
            let granted = number(&last.value);
            let is_recent =
                (granted..granted.saturating_add(kind.shared_ms)).contains(&self.now_ms);
            // A user may have written this key, and must not decide when the notes of others end.
            let size = self.keys.shared_size(&last);
            if is_recent && size.is_some_and(|size| size < MAX_NOTES_PER_LEASE) {
                return Ok(last.lease);
            }
        }
        let ttl_seconds = (kind.lifetime_ms + kind.shared_ms) / 1000;
        let lease = self.keys.grant_shared(ttl_seconds.cast_signed());
        let granted = self.now_ms.to_string();
        self.keys.put(kind.last_lease.into(), granted.into(), lease);
        Ok(lease)
    }
}
