//! The conditions that raise alerts. Each function returns nothing while all is well.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_policy::Alerts;
use quorate_proto::v1::{self, RolloutState};
use quorate_traffic::Counts as _;
use quorate_types::ServiceKey;

const DEFAULT_MIN_CALLS: u64 = 20;
const DEFAULT_PERCENTILE: f64 = 0.99;

/// A condition that holds, or cannot be checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// The alert's name.
    pub name: &'static str,
    /// `None`: the cluster.
    pub service: Option<v1::ServiceKey>,
    /// What was found.
    pub condition: Condition,
    /// How long it must hold before the alert fires; `None`: the tracker's delay.
    pub pending: Option<Duration>,
    /// The policy's own labels.
    pub labels: BTreeMap<String, String>,
}

/// The state of a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// It holds, as this summary describes.
    Holds(String),
    /// The data is missing, so the alert neither fires nor resolves.
    Unknown,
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

/// `min_healthy`. `up` is `None` while the registry cannot tell.
pub fn instances(service: &ServiceKey, rules: &Alerts, up: Option<u32>) -> Option<Finding> {
    let condition = match (up, rules.min_healthy?) {
        (None, _) => Condition::Unknown,
        (Some(up), min) if up < min => Condition::Holds(format!(
            "healthy instances of {service}: {up}, and the minimum is {min}"
        )),
        _ => return None,
    };
    Some(finding("ServiceTooFewInstances", service, rules, condition))
}

/// `error_rate`, `refusal_rate` and `latency`. Too few calls are no fault, unless calls `may_be_missing` from the total.
pub fn traffic(
    service: &ServiceKey,
    rules: &Alerts,
    total: v1::TrafficRow,
    may_be_missing: bool,
) -> impl Iterator<Item = Finding> + use<> {
    let counts = total.counts.unwrap_or_default();
    let calls = counts.calls();
    let check = |name, calls: u64, summary: Option<String>| {
        let condition = if calls >= rules.min_calls.unwrap_or(DEFAULT_MIN_CALLS) {
            summary.map(Condition::Holds)
        } else {
            may_be_missing.then_some(Condition::Unknown)
        };
        condition.map(|condition| finding(name, service, rules, condition))
    };
    let errors = rules.error_rate.and_then(|max| {
        let ratio = counts.error_ratio().filter(|ratio| *ratio > max);
        let summary = ratio.map(|ratio| {
            let (ratio, max) = (percent(ratio), percent(max));
            format!("{ratio}% of {calls} calls to {service} failed, and the maximum is {max}%")
        });
        check("ServiceHighErrorRate", calls, summary)
    });
    let refusals = rules.refusal_rate.and_then(|max| {
        // Providers count these, so callers without an SDK are included.
        let (denied, limited) = (total.denied, total.limited);
        let refused = denied.saturating_add(limited);
        let calls = refused.saturating_add(total.admitted);
        let ratio = refused as f64 / calls.max(1) as f64;
        let summary = (ratio > max).then(|| {
            let (ratio, max) = (percent(ratio), percent(max));
            format!(
                "the policy of {service} refused {ratio}% of {calls} calls ({denied} by caller lists, {limited} by \
                 limits), and the maximum is {max}%"
            )
        });
        check("ServiceHighRefusalRate", calls, summary)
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
        check("ServiceHighLatency", calls, summary)
    });
    errors.into_iter().chain(refusals).chain(latency)
}

/// Holds from a rollback until the next rollout, an abort, or a change of the route.
pub fn failed_rollout(
    service: &ServiceKey,
    rules: &Alerts,
    rollout: &v1::Rollout,
) -> Option<Finding> {
    (rollout.state() == RolloutState::RolledBack && rollout.percent.is_some()).then(|| {
        let (number, reason) = (rollout.number, &rollout.reason);
        let summary = format!("rollout {number} of {service} was rolled back: {reason}");
        Finding {
            pending: Some(Duration::ZERO),
            ..finding("RolloutFailed", service, rules, Condition::Holds(summary))
        }
    })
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
    Some(Finding {
        name: "EvictionBudgetExhausted",
        service: None,
        condition: Condition::Holds(format!(
            "the eviction budget is exhausted; expired instances that are kept: at least {most}"
        )),
        pending: None,
        labels: BTreeMap::new(),
    })
}

/// With at most two decimals.
fn percent(ratio: f64) -> f64 {
    (ratio * 1e4).round() / 1e2
}
