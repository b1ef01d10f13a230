//! The calls that a step counts: of each address and each host, by period.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::convert;
use quorate_proto::v1::{ConfigEnd, TrafficPoint};
use quorate_traffic::success;
use quorate_types::{ServiceKey, worker};

use super::BASELINE_MS;
use super::latency::MIN_PERIODS;
use super::listeners::{Group, Listener, Step};
use super::silence::SHARE_INTERVALS;
use crate::checks::{MADE_CALLS, SERVED_CALLS};
use crate::evidence::failures_in;
use crate::judge::Rate;

/// A report reaches a server up to this long after its interval.
pub(super) const REPORT_DELAY_MS: u64 = 1_000;

/// The calls that one address serves, or that one host's listeners make. The workers of a host share its trouble.
pub(super) struct Source {
    pub(super) id: String,
    pub(super) group: Group,
    /// The calls of this step since the source's latest restart or downtime, and those before the release. For a
    /// new source, those are its calls before it had the version or this step began.
    pub(super) since: Vec<TrafficPoint>,
    pub(super) before: Vec<TrafficPoint>,
    /// Whether it had too few calls before the release to compare with.
    pub(super) is_new: bool,
    /// All calls since shortly before the step.
    pub(super) recent: Vec<TrafficPoint>,
}

/// The calls that a service serves, or those that a program makes.
pub(super) struct Subject<'a> {
    pub(super) step: &'a Step<'a>,
    pub(super) check: &'static str,
    pub(super) name: String,
    pub(super) sources: Vec<Source>,
    pub(super) ejected: Vec<&'a str>,
    /// The number of calls that a step needs.
    pub(super) min_calls: u64,
    /// Whether the instances report these calls, and not their callers.
    pub(super) is_self_reported: bool,
    /// Whether its calls are in the totals. Several subjects can have the same calls.
    pub(super) is_shown: bool,
}

/// The listeners' services. Those that have an instance with the version are first.
pub(super) fn services(step: &Step<'_>) -> Vec<ServiceKey> {
    let [chosen, others] = [true, false].map(|has_version| {
        let side = step.listeners.iter();
        let side = side.filter(|own| own.has_version == has_version && own.is_present());
        let instances = side.flat_map(|own| &own.state.instances);
        let keys = instances.filter_map(|own| convert::service_key(own.service.as_ref()).ok());
        BTreeSet::from_iter(keys)
    });
    Vec::from_iter(chosen.iter().chain(others.difference(&chosen)).cloned())
}

impl Subject<'_> {
    pub(super) fn points(&self) -> impl Iterator<Item = &TrafficPoint> {
        let sources = self.sources.iter();
        sources.flat_map(|source| source.before.iter().chain(&source.since))
    }
}

impl Source {
    /// `listeners` share the calls, as the workers at one address do. If none is steady, the source has only a past.
    fn new(
        step: &Step<'_>,
        id: &str,
        listeners: &[&Listener<'_>],
        points: &[TrafficPoint],
    ) -> Self {
        let (now_ms, interval_ms) = (step.observation.now_ms, step.observation.interval_ms);
        let ending = |ago_ms: u64| {
            let end_ms = now_ms.saturating_sub(ago_ms);
            let ends = (end_ms + 1).saturating_sub(BASELINE_MS)..=end_ms;
            let within = points.iter().filter(|point| ends.contains(&point.to_ms));
            Vec::from_iter(within.copied())
        };
        let chosen = || listeners.iter().filter(|listener| listener.has_version);
        let mut before = ending(step.release_ms);
        let calls = before.iter().map(failures_in).sum::<Rate>().calls;
        let is_new = calls < step.plan.min_calls || before.len() < MIN_PERIODS;
        if is_new {
            let sent = chosen().map(|listener| listener.history.sent_ago_ms);
            before = ending(sent.fold(step.step_ms, u64::max));
        }
        let groups = chosen().filter(|listener| listener.is_present());
        let group = groups
            .map(|listener| listener.group)
            .min_by_key(|group| *group as u8);
        let group = group.unwrap_or(Group::Other);
        let own = listeners.iter().filter(|listener| listener.group == group);
        let mut source = Self {
            id: id.to_owned(),
            group: Group::Other,
            before,
            is_new,
            since: Vec::new(),
            recent: Vec::new(),
        };
        let Some(mut steady_ms) = own.filter_map(|own| own.steady_ms()).max() else {
            return source;
        };
        // A crash is judged as one, and not by the calls that it fails too.
        for history in listeners.iter().map(|listener| listener.history) {
            if history.end() == ConfigEnd::Crash {
                steady_ms = steady_ms.min(history.end_ago_ms.saturating_sub(step.grace_ms));
            }
        }
        let from_ms = now_ms.saturating_sub(steady_ms.min(step.step_ms))
            + interval_ms
            + REPORT_DELAY_MS.min(interval_ms);
        let since = points.iter().filter(|point| point.from_ms >= from_ms);
        (source.group, source.since) = (group, since.copied().collect());
        let recent_ms = now_ms.saturating_sub(SHARE_INTERVALS * interval_ms + step.step_ms);
        let recent = points.iter().filter(|point| point.to_ms > recent_ms);
        source.recent.extend(recent);
        source
    }
}

pub(super) fn served<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
    let mut services = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for listener in &step.listeners {
        for own in &listener.state.instances {
            let service = convert::service_key(own.service.as_ref()).ok();
            if let Some((service, instance)) = service.zip(own.instance.as_ref()) {
                let endpoints = services.entry(service).or_default();
                let id = worker::endpoint_id(&instance.id);
                endpoints.entry(id).or_default().push(listener);
            }
        }
    }
    let subjects = (step.observation.calls.iter())
        .flat_map(|one| [(one, false), (one, true)])
        .filter_map(|((service, statistics), is_self_reported)| {
            let views = [&statistics.rows, &statistics.served];
            let [called, served] = views.map(|rows| {
                let calls = rows.iter().map(|row| success::of_row(row).calls);
                calls.fold(0, u64::saturating_add)
            });
            let rows = views[usize::from(is_self_reported)].iter();
            let rows = BTreeMap::from_iter(rows.map(|row| (&*row.instance, &row.series[..])));
            if rows.is_empty() {
                return None;
            }
            let endpoints = services.get(service)?;
            let ids =
                BTreeSet::from_iter(endpoints.keys().map(|id| &**id).chain(rows.keys().copied()));
            let sources = ids.into_iter().map(|id| {
                let listeners = endpoints.get(id).map_or(&[][..], Vec::as_slice);
                Source::new(step, id, listeners, rows.get(id).unwrap_or(&&[][..]))
            });
            let is_shown = is_self_reported == (served / 2 >= called);
            Some(Subject {
                step,
                check: SERVED_CALLS,
                min_calls: step.plan.min_calls * u64::from(is_shown),
                is_self_reported,
                is_shown,
                name: format!("calls to {service}"),
                sources: sources.collect(),
                ejected: statistics.ejections.iter().map(|one| &*one.id).collect(),
            })
        });
    subjects.collect()
}

pub(super) fn made<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
    let (now_ms, interval_ms) = (step.observation.now_ms, step.observation.interval_ms.max(1));
    let mut programs = BTreeMap::<_, BTreeMap<_, _>>::new();
    for one in &step.listeners {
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
        let mut source = Source::new(step, &one.state.host, &[one], &Vec::from_iter(points));
        let hosts = programs.entry(&one.program).or_default();
        // The calls of a process that has ended are the past of its successor, which comes earlier in the census.
        let host = &one.state.host;
        let successor = hosts.range((host, 0)..=(host, u8::MAX)).next();
        let key = match successor.filter(|_| !one.is_present()) {
            Some((key, _)) => *key,
            None => (host, source.group as u8),
        };
        if let Some::<Source>(sibling) = hosts.remove(&key) {
            source.group = sibling.group;
            source.since.extend(sibling.since);
            source.before.extend(sibling.before);
        }
        hosts.insert(key, source);
    }
    let subjects = programs.into_iter().map(|(name, sources)| Subject {
        step,
        check: MADE_CALLS,
        min_calls: 0,
        is_self_reported: false,
        is_shown: true,
        name: format!("calls from {name}"),
        sources: sources.into_values().collect(),
        ejected: Vec::new(),
    });
    subjects.collect()
}
