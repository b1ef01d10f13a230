//! The registration delay and the unsupported policy fields of clients that only get lists of weighted instances, as
//! Nacos's and Eureka's do.

use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::v1::PolicyStep;

use crate::PolicyGaps;

/// The longest time that such a client needs to register again. Eureka's and some of Nacos's do it on a timer of 30 s.
pub const REGISTRATION_DELAY: Duration = Duration::from_secs(40);

/// For the census of a policy.
pub static GAPS: PolicyGaps = PolicyGaps {
    caller: |policy| fields(ignored_by_caller(policy)),
    provider: |policy| fields(ignored_by_provider(policy)),
};

/// A field of a policy, and what the client does instead.
type Gap = (String, &'static str);

/// The steps of `policy explain`. `weights` says which of the clients obey a split.
pub fn explain(stage: &str, weights: &'static str, policy: &Policy) -> Vec<PolicyStep> {
    let splits = policy
        .routes
        .iter()
        .filter(|route| route.to.len() > 1 && route.condition == Default::default());
    let splits = splits.map(|route| (format!("routes.{}.to", route.name), weights));
    let gaps = splits
        .chain(ignored_by_caller(policy))
        .chain(ignored_by_provider(policy));
    let step = |(field, reason)| PolicyStep {
        stage: stage.to_owned(),
        text: format!("{field}: {reason}"),
    };
    gaps.map(step).collect()
}

fn fields(gaps: Vec<Gap>) -> Vec<String> {
    gaps.into_iter().map(|(field, _)| field).collect()
}

fn ignored_by_caller(policy: &Policy) -> Vec<Gap> {
    let unset = Policy::default();
    let mut gaps = present([
        (
            policy.balancer != unset.balancer,
            "balance",
            "the client balances and ejects by its own settings",
        ),
        (
            policy.call != unset.call,
            "call",
            "the client has its own timeouts and retries",
        ),
        (
            policy.zones.is_some(),
            "zones",
            "all clients get one list, whatever their zone",
        ),
        (policy.lanes.is_some(), "lanes", "no call reaches a lane"),
    ]);
    for route in &policy.routes {
        let name = &route.name;
        if route.condition != Default::default() {
            gaps.push((
                format!("routes.{name}"),
                "no call matches it, because all calls share one list",
            ));
        } else if route.sticky.is_some() {
            gaps.push((
                format!("routes.{name}.sticky"),
                "each call is split at random",
            ));
        }
    }
    gaps
}

fn ignored_by_provider(policy: &Policy) -> Vec<Gap> {
    const REASON: &str = "a provider without an SDK or a sidecar admits every call";
    present([
        (policy.callers.has_rules(), "callers", REASON),
        (!policy.limits.is_empty(), "limits", REASON),
    ])
}

fn present<const N: usize>(all: [(bool, &str, &'static str); N]) -> Vec<Gap> {
    let present = all.into_iter().filter(|(is_set, ..)| *is_set);
    present
        .map(|(_, field, reason)| (field.to_owned(), reason))
        .collect()
}
