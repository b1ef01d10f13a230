//! Numbers the batches for one other node, and leaves out those that would tell it nothing.

use quorate_proto::v1::TrafficBatch;

use crate::timing::{RETENTION, Timing};

/// The longest pause, in milliseconds, of a node whose batches are awaited. A replica tolerates the loss of one.
const KEEPALIVE: u64 = 4_000;
/// For so many milliseconds after its last statistics a node does not pause, so that their loss is noticed in a tick.
const ACTIVE_FOR: u64 = 60_000;

#[derive(Default)]
pub(crate) struct Link {
    /// How many batches with statistics were sent, and when the last one was.
    statistics: u64,
    statistics_at: u64,
    sent_at: u64,
    had_demands: bool,
}

impl Link {
    /// Numbers a batch, and returns whether to send it. An empty one withdraws the last demands, shows that a node with
    /// sessions is reachable, or reveals the loss of statistics that the history still covers.
    pub(crate) fn admit(
        &mut self,
        now: u64,
        batch: &mut TrafficBatch,
        has_sessions: bool,
        timing: Timing,
    ) -> bool {
        let idle = self.statistics_at.abs_diff(now);
        let is_awaited = has_sessions || idle < RETENTION;
        // Ticks are not exact.
        let pause = self.sent_at.abs_diff(now) + timing.tick / 2;
        let is_due = idle < ACTIVE_FOR || (is_awaited && pause >= KEEPALIVE.min(timing.interval));
        if *batch == TrafficBatch::default() && !self.had_demands && !is_due {
            return false;
        }
        batch.sent_before = self.statistics;
        if !batch.services.is_empty() {
            (self.statistics, self.statistics_at) = (self.statistics + 1, now);
        }
        (self.sent_at, self.had_demands) = (now, !batch.demands.is_empty());
        true
    }
}
