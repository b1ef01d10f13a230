//! Whether one endpoint is let through: a small state machine, and its form as one atomic that a pick can read.
//!
//! ```text
//!            Trip                     Claim (one pick wins)
//!  Closed ──────────▶ Tripped(until) ───────────▶ Probing(until) ──Passed──▶ Closed
//!    │ ▲                 ▲                          │  │     ▲
//!    │ └──Expire──┐      ├──────────Failed──────────┘  │     └─Claim, when the probe is lost (until has passed)
//!    └──Eject──▶ Ejected(until)  └───Cancelled (at once due again)
//! ```
//! Pure: an event either leads to another state or does not apply.

use crate::moment::Moment;
use std::sync::atomic::{AtomicU64, Ordering};

/// The state of one endpoint's gate. Times are kept in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gate {
    /// Requests go through (as a circuit is closed).
    Closed,
    /// The breaker tripped. From `until` on, a pick may claim the probe.
    Tripped { until: u64 },
    /// The probe is under way. It is lost if not reported by `until`.
    Probing { until: u64 },
    /// An outlier. From `until` on requests go through, as if closed.
    Ejected { until: u64 },
}

/// What happens to a gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The endpoint failed too often.
    Trip { until: u64 },
    /// It is worse than the others.
    Eject { until: u64 },
    /// The ejection that ends at `from` now ends at `until`.
    Reschedule { from: u64, until: u64 },
    /// A pick wants to be the probe.
    Claim { now: u64, lost_at: u64 },
    /// The probe went well.
    Passed,
    /// The probe failed.
    Failed { until: u64 },
    /// The probe was given up: it says nothing.
    Cancelled { now: u64 },
    /// A probe becomes due at once, even if an earlier one still hangs.
    EndBackoff { now: u64 },
    /// Time to tidy up.
    Expire { now: u64 },
}

/// What a pick may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    /// Go.
    Pass,
    /// Go, if the probe can be claimed.
    Due,
    /// Go elsewhere.
    Refuse,
}

impl Gate {
    /// What a pick may do now.
    #[inline]
    pub(crate) fn admission(self, now: u64) -> Admission {
        match self {
            Self::Closed => Admission::Pass,
            Self::Ejected { until } if now >= until => Admission::Pass,
            Self::Tripped { until } | Self::Probing { until } if now >= until => Admission::Due,
            _ => Admission::Refuse,
        }
    }

    /// The state after an event; `None` if it does not apply.
    pub(crate) fn after(self, event: Event) -> Option<Self> {
        match (self, event) {
            (Self::Closed, Event::Trip { until }) => Some(Self::Tripped { until }),
            (Self::Closed, Event::Eject { until }) => Some(Self::Ejected { until }),
            (Self::Tripped { until } | Self::Probing { until }, Event::Claim { now, lost_at })
                if now >= until =>
            {
                Some(Self::Probing { until: lost_at })
            }
            (Self::Ejected { until: end }, Event::Reschedule { from, until }) if end == from => {
                Some(Self::Ejected { until })
            }
            (Self::Probing { .. }, Event::EndBackoff { now }) => Some(Self::Probing { until: now }),
            (Self::Probing { .. }, Event::Passed) => Some(Self::Closed),
            (Self::Probing { .. }, Event::Failed { until }) => Some(Self::Tripped { until }),
            (Self::Probing { .. }, Event::Cancelled { now })
            | (Self::Tripped { .. }, Event::EndBackoff { now }) => {
                Some(Self::Tripped { until: now })
            }
            (Self::Ejected { until }, Event::Expire { now }) if now >= until => Some(Self::Closed),
            _ => None,
        }
    }

    #[inline]
    fn pack(self) -> u64 {
        match self {
            Self::Closed => 0,
            Self::Tripped { until } => until << 2 | 1,
            Self::Probing { until } => until << 2 | 2,
            Self::Ejected { until } => until << 2 | 3,
        }
    }

    #[inline]
    fn unpack(word: u64) -> Self {
        let until = (word & !WITHDRAWN) >> 2;
        match word & 3 {
            0 => Self::Closed,
            1 => Self::Tripped { until },
            2 => Self::Probing { until },
            _ => Self::Ejected { until },
        }
    }
}

/// The bit of an endpoint that has left its service, and stays in the pools until they are built again.
const WITHDRAWN: u64 = 1 << 63;

/// A gate that threads share. While it is closed, its upper bits hold the end of a reported overload, so that one load
/// tells a pick that neither applies, and that the endpoint is not withdrawn.
#[derive(Debug, Default)]
pub(crate) struct AtomicGate(AtomicU64);

impl AtomicGate {
    /// The state now.
    #[inline]
    pub(crate) fn load(&self) -> Gate {
        Gate::unpack(self.0.load(Ordering::Relaxed))
    }

    /// Whether it is closed, with no overload noted.
    #[inline]
    pub(crate) fn is_clear(&self) -> bool {
        self.0.load(Ordering::Relaxed) == Gate::Closed.pack()
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.0.load(Ordering::Relaxed) & WITHDRAWN != 0
    }

    pub(crate) fn set_withdrawn(&self, is_withdrawn: bool) {
        match is_withdrawn {
            true => self.0.fetch_or(WITHDRAWN, Ordering::Relaxed),
            false => self.0.fetch_and(!WITHDRAWN, Ordering::Relaxed),
        };
    }

    /// Notes that the endpoint asked for fewer calls until then, if the gate is closed.
    pub(crate) fn note_overload(&self, until: Moment) {
        let noted = |word: u64| (word & 3 == 0).then(|| word.max(until.as_millis() << 2));
        _ = self
            .0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, noted);
    }

    /// Whether a noted overload lasts. One that has ended is forgotten.
    pub(crate) fn has_overload(&self, now: Moment) -> bool {
        let word = self.0.load(Ordering::Relaxed);
        let is_noted = word != 0 && word & 3 == 0;
        let has_ended = word >> 2 <= now.as_millis();
        if is_noted && has_ended {
            _ = self
                .0
                .compare_exchange(word, 0, Ordering::Relaxed, Ordering::Relaxed);
        }
        is_noted && !has_ended
    }

    /// What a pick may do now.
    #[inline]
    pub(crate) fn admission(&self, now: Moment) -> Admission {
        self.load().admission(now.as_millis())
    }

    /// Applies an event, and returns whether it did apply. Of several threads with the same event, one succeeds
    /// wherever the event leads out of its own state.
    pub(crate) fn apply(&self, event: Event) -> bool {
        let next = |word: u64| Some(Gate::unpack(word).after(event)?.pack() | word & WITHDRAWN);
        let moved = self
            .0
            .fetch_update(Ordering::AcqRel, Ordering::Relaxed, next);
        moved.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLOSED: Gate = Gate::Closed;
    const TRIPPED: Gate = Gate::Tripped { until: 100 };
    const PROBING: Gate = Gate::Probing { until: 100 };
    const EJECTED: Gate = Gate::Ejected { until: 100 };

    #[test]
    fn every_state_meets_every_event() {
        let events = [
            Event::Trip { until: 200 },
            Event::Eject { until: 200 },
            Event::Claim {
                now: 99,
                lost_at: 300,
            },
            Event::Claim {
                now: 100,
                lost_at: 300,
            },
            Event::Passed,
            Event::Failed { until: 200 },
            Event::Cancelled { now: 50 },
            Event::Expire { now: 99 },
            Event::Expire { now: 100 },
        ];
        let tripped = Some(Gate::Tripped { until: 200 });
        let claimed = Some(Gate::Probing { until: 300 });
        let table = [
            (
                CLOSED,
                [
                    tripped,
                    Some(Gate::Ejected { until: 200 }),
                    None,
                    None,
                    None,
                    None,
                    None,
                    None,
                    None,
                ],
            ),
            (
                TRIPPED,
                [None, None, None, claimed, None, None, None, None, None],
            ),
            (
                PROBING,
                [
                    None,
                    None,
                    None,
                    claimed,
                    Some(CLOSED),
                    tripped,
                    Some(Gate::Tripped { until: 50 }),
                    None,
                    None,
                ],
            ),
            (
                EJECTED,
                [None, None, None, None, None, None, None, None, Some(CLOSED)],
            ),
        ];
        for (state, expected) in table {
            for (event, expected) in events.into_iter().zip(expected) {
                assert_eq!(state.after(event), expected, "{state:?} and {event:?}");
            }
        }
    }

    #[test]
    fn who_may_pass() {
        let table = [
            (CLOSED, Admission::Pass, Admission::Pass),
            (TRIPPED, Admission::Refuse, Admission::Due),
            (PROBING, Admission::Refuse, Admission::Due),
            (EJECTED, Admission::Refuse, Admission::Pass),
        ];
        for (state, before, from) in table {
            assert_eq!(state.admission(99), before, "{state:?}");
            assert_eq!(state.admission(100), from, "{state:?}");
        }
    }

    #[test]
    fn a_gate_fits_a_word() {
        for state in [
            CLOSED,
            TRIPPED,
            PROBING,
            EJECTED,
            Gate::Ejected {
                until: (1 << 61) - 1,
            },
        ] {
            assert_eq!(Gate::unpack(state.pack()), state);
        }
    }

    #[test]
    fn one_of_many_threads_claims() {
        for round in 0..50 {
            let gate = AtomicGate::default();
            gate.apply(Event::Trip { until: round });
            let barrier = std::sync::Barrier::new(4);
            let claim = || {
                barrier.wait();
                gate.apply(Event::Claim {
                    now: round,
                    lost_at: round + 10,
                })
            };
            let claimed = std::thread::scope(|scope| {
                let threads: Vec<_> = (0..4).map(|_| scope.spawn(claim)).collect();
                threads
                    .into_iter()
                    .map(|t| t.join().unwrap())
                    .filter(|&won| won)
                    .count()
            });
            assert_eq!(claimed, 1);
        }
    }
}
