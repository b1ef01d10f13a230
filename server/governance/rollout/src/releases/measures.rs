//! Turns each source's calls into rates of one kind of bad call, so that one comparison serves for all kinds.

use std::collections::BTreeMap;

use quorate_proto::v1::TrafficPoint;
use quorate_traffic::success::{self, DROP, TOLERANCE};

use super::sources::{Source, Subject};
use super::{WORSE, latency};
use crate::evidence::failures_in;
use crate::judge::{Rate, Sides};

/// One slow call can make its period slow, so [`TOLERANCE`] of the calls is this share of periods with 50 calls.
const SLOW_TOLERANCE: f64 = 50.0 * TOLERANCE;
/// Circuit breakers and balancers leave a broken instance few calls. Tested for this factor, two or three are enough.
const BROKEN: f64 = 30.0;
pub(super) const NO_REFERENCE: &str = "have neither siblings nor a past to compare with";

/// The calls of each period, by its start time.
pub(super) type Periods = BTreeMap<u64, Rate>;

/// A kind of bad call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Measure {
    /// Only the errors, which a steady share of 404s would hide.
    Failed,
    /// All calls that have not succeeded.
    Unsuccessful,
    /// An instance has no latency histogram, only a mean for each period. So a period counts as one call.
    Slow,
}

/// One source's rates by one measure. The fields are those of [`Source`].
pub(super) struct Series<'a> {
    pub(super) source: &'a Source,
    pub(super) before: Periods,
    pub(super) since: Periods,
}

impl Measure {
    /// Two shares of bad calls that differ by no more are as good as each other.
    pub(super) fn tolerance(self) -> f64 {
        match self {
            Self::Slow => SLOW_TOLERANCE,
            Self::Failed | Self::Unsuccessful => TOLERANCE,
        }
    }

    /// The evidence that `canary` is [`WORSE`] than `stable`. A difference within the tolerance is none.
    pub(super) fn score(self, canary: Rate, stable: Rate) -> f64 {
        let sides = Sides { canary, stable };
        // A share that is high already cannot grow by a factor, so this also tests for a drop of the good calls.
        let against = |worse, drop| sides.log_ratio(worse).max(sides.inverse().log_ratio(drop));
        let score = against(WORSE, DROP);
        if canary.ratio() <= stable.ratio() + self.tolerance() {
            score.min(0.0)
        } else if canary.is_mostly_bad() {
            score.max(against(BROKEN, BROKEN.recip()))
        } else {
            score
        }
    }

    pub(super) fn series<'a>(self, subject: &'a Subject<'_>) -> Vec<Series<'a>> {
        let rate = match self {
            Self::Failed => failures_in,
            Self::Unsuccessful => |point: &TrafficPoint| success::of_point(point).into(),
            Self::Slow => return latency::series(subject),
        };
        let periods = |all: &[TrafficPoint]| joined(all.iter().map(|own| (own.from_ms, rate(own))));
        let series = subject.sources.iter().map(|source| Series {
            source,
            before: periods(&source.before),
            since: periods(&source.since),
        });
        series.collect()
    }
}

/// Adds up the rates that have the same start.
pub(super) fn joined(rates: impl IntoIterator<Item = (u64, Rate)>) -> Periods {
    let mut periods = Periods::new();
    for (start, rate) in rates {
        let sum = periods.entry(start).or_default();
        *sum = sum.plus(rate);
    }
    periods
}
