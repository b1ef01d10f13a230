//! Compares a version's calls with those before the release, where no sibling can be compared.
//!
//! An outage that begins during the step then looks like the version's fault. So bad calls roll it back only if they were
//! there from its first calls on, or if they last.

use std::collections::BTreeMap;

use super::WORSE;
use crate::evidence::FAILING_RATE;
use crate::judge::{Comparison, Rate, Sides};
use crate::outages::Outages;

/// By their start.
pub(super) type Periods = BTreeMap<u64, Rate>;

/// Each part of a time must have so many times the usual rate of bad calls.
const PART_FACTOR: f64 = 2.5;
/// The first calls with a version.
const FIRST_CALLS: u64 = 5;
/// Periods are joined until they have so many calls, for a rate that means something.
const CALLS_PER_RATE: u64 = 50;
/// No service usually fails more.
const MAX_FAILING_RATE: f64 = 0.5;

pub(super) fn sum<'a>(rates: impl IntoIterator<Item = &'a Rate>) -> Rate {
    rates
        .into_iter()
        .fold(Rate::default(), |sum, one| sum.plus(*one))
}

/// The calls before a release.
pub(super) struct Baseline {
    /// Without its outages.
    pub(super) usual: Rate,
    pub(super) outages: Outages,
    /// The fraction from which the service counts as failing: more than 10% if it always fails nearly that many.
    pub(super) failing_rate: f64,
}

impl Baseline {
    pub(super) fn of(periods: &Periods) -> Self {
        let (mut ratios, mut joined) = (Vec::new(), Rate::default());
        for rate in periods.values() {
            joined = joined.plus(*rate);
            if joined.calls >= CALLS_PER_RATE {
                ratios.push(std::mem::take(&mut joined).ratio());
            }
        }
        ratios.sort_unstable_by(f64::total_cmp);
        let quiet = ratios.get(ratios.len() / 4).copied().unwrap_or(0.0);
        let failing_rate = (WORSE * quiet).clamp(FAILING_RATE, MAX_FAILING_RATE);
        let outages = Outages::of(periods, failing_rate);
        Self {
            usual: outside(periods, &outages),
            outages,
            failing_rate,
        }
    }
}

pub(super) fn outside(periods: &Periods, outages: &Outages) -> Rate {
    sum(periods
        .iter()
        .filter(|(start, _)| !outages.periods.contains(start))
        .map(|(_, rate)| rate))
}

/// As the judge's. One more bad call is assumed before, or a short time without any would make every later one count.
pub(super) fn score(now: Rate, before: Rate) -> f64 {
    let stable = before.plus(Rate { calls: 1, bad: 1 });
    Comparison::of(
        &[Sides {
            canary: now,
            stable,
        }],
        WORSE,
    )
    .total
}

fn is_worse(part: Rate, before: Rate) -> bool {
    part.bad > 0 && part.ratio() >= (PART_FACTOR * before.ratio()).min(MAX_FAILING_RATE)
}

/// Whether these periods reach the `threshold`, and are worse than before in each third, and at both ends.
pub(super) fn is_worse_throughout(periods: &[Rate], before: Rate, threshold: f64) -> bool {
    let (third, end) = (
        periods.len().div_ceil(3).max(1),
        periods.len().div_ceil(8).max(1),
    );
    let ends = periods
        .chunks(end)
        .take(1)
        .chain(periods.rchunks(end).take(1));
    periods.len() >= 2
        && score(sum(periods), before) >= threshold
        && periods
            .chunks(third)
            .chain(ends)
            .all(|part| is_worse(sum(part), before))
}

/// Whether the very first calls were worse than before.
pub(super) fn began_badly(periods: &Periods, before: Rate) -> bool {
    let mut first = Rate::default();
    for rate in periods.values() {
        if first.calls < FIRST_CALLS {
            first = first.plus(*rate);
        }
    }
    is_worse(first, before) && score(first, before) > 0.0
}
