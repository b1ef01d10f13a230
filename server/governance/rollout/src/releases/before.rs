//! Compares a version's calls with those before the release, where no sibling can be compared.
//!
//! An outage that begins during the step then looks like the version's fault. So bad calls roll it back only if they were
//! there from its first calls on, or if they last.

use quorate_proto::v1::RolloutCheckState as State;
use quorate_traffic::view::FAILING_RATIO;

use super::calls::Totals;
use super::listeners::Group;
use super::sources::{
    Measure, Periods, REPORT_DELAY_MS, Source, Subject, by_period, failures, latencies, since, sum,
};
use super::{BASELINE_MS, WORSE};
use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::evidence::{FAILING_RATE, MAX_UNSUCCESSFUL};
use crate::judge::{Rate, Sides};
use crate::outages::Outages;

/// Fewer calls before the release are no baseline. The first step then compares with [`ASSUMED`].
const MIN_BASELINE_CALLS: u64 = 20;
const ASSUMED: Rate = Rate {
    calls: 1_000,
    bad: 5,
};
/// Each part of a time must have so many times the usual rate of bad calls.
const PART_FACTOR: f64 = 2.5;
/// An end of a time is long enough if it has so many bad calls on average.
const BAD_PER_END: usize = 3;
/// The first calls with a version.
const FIRST_CALLS: u64 = 5;
/// Periods are joined until they have so many calls, for a rate that means something.
const CALLS_PER_RATE: u64 = 50;
/// No service usually fails more.
const MAX_FAILING_RATE: f64 = 0.5;

/// The calls before a release.
pub(super) struct Baseline {
    /// The usual rate of bad calls, excluding outages.
    pub(super) usual: Rate,
    pub(super) outages: Outages,
    /// The fraction from which the service counts as failing: more than 10% if it always fails nearly that many.
    pub(super) failing_rate: f64,
    /// Whether it covers enough time. After a restart of all servers, a low score may only show how few calls are known.
    is_long: bool,
}

impl Baseline {
    pub(super) fn is_known(&self) -> bool {
        self.usual.calls >= MIN_BASELINE_CALLS
    }

    pub(super) fn of(periods: &Periods, measure: Measure) -> Self {
        let (mut ratios, mut joined) = (Vec::new(), Rate::default());
        for rate in periods.values() {
            joined = joined.plus(*rate);
            if joined.calls >= CALLS_PER_RATE {
                ratios.push(std::mem::take(&mut joined).ratio());
            }
        }
        ratios.sort_unstable_by(f64::total_cmp);
        let failing_rate = match (measure, ratios.get(ratios.len() / 4).copied()) {
            (Measure::Failed, quiet) => {
                (WORSE * quiet.unwrap_or(0.0)).clamp(FAILING_RATE, MAX_FAILING_RATE)
            }
            // Such a service, like a block list with its 404s, has no share of successes to lose.
            (Measure::Unsuccessful, quiet)
                if raised(quiet.unwrap_or(joined.ratio()), WORSE) > MAX_UNSUCCESSFUL =>
            {
                f64::INFINITY
            }
            (Measure::Unsuccessful, Some(quiet)) => raised(quiet, WORSE).max(FAILING_RATE),
            (Measure::Unsuccessful, None) => MAX_UNSUCCESSFUL,
        };
        let outages = Outages::of(periods, failing_rate);
        Self {
            usual: outside(periods, &outages),
            is_long: periods
                .keys()
                .next()
                .zip(periods.keys().next_back())
                .is_some_and(|(first, last)| last - first >= BASELINE_MS / 3),
            outages,
            failing_rate,
        }
    }
}

/// A share of bad calls after it has grown by a factor, or has taken half of the good calls.
fn raised(share: f64, factor: f64) -> f64 {
    (factor * share).min(share.midpoint(1.0))
}

pub(super) fn outside(periods: &Periods, outages: &Outages) -> Rate {
    sum(periods
        .iter()
        .filter(|(start, _)| !outages.periods.contains(start))
        .map(|(_, rate)| rate))
}

/// The sequential test's score for the current calls against the earlier ones. One more bad call is assumed before, or
/// a short time without any would make every later one count.
fn score(now: Rate, before: Rate) -> f64 {
    let stable = before.plus(Rate { calls: 1, bad: 1 });
    let sides = Sides {
        canary: now,
        stable,
    };
    let score = sides.success_score(WORSE);
    if sides.differ() {
        score
    } else {
        score.min(0.0)
    }
}

fn is_worse(part: Rate, before: Rate) -> bool {
    part.bad > 0 && part.ratio() >= raised(before.ratio(), PART_FACTOR)
}

/// Whether these periods reach the `threshold`, and are worse than before in each third, and at both ends.
fn is_worse_throughout(periods: &[Rate], before: Rate, threshold: f64) -> bool {
    let (count, bad) = (periods.len().max(1), sum(periods).bad.max(1) as usize);
    // An end is as short as the traffic allows, or an outage in the middle would reach into both.
    let (third, end) = (
        count.div_ceil(3),
        count.div_ceil(8).min((BAD_PER_END * count).div_ceil(bad)),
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
fn began_badly(periods: &Periods, before: Rate) -> bool {
    let mut first = Rate::default();
    for rate in periods.values() {
        if first.calls < FIRST_CALLS {
            first = first.plus(*rate);
        }
    }
    is_worse(first, before) && score(first, before) > 0.0
}

impl Subject<'_> {
    pub(super) fn against_before(
        &self,
        canary: &[&Source],
        baseline: &Baseline,
        (threshold, min_calls): (f64, u64),
        totals: &mut Totals,
        checks: &mut Checks,
    ) {
        let (step, name) = (self.step, &self.name);
        let is_first = canary.iter().all(|one| one.group == Group::Fresh);
        let is_known = baseline.is_known();
        let usual = if is_known { baseline.usual } else { ASSUMED };
        let latest = |periods: &Periods, ms: u64| {
            Vec::from_iter(
                periods
                    .range(step.observation.now_ms.saturating_sub(ms)..)
                    .map(|(_, rate)| *rate),
            )
        };
        let has_failed = |periods: &Periods, usual: Rate| {
            let is_at_once = is_first
                && began_badly(periods, usual)
                && is_worse_throughout(&latest(periods, u64::MAX), usual, threshold);
            let is_long = periods
                .keys()
                .next()
                .is_some_and(|first| first + step.lasting_ms <= step.observation.now_ms);
            is_at_once
                || (is_long
                    && is_worse_throughout(&latest(periods, step.lasting_ms), usual, threshold))
        };

        let periods = failures(since(canary));
        let (all, outages) = (
            sum(periods.values()),
            Outages::of(&periods, baseline.failing_rate),
        );
        let clean = outside(&periods, &outages);
        let score = self::score(clean, usual);
        // An outage that began before the version is not its fault, until it has ended once.
        let is_failing = |rate: &Rate| {
            rate.ratio() >= baseline.failing_rate && rate.is_clearly_above(usual.ratio().max(0.01))
        };
        let was_failing = baseline.outages.lasts
            || failures(canary.iter().flat_map(|one| &one.prior))
                .values()
                .any(is_failing);
        // No service usually fails nearly every call, so that needs no baseline.
        let is_dead = is_first
            && (self.check, self.measure) == (SERVED_CALLS, Measure::Failed)
            && baseline.usual.bad == 0
            && all.calls >= MIN_BASELINE_CALLS
            && all.ratio() >= MAX_UNSUCCESSFUL;
        let may_blame = (is_known || is_dead) && (!was_failing || clean.calls > clean.bad * 10);
        let recent = latest(
            &periods,
            step.plan
                .hold_ms
                .max(2 * step.observation.interval_ms + REPORT_DELAY_MS),
        );
        let Rate { calls, bad } = baseline.usual;
        let counts = |now: Rate| {
            format!(
                "{} of {}, against {bad} of {calls} before the release",
                now.bad, now.calls
            )
        };
        let doubt = if outages.lasts
            || recent.iter().any(is_failing)
            || clean.ratio() >= baseline.failing_rate
        {
            Some(format!("{name} are failing: {}", counts(all)))
        } else if clean.calls < min_calls {
            Some(format!(
                "the canary has had {} of {min_calls} calls, in {name}",
                clean.calls
            ))
        } else {
            let passing = if baseline.is_long {
                self.passing_score()
            } else {
                0.0
            };
            // The failures of a program's own calls are mostly those of other services, so they are accepted after a wait.
            let is_accepted = self.check == MADE_CALLS
                && self.passing_score() > 0.0
                && (self.measure == Measure::Unsuccessful || clean.ratio() < FAILING_RATIO);
            let is_assumed = is_first && !is_accepted;
            (score > passing && (is_known || is_assumed))
                .then(|| format!("failed {name} are inconclusive: {}", counts(clean)))
        };
        if may_blame && has_failed(&periods, usual) {
            checks.note(
                self.check,
                State::Failed,
                format!("too many failed {name}: {}", counts(all)),
            );
        } else if let Some(doubt) = doubt {
            checks.note(self.check, State::Pending, doubt);
        }

        let earlier = || canary.iter().flat_map(|one| &one.before);
        let mean = Some(sum(by_period(earlier(), latencies).values()))
            .filter(|mean| mean.calls >= MIN_BASELINE_CALLS);
        let periods = self.slow_periods(since(canary), |_| mean);
        let slow = Sides {
            canary: sum(periods.values()),
            stable: sum(self.slow_periods(earlier(), |_| mean).values()),
        };
        let recent = sum(&latest(
            &periods,
            step.plan
                .hold_ms
                .max(2 * step.observation.interval_ms + REPORT_DELAY_MS),
        ));
        let counts = format!(
            "slow periods: {} of {}, against {} of {} before the release, in {name}",
            slow.canary.bad, slow.canary.calls, slow.stable.bad, slow.stable.calls
        );
        if has_failed(&periods, slow.stable) {
            checks.note(
                LATENCY,
                State::Failed,
                format!("the instances have become slow; {counts}"),
            );
        } else if recent.bad * 2 > recent.calls && self::score(recent, slow.stable) > 0.0 {
            checks.note(LATENCY, State::Pending, counts);
        }
        let sides = Sides {
            canary: all,
            stable: baseline.usual,
        };
        let shown = |now, before: Rate| {
            if before.calls > 0 {
                self::score(now, before)
            } else {
                0.0
            }
        };
        totals.add(
            (sides, shown(all, baseline.usual)),
            (slow, shown(slow.canary, slow.stable)),
        );
        totals.has_baseline = true;
    }
}
