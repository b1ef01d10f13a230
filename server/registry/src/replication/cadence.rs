//! How often a node checks and compares with each member, so that its total does not grow with the cluster. In
//! milliseconds.
//!
//! A failure or a restart still causes a comparison at once. In a large cluster, digests name only the receiver's
//! slots.

use super::ROUND;

/// Interval between status pings (pulses) to a member of a small cluster.
const PULSE: u64 = 500;
/// The ping interval while the member does not respond, or slots move.
pub(super) const QUICK_PULSE: u64 = 250;
/// The longest ping interval. Pings keep a member's instances alive, so they cannot be arbitrarily rare.
const SLOWEST_PULSE: u64 = 5_000;
/// Interval between an edge node's pings, across all members.
const EDGE_PULSE: u64 = 1_000;
/// The most other members in a small cluster. A larger one has the same budget per node.
const SMALL: u64 = 15;

#[derive(Clone, Copy)]
pub(crate) struct Cadence {
    pub(super) is_edge: bool,
    /// The number of other members.
    pub(super) others: u64,
}

impl Cadence {
    /// Whether this is a member of a small cluster, which sends every other one all digests and all that it has heard.
    pub(crate) fn is_dense(self) -> bool {
        !self.is_edge && self.others <= SMALL
    }

    /// `random` spreads an edge's pulses, which all start together.
    pub(super) fn pulse(self, slots_move: bool, random: u64) -> u64 {
        if self.is_edge {
            let mean = EDGE_PULSE * self.others.max(1);
            return mean / 4 + random % (mean * 3 / 2);
        }
        self.stretch(if slots_move { QUICK_PULSE } else { PULSE })
            .min(SLOWEST_PULSE)
    }

    /// The wait after so many failures in a row. `is_needed`: the member has instances of this node's.
    pub(super) fn retry(self, failures: u32, is_needed: bool) -> u64 {
        let longest = match (self.is_edge, is_needed) {
            (true, true) => ROUND / 2,
            (true, false) => EDGE_PULSE * self.others.max(1),
            (false, _) => self.pulse(true, 0),
        };
        (QUICK_PULSE << failures.min(16)).min(longest)
    }

    /// Interval between digest comparisons. An edge's digests are its heartbeat.
    pub(super) fn round(self) -> u64 {
        if self.is_edge {
            ROUND
        } else {
            self.stretch(ROUND)
        }
    }

    /// The factor by which a member of a large cluster lengthens its periods.
    pub(crate) fn slowdown(self) -> Option<f64> {
        (self.others > SMALL).then(|| self.others as f64 / SMALL as f64)
    }

    fn stretch(self, period: u64) -> u64 {
        period * self.others.max(SMALL) / SMALL
    }
}
