//! The timers of delayed items: leases that nobody renews.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use quorate_types::ErrorCode;
use tokio::time::{Instant, sleep_until, timeout};

use super::Queue;
use crate::driver::leases::revoke_quietly;
use crate::engine::backoff::Backoff;
use crate::engine::queue::marker::Written;
use crate::error::{CallError, Reach};
use crate::kv::Txn;
use crate::lease::grant_unrenewed;
use crate::waiting::{WITHDRAWAL, pause};

/// A lease has whole seconds, and starts again with a new leader. So the client also ends a delay up to this length on
/// time, if it still runs then, and unless its process is timing so many others.
const MAX_TIMED_DELAY: Duration = Duration::from_secs(300);
const MAX_TIMED: usize = 10_000;
/// A short timer can end before its write arrives, during a change of leader.
const ATTEMPTS: u32 = 4;

static TIMED: AtomicUsize = AtomicUsize::new(0);

/// One of [`TIMED`].
struct Timed;

impl Timed {
    fn take() -> Option<Self> {
        let (earlier, timed) = (TIMED.fetch_add(1, Relaxed), Self);
        (earlier < MAX_TIMED).then_some(timed)
    }
}

impl Drop for Timed {
    fn drop(&mut self) {
        TIMED.fetch_sub(1, Relaxed);
    }
}

impl Queue {
    /// Writes like [`Queue::write_once`]. `txn` gets a timer of this length, and the store's revision.
    pub(super) async fn write_delayed(
        &self,
        delay: Duration,
        txn: impl Fn(i64, i64) -> Txn,
        idempotency_key: Option<&str>,
    ) -> Result<Written, CallError> {
        let inner = &self.client.inner;
        let (due, mut attempts) = (Instant::now() + delay, 0);
        loop {
            let seconds = delay.as_secs_f64().ceil() as i64;
            let granted = grant_unrenewed(inner, seconds)
                .await
                .map_err(CallError::not_taken)?;
            let (timer, revision) = (
                granted.id,
                granted.header.map_or(0, |header| header.revision),
            );
            let written = self
                .write_marked(txn(timer, revision), idempotency_key, true)
                .await;
            attempts += 1;
            match &written {
                Ok(Written::Applied) if delay <= MAX_TIMED_DELAY => self.end_timer_at(due, timer),
                Ok(Written::Applied) => {}
                Err(failed)
                    if failed.error.code() == ErrorCode::NotFound && attempts < ATTEMPTS =>
                {
                    continue;
                }
                Err(failed) if failed.reach == Reach::Unknown => {}
                // No item has the timer. This waits, because a program often ends right after its put.
                _ => drop(timeout(WITHDRAWAL, revoke_quietly(&inner.calls, timer)).await),
            }
            return written;
        }
    }

    fn end_timer_at(&self, due: Instant, timer: i64) {
        let Some(timed) = Timed::take() else { return };
        let inner = &self.client.inner;
        let client = std::sync::Arc::downgrade(inner);
        let end = async move {
            sleep_until(due).await;
            let mut backoff = Backoff::default();
            while let Some(inner) = client.upgrade()
                && !revoke_quietly(&inner.calls, timer).await
            {
                pause(&inner, &mut backoff).await;
            }
            drop(timed);
        };
        let end = inner.closing.clone().run_until_cancelled_owned(end);
        inner.tasks.spawn_on(end, &inner.runtime);
    }
}
