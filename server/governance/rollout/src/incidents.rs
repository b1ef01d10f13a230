//! Whether crashes or failed health checks are more frequent with a version than chance explains.
//!
//! Incidents are taken for a Poisson process, whose rate is known only from `b` incidents in a reference's time `B`. The
//! number in the canary's time `A` then has the negative binomial distribution with `b + 1` and `A / (A + B)`.

/// A process that nothing is known of is taken to have one incident in this time.
pub(crate) const USUAL_GAP_MS: u64 = 2 * 3_600_000;
/// Below this chance of its first incident, the canary has failed.
const ROLLBACK_CHANCE: f64 = 0.001;
/// Below this one, it does not pass yet.
pub(crate) const SUSPICIOUS_CHANCE: f64 = 0.05;
/// Trouble hits both sides unless the canary has so many times as much of it for each process.
const FACTOR: u64 = 3;

/// The incidents of some processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Incidents {
    pub(crate) count: u64,
    /// The sum of the times in which each could have had one.
    pub(crate) at_risk_ms: u64,
    /// A process and those that replace it are one.
    pub(crate) processes: u64,
}

impl Incidents {
    /// The chance of at least so many, at the rate of a reference that has also had `quiet_ms` without any.
    pub(crate) fn chance(self, reference: Self, quiet_ms: u64) -> f64 {
        let own = self.at_risk_ms.max(1) as f64;
        let share = own / (own + reference.at_risk_ms.saturating_add(quiet_ms).max(1) as f64);
        let known = reference.count as f64 + 1.0;
        let (mut log_term, mut fewer) = (known * (-share).ln_1p(), 0.0);
        for count in (0..self.count).map(|count| count as f64) {
            fewer += log_term.exp();
            log_term += (share * (known + count) / (count + 1.0)).ln();
        }
        (1.0 - fewer).max(0.0)
    }

    /// The chance below which so many roll back. Each further incident is a further test, so it gets a smaller share of the
    /// allowed error. The shares add up to less than twice [`ROLLBACK_CHANCE`].
    pub(crate) fn rollback_chance(self) -> f64 {
        ROLLBACK_CHANCE / (self.count.max(1) as f64).powi(2)
    }

    /// Whether the other side, at the same time, was spared.
    pub(crate) fn is_one_sided(self, other: Self) -> bool {
        self.count > 0 && FACTOR * other.count * self.processes <= self.count * other.processes
    }
}

pub(crate) fn times(count: u64) -> String {
    match count {
        0 => "never".to_owned(),
        1 => "once".to_owned(),
        _ => format!("{count} times"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chance_is_that_of_the_negative_binomial_distribution() {
        let of = |count, at_risk_ms| Incidents {
            count,
            at_risk_ms,
            processes: 1,
        };
        let is = |chance: f64, expected: f64| (chance - expected).abs() < 1e-9;
        assert!(is(of(0, 1).chance(of(0, 9), 0), 1.0));
        assert!(is(of(3, 1).chance(of(0, 4), 5), 0.001));
        // Two of the first three incidents, each of which is the canary's by a tenth.
        assert!(is(of(2, 1).chance(of(1, 9), 0), 0.028));
        assert!((0.45..0.55).contains(&of(5_000, 7).chance(of(5_000, 7), 0)));
    }
}
