//! The calls that a step counts: of each address and each host, by period.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::convert;
use quorate_proto::v1::{ConfigEnd, TrafficPoint};
use quorate_traffic::success;
use quorate_types::{ServiceKey, worker};

use super::BASELINE_MS;
use super::listeners::{Group, Listener, Step};
use super::silence::SHARE_INTERVALS;
use crate::checks::{MADE_CALLS, SERVED_CALLS};

/// In thin traffic, the last calls before a version may be so many intervals earlier.
const PRIOR_INTERVALS: u64 = 3;
/// A report reaches a server up to this long after its interval.
pub(super) const REPORT_DELAY_MS: u64 = 1_000;

/// The calls that one address serves, or that one host's listeners make. The workers of a host share its trouble.
pub(super) struct Source {
    pub(super) id: String,
    pub(super) group: Group,
    /// The calls of this step since the source's latest restart or downtime, and those before the release. For a
    /// source that is newer than the release, those are its calls before it had the version or this step began.
    pub(super) since: Vec<TrafficPoint>,
    pub(super) before: Vec<TrafficPoint>,
    /// Whether it had no calls before the release.
    pub(super) is_new: bool,
    /// The last calls before the source was sent its version, also in a later step.
    pub(super) prior: Vec<TrafficPoint>,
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
    /// Whether `min_calls` applies whatever the traffic, if there are siblings.
    pub(super) needs_min_calls: bool,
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
    /// Whether its known calls begin well after the release has, as after a restart of all servers.
    pub(super) fn has_lost_past(&self) -> bool {
        let step = self.step;
        let ago_ms = step
            .release_ms
            .saturating_sub(step.lasting_ms / 2 + step.grace_ms);
        let is_later = |point: &TrafficPoint| point.from_ms + ago_ms > step.observation.now_ms;
        self.points().all(is_later)
    }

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
        let ending = |ago_ms: u64, length_ms: u64| {
            let end_ms = now_ms.saturating_sub(ago_ms);
            let ends = (end_ms + 1).saturating_sub(length_ms)..=end_ms;
            Vec::from_iter(
                points
                    .iter()
                    .filter(|point| ends.contains(&point.to_ms))
                    .copied(),
            )
        };
        let chosen = || listeners.iter().filter(|listener| listener.has_version);
        let mut before = ending(step.release_ms, BASELINE_MS);
        let is_new = before.is_empty();
        if is_new {
            let sent = chosen().map(|listener| listener.history.sent_ago_ms);
            before = ending(sent.fold(step.step_ms, u64::max), BASELINE_MS);
        }
        let groups = chosen().filter(|listener| listener.is_present());
        let group = groups
            .map(|listener| listener.group)
            .min_by_key(|group| *group as u8);
        let group = group.unwrap_or(Group::Other);
        let own = listeners.iter().filter(|listener| listener.group == group);
        let times = own.filter_map(|own| Some((own.steady_ms()?, own.history.sent_ago_ms)));
        let mut source = Self {
            id: id.to_owned(),
            group: Group::Other,
            before,
            is_new,
            since: Vec::new(),
            prior: Vec::new(),
            recent: Vec::new(),
        };
        let Some((mut steady_ms, sent_ms)) = times.max() else {
            return source;
        };
        // A crash is judged as one, and not by the calls that it fails too.
        for history in listeners.iter().map(|listener| &listener.history) {
            if history.end() == ConfigEnd::Crash {
                steady_ms = steady_ms.min(history.end_ago_ms.saturating_sub(step.grace_ms));
            }
        }
        let from_ms = now_ms.saturating_sub(steady_ms.min(step.step_ms))
            + interval_ms
            + REPORT_DELAY_MS.min(interval_ms);
        let since = points.iter().filter(|point| point.from_ms >= from_ms);
        (source.group, source.since) = (group, since.copied().collect());
        source.prior = ending(sent_ms, PRIOR_INTERVALS * interval_ms);
        let recent_ms = SHARE_INTERVALS * interval_ms + step.step_ms;
        source.recent.extend(
            points
                .iter()
                .filter(|point| point.to_ms + recent_ms > now_ms),
        );
        source
    }
}

pub(super) fn served<'a>(step: &'a Step<'a>) -> Vec<Subject<'a>> {
    let mut services = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
    for listener in &step.listeners {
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
            let ids =
                BTreeSet::from_iter(endpoints.keys().map(|id| &**id).chain(rows.keys().copied()));
            let sources = ids.into_iter().map(|id| {
                let listeners = endpoints.get(id).map_or(&[][..], Vec::as_slice);
                Source::new(step, id, listeners, rows.get(id).unwrap_or(&&[][..]))
            });
            Some(Subject {
                step,
                check: SERVED_CALLS,
                needs_min_calls: false,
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
    let mut programs = BTreeMap::<_, BTreeMap<_, _>>::new();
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
        let mut source = Source::new(step, &one.state.host, &[one], &Vec::from_iter(points));
        let hosts = programs.entry(&one.program).or_default();
        let key = (&one.state.host, source.group as u8);
        if let Some::<Source>(sibling) = hosts.remove(&key) {
            source.since.extend(sibling.since);
            source.before.extend(sibling.before);
            source.prior.extend(sibling.prior);
        }
        hosts.insert(key, source);
    }
    let subjects = programs.into_iter().map(|(name, sources)| Subject {
        step,
        check: MADE_CALLS,
        needs_min_calls: false,
        is_self_reported: false,
        is_shown: true,
        name: format!("calls from {name}"),
        sources: sources.into_values().collect(),
        ejected: Vec::new(),
    });
    subjects.collect()
}
