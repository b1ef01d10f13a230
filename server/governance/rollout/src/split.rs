//! The weights that a rollout lays over a route. The author's document is never edited.

use quorate_policy::{Effective, Policy};
use quorate_proto::v1::{Rollout, RolloutSplit};
use serde_json::{Value, json};

/// The split that puts a rollout's percentage in force. `policy` is the effective one without any split.
pub fn split_of(rollout: &Rollout, policy: &Policy) -> Option<RolloutSplit> {
    let plan = rollout.plan.as_ref()?;
    Some(RolloutSplit {
        route: plan.route.clone(),
        subset: plan.subset.clone(),
        percent: rollout.percent?,
        basis: basis(policy, &plan.route)?,
    })
}

/// The policy with the split's weights. `None` if the route's targets, their weights or their selectors have changed
/// since the split was made: the author has then decided something newer.
pub fn overlay(effective: &Effective, split: &RolloutSplit) -> Option<Effective> {
    if basis(effective.policy(), &split.route)? != split.basis {
        return None;
    }
    let percent = u8::try_from(split.percent).ok()?;
    effective
        .with_share(&split.route, &split.subset, percent)
        .ok()
}

/// A route's targets as text, whatever their order and spelling. It is stored, so its form must not change.
fn basis(policy: &Policy, route: &str) -> Option<String> {
    let route = policy.routes.iter().find(|one| &*one.name == route)?;
    let mut targets = Vec::new();
    for target in &route.to {
        let subset = policy.subsets.get(target.subset)?;
        let selector = &subset.selector;
        let filters = json!([selector.version, selector.zone, selector.metadata]);
        targets.push(json!([&*subset.name, target.weight, filters]));
    }
    targets.sort_by_cached_key(Value::to_string);
    Some(Value::Array(targets).to_string())
}
