//! The calls that a step counts: of each instance and each listener, by period.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::convert;
use quorate_proto::v1::{ConfigEnd, TrafficPoint};
use quorate_traffic::success;
use quorate_types::{ServiceKey, worker};

use super::listeners::{Group, Listener, Step, program};
use super::silence::SHARE_INTERVALS;
use super::{BASELINE_MS, WORSE};
use crate::checks::{MADE_CALLS, SERVED_CALLS};
use crate::evidence::failures_in;
use crate::judge::Rate;

/// An instance has no latency histogram, only a mean for each period. Its calls in so long a time count as one.
const SLOW_PERIOD_MS: u64 = 5_000;
/// Without a threshold, an instance is slow above twice the usual mean, plus this.
const SLOW_MARGIN_MICROS: u64 = 5_000;
/// A report reaches a server up to this long after its interval.
pub(super) const REPORT_DELAY_MS: u64 = 1_000;

/// The calls of each period, by its start time.
pub(super) type Periods = BTreeMap<u64, Rate>;

/// The calls of one instance or one listener.
pub(super) struct Source {
    pub(super) id: String,
    pub(super) group: Group,
    /// The start of `since`.
    pub(super) from_ms: u64,
    /// The calls of this step since the source's latest restart or downtime, and those before the release.
    pub(super) since: Vec<TrafficPoint>,
    pub(super) before: Vec<TrafficPoint>,
    /// The last calls before the source was sent its version, also in a later step.
    pub(super) prior: Vec<TrafficPoint>,
    /// All calls since shortly before the step.
    pub(super) recent: Vec<TrafficPoint>,
}

/// The calls that a subject's points have as their `errors`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Measure {
    /// All that have not succeeded.
    Unsuccessful,
    /// Only the errors, which a steady share of 404s would hide.
    Failed,
}

/// The calls that a service serves, or those that a program makes.
pub(super) struct Subject<'a> {
    pub(super) step: &'a Step<'a>,
    pub(super) check: &'static str,
    pub(super) name: String,
    pub(super) sources: Vec<Source>,
    pub(super) ejected: Vec<&'a str>,
    /// The calls before the release to instances that are not among the sources, as after a deployment.
    pub(super) former: Vec<TrafficPoint>,
    pub(super) measure: Measure,
    /// Whether the instances report these calls, and not their callers.
    pub(super) is_self_reported: bool,
    /// Whether its calls are in the totals. Several subjects can have the same calls.
    pub(super) is_shown: bool,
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

fn is_before(step: &Step<'_>, point: &TrafficPoint) -> bool {
    let began_ms = step.observation.now_ms.saturating_sub(step.release_ms);
    point.to_ms <= began_ms && point.to_ms + BASELINE_MS > began_ms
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

        let is_prior = |one: &&TrafficPoint| {
            (1..=3 * interval_ms).contains(&(now_ms + 1).saturating_sub(sent_ms + one.to_ms))
        };
        let is_recent =
            |one: &&TrafficPoint| one.to_ms + SHARE_INTERVALS * interval_ms + step.step_ms > now_ms;
        Some(Self {
            recent: points.iter().filter(is_recent).copied().collect(),
            prior: points.iter().filter(is_prior).cloned().collect(),
            id: id.to_owned(),
            since: points
                .iter()
                .filter(|one| one.from_ms >= from_ms)
                .cloned()
                .collect(),
            before: points
                .iter()
                .filter(|one| is_before(step, one))
                .cloned()
                .collect(),
            group,
            from_ms,
        })
    }
}

pub(super) fn sum<'a>(rates: impl IntoIterator<Item = &'a Rate>) -> Rate {
    rates
        .into_iter()
        .fold(Rate::default(), |sum, one| sum.plus(*one))
}

pub(super) fn served<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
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
        .flat_map(|one| [(one, false), (one, true)])
        .filter_map(|((service, statistics), is_self_reported)| {
            let views = [&statistics.rows, &statistics.served];
            let [called, served] = views.map(|rows| {
                rows.iter()
                    .map(|row| success::of_row(row).calls)
                    .fold(0, u64::saturating_add)
            });
            let rows = views[usize::from(is_self_reported)].iter();
            let rows = BTreeMap::from_iter(rows.map(|row| (&*row.instance, &row.series[..])));
            if rows.is_empty() {
                return None;
            }
            let endpoints = services.get(service)?;
            let former = rows
                .iter()
                .filter(|(id, _)| !endpoints.contains_key(**id))
                .flat_map(|(_, points)| *points);
            let sources = endpoints.iter().filter_map(|(id, own)| {
                Source::new(step, id, own, rows.get(&**id).unwrap_or(&&[][..]))
            });
            Some(Subject {
                step,
                check: SERVED_CALLS,
                former: former.filter(|one| is_before(step, one)).copied().collect(),
                measure: Measure::Failed,
                is_self_reported,
                is_shown: is_self_reported == (served / 2 >= called),
                name: format!("calls to {service}"),
                sources: sources.collect(),
                ejected: statistics.ejections.iter().map(|one| &*one.id).collect(),
            })
        });
    subjects.collect()
}

pub(super) fn made<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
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
                success: sample.counts.as_ref().map(success::of),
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
        former: Vec::new(),
        measure: Measure::Failed,
        is_self_reported: false,
        is_shown: true,
        name: format!("calls from {name}"),
        sources,
        ejected: Vec::new(),
    });
    subjects.collect()
}

pub(super) fn by_period<'a>(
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

pub(super) fn failures<'a>(points: impl IntoIterator<Item = &'a TrafficPoint>) -> Periods {
    by_period(points, |point| Some(failures_in(point)))
}

pub(super) fn since<'a>(sources: &[&'a Source]) -> impl Iterator<Item = &'a TrafficPoint> {
    sources.iter().flat_map(|one| &one.since)
}

/// The sum of the latencies in place of the bad calls.
pub(super) fn latencies(point: &TrafficPoint) -> Option<Rate> {
    (point.mean_us > 0).then(|| Rate {
        calls: point.calls,
        bad: point.mean_us.saturating_mul(point.calls),
    })
}

/// Splits off the sources that are clearly worse than the best two thirds of them.
pub(super) fn without_outliers<'a>(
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
    // Where many calls are bad anyway, half of a drop in the good ones stands out too.
    let limit = (WORSE * usual).min(1.0 - (1.0 - usual) * success::DROP.midpoint(1.0));
    sources
        .iter()
        .partition(|one| !rate(one).is_clearly_above(limit))
}

impl Subject<'_> {
    /// The same calls by [`Measure::Unsuccessful`], unless that changes nothing.
    pub(super) fn by_success(&self) -> Option<Self> {
        let rate = |point: &TrafficPoint| Rate::from(success::of_point(point));
        let convert = |points: &[TrafficPoint]| {
            Vec::from_iter(points.iter().map(|point| TrafficPoint {
                from_ms: point.from_ms,
                to_ms: point.to_ms,
                calls: rate(point).calls,
                errors: rate(point).bad,
                ..TrafficPoint::default()
            }))
        };
        let sources = self.sources.iter().map(|one| Source {
            id: one.id.clone(),
            since: convert(&one.since),
            before: convert(&one.before),
            prior: convert(&one.prior),
            recent: Vec::new(),
            ..*one
        });
        let mut points = self.sources.iter().flat_map(|one| &one.since);
        points
            .any(|point| rate(point) != failures_in(point))
            .then(|| Self {
                name: format!("{} (of any error status)", self.name),
                sources: sources.collect(),
                ejected: Vec::new(),
                measure: Measure::Unsuccessful,
                former: convert(&self.former),
                is_shown: false,
                ..*self
            })
    }

    /// Whether each period of a source was slow, beside the latencies that `usual` has for it.
    pub(super) fn slow_periods<'a>(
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
}
