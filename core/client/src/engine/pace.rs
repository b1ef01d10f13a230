//! How fast a consumer goes on after failures, so that a short fault of its own uses up few deliveries.

use std::time::{Duration, Instant};

/// The time between the claims of a handle whose work keeps failing.
const PAUSE: Duration = Duration::from_secs(1);
/// One failure may be the item's fault.
const FAILURES_BEFORE_PAUSE: u32 = 2;

/// The failures in a row of a handle, whose released items return at once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    failures: u32,
    resumes: Option<Instant>,
}

impl Pace {
    pub(crate) fn failed(&mut self, now: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.resumes = (self.failures >= FAILURES_BEFORE_PAUSE).then(|| now + PAUSE);
    }

    /// Admits a claim, or says when to ask again. All threads together get one claim for each pause.
    pub(crate) fn admit(&mut self, now: Instant) -> Result<(), Instant> {
        match &mut self.resumes {
            Some(resumes) if now < *resumes => return Err(*resumes),
            Some(resumes) => *resumes = now + PAUSE,
            None => {}
        }
        Ok(())
    }
}

/// The delay of an item that has failed under `run`: it doubles with each delivery, and a random part of up to half is
/// taken off, so that items that have failed together return apart.
pub(crate) fn retry_delay(
    first: Duration,
    most: Duration,
    deliveries: u32,
    rng: &mut fastrand::Rng,
) -> Duration {
    let doubled = first.saturating_mul(1 << deliveries.saturating_sub(1).min(31));
    doubled.min(most.max(first)).mul_f64(1.0 - rng.f64() / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_are_a_pause_apart_from_the_second_failure_on() {
        let (mut pace, start) = (Pace::default(), Instant::now());
        pace.failed(start);
        assert_eq!(pace.admit(start), Ok(()));
        pace.failed(start);
        assert_eq!(pace.admit(start), Err(start + PAUSE));
        assert_eq!(pace.admit(start + PAUSE), Ok(()));
        assert_eq!(pace.admit(start + PAUSE), Err(start + 2 * PAUSE));
    }

    #[test]
    fn the_delay_doubles_up_to_its_maximum() {
        let mut rng = fastrand::Rng::with_seed(1);
        for (deliveries, full) in [(1, 1.0), (2, 2.0), (6, 32.0), (7, 60.0), (u32::MAX, 60.0)] {
            let delay = retry_delay(PAUSE, 60 * PAUSE, deliveries, &mut rng).as_secs_f64();
            assert!(delay > full / 2.0 && delay <= full, "{delay} s");
        }
    }
}
