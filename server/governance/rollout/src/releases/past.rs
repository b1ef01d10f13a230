//! The calls before a release: what is usual for each source, without outages, and which sources were in trouble.

use quorate_traffic::success::DROP;

use super::WORSE;
use super::measures::{Measure, Periods, Series, joined};
use crate::evidence::{FAILING_RATE, MAX_UNSUCCESSFUL};
use crate::judge::Rate;
use crate::outages::Outages;

/// Fewer calls cannot even show that less than one in 20 fails.
const MIN_CALLS: u64 = 20;
/// Periods are joined until they have so many calls, because fewer cannot show a rate of [`FAILING_RATE`].
const CALLS_PER_RATE: u64 = 50;
/// No service usually fails most of its calls.
const MAX_FAILING_RATE: f64 = 0.5;
/// Healthy hosts differ by a factor of two or so. That is the uncertainty of a rate with so many bad calls, so the other
/// hosts never say more than that about one host.
const BORROWED_BAD_CALLS: f64 = 5.0;
/// The score at which a source stands out: ln 20. It is low, since a mistake only leaves one source out.
const OUTLIER_SCORE: f64 = 3.0;

/// The calls of some sources before a release.
pub(super) struct Past {
    measure: Measure,
    /// Without the outages.
    pub(super) usual: Rate,
    pub(super) outages: Outages,
    /// The share from which the service counts as failing: more than 10% if it always fails nearly that many.
    pub(super) failing_rate: f64,
    /// Whether it has enough calls to compare with.
    is_ample: bool,
    /// The number of sources that have a past.
    hosts: usize,
}

impl Past {
    pub(super) fn of(all: &[&Series<'_>], measure: Measure, min_calls: u64) -> Self {
        let periods = &pooled(all, |series| &series.before);
        let (mut ratios, mut rest) = (Vec::new(), Rate::default());
        for rate in periods.values() {
            rest = rest.plus(*rate);
            if rest.calls >= CALLS_PER_RATE {
                ratios.push(std::mem::take(&mut rest).ratio());
            }
        }
        // The lower quartile is that of quiet times, even if an outage took most of the time.
        ratios.sort_unstable_by(f64::total_cmp);
        let quiet = ratios.get(ratios.len() / 4).copied();
        let is_mostly_missed = raised(quiet.unwrap_or(rest.ratio()), WORSE) > MAX_UNSUCCESSFUL;
        let failing_rate = match (measure, quiet) {
            (Measure::Failed, None) => FAILING_RATE,
            (Measure::Failed, Some(quiet)) => (WORSE * quiet).clamp(FAILING_RATE, MAX_FAILING_RATE),
            // A service that is slow everywhere still works.
            (Measure::Slow, _) => f64::INFINITY,
            // Such a service, like a block list with its 404s, has no share of successes to lose.
            _ if is_mostly_missed => f64::INFINITY,
            (_, Some(quiet)) => raised(quiet, WORSE).max(FAILING_RATE),
            (_, None) => MAX_UNSUCCESSFUL,
        };
        let outages = Outages::of(periods, failing_rate);
        let usual = outages.outside(periods);
        Self {
            is_ample: measure == Measure::Slow || usual.calls >= min_calls.max(MIN_CALLS),
            hosts: all.iter().filter(|own| !own.before.is_empty()).count(),
            usual,
            outages,
            failing_rate,
            measure,
        }
    }

    /// The usual rate of some of its sources, if enough calls are known. Hosts differ, so others stand in only if both are several.
    pub(super) fn of_side(&self, side: &[&Series<'_>]) -> Option<Rate> {
        let own = self.outages.outside(&pooled(side, |series| &series.before));
        let rest = borrowed(self.usual.less(own), side.len(), self.measure);
        (self.is_ample && (own.calls > 0 || self.hosts.min(side.len()) > 1)).then(|| own.plus(rest))
    }
}

/// The part of other hosts' calls that can stand for the past of so many hosts.
fn borrowed(others: Rate, hosts: usize, measure: Measure) -> Rate {
    let calls = BORROWED_BAD_CALLS * hosts as f64 / others.ratio().max(measure.tolerance());
    Rate::with_ratio(others.calls.min(calls as u64), others.ratio())
}

/// A share of bad calls after it has grown by a factor, or has taken half of the good calls.
pub(super) fn raised(share: f64, factor: f64) -> f64 {
    (factor * share).min(share.midpoint(1.0))
}

/// The periods of all of these sources.
pub(super) fn pooled<'a>(
    side: &[&'a Series<'a>],
    part: impl Fn(&'a Series<'a>) -> &'a Periods,
) -> Periods {
    let periods = side.iter().flat_map(|series| part(series));
    joined(periods.map(|(start, rate)| (*start, *rate)))
}

/// The score of a source that is as much worse than the rest of `all` as a bad version would be, and not by chance.
pub(super) fn standing_out(own: Rate, all: Rate, measure: Measure) -> Option<f64> {
    let stable = all.less(own);
    // Where many calls are bad anyway, half of a drop in the good ones stands out too.
    let limit = (WORSE * stable.ratio()).min(1.0 - (1.0 - stable.ratio()) * DROP.midpoint(1.0));
    (own.ratio() >= limit)
        .then(|| measure.score(own, stable))
        .filter(|score| *score >= OUTLIER_SCORE)
}

/// The calls of a source since it began to stand out from `all`, if it did until the release.
pub(super) fn old_trouble(own: &Periods, all: &Periods, measure: Measure) -> Option<Rate> {
    let suffixes = own
        .iter()
        .rev()
        .scan([Rate::default(); 2], |sums, (start, rate)| {
            *sums = [sums[0].plus(*rate), sums[1].plus(all[start])];
            Some(*sums)
        });
    let troubled = suffixes.filter(|[own, all]| standing_out(*own, *all, measure).is_some());
    // The likeliest onset is the one with many bad calls and few good ones after it.
    let fit = |[own, all]: &[Rate; 2]| own.distance(all.less(*own).ratio() + measure.tolerance());
    Some(troubled.max_by(|a, b| fit(a).total_cmp(&fit(b)))?[0])
}
