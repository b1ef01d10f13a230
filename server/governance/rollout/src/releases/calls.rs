//! Judges a version by the calls that each service's instances serve, and by those that each program makes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_policy::Policy;
use quorate_proto::convert;
use quorate_proto::v1::{
    ConfigEnd, RolloutBound, RolloutCalls, RolloutCheckState as State, RolloutEvidence,
    RolloutPlan, ServiceStatistics, TrafficCounts, TrafficPoint, TrafficRow,
};
use quorate_types::{ServiceKey, worker};

use super::before::{self, Baseline, Periods, sum};
use super::listeners::{Group, Listener, Step, program};
use super::{BASELINE_MS, CANARY, WORSE};
use crate::checks::{Checks, LATENCY, MADE_CALLS, SERVED_CALLS};
use crate::evidence::{Evidence, failures_in};
use crate::judge::{Comparison, ROLLBACK_SCORE, Rate, Sides};
use crate::outages::Outages;
use crate::verdict;

/// An instance has no latency histogram, only a mean for each period. Its calls in so long a time count as one.
const SLOW_PERIOD_MS: u64 = 5_000;
/// Without a threshold, an instance is slow above twice the usual mean, plus this.
const SLOW_MARGIN_MICROS: u64 = 5_000;
/// A report reaches a server up to this long after its interval.
const REPORT_DELAY_MS: u64 = 1_000;
/// Enough to notice a version that fails every call, where `min_calls` cannot be reached.
const FEW_CALLS: u64 = 10;
/// Fewer calls before the release are no baseline. The first step then compares with [`ASSUMED`].
const MIN_BASELINE_CALLS: u64 = 20;
const ASSUMED: Rate = Rate {
    calls: 1_000,
    bad: 5,
};
/// Among so many chosen instances, one that alone is bad has trouble of its own.
const MIN_PEERS: usize = 3;

/// The calls of one instance or one listener.
struct Source {
    id: String,
    group: Group,
    /// Those of this step since its latest restart or downtime, and those before the release.
    since: Vec<TrafficPoint>,
    before: Vec<TrafficPoint>,
    /// The last ones before it was sent its version, also in a later step.
    prior: Vec<TrafficPoint>,
}

/// The calls that a service serves, or those that a program makes.
struct Subject<'a> {
    step: &'a Step<'a>,
    check: &'static str,
    name: String,
    sources: Vec<Source>,
    ejected: Vec<&'a str>,
}

/// The services that have an instance with the version.
pub(super) fn services(step: &Step<'_>) -> BTreeSet<ServiceKey> {
    let chosen = step
        .listeners
        .iter()
        .filter(|one| one.has_version && one.is_present());
    let instances = chosen.flat_map(|one| &one.state.instances);
    instances
        .filter_map(|one| convert::service_key(one.service.as_ref()).ok())
        .collect()
}

/// Returns the served calls as they are shown, and a text about them.
pub(super) fn judge(step: &Step<'_>, checks: &mut Checks) -> (RolloutEvidence, String) {
    let mut subjects = Vec::from_iter(served(step).into_iter().chain(made(step)));
    subjects.retain(|subject| {
        let has_calls = |one: &Source| one.since.len() + one.before.len() > 0;
        subject.sources.iter().any(has_calls)
            && subject.sources.iter().any(|one| one.group != Group::Other)
    });
    checks.note(
        SERVED_CALLS,
        State::NotChecked,
        "no caller has reported calls to the chosen listeners' instances",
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
        .filter(|one| one.check == SERVED_CALLS)
        .count()
        == 1;
    let mut totals = [Totals::default(); 2];
    for subject in &subjects {
        let totals = &mut totals[usize::from(subject.check == MADE_CALLS)];
        subject.judge(
            threshold,
            is_alone && subject.check == SERVED_CALLS,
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

/// Of all subjects of one kind.
#[derive(Clone, Copy, Default)]
struct Totals {
    failures: Sides,
    slow: Sides,
    /// The highest.
    failure_score: Option<f64>,
    slow_score: Option<f64>,
    outage_calls: u64,
    has_baseline: bool,
}

impl Totals {
    fn add(&mut self, (failures, failure_score): (Sides, f64), (slow, slow_score): (Sides, f64)) {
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

impl Source {
    /// `listeners` share the calls, as the workers at one address do.
    fn new(
        step: &Step<'_>,
        id: &str,
        listeners: &[&Listener<'_>],
        points: &[TrafficPoint],
    ) -> Option<Self> {
        let (listeners, crashed): (Vec<&Listener<'_>>, Vec<_>) =
            listeners.iter().partition(|one| one.is_present());
        let group = match listeners
            .iter()
            .filter(|one| one.has_version)
            .map(|one| one.group)
            .min_by_key(|it| *it as u8)
        {
            Some(group) => group,
            None => listeners.iter().find(|one| !one.is_canary())?.group,
        };
        let own = listeners.iter().filter(|one| one.group == group);
        let (steady_ms, sent_ms) = own
            .filter_map(|one| Some((one.steady_ms()?, one.history.sent_ago_ms)))
            .max()?;
        // A crash is judged as one, and not by the calls that it fails too.
        let steady_ms = crashed.iter().fold(steady_ms, |ago, one| {
            ago.min(one.history.end_ago_ms.saturating_sub(step.grace_ms))
        });
        let (now_ms, interval_ms) = (step.observation.now_ms, step.observation.interval_ms);
        let from_ms = now_ms.saturating_sub(steady_ms.min(step.step_ms))
            + interval_ms
            + REPORT_DELAY_MS.min(interval_ms);
        let began_ms = now_ms.saturating_sub(step.release_ms);
        let is_before =
            |one: &&TrafficPoint| one.to_ms <= began_ms && one.to_ms + BASELINE_MS > began_ms;
        let is_prior = |one: &&TrafficPoint| {
            (1..=3 * interval_ms).contains(&(now_ms + 1).saturating_sub(sent_ms + one.to_ms))
        };
        Some(Self {
            prior: points.iter().filter(is_prior).cloned().collect(),
            id: id.to_owned(),
            since: points
                .iter()
                .filter(|one| one.from_ms >= from_ms)
                .cloned()
                .collect(),
            before: points.iter().filter(is_before).cloned().collect(),
            group,
        })
    }
}

fn served<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
    let mut services = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for listener in step
        .listeners
        .iter()
        .filter(|one| one.history.end() != ConfigEnd::Stop)
    {
        for one in &listener.state.instances {
            if let (Ok(service), Some(instance)) =
                (convert::service_key(one.service.as_ref()), &one.instance)
            {
                let endpoints = services.entry(service).or_default();
                endpoints
                    .entry(worker::endpoint_id(&instance.id))
                    .or_default()
                    .push(listener);
            }
        }
    }
    let subjects = step
        .observation
        .calls
        .iter()
        .filter_map(|(service, statistics)| {
            let rows = BTreeMap::from_iter(
                statistics
                    .rows
                    .iter()
                    .map(|row| (&*row.instance, &row.series[..])),
            );
            let endpoints = services.get(service)?.iter();
            let sources = endpoints.filter_map(|(id, own)| {
                Source::new(step, id, own, rows.get(&**id).unwrap_or(&&[][..]))
            });
            Some(Subject {
                step,
                check: SERVED_CALLS,
                name: format!("calls to {service}"),
                sources: sources.collect(),
                ejected: statistics.ejections.iter().map(|one| &*one.id).collect(),
            })
        });
    subjects.collect()
}

fn made<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
    let (now_ms, interval_ms) = (step.observation.now_ms, step.observation.interval_ms.max(1));
    let mut programs = BTreeMap::<_, Vec<_>>::new();
    for one in step.listeners.iter().filter(|one| one.is_present()) {
        let points = one.history.calls.iter().map(|sample| {
            let from_ms = now_ms.saturating_sub(sample.ago_ms) / interval_ms * interval_ms;
            TrafficPoint {
                from_ms,
                to_ms: from_ms + interval_ms,
                calls: sample.calls,
                errors: sample.failures,
                ..TrafficPoint::default()
            }
        });
        let source = Source::new(step, &one.state.host, &[one], &Vec::from_iter(points));
        programs
            .entry(program(one.state))
            .or_default()
            .extend(source);
    }
    let subjects = programs.into_iter().map(|(name, sources)| Subject {
        step,
        check: MADE_CALLS,
        name: format!("calls from {name}"),
        sources,
        ejected: Vec::new(),
    });
    subjects.collect()
}

fn by_period<'a>(
    points: impl IntoIterator<Item = &'a TrafficPoint>,
    rate: impl Fn(&TrafficPoint) -> Option<Rate>,
) -> Periods {
    let mut periods = Periods::new();
    for (start, rate) in points
        .into_iter()
        .filter_map(|point| Some((point.from_ms, rate(point)?)))
    {
        let sum = periods.entry(start).or_default();
        *sum = sum.plus(rate);
    }
    periods
}

fn failures<'a>(points: impl IntoIterator<Item = &'a TrafficPoint>) -> Periods {
    by_period(points, |point| Some(failures_in(point)))
}

fn since<'a>(sources: &[&'a Source]) -> impl Iterator<Item = &'a TrafficPoint> {
    sources.iter().flat_map(|one| &one.since)
}

/// The sum of the latencies in place of the bad calls.
fn latencies(point: &TrafficPoint) -> Option<Rate> {
    (point.mean_us > 0).then(|| Rate {
        calls: point.calls,
        bad: point.mean_us.saturating_mul(point.calls),
    })
}

/// Splits off the sources that are clearly worse than the best two thirds of them.
fn without_outliers<'a>(
    sources: &[&'a Source],
    rate: impl Fn(&Source) -> Rate,
) -> (Vec<&'a Source>, Vec<&'a Source>) {
    let mut rates = Vec::from_iter(
        sources
            .iter()
            .map(|one| rate(one))
            .filter(|one| one.calls > 0),
    );
    rates.sort_unstable_by(|a, b| a.ratio().total_cmp(&b.ratio()));
    let usual = sum(&rates[..rates.len() * 2 / 3])
        .plus(Rate { calls: 1, bad: 1 })
        .ratio();
    sources
        .iter()
        .partition(|one| !rate(one).is_clearly_above((WORSE * usual).min(1.0)))
}

impl Subject<'_> {
    /// `is_alone`: `min_calls` applies whatever the traffic, if there are siblings.
    fn judge(&self, threshold: f64, is_alone: bool, totals: &mut Totals, checks: &mut Checks) {
        let all = Vec::from_iter(&self.sources);
        let earlier = |sources: &[&Source]| failures(sources.iter().flat_map(|one| &one.before));
        let outages = Baseline::of(&earlier(&all)).outages;
        // Trouble that began earlier is not the version's, and must not hide the version's either.
        let (sound, sick) = without_outliers(&all, |one| {
            let periods = failures(&one.before);
            let recent = Vec::from_iter(periods.values().rev().take(6));
            let (whole, recent) = (before::outside(&periods, &outages), sum(recent));
            if recent.ratio() > WORSE * whole.ratio() {
                recent
            } else {
                whole
            }
        });
        let of = |sources: &[&'_ Source], is_canary: bool| {
            sources
                .iter()
                .any(|one| (one.group != Group::Other) == is_canary)
        };
        let (sources, has_siblings) = match of(&sound, true) {
            true => (&sound, of(&sound, false)),
            false => (&sick, false),
        };
        let (mut canary, others): (Vec<&Source>, Vec<&Source>) =
            sources.iter().partition(|one| one.group != Group::Other);
        if canary.len() >= MIN_PEERS {
            let (rest, worst) = without_outliers(&canary, |one| sum(failures(&one.since).values()));
            if let [worst] = worst[..] {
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

        let baseline = Baseline::of(&earlier(sources));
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

    /// `min_calls`, or a few where the traffic would not bring those in half of `max_wait`.
    fn needed_calls(&self, canary: &[&Source], all: &[&Source]) -> u64 {
        let (step, plan) = (self.step, &self.step.plan);
        let budget_ms = plan.hold_ms + plan.max_wait_ms / 2;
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
        match step.observation.elapsed.held {
            held if held > budget_ms => 0,
            _ if expected / 2 >= plan.min_calls => plan.min_calls,
            _ => (expected / 4).min(FEW_CALLS).min(plan.min_calls),
        }
    }

    /// Whether each period of a source was slow, beside the latencies that `usual` has for it.
    fn slow_periods<'a>(
        &self,
        points: impl IntoIterator<Item = &'a TrafficPoint>,
        usual: impl Fn(u64) -> Option<Rate>,
    ) -> Periods {
        by_period(points, |point| {
            let usual = usual(point.from_ms).filter(|_| point.mean_us > 0)?;
            let limit = match self.step.plan.slow_micros {
                0 => (usual.bad / usual.calls.max(1))
                    .saturating_mul(2)
                    .saturating_add(SLOW_MARGIN_MICROS),
                micros => micros,
            };
            let calls = (point.to_ms.saturating_sub(point.from_ms) / SLOW_PERIOD_MS)
                .min(point.calls)
                .max(1);
            Some(Rate {
                calls,
                bad: if point.mean_us > limit { calls } else { 0 },
            })
        })
    }

    /// Without `min_calls`, only a failure is noted.
    fn against_siblings(
        &self,
        (canary, others): (&[&Source], &[&Source]),
        baseline: &Baseline,
        (threshold, min_calls): (f64, Option<u64>),
        totals: &mut Totals,
        checks: &mut Checks,
    ) {
        let row = |subset: &str, sources: &[&Source]| {
            let periods = failures(since(sources));
            let all = sum(periods.values());
            let series = periods.into_iter().map(|(from_ms, rate)| TrafficPoint {
                from_ms,
                calls: rate.calls,
                errors: rate.bad,
                ..TrafficPoint::default()
            });
            TrafficRow {
                subset: subset.to_owned(),
                counts: Some(TrafficCounts {
                    ok: all.calls.saturating_sub(all.bad),
                    fail: all.bad,
                    ..TrafficCounts::default()
                }),
                series: series.collect(),
                ..TrafficRow::default()
            }
        };
        let statistics = ServiceStatistics {
            rows: vec![row(CANARY, canary), row("stable", others)],
            ..ServiceStatistics::default()
        };
        let mut plan = RolloutPlan {
            slow_micros: 0,
            min_calls: min_calls.unwrap_or(0),
            bounds: vec![RolloutBound {
                max_rate: baseline.failing_rate,
                ..RolloutBound::default()
            }],
            ..self.step.plan.clone()
        };
        let mut evidence = Evidence::of(&plan, &Policy::default(), &statistics);
        plan.bounds.clear();
        // The calls that the canary lacks of its even share, as when circuit breakers keep them away.
        let sides = evidence.failures.all;
        let periods = |sources: &[&Source]| {
            sources.iter().map(|one| one.since.len()).max().unwrap_or(0) as u64
        };
        let share = sides
            .stable
            .calls
            .saturating_mul(canary.len() as u64 * periods(canary))
            / (others.len() as u64 * periods(others)).max(1);
        evidence.diverted = if self.check == SERVED_CALLS {
            share.saturating_sub(sides.canary.calls)
        } else {
            0
        };

        let usual = by_period(since(others), latencies);
        let [own, theirs] = [canary, others].map(|side| {
            sum(self
                .slow_periods(since(side), |start| usual.get(&start).copied())
                .values())
        });
        let slow = Comparison::of(
            &[Sides {
                canary: own,
                stable: theirs,
            }],
            WORSE,
        );
        totals.add((sides, evidence.failures.total), (slow.all, slow.total));
        totals.outage_calls += evidence.outage.canary.plus(evidence.outage.stable).calls;

        let percent = (100 * canary.len() / (canary.len() + others.len()).max(1)).max(1) as u32;
        let is_idle = sides.canary.calls == 0 && evidence.outage == Sides::default();
        let doubt = min_calls
            .filter(|calls| *calls > 0 || !is_idle)
            .and_then(|_| verdict::doubt(&plan, percent, &evidence));
        evidence.failures.total -= threshold - ROLLBACK_SCORE;
        for (state, why) in [
            (State::Failed, verdict::failure(&plan, &evidence)),
            (State::Pending, doubt),
        ] {
            if let Some(why) = why {
                let why = why.replace("; if that is normal, set rollout.max_error_rate", "");
                checks.note(self.check, state, format!("{why}, in {}", self.name));
            }
        }
        if slow.total >= threshold {
            checks.note(
                LATENCY,
                State::Failed,
                format!(
                    "the instances have become slow; slow periods: {}, in {}",
                    slow.all, self.name
                ),
            );
        } else if slow.total > 0.0 && min_calls.is_some() {
            checks.note(
                LATENCY,
                State::Pending,
                format!(
                    "slow periods are inconclusive: {}, in {}",
                    slow.all, self.name
                ),
            );
        }
    }

    fn against_before(
        &self,
        canary: &[&Source],
        baseline: &Baseline,
        (threshold, min_calls): (f64, u64),
        totals: &mut Totals,
        checks: &mut Checks,
    ) {
        let (step, name) = (self.step, &self.name);
        let is_first = canary.iter().all(|one| one.group == Group::Fresh);
        let is_known = baseline.usual.calls >= MIN_BASELINE_CALLS;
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
                && before::began_badly(periods, usual)
                && before::is_worse_throughout(&latest(periods, u64::MAX), usual, threshold);
            let is_long = periods
                .keys()
                .next()
                .is_some_and(|first| first + step.lasting_ms <= step.observation.now_ms);
            is_at_once
                || (is_long
                    && before::is_worse_throughout(
                        &latest(periods, step.lasting_ms),
                        usual,
                        threshold,
                    ))
        };

        let periods = failures(since(canary));
        let (all, outages) = (
            sum(periods.values()),
            Outages::of(&periods, baseline.failing_rate),
        );
        let clean = before::outside(&periods, &outages);
        let score = before::score(clean, usual);
        // An outage that began before the version is not its fault, until it has ended once.
        let is_failing = |rate: &Rate| {
            rate.ratio() >= baseline.failing_rate && rate.is_clearly_above(usual.ratio().max(0.01))
        };
        let was_failing = baseline.outages.lasts
            || failures(canary.iter().flat_map(|one| &one.prior))
                .values()
                .any(is_failing);
        let may_blame = is_known && (!was_failing || clean.calls > clean.bad * 10);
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
            (score > 0.0 && (is_known || is_first))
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
        } else if recent.bad * 2 > recent.calls && before::score(recent, slow.stable) > 0.0 {
            checks.note(LATENCY, State::Pending, counts);
        }
        let sides = Sides {
            canary: all,
            stable: baseline.usual,
        };
        let shown = |now, before: Rate| {
            if before.calls > 0 {
                before::score(now, before)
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
