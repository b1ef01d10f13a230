//! Exponential backoff. The caller brings the randomness and does the waiting.

use std::time::Duration;

/// The pauses after failures in a row: each is twice the one before, up to a maximum.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    last: Option<Duration>,
}

impl Default for Backoff {
    fn default() -> Self {
        Self::new(Self::FIRST, Self::MAX)
    }
}

impl Backoff {
    /// The first pause by default.
    pub const FIRST: Duration = Duration::from_millis(100);
    /// The longest pause by default.
    pub const MAX: Duration = Duration::from_secs(30);

    /// Pauses from `first` to `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        let last = None;
        Self { first, max, last }
    }

    /// The pause after one more failure, without jitter.
    pub fn pause(&mut self) -> Duration {
        let doubled = |last: Duration| last.saturating_mul(2).min(self.max);
        *self.last.insert(self.last.map_or(self.first, doubled))
    }

    /// The same with full jitter, if `chance` is uniform between 0 and 1 (Brooker, "Exponential Backoff And Jitter",
    /// AWS Architecture Blog, 2015).
    pub fn jittered(&mut self, chance: f64) -> Duration {
        self.pause().mul_f64(chance)
    }

    /// Whether there was a failure since the last reset.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.last.is_some()
    }

    /// Starts over. Call only after an answer: a connection alone proves little.
    pub fn reset(&mut self) {
        self.last = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_spread_below_a_doubling_ceiling() {
        for chance in [0.0, 0.25, 1.0] {
            let (mut backoff, mut ceiling) = (Backoff::default(), Backoff::FIRST);
            for _ in 0..12 {
                assert_eq!(backoff.jittered(chance), ceiling.mul_f64(chance));
                ceiling = (ceiling * 2).min(Backoff::MAX);
            }
        }
    }

    #[test]
    fn it_never_overflows_and_starts_over_after_an_answer() {
        let mut backoff = Backoff::new(Backoff::FIRST, Duration::MAX);
        assert_eq!((0..100).map(|_| backoff.pause()).max(), Some(Duration::MAX));
        assert!(backoff.has_failed());
        backoff.reset();
        assert!(!backoff.has_failed());
        assert_eq!(backoff.pause(), Backoff::FIRST);
    }
}
