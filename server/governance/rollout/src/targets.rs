//! Whether each side of a rollout has an instance to take its calls.

use std::cmp::Ordering;

use quorate_policy::Policy;
use quorate_policy::router::Capacity;
use quorate_proto::v1::{FleetEjection, Rollout, RolloutAction, RolloutWarning, Signature};
use quorate_types::Instance;

use crate::actions::act;
use crate::instances::Sighting;

/// The state of one side's instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Side {
    /// At least one can take calls.
    Up,
    /// The registry is warming up, or cut off.
    Unknown,
    /// None can, but one may be restarting.
    Missing,
    /// None has been able to for some time.
    Vanished,
}

/// The instances of a rollout's route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Targets {
    /// The rollout's subset.
    pub canary: Side,
    /// The route's other targets together.
    pub stable: Side,
    /// The id of an instance of the canary that is ejected for all callers.
    pub ejected: Option<String>,
    /// The instances of both sides; `None` while the registry cannot rule out others.
    pub instances: Option<Vec<Sighting>>,
}

impl Targets {
    /// `policy` is without the rollout's split. `is_complete` is whether the registry can rule out further instances.
    pub fn of(
        (route, subset): (&str, &str),
        policy: &Policy,
        (instances, is_complete): (&[Instance], bool),
        ejections: &[FleetEjection],
    ) -> Self {
        let ids = Vec::from_iter(ejections.iter().map(|one| one.id.clone()));
        let capacity = Capacity::of(Some(policy), instances, &ids);
        let side = |is_up: bool| match (is_up, is_complete) {
            (true, _) => Side::Up,
            (false, true) => Side::Missing,
            (false, false) => Side::Unknown,
        };
        let targets = policy
            .routes
            .iter()
            .filter(|one| &*one.name == route)
            .flat_map(|route| &route.to);
        let others = targets.map(|to| (&*policy.subsets[to.subset].name, to.weight));
        let others = Vec::from_iter(others.filter(|(name, _)| *name != subset));
        // A split keeps their ratios, or divides equally if none has a weight.
        let is_weighted = others.iter().any(|(_, weight)| *weight > 0);
        let mut stable = others
            .iter()
            .filter(|(_, weight)| *weight > 0 || !is_weighted);
        let ejected = ejections
            .iter()
            .find(|one| one.subset.split(',').any(|name| name == subset));
        let sighting = |one: &Instance| {
            let has_label =
                |key: &str, value: &str| one.metadata.get(key).is_some_and(|own| own == value);
            let is_in = |name: &str| {
                let mut named = policy.subsets.iter().filter(|it| &*it.name == name);
                named.any(|it| {
                    it.selector
                        .admits(one.zone.as_bytes(), one.version.as_bytes(), has_label)
                })
            };
            let is_canary = is_in(subset);
            (is_canary || others.iter().any(|(name, _)| is_in(name))).then(|| Sighting {
                id: one.id.clone(),
                status: one.status,
                is_canary,
            })
        };
        Self {
            instances: is_complete.then(|| instances.iter().filter_map(sighting).collect()),
            canary: side(capacity.in_subset(subset) > 0),
            stable: side(stable.any(|(name, _)| capacity.in_subset(name) > 0)),
            ejected: ejected.map(|one| one.id.clone()),
        }
    }

    /// A warning for each action of an operator that would move calls to a side without instances, or to a failed canary.
    pub fn warnings(&self, rollout: &Rollout) -> Vec<RolloutWarning> {
        let warning = |action: RolloutAction| {
            let plan = rollout.plan.as_ref()?;
            let (route, subset) = (&plan.route, &plan.subset);
            let (from, to) = (
                rollout.percent?,
                act(rollout, action, &Signature::default()).ok()?.percent?,
            );
            let (side, name) = match to.cmp(&from) {
                Ordering::Greater => (&self.canary, format!("the subset {subset}")),
                Ordering::Less => (&self.stable, format!("its targets other than {subset}")),
                Ordering::Equal => return None,
            };
            let risk = match side {
    Side::Up if to > from && !rollout.failure.is_empty() => format!("which has failed: {}", rollout.failure),
    Side::Up => return None,
    Side::Unknown => "where no instance is known to take calls, and the registry is warming up or cut off".to_owned(),
    Side::Missing | Side::Vanished => "where no instance can take calls; see 'quorate instances'".to_owned(),
};
            let text = format!(
                "this moves {}% of the calls of route {route} to {name}, {risk}",
                to.abs_diff(from)
            );
            Some(RolloutWarning {
                action: action.into(),
                text,
            })
        };
        let actions = [
            RolloutAction::Promote,
            RolloutAction::PromoteFull,
            RolloutAction::Abort,
        ];
        actions.into_iter().filter_map(warning).collect()
    }
}
