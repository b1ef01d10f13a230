//! Bounds the probes in flight, without letting targets that hang delay those that respond.
//!
//! A probe starts in the fast lane, which it may occupy only briefly. Then it continues in the slow lane, or, if that is
//! full, is cancelled without a result and waits there to start again. A target's next probe starts in the lane in which
//! its last one belonged. Targets that failed slowly may fill only half of the slow lane, which leaves room to notice that
//! another has begun to hang. Holders take turns at a lane that is full.

use std::hash::Hash;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use crate::turns::Turns;

/// How long a probe may occupy the fast lane.
const FAST: Duration = Duration::from_millis(250);
/// File descriptors for the log, the store, the listeners and the peers.
const RESERVED_FILES: usize = 512;

/// The size of the pool: each probe needs a file descriptor, and client connections come first.
pub fn max_in_flight(max_connections: usize) -> usize {
    // The server raises its soft limit to this.
    let files = getrlimit(Resource::Nofile).maximum;
    let files = files.map_or(usize::MAX, |files| files as usize);
    let spare = files.saturating_sub(max_connections.saturating_add(RESERVED_FILES));
    spare.clamp(128, 16_384)
}

/// Where a target's next probe starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Lane {
    #[default]
    Fast,
    /// The last probe passed slowly.
    Slow,
    /// The last probe failed slowly.
    Hanging,
}

/// Permits for the probes of one node.
pub struct Pool {
    fast: Permits,
    slow: Permits,
    /// Taken before a permit of `slow`.
    hanging: Permits,
}

struct Permits {
    free: Semaphore,
    holders: Turns,
}

impl Permits {
    fn new(count: usize) -> Self {
        Self {
            free: Semaphore::new(count),
            holders: Turns::default(),
        }
    }

    async fn acquire(&self, holder: &impl Hash) -> Option<SemaphorePermit<'_>> {
        let _first = Box::pin(self.holders.first(holder)).await;
        self.free.acquire().await.ok()
    }
}

impl Pool {
    pub fn new(size: usize) -> Self {
        let fast = (size / 2).min(1_024);
        Self {
            fast: Permits::new(fast),
            slow: Permits::new(size - fast),
            hanging: Permits::new((size - fast) / 2),
        }
    }

    /// Runs a probe to its end, and updates the target's lane. `start` may be called twice.
    pub async fn run<E, F: Future<Output = Result<(), E>>>(
        &self,
        holder: &impl Hash,
        lane: &mut Lane,
        start: impl Fn() -> F,
    ) -> Result<(), E> {
        // Probes are boxed so that a target takes little memory between them.
        if *lane == Lane::Fast {
            let fast = self.fast.acquire(holder).await;
            let mut probe = Box::pin(start());
            if let Ok(result) = timeout(FAST, &mut probe).await {
                return result;
            }
            if let Ok(_slow) = self.slow.free.try_acquire() {
                drop(fast);
                let result = probe.await;
                *lane = Lane::after_slow(&result);
                return result;
            }
        }
        let _hanging = match *lane {
            Lane::Hanging => Some(self.hanging.acquire(holder).await),
            Lane::Fast | Lane::Slow => None,
        };
        let _slow = self.slow.acquire(holder).await;
        let started = Instant::now();
        let result = Box::pin(start()).await;
        *lane = if started.elapsed() < FAST {
            Lane::Fast
        } else {
            Lane::after_slow(&result)
        };
        result
    }
}

impl Lane {
    fn after_slow<E>(result: &Result<(), E>) -> Self {
        if result.is_ok() {
            Self::Slow
        } else {
            Self::Hanging
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::time::sleep;

    use super::*;

    const SIZE: usize = 16;
    const TIMEOUT: Duration = Duration::from_secs(60);

    /// A pool, and a permit for each file descriptor.
    struct Node(Pool, Semaphore);

    impl Node {
        /// Probes a target that takes `time`; returns how much longer that took. The clock is simulated.
        async fn delay(&self, lane: &mut Lane, time: Duration) -> Duration {
            let started = Instant::now();
            let probe = || async move {
                let _file = self.1.try_acquire().expect("the pool's size is respected");
                sleep(time).await;
                if time < TIMEOUT { Ok(()) } else { Err(()) }
            };
            assert_eq!(
                self.0.run(&"one", lane, probe).await.is_ok(),
                time < TIMEOUT
            );
            started.elapsed() - time
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_holder_with_many_targets_delays_another_by_one_probe() {
        let (pool, time) = (Arc::new(Pool::new(SIZE)), FAST / 2);
        let probe = |holder: &'static str| {
            let pool = Arc::clone(&pool);
            let start = move || async move {
                sleep(time).await;
                Ok::<_, ()>(())
            };
            tokio::spawn(async move { pool.run(&holder, &mut Lane::default(), start).await })
        };
        (0..100 * SIZE).for_each(|_| drop(probe("noisy")));
        sleep(time / 2).await;
        let started = Instant::now();
        probe("quiet").await.unwrap().unwrap();
        assert!(started.elapsed() <= 2 * time);
    }

    #[tokio::test(start_paused = true)]
    async fn ten_times_more_hanging_targets_than_permits_delay_no_other() {
        let node = Arc::new(Node(Pool::new(SIZE), Semaphore::new(SIZE)));
        let hang = |node: Arc<Node>| async move {
            let mut lane = Lane::default();
            loop {
                node.delay(&mut lane, TIMEOUT).await;
            }
        };
        let hanging: Vec<_> = (0..10 * SIZE)
            .map(|_| tokio::spawn(hang(node.clone())))
            .collect();
        let (mut lane, quick) = (Lane::default(), Duration::from_millis(5));

        // All begin to hang at once: each passes through the fast lane one time.
        sleep(quick).await;
        assert!(node.delay(&mut lane, quick).await <= 20 * FAST);
        assert_eq!(node.delay(&mut lane, quick).await, Duration::ZERO);

        // Once they have timed out, even a slow target or a newly hanging one does not wait.
        sleep(25 * TIMEOUT).await;
        for (time, next) in [
            (4 * FAST, Lane::Slow),
            (4 * FAST, Lane::Slow),
            (quick, Lane::Fast),
            (TIMEOUT, Lane::Hanging),
        ] {
            assert_eq!(node.delay(&mut lane, time).await, Duration::ZERO);
            assert_eq!(lane, next);
        }
        // A target that has recovered gets its turn.
        node.delay(&mut lane, quick).await;
        assert_eq!(lane, Lane::Fast);
        assert!(hanging.iter().all(|task| !task.is_finished()));
    }
}
