//! Turns each source's calls into rates of one kind of bad call, so that one comparison serves for all kinds.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1::TrafficPoint;
use quorate_traffic::success::{self, DROP, TOLERANCE};

use super::WORSE;
use super::listeners::Group;
use super::sources::{Source, Subject};
use crate::evidence::failures_in;
use crate::judge::{Rate, Sides};

/// Load alone moves a mean latency by tens of percent, so only twice the expected one is slow.
const SLOW_FACTOR: u32 = 2;
/// Scheduling alone doubles a latency of a millisecond, so this is added.
const SLOW_MARGIN: Duration = Duration::from_millis(5);
/// One slow call can make its period slow, so [`TOLERANCE`] of the calls is this share of periods with 50 calls.
const SLOW_TOLERANCE: f64 = 50.0 * TOLERANCE;
/// Circuit breakers and balancers leave a broken instance few calls. Tested for this factor, two or three are enough.
const BROKEN: f64 = 30.0;
/// The fewest periods whose median is not moved by a single slow call.
const RECENT_PERIODS: usize = 3;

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
    pub(super) prior: Periods,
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

    /// `limit` gives the latency above which the period with a start time is slow, if that is known.
    fn periods(self, points: &[TrafficPoint], limit: impl Fn(u64) -> Option<Duration>) -> Periods {
        joined(points.iter().filter_map(|point| {
            let rate = match self {
                Self::Failed => failures_in(point),
                Self::Unsuccessful => success::of_point(point).into(),
                Self::Slow => Rate {
                    calls: 1,
                    bad: (latency(point)? > limit(point.from_ms)?).into(),
                },
            };
            Some((point.from_ms, rate))
        }))
    }

    pub(super) fn series<'a>(self, subject: &'a Subject<'_>) -> Vec<Series<'a>> {
        let latencies = (self == Self::Slow).then(|| Latencies::of(subject));
        let sources = subject.sources.iter().enumerate();
        let series = sources.map(|(index, source)| {
            let limit = |start| match subject.step.plan.slow_micros {
                0 => Some(slow_above(
                    latencies.as_ref()?.expected(index, source, start)?,
                )),
                micros => Some(Duration::from_micros(micros)),
            };
            let mut since = self.periods(&source.since, limit);
            if self == Self::Slow && is_quick_on_average(&source.since, limit) {
                since.values_mut().for_each(|rate| rate.bad = 0);
            }
            Series {
                source,
                before: self.periods(&source.before, limit),
                prior: self.periods(&source.prior, limit),
                since,
            }
        });
        series.collect()
    }
}

/// Whether the quick calls outweigh the slow ones. Single slow calls can make up to half of the periods slow.
fn is_quick_on_average(points: &[TrafficPoint], limit: impl Fn(u64) -> Option<Duration>) -> bool {
    let excess = points.iter().filter_map(|point| {
        let seconds = latency(point)?.as_secs_f64() - limit(point.from_ms)?.as_secs_f64();
        Some(seconds * point.calls as f64)
    });
    excess.sum::<f64>() <= 0.0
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

/// The mean latencies that the sources would have without the version.
struct Latencies {
    /// Each source's own before the release.
    usual: Vec<Option<Duration>>,
    /// For a source without a past, which may be as slow as any other.
    slowest: Option<Duration>,
    /// The other listeners' median change in each period of the step: as a factor, and as a difference.
    changes: BTreeMap<u64, (f64, Duration)>,
}

impl Latencies {
    fn of(subject: &Subject<'_>) -> Self {
        let typical = |points: &[TrafficPoint]| median(points.iter().filter_map(latency));
        let pasts = Vec::from_iter(subject.sources.iter().map(|source| {
            let recent = source.before.rchunks(RECENT_PERIODS).next()?;
            Some((typical(&source.before)?, typical(recent)?))
        }));
        // A source that had become slow before the release, and the others had not, may stay so.
        let factors = pasts.iter().flatten();
        let shared = median(factors.map(|(whole, recent)| recent.div_duration_f64(*whole)));
        let usual = Vec::from_iter(pasts.iter().map(|past| {
            let (whole, recent) = (*past)?;
            let is_troubled = recent > slow_above(whole.mul_f64(shared?.max(1.0)));
            Some(if is_troubled { recent } else { whole })
        }));

        let mut hosts = Vec::from_iter(pasts.iter().flatten().map(|(whole, _)| *whole));
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        let sources = || subject.sources.iter().zip(&usual);
        let old = sources().filter(|(source, _)| !source.is_new);
        let earlier = median(old.filter_map(|(_, usual)| *usual));
        for (source, usual) in sources().filter(|(source, _)| source.group == Group::Other) {
            hosts.extend(typical(&source.since).filter(|_| usual.is_none()));
            // A new source may have started in a slowdown, so its change is that from the hosts before the release.
            let usual = earlier.filter(|_| source.is_new).or(*usual);
            for point in &source.since {
                let change = latency(point).zip(usual);
                let change = change.map(|(now, usual)| (now.max(usual), usual));
                changes.entry(point.from_ms).or_default().extend(change);
            }
        }
        let changes = changes.into_iter().filter_map(|(start, all)| {
            let factor = median(all.iter().map(|(now, usual)| now.div_duration_f64(*usual)))?;
            let difference = median(all.iter().map(|(now, usual)| now.saturating_sub(*usual)))?;
            Some((start, (factor, difference)))
        });
        Self {
            changes: changes.collect(),
            slowest: hosts.into_iter().max(),
            usual,
        }
    }

    fn expected(&self, index: usize, source: &Source, start: u64) -> Option<Duration> {
        let usual = self.usual[index].or(self.slowest)?;
        Some(match self.changes.get(&start) {
            Some((factor, difference)) if source.group != Group::Other => {
                usual.mul_f64(*factor).max(usual + *difference)
            }
            _ => usual,
        })
    }
}

/// A period's mean, which is at most the hour for which statistics are kept. The bound keeps products in range.
fn latency(point: &TrafficPoint) -> Option<Duration> {
    (point.mean_us > 0).then(|| Duration::from_micros(point.mean_us.min(u32::MAX.into())))
}

fn slow_above(expected: Duration) -> Duration {
    expected * SLOW_FACTOR + SLOW_MARGIN
}

/// The lower of two middle values.
fn median<T: Copy + PartialOrd>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable_by(|a, b| a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal));
    values.get(values.len().checked_sub(1)? / 2).copied()
}
