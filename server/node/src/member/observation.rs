//! The traffic and the instances that a rollout is judged by.

use quorate_policy::Policy;
use quorate_proto::convert;
use quorate_proto::v1::{self, Rollout};
use quorate_registry::Registry;
use quorate_rollout::{CallerCalls, Canary, Observation};
use quorate_traffic::Period;
use quorate_types::{Error, InstanceStatus, ServiceKey};

use super::Member;

pub fn is_healthy(instance: &v1::Instance) -> bool {
    convert::status(instance.status).is_ok_and(|status| status == InstanceStatus::Up)
}

/// A service's instances; `None` if the registry cannot be reached.
pub async fn snapshot(registry: &Registry, service: &ServiceKey) -> Option<v1::ServiceSnapshot> {
    let request = v1::DiscoverRequest {
        service: Some(service.into()),
        selector: String::new(),
    };
    registry.discover(&request).await.ok()?.snapshot
}

/// Whether a subset has an instance that can take calls; `None` while the registry cannot rule one out.
pub async fn is_up(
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
    pub async fn observe(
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
