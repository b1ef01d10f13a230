//! The comparison of calls. A version is blamed only if its sources are worse than their own past, and worse than the
//! others' change over the same time explains. So its score is the lower of two, and a step passes when that is not above 0.
//!
//! | Missing | In its place |
//! |---|---|
//! | a source's past | that of the other hosts, with little weight; or else their present |
//! | the others | time: the trouble began with the version and spares the other programs, or it lasts |
//! | both | [`ASSUMED`], which blames only a version that fails nearly every call |

use quorate_proto::v1::RolloutCheckState as State;
use quorate_traffic::view::FAILING_RATIO;

use super::listeners::Group;
use super::measures::{Measure, Periods, Series, joined};
use super::past::{MIN_CALLS, Past, borrowed, old_trouble, pooled, raised, standing_out};
use super::sources::{REPORT_DELAY_MS, Subject};
use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::evidence::MAX_UNSUCCESSFUL;
use crate::judge::{ROLLBACK_SCORE, Rate, Sides};
use crate::outages::Outages;

/// The past of a service that has none: healthy ones fail less than 1% of their calls.
const ASSUMED: Rate = Rate {
    calls: 1_000,
    bad: 5,
};
/// Among so many hosts, one that alone is bad has trouble of its own, and all being bad is no coincidence.
const MIN_PEERS: usize = 3;
/// The share of failed responses up to which a host may be healthy, and only worse than others.
const UNRELIABLE_HOST: f64 = 0.05;
/// Each part of a bad time has so many times the usual rate: a little below [`super::WORSE`], since parts vary by chance.
const PART_FACTOR: f64 = 2.5;
/// Trouble that has begun within a period raises its rate by less than a whole bad period does.
const ONSET_FACTOR: f64 = 1.5;
/// Each part of lasting trouble has this share of its rate, so that an outage and one stray failure are not enough.
const EVENNESS: f64 = 0.5;
/// A part with so many bad calls on average has none only once in 20 times.
const BAD_PER_PART: usize = 3;
/// The first calls with a version: so few that an outage rarely begins among them.
const FIRST_CALLS: u64 = 5;

/// The figures of one comparison.
#[derive(Clone, Copy, Default)]
pub(super) struct Finding {
    /// Without others, `stable` is the canary's past.
    pub(super) sides: Sides,
    pub(super) score: f64,
    pub(super) outage_calls: u64,
    pub(super) lacks_others: bool,
}

/// The sources with the version, by one measure.
struct Comparison<'a> {
    subject: &'a Subject<'a>,
    measure: Measure,
    /// The score that rolls back.
    threshold: f64,
    /// Whether listeners of any program are failing although this step has not changed them.
    is_shared_outage: bool,
    past: &'a Past,
    canary: &'a [&'a Series<'a>],
    /// The canary's usual rate, if any is known.
    usual: Option<Rate>,
}

pub(super) fn judge(
    subject: &Subject<'_>,
    measure: Measure,
    threshold: f64,
    is_shared_outage: bool,
    checks: &mut Checks,
) -> Finding {
    let (all, name) = (measure.series(subject), &subject.name);
    let earlier = pooled(&Vec::from_iter(&all), |series| &series.before);
    // Trouble that began earlier is not the version's, and must not hide the version's either.
    let trouble = |series: &&Series<'_>| old_trouble(&series.before, &earlier, measure);
    let (sound, mut troubled): (Vec<_>, Vec<_>) =
        all.iter().partition(|own| trouble(own).is_none());
    let past = &Past::of(&pooled(&sound, |series| &series.before), measure);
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

    let compare = |canary: &[&Series<'_>], usual, others: &[&Series<'_>], checks: &mut Checks| {
        Comparison {
            subject,
            measure,
            threshold,
            is_shared_outage,
            past,
            canary,
            usual,
        }
        .with(others, checks)
    };
    if canary.is_empty() {
        let usual = troubled.iter().filter_map(trouble).sum();
        return compare(&troubled, Some(usual), &others, checks);
    }
    // Those that have passed an earlier step show whether trouble hits only the new ones.
    let is_fresh = |series: &&Series<'_>| series.source.group == Group::Fresh;
    let (fresh, mut veterans): (Vec<_>, Vec<_>) = canary.iter().copied().partition(is_fresh);
    veterans.retain(|series| !series.since.is_empty());
    if others.is_empty() && !veterans.is_empty() {
        let mut found = Checks::default();
        compare(&fresh, past.of_side(&fresh), &veterans, &mut found);
        if let Some(why) = found.first(State::Failed) {
            checks.note(&found.0[0].name, State::Failed, why);
        }
    }
    compare(&canary, past.of_side(&canary), &others, checks)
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
    (side.len() >= MIN_PEERS).then(|| side.remove(worst))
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
        let failing_rate = past.failing_rate_beside(self.usual.unwrap_or_default());
        let idle = own.keys().map(|start| (*start, Rate::default()));
        let outages = match is_alone {
            true => Outages::of(&own, failing_rate),
            false => Outages::of(&joined(idle.chain(theirs.clone())), past.failing_rate),
        };
        let reported_ms = 2 * step.observation.interval_ms + REPORT_DELAY_MS;
        let recent = self.latest(&own, step.plan.hold_ms.max(reported_ms));
        let (mut now, others_now) = (outages.outside(&own), outages.outside(&theirs));
        if is_alone && measure == Measure::Slow {
            // Slowness that has passed is the only outage that this measure knows.
            now = recent.iter().copied().sum();
        }

        let needed = subject.needed_calls(self.canary.len(), !is_alone);
        let stand_in = borrowed(others_now, self.canary.len(), measure);
        let usual = match self.usual {
            usual if is_alone => usual.unwrap_or(ASSUMED),
            Some(usual) if usual.bad > 0 || measure == Measure::Slow => usual,
            // A short past without a failure must not excuse more than no past does.
            usual => usual.unwrap_or_default().plus(stand_in),
        };
        let mut score = self.against_past(now, usual);
        let (mut canary, mut stable, mut outage) = (total(&own), past.usual, Rate::default());
        let mut counts = format!("{} of {}", canary.bad, canary.calls);
        let has_failed = if is_alone {
            self.may_blame_alone(&own, now, failing_rate) && self.is_persistent(&own, usual)
        } else {
            let against_others = measure.score(now, self.expected(others, others_now));
            // A past with far fewer calls than a step needs is a reason to wait, and not to pass.
            if measure != Measure::Slow && usual.calls < needed / 2 {
                score = score.max(ROLLBACK_SCORE);
            }
            score = score.min(against_others);
            outage = canary.plus(total(&theirs)).less(now.plus(others_now));
            (canary, stable) = (now, others_now);
            counts = Sides { canary, stable }.to_string();
            score >= self.threshold
        };

        let Rate { calls, bad } = self.usual.unwrap_or_default();
        let counts = format!("{counts}, against {bad} of {calls} before the release");
        let (check, min_calls, kind) = match measure {
            Measure::Failed => (subject.check, needed, format!("failed {name}")),
            Measure::Unsuccessful => (subject.check, needed, format!("unsuccessful {name}")),
            Measure::Slow => (LATENCY, 0, format!("slow periods of {name}")),
        };
        // Half of what the others get beside `min_calls`, and no more than half of that.
        let share = (others.len() as f64 / self.canary.len() as f64).min(1.0);
        let unusual = usual.ratio().max(2.0 * ASSUMED.ratio());
        let is_failing =
            |rate: &Rate| rate.ratio() >= failing_rate && rate.is_clearly_above(unusual);
        let is_failing = now.ratio() >= failing_rate || (is_alone && recent.iter().any(is_failing));
        let mut note = |state, why: String| checks.note(check, state, why + ": " + &counts);
        if has_failed && !self.may_be_the_hosts(canary) {
            let lead = if check == LATENCY {
                "the instances have become slow; "
            } else {
                ""
            };
            note(State::Failed, format!("{lead}too many {kind}"));
        } else if outages.lasts && !is_alone {
            note(
                State::Pending,
                format!("{name} are failing on both sides or on stable"),
            );
        } else if outages.lasts || is_failing {
            note(State::Pending, format!("{name} are failing"));
        } else if now.calls < min_calls {
            let why = format!("the canary has had {} of {min_calls} {name}", now.calls);
            checks.note(check, State::Pending, why);
        } else if !is_alone && others_now.calls < (min_calls as f64 * share / 2.0) as u64 {
            note(State::Pending, format!("stable has had too few {name}"));
        } else if score > self.passing_score(now, is_alone) {
            note(State::Pending, format!("{kind} are inconclusive"));
        }
        Finding {
            sides: Sides { canary, stable },
            score,
            outage_calls: outage.calls,
            lacks_others: is_alone,
        }
    }

    /// One more bad call is assumed in the past, or a short time without any would make every later one count.
    fn against_past(&self, canary: Rate, usual: Rate) -> f64 {
        self.measure
            .score(canary, usual.plus(Rate { calls: 1, bad: 1 }))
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

    fn is_first_step(&self) -> bool {
        let is_fresh = |series: &&Series<'_>| series.source.group == Group::Fresh;
        self.canary.iter().all(is_fresh)
    }

    /// Whether there is a past to compare with, in which the trouble had not begun, or it has ended once since.
    fn may_blame_alone(&self, own: &Periods, now: Rate, failing_rate: f64) -> bool {
        let onset = |usual: Rate| raised(usual.ratio(), ONSET_FACTOR).max(ASSUMED.ratio());
        let onset = self.usual.map_or(1.0, onset);
        let is_bad = |rate: &Rate| match self.measure {
            Measure::Slow => rate.is_mostly_bad(),
            _ => rate.ratio() >= failing_rate || rate.is_clearly_above(onset),
        };
        let prior = pooled(self.canary, |series| &series.prior);
        let was_bad = self.past.outages.lasts || prior.values().last().is_some_and(is_bad);
        // No service usually fails nearly every call, so that needs no past.
        let is_dead = (self.subject.check, self.measure) == (SERVED_CALLS, Measure::Failed)
            && (self.is_first_step() && self.past.usual.bad == 0)
            && (total(own).calls >= MIN_CALLS && total(own).ratio() >= MAX_UNSUCCESSFUL);
        (self.usual.is_some() || is_dead) && (!was_bad || (now.calls > 0 && !is_bad(&now)))
    }

    /// Whether a host or two without a past may always have been this slow or unreliable. Worse than [`UNRELIABLE_HOST`]
    /// is too rare to assume for its responses, unless the past that would have shown it is lost.
    fn may_be_the_hosts(&self, all: Rate) -> bool {
        let varies_by_host = match self.measure {
            Measure::Slow => self.subject.step.plan.slow_micros == 0,
            _ if self.subject.check == MADE_CALLS || self.subject.has_lost_past() => {
                !all.is_mostly_bad()
            }
            _ => all.ratio() < UNRELIABLE_HOST,
        };
        let new = self.canary.iter().filter(|series| series.before.is_empty());
        let theirs: Rate = new.clone().map(|series| total(&series.since)).sum();
        varies_by_host && new.count() < MIN_PEERS && theirs.bad > all.bad / 2
    }

    /// The score up to which a step passes.
    fn passing_score(&self, now: Rate, lacks_others: bool) -> f64 {
        let after_waiting = self.subject.passing_score();
        // The failures of a program's own calls are mostly those of other services, so they are accepted after a wait.
        let is_accepted = self.subject.check == MADE_CALLS
            && after_waiting > 0.0
            && (self.measure == Measure::Unsuccessful || now.ratio() < FAILING_RATIO);
        match self.usual {
            None if lacks_others && (is_accepted || !self.is_first_step()) => f64::INFINITY,
            _ if lacks_others && !self.past.is_long => 0.0,
            // A past has few periods, so even slowness without a break may have a low score.
            _ if self.measure == Measure::Slow && now.is_mostly_bad() => 0.0,
            _ => after_waiting,
        }
    }

    fn latest(&self, periods: &Periods, ms: u64) -> Vec<Rate> {
        let from_ms = self.subject.step.observation.now_ms.saturating_sub(ms);
        periods.range(from_ms..).map(|(_, rate)| *rate).collect()
    }

    /// Whether the calls have been bad from the version's first ones on, or for longer than outages last.
    fn is_persistent(&self, periods: &Periods, usual: Rate) -> bool {
        let step = self.subject.step;
        let limit =
            raised(usual.ratio(), PART_FACTOR).max(usual.ratio() + self.measure.tolerance());
        // The periods reach the threshold, and are bad in each third, and at both ends.
        let is_bad_for = |ms, evenness: f64| {
            let periods = self.latest(periods, ms);
            let (count, all) = (periods.len().max(1), periods.iter().copied().sum::<Rate>());
            // An end is as short as the traffic allows, or an outage in the middle would reach into both.
            let end = (BAD_PER_PART * count).div_ceil(all.bad.max(1) as usize);
            let end = end.min(count.div_ceil(8));
            let ends = [periods.chunks(end).next(), periods.rchunks(end).next()];
            let mut parts = periods
                .chunks(count.div_ceil(3))
                .chain(ends.into_iter().flatten());
            (count > 1 && self.against_past(all, usual) >= self.threshold)
                && parts.all(|part| {
                    part.iter().copied().sum::<Rate>().ratio() > limit.max(evenness * all.ratio())
                })
        };
        let mut first = Rate::default();
        for rate in periods.values() {
            if first.calls < FIRST_CALLS {
                first = first.plus(*rate);
            }
        }
        let began_badly = first.ratio() > limit && self.against_past(first, usual) > 0.0;
        let is_long = |first: &u64| first + step.lasting_ms <= step.observation.now_ms;
        // Slow calls, or a minority of failed ones, do less harm. So they get the time that tells passing trouble.
        let is_urgent = self.is_first_step()
            && self.measure != Measure::Slow
            && total(periods).is_mostly_bad()
            && !self.is_shared_outage;
        (is_urgent && began_badly && is_bad_for(u64::MAX, 0.0))
            || (periods.keys().next().is_some_and(is_long) && is_bad_for(step.lasting_ms, EVENNESS))
    }
}
