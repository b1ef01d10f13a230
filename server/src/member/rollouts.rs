//! Rollouts in the catalog, and the traffic and instances that they are judged by.

use quorate_policy::Policy;
use quorate_proto::convert;
use quorate_proto::log::Amendment;
use quorate_proto::v1::{self, Rollout};
use quorate_registry::Registry;
use quorate_rollout::{CallerCalls, Canary, Observation};
use quorate_store::Catalog;
use quorate_traffic::Period;
use quorate_types::{Error, ErrorCode, InstanceStatus, ServiceKey};

use super::catalog::{self, decode, document};
use super::{Member, policies};

const ROLLOUTS: &str = "rollout/";
/// Services with a rollout, ended ones included.
const MAX_ROLLOUTS: usize = 10_000;

fn name(service: &ServiceKey) -> String {
    format!("{ROLLOUTS}{} {}", service.namespace(), service.name())
}

/// The latest rollout of each service, as stored.
pub(crate) fn all(catalog: &Catalog) -> impl Iterator<Item = (ServiceKey, Rollout)> {
    let all = catalog::all::<Rollout>(catalog, ROLLOUTS).into_iter();
    all.filter_map(|one| Some((convert::service_key(one.service.as_ref()).ok()?, one)))
}

pub(crate) fn stored(catalog: &Catalog, service: &ServiceKey) -> Option<Rollout> {
    let name = name(service);
    decode(&name, catalog.get(&name)?)
}

/// A service's latest rollout, also reflecting a change of policy that the leader has yet to record.
pub(crate) fn get(catalog: &Catalog, service: &ServiceKey, now_ms: u64) -> Option<Rollout> {
    let stored = stored(catalog, service)?;
    Some(released(catalog, service, &stored, now_ms).unwrap_or(stored))
}

/// The rollout's next state if its split is no longer in the policy.
pub(crate) fn released(
    catalog: &Catalog,
    service: &ServiceKey,
    rollout: &Rollout,
    now_ms: u64,
) -> Option<Rollout> {
    let (percent, plan) = (rollout.percent?, rollout.plan.as_ref()?);
    let is_in_force = policies::split(catalog, service).is_some_and(|split| {
        (&split.route, &split.subset, split.percent) == (&plan.route, &plan.subset, percent)
    });
    (!is_in_force).then(|| quorate_rollout::release(rollout, now_ms))
}

/// Stores a rollout, and in the same step puts its percentage in force.
///
/// # Errors
/// `FailedPrecondition` if the policy cannot take the split; `ResourceExhausted`.
pub(crate) fn put(
    catalog: &Catalog,
    service: &ServiceKey,
    rollout: &Rollout,
) -> Result<Amendment, Error> {
    let name = name(service);
    if catalog.get(&name).is_none() && catalog.usage(ROLLOUTS).0 >= MAX_ROLLOUTS {
        let why = format!(
            "rollout limit reached ({MAX_ROLLOUTS} services); an ended rollout is forgotten a day after its route changes"
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    let mut amendment = catalog::unchanged(catalog);
    if rollout.percent.is_some() {
        let split = policies::merged(catalog, service).and_then(|effective| {
            let split = quorate_rollout::split_of(rollout, effective.policy())?;
            quorate_rollout::overlay(&effective, &split).map(|_| split)
        });
        let split = split.ok_or_else(|| {
            let why = format!("the rollout's route in the policy of {service} must list its subset and another one");
            Error::new(ErrorCode::FailedPrecondition, why)
        })?;
        if policies::split(catalog, service).as_ref() != Some(&split) {
            amendment = policies::set_split(catalog, service, Some(split))?;
        }
    }
    amendment.put.push(document(name, rollout));
    Ok(amendment)
}

pub(crate) fn delete(catalog: &Catalog, service: &ServiceKey) -> Amendment {
    Amendment {
        delete: vec![name(service)],
        ..catalog::unchanged(catalog)
    }
}

pub(crate) fn is_healthy(instance: &v1::Instance) -> bool {
    convert::status(instance.status).is_ok_and(|status| status == InstanceStatus::Up)
}

/// A service's instances; `None` if the registry cannot be reached.
pub(crate) async fn snapshot(
    registry: &Registry,
    service: &ServiceKey,
) -> Option<v1::ServiceSnapshot> {
    let request = v1::DiscoverRequest {
        service: Some(service.into()),
        selector: String::new(),
    };
    registry.discover(&request).await.ok()?.snapshot
}

/// Whether a subset has an instance that can take calls; `None` while the registry cannot rule one out.
pub(crate) async fn is_up(
    registry: &Registry,
    service: &ServiceKey,
    policy: &Policy,
    subset: &str,
) -> Option<bool> {
    let selector = &policy
        .subsets
        .iter()
        .find(|one| &*one.name == subset)?
        .selector;
    let snapshot = snapshot(registry, service).await?;
    let is_up = snapshot.instances.iter().any(|one| {
        let has_label =
            |key: &str, value: &str| one.metadata.get(key).is_some_and(|own| own == value);
        one.weight > 0
            && is_healthy(one)
            && selector.admits(one.zone.as_bytes(), one.version.as_bytes(), has_label)
    });
    (is_up || snapshot.complete).then_some(is_up)
}

impl Member {
    /// The current step's calls, and the canary's instances.
    ///
    /// # Errors
    /// `Unavailable` if no replica of the service's traffic responds.
    pub(crate) async fn observe(
        &self,
        registry: &Registry,
        service: &ServiceKey,
        rollout: &Rollout,
    ) -> Result<Observation, Error> {
        let plan = rollout.plan.clone().unwrap_or_default();
        let period = Period::Since(rollout.judged_from_ms);
        let (statistics, _) = self.traffic().recent(service, period).await?;
        let is_up = match registry.policy(service) {
            Some(current) => is_up(registry, service, &current.policy, &plan.subset).await,
            None => None,
        };
        let mut ejections = statistics.ejections.into_iter();
        let canary =
            match ejections.find(|one| one.subset.split(',').any(|name| name == plan.subset)) {
                Some(ejection) => Canary::Ejected(ejection.id),
                None if is_up == Some(true) => Canary::Up,
                None if is_up == Some(false) => Canary::Missing,
                None => Canary::Unknown,
            };
        Ok(Observation {
            callers: CallerCalls::of(&plan, &statistics.rows),
            untrusted_calls: statistics.untrusted_calls,
            canary,
            looking_since_ms: 0,
        })
    }
}
