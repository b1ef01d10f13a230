//! Bounded first-come, first-served queues, one for each key that is in use.
//!
//! If only the first of each queue waits for a fair lock or semaphore, the keys take turns at it.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

/// The queues by the hash of their key, each with its length.
type Queues = Arc<Mutex<HashMap<u64, (Arc<tokio::sync::Mutex<()>>, usize)>>>;

pub struct Turns {
    queues: Queues,
    hasher: RandomState,
    max_length: usize,
}

/// A place in a queue, until it is dropped.
pub struct Place {
    queues: Queues,
    key: u64,
    lock: Arc<tokio::sync::Mutex<()>>,
    turn: Option<OwnedMutexGuard<()>>,
}

/// Without a bound, for waiters that are bounded elsewhere.
impl Default for Turns {
    fn default() -> Self {
        Self::new(usize::MAX)
    }
}

impl Turns {
    /// Joins the queue of this key, and waits until the place is the first. `None` if the queue is full.
    pub async fn first(&self, key: impl Hash) -> Option<Place> {
        Some(self.join(key)?.first().await)
    }

    pub fn new(max_length: usize) -> Self {
        Self {
            queues: Queues::default(),
            hasher: RandomState::new(),
            max_length,
        }
    }

    /// `None` if the queue of this key is full.
    pub fn join(&self, key: impl Hash) -> Option<Place> {
        self.join_up_to(key, self.max_length)
    }

    /// For a caller with a bound of its own.
    pub fn join_up_to(&self, key: impl Hash, max_length: usize) -> Option<Place> {
        let key = self.hasher.hash_one(key);
        let mut queues = self.queues.lock();
        let (lock, length) = queues.entry(key).or_default();
        if *length >= max_length {
            return None;
        }
        *length += 1;
        Some(Place {
            queues: Arc::clone(&self.queues),
            key,
            lock: Arc::clone(lock),
            turn: None,
        })
    }
}

impl Place {
    /// Waits until this place is the first. The turn lasts until it is dropped.
    pub async fn first(mut self) -> Self {
        if self.turn.is_none() {
            self.turn = Some(Arc::clone(&self.lock).lock_owned().await);
        }
        self
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut queues = self.queues.lock();
        match queues.get_mut(&self.key) {
            Some((_, length)) if *length > 1 => *length -= 1,
            _ => drop(queues.remove(&self.key)),
        }
    }
}
