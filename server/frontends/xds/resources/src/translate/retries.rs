//! A route's retry policy, by the SDK's rule: a call that may have run is repeated only if it is idempotent.

use quorate_balance::{MAX_REPICKS, Outcome};
use quorate_policy::{CallSettings, Route};

use crate::Dialect;
use crate::proto::envoy::extensions::retry::host::previous_hosts::v3::PreviousHostsPredicate;
use crate::proto::envoy::extensions::retry::priority::previous_priorities::v3::PreviousPrioritiesConfig;
use crate::proto::route::retry_policy::{
    RetryHostPredicate, RetryPriority, retry_host_predicate::ConfigType, retry_priority,
};
use crate::proto::route::{HedgePolicy, RetryPolicy};
use crate::proto::{duration, pack};

/// The methods that RFC 9110 defines as idempotent.
pub(super) const IDEMPOTENT: [&str; 6] = ["GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"];
/// How often Envoy picks again to find an instance that the call has not tried. It then takes the last pick anyway.
const MAX_PICKS: i64 = 200;
/// The request header that overrides a route's number of retries.
pub(super) const MAX_RETRIES_HEADER: &str = "x-envoy-max-retries";

/// The outcomes of a call that was sent, each with its gRPC statuses and its HTTP statuses.
const OUTCOMES: [(&str, &[&str], &[u32]); 3] = [
    ("overloaded", &["resource-exhausted"], &[429, 503]),
    ("timeout", &["deadline-exceeded"], &[504]),
    (
        "fail",
        &["unavailable", "internal"],
        &[500, 502, 503, 505, 506, 507, 508, 510, 511],
    ),
];

/// Whether the route declares its calls safe to repeat, whatever their method.
pub(crate) fn is_declared_safe(route: &Route) -> bool {
    route.has_own_retry_on && !route.condition.methods.is_empty()
}

/// Whether the settings retry the outcome that has this [name](Outcome::name).
pub(crate) fn retries(call: &CallSettings, outcome: &str) -> bool {
    call.attempts != Some(1)
        && (call.retry_on).is_none_or(|listed| listed.names().any(|name| name == outcome))
}

/// `is_safe` says whether the call may run twice.
pub(super) fn policy(call: &CallSettings, is_safe: bool, dialect: Dialect) -> Option<RetryPolicy> {
    let (mut conditions, mut codes) = (Vec::new(), Vec::new());
    for (outcome, grpc, http) in OUTCOMES {
        if is_safe && retries(call, outcome) {
            conditions.extend_from_slice(grpc);
            codes.extend_from_slice(http);
        }
    }
    let num_retries = Some(call.attempts.map_or(MAX_REPICKS, |it| it.saturating_sub(1)));
    // gRPC picks only instances that it is connected to, and by itself repeats a call that was never sent.
    if dialect == Dialect::Grpc {
        return (!conditions.is_empty()).then(|| RetryPolicy {
            retry_on: conditions.join(","),
            num_retries,
            ..RetryPolicy::default()
        });
    }
    if retries(call, Outcome::ConnectFail.name()) {
        conditions.extend(["connect-failure", "refused-stream"]);
    }
    if !codes.is_empty() {
        conditions.push("retriable-status-codes");
    }
    // For Envoy, both an attempt's timeout and a broken connection are resets.
    let times_out = call.try_timeout.is_some() && retries(call, "timeout");
    if is_safe && (times_out || retries(call, "fail")) {
        conditions.push("reset");
    }
    codes.sort_unstable();
    codes.dedup();
    Some(RetryPolicy {
        retry_on: conditions.join(","),
        num_retries,
        per_try_timeout: call.try_timeout.map(duration),
        retry_host_predicate: vec![RetryHostPredicate {
            name: "envoy.retry_host_predicates.previous_hosts".to_owned(),
            config_type: Some(ConfigType::TypedConfig(pack(&PreviousHostsPredicate {}))),
        }],
        host_selection_retry_max_attempts: MAX_PICKS,
        retriable_status_codes: codes,
        retry_priority: None,
    })
}

/// Leaves an attempt running when its `try_timeout` starts a retry.
pub(super) const HEDGE: HedgePolicy = HedgePolicy {
    hedge_on_per_try_timeout: true,
};

/// Whether reads with this `policy` get [`HEDGE`]. Envoy would send the copy even if the policy retries no timeout.
pub(super) fn hedges(call: &CallSettings, policy: Option<&RetryPolicy>) -> bool {
    let retries_resets =
        |policy: &RetryPolicy| policy.retry_on.split(',').any(|name| name == "reset");
    call.hedge == Some(true) && call.try_timeout.is_some() && policy.is_some_and(retries_resets)
}

/// Keeps Envoy from repeating a call at an instance that it has tried, which it does when it finds no other.
///
/// `clusters` has the number of endpoints at each priority of each of the route's clusters. Returns the retries that
/// each has instances for; the policy gets the highest of these.
pub(super) fn fit(policy: &mut RetryPolicy, clusters: &[&[u32]]) -> Vec<u32> {
    let attempts = policy.num_retries.unwrap_or_default() + 1;
    // Envoy moves on to the next priority after the same number of attempts at each.
    let layered = clusters.iter().filter(|sizes| sizes.len() > 1);
    let per_priority = layered.map(|sizes| sizes[0]).fold(attempts, u32::min);
    if per_priority < attempts {
        let update_frequency = per_priority as i32;
        let config = pack(&PreviousPrioritiesConfig { update_frequency });
        policy.retry_priority = Some(RetryPriority {
            name: "envoy.retry_priorities.previous_priorities".to_owned(),
            config_type: Some(retry_priority::ConfigType::TypedConfig(config)),
        });
    }
    let untried = |sizes: &[u32]| match sizes {
        [only] => *only,
        _ => {
            let full = sizes
                .iter()
                .take_while(|size| **size >= per_priority)
                .count();
            full as u32 * per_priority + sizes.get(full).unwrap_or(&0)
        }
    };
    let retries = clusters
        .iter()
        .map(|sizes| untried(sizes).clamp(1, attempts) - 1);
    let retries: Vec<_> = retries.collect();
    policy.num_retries = retries.iter().copied().max();
    retries
}
