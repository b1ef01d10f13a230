//! The rules of work queues. Raft commands run them on apply, over ordinary keys. Pure.
//!
//! ```text
//!         ┌──────────► delayed ◄───────────┐ release with a delay; a repeated crash
//!     put │               │ due            │
//!    ─────┴──────────► ready ─────────► claimed ─────► deleted
//!                      ▲   ▲    claim    │   │    ack
//!              requeue │   └─────────────┘   │ reject; the last delivery fails
//!                      │   release; a crash  │
//!                      └─────── dead ◄───────┘
//! ```
//!
//! An item is in exactly one state at every revision, and no revision changes a key twice. All members must reach the same
//! keys, so a change of these rules or their constants needs a new cluster version.
//!
//! - `layout`, `record`, `settings`: the stored forms; `places`: finding and moving an item;
//! - `put`, `round`, `control`: the three commands; `sweep`: what time and crashes do; `read`: counts, lists and turns.

mod control;
mod layout;
mod places;
mod put;
mod read;
mod record;
mod round;
mod settings;
mod sweep;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use quorate_auth::{Access, Rights};
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::{QueueChange, QueueOutcome, QueueSettings};

pub use self::layout::{Layout, Span};
pub use self::put::added_bytes;
pub use self::read::Outlook;
pub use self::record::Record;

/// The newest version of a key.
#[derive(Clone, Debug)]
pub struct Row {
    /// The key's value.
    pub value: Bytes,
    /// The revision of its creation.
    pub created: i64,
    /// The revision of this version.
    pub modified: i64,
    /// The key's lease, or 0.
    pub lease: i64,
}

/// A key, and the revision of its newest version.
pub type Found = (Bytes, i64);

/// A store at one revision.
pub trait Keys {
    /// A failed read.
    type Error;

    /// Reads a key.
    fn get(&self, key: &[u8]) -> Result<Option<Row>, Self::Error>;
    /// The number of keys in a span.
    fn count(&self, span: &Span) -> Result<usize, Self::Error>;
    /// The first keys of a span that have not changed after the revision `up_to`.
    fn first(&self, span: &Span, limit: usize, up_to: i64) -> Result<Vec<Found>, Self::Error>;
    /// The keys of a span that have gone unchanged for the longest, in that order.
    fn oldest(&self, span: &Span, limit: usize) -> Result<Vec<Found>, Self::Error>;
}

/// A store that a command changes. Its reads see those changes.
pub trait KeysMut: Keys {
    /// Writes a key. The lease is 0, or exists.
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>, lease: i64);
    /// Deletes a key, and returns whether it existed.
    fn delete(&mut self, key: &[u8]) -> bool;
    /// The revision of the next change.
    fn revision(&self) -> i64;
    /// Gives the following changes a later revision than those so far.
    fn next_revision(&mut self);
    /// Whether a lease exists.
    fn has_lease(&self, id: i64) -> bool;
    /// Grants a lease, and returns whether that has succeeded.
    fn grant(&mut self, id: i64, ttl_seconds: i64) -> bool;
    /// Grants a lease that belongs to no user, and returns its id.
    fn grant_shared(&mut self, ttl_seconds: i64) -> i64;
    /// The number of keys on a row's lease, if that is a shared one, which was granted as the row was written.
    fn shared_size(&self, row: &Row) -> Option<usize>;
}

/// One queue of a store, at one time.
pub struct Queue<K> {
    keys: K,
    layout: Layout,
    now_ms: u64,
    /// Whether the current revision has stored an item without a claim.
    has_moved: bool,
}

impl<K: Keys> Queue<K> {
    /// `name` has been checked. `now_ms` is Unix time; for a command, on the clock of the leader that has logged it.
    pub fn new(keys: K, name: &str, now_ms: u64) -> Self {
        Self {
            keys,
            layout: Layout::new(name),
            now_ms,
            has_moved: false,
        }
    }
}

impl<K: KeysMut> Queue<K> {
    /// Applies a command.
    ///
    /// # Errors
    /// A read has failed.
    pub fn apply(mut self, change: QueueChange) -> Result<QueueOutcome, K::Error> {
        let stated = Stated {
            settings: change.stated.unwrap_or_default(),
            replaces: change.replaces,
        };
        let outcome = match change.action {
            Some(Action::Put(put)) => self.put(&stated, put)?,
            Some(Action::Round(round)) => self.round(&stated, &round)?,
            Some(Action::Control(control)) => self.control(&stated, &control)?,
            None => QueueOutcome::default(),
        };
        Ok(QueueOutcome {
            now_ms: self.now_ms,
            ..outcome
        })
    }

    /// Lets the following changes move the items that have just been stored.
    fn settle(&mut self) {
        if std::mem::take(&mut self.has_moved) {
            self.keys.next_revision();
        }
    }
}

/// The settings that a command states.
struct Stated {
    settings: QueueSettings,
    replaces: bool,
}

/// Whether a user may read a queue.
#[must_use]
pub fn may_read(rights: &Rights<'_>, name: &str) -> bool {
    may(rights, Access::Read, name)
}

/// Whether a user may change a queue. That includes reading: a claim shows its item.
#[must_use]
pub fn may_change(rights: &Rights<'_>, name: &str) -> bool {
    may(rights, Access::Write, name) && may_read(rights, name)
}

fn may(rights: &Rights<'_>, access: Access, name: &str) -> bool {
    let spans = Layout::new(name).prefixes();
    (spans.iter()).all(|span| rights.may_access(access, &span.start, &span.end))
}
