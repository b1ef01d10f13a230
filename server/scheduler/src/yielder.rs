//! Lets other threads onto the core of a busy one. The kernel alone would switch only at its next tick, after up to 4 ms.

use std::time::Instant;

use crate::client::TURN;

/// Yields one thread's core, at most once in a turn.
#[derive(Default)]
pub struct Yielder {
    not_before: Option<Instant>,
}

impl Yielder {
    /// Call this between the steps of continuous work.
    ///
    /// A busy process on the same core takes a whole time slice at each yield. So the thread keeps its core for as long
    /// as the last yield took.
    pub fn step(&mut self) {
        let began = Instant::now();
        if self.not_before.is_none_or(|time| began >= time) {
            std::thread::yield_now();
            let now = Instant::now();
            self.not_before = Some(now + TURN.max(now - began));
        }
    }
}
