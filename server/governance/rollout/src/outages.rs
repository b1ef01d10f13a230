//! The periods of a step whose failures are not the canary's own, because stable had them too.
//!
//! Only stable's calls decide that. If the canary had a say, its bad periods would be the ones that are left out.

use std::collections::{BTreeMap, BTreeSet};

use crate::judge::Rate;

/// Fewer failures in a period begin no outage, whatever their fraction.
const MIN_FAILURES: u64 = 5;

/// The factor by which stable's failures in the latest period must exceed its usual ones to suggest an outage.
const LATEST_FACTOR: f64 = 1.5;

/// Periods, by their start.
#[derive(Debug, Default)]
pub(crate) struct Outages {
    /// The periods in which stable was failing, or failed more than usual. The periods around an outage count too: as it
    /// begins and ends, circuit breakers move failing calls between the sides.
    pub(crate) periods: BTreeSet<u64>,
    /// The periods in which stable was failing, as it was before and after.
    pub(crate) inner: BTreeSet<u64>,
    /// Whether stable was failing in the latest period.
    pub(crate) lasts: bool,
}

impl Outages {
    /// The calls of the other periods.
    pub(crate) fn outside(&self, periods: &BTreeMap<u64, Rate>) -> Rate {
        let others = periods
            .iter()
            .filter(|(start, _)| !self.periods.contains(start));
        others.map(|(_, rate)| *rate).sum()
    }

    /// `stable` has its failures in each period.
    pub(crate) fn of(stable: &BTreeMap<u64, Rate>, failing_rate: f64) -> Self {
        let (mut outages, mut previous, mut in_a_row) = (Self::default(), None, 0);
        for (&start, rate) in stable {
            let (was_failing, is_bad) = (outages.lasts, rate.ratio() >= failing_rate);
            outages.lasts = match was_failing {
                true => is_bad || rate.calls == 0,
                false => is_bad && rate.bad >= MIN_FAILURES,
            };
            if outages.lasts || was_failing {
                outages.periods.extend(previous.into_iter().chain([start]));
            }
            in_a_row = if outages.lasts { in_a_row + 1 } else { 0 };
            outages.inner.extend(previous.filter(|_| in_a_row >= 3));
            previous = Some(start);
        }
        // A short outage in a long period stays below the failing rate.
        let others = || {
            stable
                .iter()
                .filter(|(start, _)| !outages.periods.contains(start))
        };
        let all = outages.outside(stable);
        let unusual = others()
            .filter(|(_, rate)| rate.bad >= MIN_FAILURES && rate.is_clearly_above(all.ratio()));
        let unusual = Vec::from_iter(unusual.map(|(start, _)| *start));
        // So do the first seconds of one. If the latest period may have those, it waits for the next look.
        let latest = stable.last_key_value().filter(|(_, rate)| {
            rate.bad >= MIN_FAILURES && rate.ratio() > LATEST_FACTOR * all.less(**rate).ratio()
        });
        outages
            .periods
            .extend(unusual.into_iter().chain(latest.map(|(start, _)| *start)));
        outages
    }
}
