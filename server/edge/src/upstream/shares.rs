//! Shares a member among the credentials of edge nodes, so that one cannot lock out or starve the others.
//!
//! A *credential* is a join token or a user, and an address while authentication is disabled.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_share::Tally;
use tokio::sync::Semaphore;

/// Requests of one credential that this member has in flight to one other member.
const MAX_RELAYED: usize = 64;

pub(super) type Credential = Arc<str>;

/// A limited resource, which is shared by [`quorate_share::Usage::admits`].
pub(super) struct Pool {
    limit: usize,
    held: Arc<Mutex<Tally<Credential>>>,
}

/// A part of a pool, until it is dropped.
pub(super) struct Held {
    pool: Arc<Mutex<Tally<Credential>>>,
    by: Credential,
    amount: usize,
}

impl Pool {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            held: Arc::default(),
        }
    }

    pub(super) fn take(&self, by: &Credential, amount: usize) -> Option<Held> {
        let mut held = self.held.lock();
        held.usage(by, false).admits(amount, self.limit).then(|| {
            held.add(Arc::clone(by), amount);
            Held {
                pool: Arc::clone(&self.held),
                by: Arc::clone(by),
                amount,
            }
        })
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.pool.lock().remove(&self.by, self.amount);
    }
}

/// A queue for each credential and member. The scheduler shares only this member's time, and not that of the peers. A member
/// that hangs fills only its own queues.
#[derive(Default)]
pub(super) struct Queues(Mutex<HashMap<(Credential, u64), Arc<Semaphore>>>);

impl Queues {
    /// Runs a request to a member when it is its turn.
    pub(super) async fn run<T>(
        &self,
        by: &Credential,
        member: u64,
        request: impl Future<Output = T>,
    ) -> T {
        let key = (Arc::clone(by), member);
        let new = || Arc::new(Semaphore::new(MAX_RELAYED));
        let turns = Arc::clone(self.0.lock().entry(key.clone()).or_insert_with(new));
        let place = Place {
            queues: self,
            key,
            turns: Some(turns),
        };
        let _turn = match &place.turns {
            Some(turns) => turns.acquire().await.ok(),
            None => None,
        };
        request.await
    }
}

/// Removes a queue after its last request.
struct Place<'a> {
    queues: &'a Queues,
    key: (Credential, u64),
    turns: Option<Arc<Semaphore>>,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut all = self.queues.0.lock();
        // Under the lock, so that the count is exact.
        if self
            .turns
            .take()
            .is_some_and(|turns| Arc::strong_count(&turns) == 2)
        {
            all.remove(&self.key);
        }
    }
}
