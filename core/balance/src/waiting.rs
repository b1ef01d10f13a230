//! The calls that *wait* at an endpoint: those sent after the last one that it has responded to.
//!
//! They are its queue, as far as one caller can see. A call that a later one has overtaken, such as a long poll or a
//! stream, is in flight but does not wait. Concurrent updates may overwrite each other, until the next response.

use crate::moment::Moment;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU16, AtomicU32};

/// An endpoint numbers its calls modulo this. A ticket has room for such a *turn*.
pub(crate) const TURNS: u16 = 1 << 10;
/// This many slow or unanswered calls in a row are no accident.
pub(crate) const IN_A_ROW: u16 = 4;

const TICK_NANOS: u64 = 1 << 20;

#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct Waiting {
    /// The tick since which `IN_A_ROW` calls have waited without a response.
    silent_since: AtomicU32,
    /// The turns of the last call that was sent, and of the latest that was responded to.
    sent: AtomicU16,
    answered: AtomicU16,
}

impl Waiting {
    /// Includes the calls that have timed out.
    #[inline]
    pub(crate) fn count(&self) -> u16 {
        self.since_answer(self.sent.load(Relaxed))
    }

    #[inline]
    fn since_answer(&self, turn: u16) -> u16 {
        turn.wrapping_sub(self.answered.load(Relaxed)) % TURNS
    }

    /// A call begins. Returns its turn.
    #[inline]
    pub(crate) fn begin(&self, now: Moment) -> u16 {
        let count = self.count();
        if count < IN_A_ROW {
            self.silent_since.store(tick(now), Relaxed);
        }
        let turn = (self.sent.load(Relaxed) + u16::from(count < TURNS - 1)) % TURNS;
        self.sent.store(turn, Relaxed);
        turn
    }

    /// The endpoint has responded to the call with this turn.
    #[inline]
    pub(crate) fn answer(&self, turn: u16, now: Moment) {
        if self.since_answer(turn) <= self.count() {
            self.answered.store(turn, Relaxed);
        }
        self.silent_since.store(tick(now), Relaxed);
    }

    /// A caller has left, so one call fewer waits.
    pub(crate) fn withdraw(&self) {
        if self.count() > 0 {
            self.answered
                .store((self.answered.load(Relaxed) + 1) % TURNS, Relaxed);
        }
    }

    /// For how many milliseconds several calls have waited without any response.
    #[inline]
    pub(crate) fn silence(&self, now: Moment) -> Option<f32> {
        // Another thread's clock reading may be a little later than `now`.
        let ticks = || (tick(now).wrapping_sub(self.silent_since.load(Relaxed)) as i32).max(0);
        (self.count() >= IN_A_ROW).then(|| ticks() as f32 * (TICK_NANOS as f32 / 1e6))
    }
}

/// About a millisecond. Ticks wrap around after 52 days.
#[inline]
fn tick(time: Moment) -> u32 {
    (time.as_nanos() / TICK_NANOS) as u32
}
