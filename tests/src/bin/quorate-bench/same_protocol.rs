//! One load on Quorate and on a server of the same protocol, in turns.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use quorate_tests::cluster::poll;
use quorate_tests::process::Usage;

use crate::load::{Load, closed_loop};
use crate::rows::{self, Plan, median};

pub(crate) const CALLERS: usize = 64;
/// Instances of a service.
pub(crate) const EACH: u64 = 100;
/// The instances that are there from the start, and are read and kept alive.
pub(crate) const STEADY: u64 = 10 * EACH;

/// Both sides, ours first: each one's client, and its server's use of resources.
pub(crate) struct Pair<'a, T> {
    pub(crate) clients: [T; 2],
    pub(crate) usage: &'a dyn Fn(usize) -> Result<Usage>,
    pub(crate) plan: &'a Plan,
    /// Runs of each side that do not count, for a JIT compiler.
    pub(crate) warm_up_turns: usize,
}

impl<T: Clone + Send + Sync + 'static> Pair<'_, T> {
    /// Prints a row. `call` gets a client, the number of its caller, and a number that no other call of this row has.
    pub(crate) async fn row<F>(&self, name: &str, call: fn(T, usize, u64) -> F) -> Result<()>
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let load = Load {
            callers: CALLERS,
            duration: self.plan.duration,
        };
        let (mut turns, numbers) = (
            [Vec::new(), Vec::new()],
            [(); 2].map(|()| Arc::new(AtomicU64::new(0))),
        );
        for turn in 0..2 * (self.warm_up_turns + self.plan.turns) {
            let side = turn % 2;
            let (client, numbers) = (self.clients[side].clone(), Arc::clone(&numbers[side]));
            let one = move |caller, _| {
                call(
                    client.clone(),
                    caller,
                    numbers.fetch_add(1, Ordering::Relaxed),
                )
            };
            turns[side].push(closed_loop(load, || Ok((self.usage)(side)?.cpu), one).await?);
        }
        let [ours, theirs] = turns.map(|mut all| median(all.split_off(self.warm_up_turns)));
        rows::print(name, &ours, &theirs);
        Ok(())
    }

    pub(crate) fn print_memory(&self, when: &str) -> Result<()> {
        let [ours, theirs] = [(self.usage)(0)?, (self.usage)(1)?].map(|usage| usage.resident >> 20);
        println!("  resident {when}: {ours} MiB, and the peer {theirs} MiB");
        Ok(())
    }
}

/// Repeats a request until the peer has started.
pub(crate) async fn until_started<T>(
    peer: &str,
    request: impl AsyncFn() -> Result<T>,
) -> Result<()> {
    poll(
        Duration::from_secs(120),
        Duration::from_millis(100),
        request,
    )
    .await
    .map(drop)
    .with_context(|| format!("{peer} does not respond"))
}
