//! Numbers the batches for one other node, and leaves out those that would tell it nothing.
//!
//! Each batch announces the next pause, and the replica waits two and a half times as long. So a replica notices an
//! idle link's failure only that late, and after a restart it is incomplete until each session node's next batch.

use quorate_proto::v1::TrafficBatch;

use crate::collector::NodeState;
use crate::timing::{RETENTION, Timing};

/// The longest pause, in milliseconds, of a node whose batches are awaited. A replica tolerates the loss of one.
const KEEPALIVE: u64 = 4_000;
/// For so many milliseconds after its last statistics a link is active. In a small cluster it then does not pause, so
/// that their loss is noticed in a tick. In a large one its pauses are not lengthened.
const ACTIVE_FOR: u64 = 60_000;

#[derive(Default)]
pub(crate) struct Link {
    /// How many batches with statistics were sent, and when the last one was.
    statistics: u64,
    statistics_at: u64,
    sent_at: u64,
    had_demands: bool,
    /// The last batch's `pause_ms`, and the digest of its ejections.
    pause: u64,
    ejections: u64,
    /// A batch may not have arrived.
    pub(crate) has_failed: bool,
}

impl Link {
    /// Numbers a batch, and returns whether to send it. An empty one withdraws the last demands, shows that a node with
    /// sessions is reachable, or reveals the loss of statistics that the history still covers. The caller adds the
    /// node's ejections, which have this digest, to each batch that is sent.
    pub(crate) fn admit(
        &mut self,
        now: u64,
        batch: &mut TrafficBatch,
        (state, ejections): (&NodeState, u64),
        timing: Timing,
    ) -> bool {
        let idle = self.statistics_at.abs_diff(now);
        let has_ejections = !state.ejections.is_empty();
        let is_awaited = state.has_sessions || has_ejections || idle < RETENTION;
        let keepalive = KEEPALIVE.min(timing.interval);
        // Ticks are not exact.
        let pause = self.sent_at.abs_diff(now) + timing.tick / 2;
        let is_urgent = match state.slowdown {
            None => idle < ACTIVE_FOR || has_ejections,
            Some(_) => self.has_failed || ejections != self.ejections,
        };
        let is_due = is_urgent || (is_awaited && pause >= keepalive.max(self.pause));
        if *batch == TrafficBatch::default() && !self.had_demands && !is_due {
            return false;
        }
        batch.sent_before = self.statistics;
        if !batch.services.is_empty() {
            (self.statistics, self.statistics_at) = (self.statistics + 1, now);
        }
        let is_idle = self.statistics_at.abs_diff(now) >= ACTIVE_FOR;
        let slowdown = state.slowdown.filter(|_| is_idle);
        batch.pause_ms = slowdown.map_or(0, |factor| (keepalive as f64 * factor) as u64);
        (self.sent_at, self.had_demands) = (now, !batch.demands.is_empty());
        (self.pause, self.ejections, self.has_failed) = (batch.pause_ms, ejections, false);
        true
    }
}
