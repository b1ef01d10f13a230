//! Requests per second: the token bucket that limits them, and the meter that measures them.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_types::service::MAX_NAME;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

const SECOND: Duration = Duration::from_secs(1);
/// How long requests are measured after a listing, if there is no quota.
const LINGER: Duration = Duration::from_secs(600);
/// The namespaces that are measured in one second. Clients can name any.
const MAX_NAMESPACES: usize = 10_000;

/// A token bucket that holds one second's requests, as the time in nanoseconds at which it is full again (GCRA).
#[derive(Default)]
pub(super) struct Bucket(AtomicU64);

impl Bucket {
    /// Takes a token, if there is one.
    pub(super) fn take(&self, per_second: u64, now: Duration) -> bool {
        let (second, now) = (SECOND.as_nanos() as u64, now.as_nanos() as u64);
        let take = |full_at: u64| {
            let full_at = full_at.max(now) + second.checked_div(per_second)?;
            (full_at <= now + second).then_some(full_at)
        };
        self.0.fetch_update(Relaxed, Relaxed, take).is_ok()
    }
}

/// The requests that were admitted in one second.
#[derive(Default)]
pub(super) struct Requests {
    pub(super) users: HashMap<String, u64>,
    /// The number of requests without a user, by namespace.
    pub(super) namespaces: HashMap<String, u64>,
}

/// Measures only while there is a quota or somebody is looking, because that takes a lock for each request.
#[derive(Default)]
pub(super) struct Meter {
    is_on: AtomicBool,
    is_required: AtomicBool,
    listed_at: Mutex<Option<Instant>>,
    wanted: Notify,
    current: Mutex<Requests>,
    /// `None` until a second has been measured.
    last: watch::Sender<Option<Arc<Requests>>>,
}

impl Meter {
    pub(super) fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    pub(super) fn count(&self, user: Option<&str>, namespace: Option<&str>) {
        let Some(name) = user.or(namespace.filter(|name| name.len() <= MAX_NAME)) else {
            return;
        };
        let current = &mut *self.current.lock();
        let counts = if user.is_some() {
            &mut current.users
        } else {
            &mut current.namespaces
        };
        if let Some(count) = counts.get_mut(name) {
            *count += 1;
        } else if user.is_some() || counts.len() < MAX_NAMESPACES {
            counts.insert(name.to_owned(), 1);
        }
    }

    pub(super) fn require(&self, is_required: bool) {
        self.is_required.store(is_required, Relaxed);
        self.wanted.notify_one();
    }

    /// The last second; empty if it was not measured.
    pub(super) fn last(&self) -> Arc<Requests> {
        self.last.borrow().clone().unwrap_or_default()
    }

    /// Turns the meter on for a while, and waits until it has measured a second.
    pub(super) async fn warm_up(&self) {
        *self.listed_at.lock() = Some(Instant::now());
        self.wanted.notify_one();
        drop(self.last.subscribe().wait_for(Option::is_some).await);
    }

    pub(super) async fn run(&self) {
        loop {
            let was_listed = self
                .listed_at
                .lock()
                .is_some_and(|at| at.elapsed() < LINGER);
            let is_on = was_listed || self.is_required.load(Relaxed);
            self.is_on.store(is_on, Relaxed);
            if !is_on {
                self.last.send_replace(None);
                self.wanted.notified().await;
                continue;
            }
            let began = Instant::now();
            tokio::time::sleep(SECOND).await;
            let mut requests = std::mem::take(&mut *self.current.lock());
            let seconds = began.elapsed().as_secs_f64();
            for count in requests
                .users
                .values_mut()
                .chain(requests.namespaces.values_mut())
            {
                *count = (*count as f64 / seconds).round() as u64;
            }
            self.last.send_replace(Some(Arc::new(requests)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_admits_one_seconds_requests_at_once_and_then_the_rate() {
        let bucket = Bucket::default();
        let flood = |per_second, at_ms| {
            let takes =
                (0..1_000).filter(|_| bucket.take(per_second, Duration::from_millis(at_ms)));
            takes.count()
        };
        assert_eq!(
            [
                flood(50, 0),
                flood(50, 10),
                flood(50, 100),
                flood(50, 60_000)
            ],
            [50, 0, 5, 50]
        );
        assert_eq!([flood(0, 90_000), flood(u64::MAX, 90_000)], [0, 1_000]);
    }
}
