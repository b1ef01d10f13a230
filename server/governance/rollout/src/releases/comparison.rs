//! The comparison of calls. A version is blamed only if its sources are worse than their own past, and worse than the
//! others' change over the same time explains. So its score is the lower of two, and a step passes when that is not above 0.
//!
//! Without siblings, a version is blamed only for trouble that lasts. Without a past either, nothing can blame it, and a step
//! with bad calls waits.

use quorate_proto::v1::RolloutCheckState as State;

use super::WORSE;
use super::listeners::Group;
use super::measures::{Measure, NO_REFERENCE, Periods, Series, joined};
use super::past::{Past, old_trouble, pooled, raised, standing_out};
use super::sources::{REPORT_DELAY_MS, Subject};
use crate::checks::{Checks, LATENCY};
use crate::judge::{Rate, Sides};
use crate::outages::Outages;

/// Among so many hosts, one that alone is bad has trouble of its own.
const MIN_PEERS: usize = 3;
/// Each part of a bad time has so many times the usual rate: a little below [`WORSE`], since parts vary by chance.
const PART_FACTOR: f64 = 2.5;
/// Each part of lasting trouble has this share of its rate, so that an outage and one stray failure are not enough.
const EVENNESS: f64 = 0.5;
/// A part with so many bad calls on average has none only once in 20 times.
const BAD_PER_PART: usize = 3;

/// The figures of one comparison.
#[derive(Clone, Copy, Default)]
pub(super) struct Finding {
    /// Without others, `stable` is the canary's past.
    pub(super) sides: Sides,
    pub(super) score: f64,
    pub(super) outage_calls: u64,
}

/// The sources with the version, by one measure.
struct Comparison<'a> {
    subject: &'a Subject<'a>,
    measure: Measure,
    /// The score that rolls back.
    threshold: f64,
    past: &'a Past,
    canary: &'a [&'a Series<'a>],
    /// The canary's usual rate, if any is known.
    usual: Option<Rate>,
}

pub(super) fn judge(
    subject: &Subject<'_>,
    measure: Measure,
    threshold: f64,
    checks: &mut Checks,
) -> Finding {
    let (all, name) = (measure.series(subject), &subject.name);
    let earlier = pooled(&Vec::from_iter(&all), |series| &series.before);
    // Trouble that began earlier is not the version's, and must not hide the version's either.
    let trouble = |series: &&Series<'_>| old_trouble(&series.before, &earlier, measure);
    let (sound, mut troubled): (Vec<_>, Vec<_>) =
        all.iter().partition(|own| trouble(own).is_none());
    let past = &Past::of(&sound, measure, subject.min_calls);
    let is_other = |series: &&Series<'_>| series.source.group == Group::Other;
    let (mut others, mut canary): (Vec<_>, Vec<_>) = sound.into_iter().partition(is_other);
    troubled.retain(|series| !is_other(series));
    others.retain(|series| !series.since.is_empty());
    take_outlier(&mut others, measure);
    if let Some(Series { source, since, .. }) = take_outlier(&mut canary, measure)
        && measure != Measure::Slow
        && since.values().last().is_some_and(Rate::is_mostly_bad)
    {
        let why = format!("{name}: those of {} alone are failing", source.id);
        checks.note(subject.check, State::Pending, why);
    }
    for Series { source, since, .. } in canary.iter().filter(|_| measure == Measure::Failed) {
        let id = &*source.id;
        if subject.ejected.contains(&id) && total(since).bad > 0 {
            let why =
                format!("the instance {id}, which has the version, was ejected for all callers");
            checks.note(subject.check, State::Failed, why);
        }
    }

    let mut usual = past.of_side(&canary);
    if canary.is_empty() {
        // Without siblings, a past with trouble would excuse too much.
        usual = (!others.is_empty()).then(|| troubled.iter().filter_map(trouble).sum());
        canary = troubled;
    }
    let comparison = Comparison {
        subject,
        measure,
        threshold,
        past,
        canary: &canary,
        usual,
    };
    comparison.with(&others, checks)
}

fn total(periods: &Periods) -> Rate {
    periods.values().copied().sum()
}

/// Removes the one source whose calls in this step stand out most from those of its peers.
fn take_outlier<'a>(side: &mut Vec<&'a Series<'a>>, measure: Measure) -> Option<&'a Series<'a>> {
    let rates = Vec::from_iter(side.iter().map(|series| total(&series.since)));
    let all = rates.iter().copied().sum();
    let scores = rates.iter().enumerate();
    let scores = scores.filter_map(|(index, own)| Some((index, standing_out(*own, all, measure)?)));
    let (worst, _) = scores.max_by(|a, b| a.1.total_cmp(&b.1))?;
    let peers = rates.iter().filter(|rate| rate.calls > 0).count();
    (peers >= MIN_PEERS).then(|| side.remove(worst))
}

impl Comparison<'_> {
    /// Notes why the version has failed or has not passed. All of `others` have calls.
    fn with(&self, others: &[&Series<'_>], checks: &mut Checks) -> Finding {
        let (subject, measure, past) = (self.subject, self.measure, self.past);
        let (step, name, is_alone) = (subject.step, &subject.name, others.is_empty());
        let theirs = pooled(others, |series| &series.since);
        // An outage shows as one only in the time that both sides have been watched.
        let mut own = pooled(self.canary, |series| &series.since);
        own = own.split_off(theirs.keys().next().unwrap_or(&0));
        // Hosts that have always been near the service's failing rate get a higher one.
        let usual = self.usual.unwrap_or_default();
        let failing_rate = past.failing_rate.max(raised(usual.ratio(), WORSE));
        let idle = own.keys().map(|start| (*start, Rate::default()));
        let outages = match is_alone {
            true => Outages::of(&own, failing_rate),
            false => Outages::of(&joined(idle.chain(theirs.clone())), past.failing_rate),
        };
        let (mut now, others_now) = (outages.outside(&own), outages.outside(&theirs));
        if is_alone && measure == Measure::Slow {
            // Slowness that has passed is the only outage that this measure knows.
            let reported_ms = 2 * step.observation.interval_ms + REPORT_DELAY_MS;
            let recent = self.latest(&own, step.plan.hold_ms.max(reported_ms));
            now = recent.into_iter().sum();
        }

        let mut score = self.against_past(now);
        let (mut canary, mut stable, mut outage) = (total(&own), past.usual, Rate::default());
        let mut counts = format!("{} of {}", canary.bad, canary.calls);
        let has_failed = if is_alone {
            // Trouble that has gone on since before the release is not the version's.
            let is_new = !past.outages.lasts || now.calls > 0;
            self.usual.is_some() && is_new && self.is_persistent(&own)
        } else {
            score = score.min(measure.score(now, self.expected(others, others_now)));
            outage = canary.plus(total(&theirs)).less(now.plus(others_now));
            (canary, stable) = (now, others_now);
            counts = Sides { canary, stable }.to_string();
            score >= self.threshold
        };

        let Rate { calls, bad } = usual;
        let counts = format!("{counts}, against {bad} of {calls} before the release");
        let (check, min_calls, kind) = match measure {
            Measure::Failed => (subject.check, subject.min_calls, "failed"),
            Measure::Unsuccessful => (subject.check, subject.min_calls, "unsuccessful"),
            Measure::Slow => (LATENCY, 0, "slow periods of"),
        };
        // Half of what the others get beside `min_calls`, and no more than half of that.
        let share = (others.len() as f64 / self.canary.len() as f64).min(1.0);
        let is_broken = canary.is_mostly_bad() && !stable.is_mostly_bad();
        let mut note = |state, why: String| checks.note(check, state, why + ": " + &counts);
        // Circuit breakers leave a failing instance few calls, so a sibling's number counts too.
        let has_enough = canary
            .calls
            .max(others_now.calls / others.len().max(1) as u64)
            >= min_calls;
        if has_failed && (is_broken || (has_enough && self.is_attributable(canary))) {
            note(State::Failed, format!("too many {kind} {name}"));
        } else if outages.lasts || now.ratio() >= failing_rate {
            note(State::Pending, format!("{name} are failing"));
        } else if now.calls < min_calls {
            let why = format!("the canary has had {} of {min_calls} {name}", now.calls);
            checks.note(check, State::Pending, why);
        } else if others_now.calls < (min_calls as f64 * share / 2.0) as u64 {
            note(State::Pending, format!("stable has had too few {name}"));
        } else if score == f64::INFINITY {
            note(State::Pending, format!("{kind} {name} {NO_REFERENCE}"));
        } else if score > 0.0 {
            note(State::Pending, format!("{kind} {name} are inconclusive"));
        }
        Finding {
            sides: Sides { canary, stable },
            score: if score.is_finite() { score } else { 0.0 },
            outage_calls: outage.calls,
        }
    }

    /// The score against the past. Without one, it is infinite unless hardly any call is bad.
    fn against_past(&self, canary: Rate) -> f64 {
        match self.usual {
            // One more bad call is assumed, or a short time without any would make every later one count.
            Some(usual) => (self.measure).score(canary, usual.plus(Rate { calls: 1, bad: 1 })),
            None if canary.ratio() > self.measure.tolerance() => f64::INFINITY,
            None => 0.0,
        }
    }

    /// The canary's usual rate after the others' change, which may be a difference or a factor. It weighs as their calls do.
    fn expected(&self, others: &[&Series<'_>], now: Rate) -> Rate {
        let (Some(usual), Some(before)) = (self.usual, self.past.of_side(others)) else {
            return now;
        };
        let (own, before, tolerance) = (usual.ratio(), before.ratio(), self.measure.tolerance());
        let factor = (now.ratio() + tolerance) / (before + tolerance);
        Rate::with_ratio(now.calls, (own + now.ratio() - before).max(own * factor))
    }

    /// Whether the bad calls are the version's: most are of hosts with a past, and even a short one was far better.
    fn is_attributable(&self, all: Rate) -> bool {
        let new = self.canary.iter().filter(|series| series.before.is_empty());
        let theirs: Rate = new.map(|series| total(&series.since)).sum();
        let short = total(&pooled(self.canary, |series| &series.before));
        theirs.bad <= all.bad / 2 && (self.usual.is_some() || all.ratio() > WORSE * short.ratio())
    }

    fn latest(&self, periods: &Periods, ms: u64) -> Vec<Rate> {
        let from_ms = self.subject.step.observation.now_ms.saturating_sub(ms);
        periods.range(from_ms..).map(|(_, rate)| *rate).collect()
    }

    /// Whether the calls have been bad for longer than outages last: in each third of that time, and at both ends.
    fn is_persistent(&self, all_periods: &Periods) -> bool {
        let (step, usual) = (self.subject.step, self.usual.unwrap_or_default().ratio());
        let periods = self.latest(all_periods, step.lasting_ms);
        let (count, all) = (periods.len().max(1), periods.iter().copied().sum::<Rate>());
        let limit = raised(usual, PART_FACTOR).max(usual + self.measure.tolerance());
        let limit = limit.max(EVENNESS * all.ratio());
        // An end is as short as the traffic allows, or an outage in the middle would reach into both.
        let end = (BAD_PER_PART * count).div_ceil(all.bad.max(1) as usize);
        let end = end.min(count.div_ceil(8));
        let ends = periods
            .chunks(end)
            .take(1)
            .chain(periods.rchunks(end).take(1));
        let mut parts = periods.chunks(count.div_ceil(3)).chain(ends);
        let is_long = |first: &u64| first + step.lasting_ms <= step.observation.now_ms;
        (count > 1 && all_periods.keys().next().is_some_and(is_long))
            && self.against_past(all) >= self.threshold
            && parts.all(|part| part.iter().copied().sum::<Rate>().ratio() > limit)
    }
}
