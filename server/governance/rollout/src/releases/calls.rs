//! Judges a version by the calls that each service's instances serve, and by those that each program makes.

use std::collections::HashSet;

use quorate_proto::v1::{RolloutCalls, RolloutCheckState as State, RolloutEvidence};

use super::WORSE;
use super::before::{self, Baseline};
use super::listeners::{Group, Step};
use super::sources::{Source, Subject, failures, made, served, since, sum, without_outliers};
use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::judge::{ROLLBACK_SCORE, Rate, Sides};

/// Enough to notice a version that fails every call, where `min_calls` cannot be reached.
const FEW_CALLS: u64 = 10;
/// Among so many instances of a side, one that alone is bad has trouble of its own.
const MIN_PEERS: usize = 3;

/// Returns the served calls as they are shown, and a text about them.
pub(super) fn judge(step: &Step<'_>, checks: &mut Checks) -> (RolloutEvidence, String) {
    let mut subjects = Vec::from_iter(served(step).into_iter().chain(made(step)));
    subjects.retain(|subject| {
        let has_calls = |one: &Source| one.since.len() + one.before.len() > 0;
        subject.sources.iter().any(has_calls)
            && subject.sources.iter().any(|one| one.group != Group::Other)
    });
    subjects.extend(Vec::from_iter(
        subjects.iter().filter_map(Subject::by_success),
    ));
    checks.note(
        SERVED_CALLS,
        State::NotChecked,
        "neither a caller nor middleware has reported calls to the chosen listeners' instances",
    );
    checks.note(
        LATENCY,
        State::NotChecked,
        "no caller has reported latencies",
    );
    checks.note(
        MADE_CALLS,
        State::NotChecked,
        "no chosen listener has reported calls of its own",
    );
    // Each further comparison is a further chance of a wrong rollback.
    let threshold = ROLLBACK_SCORE + (subjects.len().max(1) as f64).ln();
    let is_alone = subjects
        .iter()
        .filter(|one| one.check == SERVED_CALLS && one.is_shown)
        .count()
        == 1;
    let mut totals = [Totals::default(); 2];
    for subject in &subjects {
        if subject.is_self_reported && subject.is_shown {
            subject.judge_silence(checks);
        }
        let totals = match subject.is_shown {
            true => &mut totals[usize::from(subject.check == MADE_CALLS)],
            false => &mut Totals::default(),
        };
        subject.judge(
            threshold,
            is_alone
                && subject.check == SERVED_CALLS
                && subject.is_shown
                && !subject.is_self_reported,
            totals,
            checks,
        );
    }
    let [served, made] = totals;
    for (check, totals) in [(SERVED_CALLS, served), (MADE_CALLS, made)] {
        if totals.failures.canary.calls > 0 {
            checks.note(check, State::Passed, totals.text());
        }
    }
    if served.slow.canary.calls > 0 {
        checks.note(
            LATENCY,
            State::Passed,
            format!("slow periods: {}", served.slow),
        );
    }
    let side = |failures: Rate, slow: Rate| RolloutCalls {
        calls: failures.calls,
        failures: failures.bad,
        slow: slow.bad,
    };
    let evidence = RolloutEvidence {
        canary: Some(side(served.failures.canary, served.slow.canary)),
        stable: Some(side(served.failures.stable, served.slow.stable)),
        failure_score: served.failure_score.unwrap_or(0.0),
        slow_score: served.slow_score.unwrap_or(0.0),
        outage_calls: served.outage_calls,
        ..RolloutEvidence::default()
    };
    match served.failures.canary.calls {
        0 => (evidence, "no calls to compare".to_owned()),
        _ => (evidence, served.text()),
    }
}

/// The totals of all subjects of one kind.
#[derive(Clone, Copy, Default)]
pub(super) struct Totals {
    failures: Sides,
    slow: Sides,
    /// The highest failure score of any subject.
    failure_score: Option<f64>,
    slow_score: Option<f64>,
    pub(super) outage_calls: u64,
    pub(super) has_baseline: bool,
}

impl Totals {
    pub(super) fn add(
        &mut self,
        (failures, failure_score): (Sides, f64),
        (slow, slow_score): (Sides, f64),
    ) {
        (self.failures, self.slow) = (self.failures.plus(failures), self.slow.plus(slow));
        self.failure_score = Some(
            self.failure_score
                .map_or(failure_score, |it| it.max(failure_score)),
        );
        self.slow_score = Some(self.slow_score.map_or(slow_score, |it| it.max(slow_score)));
    }

    fn text(&self) -> String {
        let baseline = if self.has_baseline {
            " (stable is also the time before the release)"
        } else {
            ""
        };
        format!("failed calls: {}{baseline}", self.failures)
    }
}

impl Subject<'_> {
    /// `is_alone`: `min_calls` applies whatever the traffic, if there are siblings.
    fn judge(&self, threshold: f64, is_alone: bool, totals: &mut Totals, checks: &mut Checks) {
        let all = Vec::from_iter(&self.sources);
        let earlier = |sources: &[&Source]| failures(sources.iter().flat_map(|one| &one.before));
        let outages = Baseline::of(&earlier(&all), self.measure).outages;
        // Trouble that began earlier is not the version's, and must not hide the version's either.
        let (mut sound, mut sick) = without_outliers(&all, |one| {
            let periods = failures(&one.before);
            let recent = Vec::from_iter(periods.values().rev().take(6));
            let (whole, recent) = (before::outside(&periods, &outages), sum(recent));
            if recent.ratio() > WORSE * whole.ratio() {
                recent
            } else {
                whole
            }
        });
        // A process that has replaced one on such a host has too few calls of its own to show it.
        let hosts = HashSet::<_>::from_iter(sick.iter().map(|one| &one.id));
        sick.extend(sound.extract_if(.., |one| hosts.contains(&one.id)));
        let of = |sources: &[&'_ Source], is_canary: bool| {
            sources
                .iter()
                .any(|one| (one.group != Group::Other) == is_canary)
        };
        let (sources, has_siblings) = match of(&sound, true) {
            true => (&sound, of(&sound, false)),
            false => (&sick, false),
        };
        let (mut canary, mut others): (Vec<&Source>, Vec<&Source>) =
            sources.iter().partition(|one| one.group != Group::Other);
        if others.len() >= MIN_PEERS {
            (others, _) = without_outliers(&others, |one| sum(failures(&one.since).values()));
        }
        // The workers of a host share its trouble. Without earlier calls, it may always have had that.
        let peers = HashSet::<_>::from_iter(canary.iter().map(|one| &one.id)).len();
        if peers > 1 {
            let (rest, worst) = without_outliers(&canary, |one| sum(failures(&one.since).values()));
            if let [worst, ref more @ ..] = worst[..]
                && more.iter().all(|one| one.id == worst.id)
                && (peers >= MIN_PEERS || (self.check == MADE_CALLS && worst.before.is_empty()))
            {
                let latest = failures(&worst.since).pop_last().unwrap_or_default();
                if latest.1.ratio() >= 0.5 {
                    checks.note(
                        self.check,
                        State::Pending,
                        format!("{}: those of {} alone are failing", self.name, worst.id),
                    );
                }
                canary = rest;
            }
        }
        let has_failed = |one: &&&Source| {
            self.ejected.contains(&&*one.id) && since(&[**one]).any(|point| point.errors > 0)
        };
        if let Some(one) = canary.iter().find(has_failed) {
            checks.note(
                self.check,
                State::Failed,
                format!(
                    "the instance {}, which has the version, was ejected for all callers",
                    one.id
                ),
            );
        }

        let mut baseline = Baseline::of(&earlier(sources), self.measure);
        if !baseline.is_known() && !self.former.is_empty() {
            baseline = Baseline::of(&failures(&self.former), self.measure);
        }
        let has_calls = |sources: &[&Source]| since(sources).next().is_some();
        if has_siblings && (has_calls(&others) || !has_calls(&canary)) {
            let is_strict = is_alone && (has_calls(&others) || has_calls(&canary));
            let min_calls = if is_strict {
                self.step.plan.min_calls
            } else {
                self.needed_calls(&canary, sources)
            };
            return self.against_siblings(
                (&canary, &others),
                &baseline,
                (threshold, Some(min_calls)),
                totals,
                checks,
            );
        }
        // Those that have passed an earlier step show whether trouble hits only the new ones.
        let (fresh, veterans): (Vec<&Source>, Vec<&Source>) =
            canary.iter().partition(|one| one.group == Group::Fresh);
        if !fresh.is_empty() && !veterans.is_empty() {
            self.against_siblings(
                (&fresh, &veterans),
                &baseline,
                (threshold, None),
                &mut Totals::default(),
                checks,
            );
        }
        self.against_before(
            &canary,
            &baseline,
            (threshold, self.needed_calls(&canary, sources)),
            totals,
            checks,
        );
    }

    /// The time for which a step waits for more calls.
    fn budget_ms(&self) -> u64 {
        self.step.plan.hold_ms + self.step.plan.max_wait_ms / 2
    }

    /// The score up to which the calls pass. One that waiting has not brought halfway to a rollback is taken for chance.
    pub(super) fn passing_score(&self) -> f64 {
        match self.step.observation.elapsed.held > self.budget_ms() {
            true => ROLLBACK_SCORE / 2.0,
            false => 0.0,
        }
    }

    /// `min_calls`, or a few where the traffic would not bring those in half of `max_wait`.
    fn needed_calls(&self, canary: &[&Source], all: &[&Source]) -> u64 {
        let (step, plan) = (self.step, &self.step.plan);
        let budget_ms = self.budget_ms();
        let points = || {
            all.iter()
                .flat_map(|one| one.before.iter().chain(&one.since))
        };
        let first_ms = points().map(|point| point.from_ms).min().unwrap_or(0);
        let watched_ms = step
            .observation
            .now_ms
            .saturating_sub(first_ms + step.release_ms.saturating_sub(step.step_ms));
        let calls = sum(failures(points()).values()).calls as f64 * canary.len() as f64
            / all.len().max(1) as f64;
        let expected = (calls * budget_ms as f64
            / watched_ms.max(step.observation.interval_ms).max(1) as f64)
            as u64;
        let needed = match step.observation.elapsed.held {
            held if held > budget_ms => 0,
            _ if expected / 2 >= plan.min_calls => plan.min_calls,
            // Such calls may be only health checks, which must not pause a release.
            _ if self.is_self_reported => expected / 2,
            _ => (expected / 4).min(FEW_CALLS).min(plan.min_calls),
        };
        // Middleware reports nothing of a request that hangs, so instances that were busy must respond again.
        let earlier = failures(all.iter().flat_map(|one| &one.before));
        let was_busy = sum(earlier.values()).calls >= FEW_CALLS * all.len() as u64;
        needed.max(u64::from(self.is_self_reported && was_busy))
    }
}
