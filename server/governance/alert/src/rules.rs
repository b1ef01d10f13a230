//! The conditions that raise alerts. Each function returns nothing while all is well.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_policy::Alerts;
use quorate_proto::v1::{self, RolloutState};
use quorate_traffic::Counts as _;
use quorate_traffic::success;
use quorate_traffic::view::refused_of_offered;
use quorate_types::ServiceKey;

use crate::problems::problems;

const TOO_FEW_INSTANCES: &str = "ServiceTooFewInstances";
const ERROR_RATE: &str = "ServiceHighErrorRate";
const SUCCESS_RATE: &str = "ServiceLowSuccessRate";
const REFUSAL_RATE: &str = "ServiceHighRefusalRate";
const LATENCY: &str = "ServiceHighLatency";
const ROLLOUT_FAILED: &str = "RolloutFailed";
const ROLLOUT_PAUSED: &str = "RolloutPaused";
const RELEASE_FAILED: &str = "ReleaseFailed";
const RELEASE_PAUSED: &str = "ReleasePaused";
pub(crate) const EVICTION_BUDGET: &str = "EvictionBudgetExhausted";
pub(crate) const NAMES: [&str; 10] = [
    TOO_FEW_INSTANCES,
    ERROR_RATE,
    SUCCESS_RATE,
    REFUSAL_RATE,
    LATENCY,
    ROLLOUT_FAILED,
    ROLLOUT_PAUSED,
    RELEASE_FAILED,
    RELEASE_PAUSED,
    EVICTION_BUDGET,
];

const DEFAULT_MIN_CALLS: u64 = 20;
const DEFAULT_PERCENTILE: f64 = 0.99;

/// A condition that holds, or cannot be checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// The alert's name.
    pub name: &'static str,
    /// `None`: the cluster.
    pub service: Option<v1::ServiceKey>,
    /// The state of the alert's condition.
    pub condition: Condition,
    /// How long it must hold before the alert fires; `None`: the tracker's delay.
    pub pending: Option<Duration>,
    /// The policy's own labels.
    pub labels: BTreeMap<String, String>,
}

/// The state of a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The condition holds, as this summary describes.
    Holds(String),
    /// The condition holds on too few calls to fire the alert, which is still reason enough not to resolve it.
    Lingers(String),
    /// The data is missing, so the alert neither fires nor resolves.
    Unknown,
}

impl Finding {
    /// A finding that concerns the whole cluster.
    pub(crate) fn of_cluster(name: &'static str, condition: Condition) -> Self {
        Self {
            name,
            service: None,
            condition,
            pending: None,
            labels: BTreeMap::new(),
        }
    }
}

fn finding(
    name: &'static str,
    service: &ServiceKey,
    rules: &Alerts,
    condition: Condition,
) -> Finding {
    Finding {
        name,
        service: Some(service.into()),
        condition,
        pending: rules.pending,
        labels: rules.labels.clone(),
    }
}

/// `min_healthy`: too few instances can take calls, or a route has none. `capacity` is `None` while the registry cannot
/// tell.
pub fn instances(
    service: &ServiceKey,
    rules: &Alerts,
    capacity: Option<&v1::ServiceCapacity>,
) -> Option<Finding> {
    let min = rules.min_healthy.filter(|min| *min > 0)?;
    let found = |condition| Some(finding(TOO_FEW_INSTANCES, service, rules, condition));
    let Some(capacity) = capacity else {
        return found(Condition::Unknown);
    };
    let callable = capacity.callable;
    if callable >= min && capacity.gaps.iter().all(|gap| gap.callable > 0) {
        return None;
    }
    let problems = problems(capacity, 0);
    let outage = problems.iter().find(|one| one.outage);
    let count = format!("healthy instances of {service}: {callable}, and the minimum is {min}");
    // That instances are missing needs no explanation, but that those which are up do not count does.
    let summary = match (outage, capacity.unrouted) {
        (Some(outage), _) if callable >= min => format!("{service}: {}", outage.text),
        (Some(outage), unrouted) if callable > 0 || unrouted > 0 => {
            format!("{count}; {}", outage.text)
        }
        (_, 0) => count,
        (_, unrouted) => format!("{count}; no route reaches the other {unrouted}"),
    };
    found(Condition::Holds(summary))
}

/// `error_rate`, `success_rate`, `refusal_rate` and `latency`. Too few calls are no fault, unless calls `may_be_missing` from the total.
pub fn traffic(
    service: &ServiceKey,
    rules: &Alerts,
    total: v1::TrafficRow,
    may_be_missing: bool,
) -> impl Iterator<Item = Finding> + use<> {
    let (refused, offered) = refused_of_offered(&total);
    let measured = success::of_row(&total);
    let counts = total.counts.unwrap_or_default();
    let calls = counts.calls().saturating_sub(counts.refused);
    let check = |name, calls: u64, summary: Option<String>| {
        let condition = if calls >= rules.min_calls.unwrap_or(DEFAULT_MIN_CALLS) {
            summary.map(Condition::Holds)
        } else {
            let unknown = may_be_missing.then_some(Condition::Unknown);
            summary.map(Condition::Lingers).or(unknown)
        };
        condition.map(|condition| finding(name, service, rules, condition))
    };
    let errors = rules.error_rate.and_then(|max| {
        let ratio = counts.error_ratio().filter(|ratio| *ratio > max);
        let summary = ratio.map(|ratio| {
            let (ratio, max) = (percent(ratio), percent(max));
            format!("{ratio}% of {calls} calls to {service} failed, and the maximum is {max}%")
        });
        check(ERROR_RATE, calls, summary)
    });
    let successes =
        rules.success_rate.and_then(|min| {
            let calls = measured.calls;
            let summary = success::share(measured).filter(|share| *share < min).map(|share| {
let (share, min) = (percent(share), percent(min));
format!("{share}% of {calls} calls to {service} succeeded, and the minimum is {min}%")
});
            check(SUCCESS_RATE, calls, summary)
        });
    let refusals = rules.refusal_rate.and_then(|max| {
        let (denied, limited) = (total.denied, total.limited);
        let calls = offered.max(refused);
        let ratio = refused as f64 / calls.max(1) as f64;
        let summary = (ratio > max).then(|| {
            let (ratio, max) = (percent(ratio), percent(max));
            // Only providers know the reasons.
            let reasons = match (denied, limited) {
                (0, 0) => String::new(),
                _ => format!(" ({denied} by caller lists, {limited} by limits)"),
            };
            format!("the policy of {service} refused {ratio}% of {calls} calls{reasons}, and the maximum is {max}%")
        });
        check(REFUSAL_RATE, calls, summary)
    });
    let latency = rules.latency.and_then(|max| {
        let part = rules.percentile.unwrap_or(DEFAULT_PERCENTILE);
        let summary = counts
            .quantile(part)
            .filter(|time| *time > max)
            .map(|time| {
                let part = percent(part);
                format!(
                    "the p{part} latency of {service} is {time:.1?}, and the maximum is {max:?}"
                )
            });
        check(LATENCY, calls, summary)
    });
    errors
        .into_iter()
        .chain(successes)
        .chain(refusals)
        .chain(latency)
}

/// Holds while a rollout is paused; and from a rollback until the next rollout, an abort, or a change of the route.
pub fn rollout(service: &ServiceKey, rules: &Alerts, rollout: &v1::Rollout) -> Option<Finding> {
    let (number, percent, reason) = (rollout.number, rollout.percent?, &rollout.reason);
    let holds =
        |state: &str| Condition::Holds(format!("rollout {number} of {service} {state}: {reason}"));
    match rollout.state() {
        RolloutState::RolledBack => Some(Finding {
            pending: Some(Duration::ZERO),
            ..finding(ROLLOUT_FAILED, service, rules, holds("was rolled back"))
        }),
        RolloutState::Paused => {
            let condition = holds(&format!("is paused at {percent}%"));
            Some(finding(ROLLOUT_PAUSED, service, rules, condition))
        }
        _ => None,
    }
}

/// The condition of [`rollout`] for the release of a configuration document. The summary omits the reason, which may
/// quote a validator.
pub fn release(document: &ServiceKey, rollout: &v1::Rollout) -> Option<Finding> {
    let (name, state, pending) = match rollout.state() {
        RolloutState::RolledBack => (RELEASE_FAILED, "was rolled back", Some(Duration::ZERO)),
        RolloutState::Paused => (RELEASE_PAUSED, "is paused", None),
        _ => return None,
    };
    let summary = format!(
        "the release of version {} of the document {document} {state}; see 'quorate config status'",
        rollout.number
    );
    Some(Finding {
        service: Some(document.into()),
        pending,
        ..Finding::of_cluster(name, Condition::Holds(summary))
    })
}

/// Whether the alert's `service` is the name of a configuration document.
pub fn is_of_document(alert: &v1::Alert) -> bool {
    [RELEASE_FAILED, RELEASE_PAUSED].contains(&&*alert.name)
}

/// Holds while the nodes that respond keep expired instances.
pub fn eviction_budget(nodes: &[v1::NodeSighting]) -> Option<Finding> {
    let responding = nodes.iter().filter(|one| one.down_ms == 0);
    let suspects = responding.filter_map(|one| one.node.as_ref());
    // Several nodes may keep the same instances, so their counts do not add up.
    let most = suspects
        .map(|node| node.suspects)
        .max()
        .filter(|most| *most > 0)?;
    let condition = Condition::Holds(format!(
        "the eviction budget is exhausted; expired instances that are kept: at least {most}"
    ));
    Some(Finding::of_cluster(EVICTION_BUDGET, condition))
}

/// With at most two decimals.
fn percent(ratio: f64) -> f64 {
    (ratio * 1e4).round() / 1e2
}
