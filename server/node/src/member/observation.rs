//! The traffic and the instances that a rollout is judged by.

use std::time::Duration;

use quorate_policy::Policy;
use quorate_proto::convert;
use quorate_proto::v1::{self, Rollout};
use quorate_registry::Registry;
use quorate_rollout::{Observation, Targets};
use quorate_server_base::clock::steady_ms;
use quorate_server_catalog::policies;
use quorate_traffic::Period;
use quorate_types::{Error, ServiceKey, origin};

use super::Member;

/// A service's instances in this region; `None` if the registry cannot be reached.
async fn snapshot(registry: &Registry, service: &ServiceKey) -> Option<v1::ServiceSnapshot> {
    let request = v1::DiscoverRequest {
        service: Some(service.into()),
        selector: origin::selector(origin::LOCAL),
    };
    registry.discover(&request).await.ok()?.snapshot
}

impl Member {
    /// Whether the canary and the other targets of a route have instances that can take calls.
    pub async fn rollout_targets(&self, service: &ServiceKey, names: (&str, &str)) -> Targets {
        let ejections = self.traffic().ejections(service.clone()).await;
        let snapshot = snapshot(self.registry(), service).await.unwrap_or_default();
        let instances = snapshot.instances.into_iter();
        let instances =
            Vec::from_iter(instances.filter_map(|one| convert::instance(Some(one)).ok()));
        Targets::of(
            names,
            &self.authored_policy(service),
            (&instances, snapshot.complete),
            &ejections,
        )
    }

    /// The current step's calls and times, and the instances of both sides.
    ///
    /// # Errors
    /// `Unavailable` if no replica of the service's traffic responds.
    pub async fn observe(
        &self,
        service: &ServiceKey,
        rollout: &Rollout,
    ) -> Result<Observation, Error> {
        let plan = rollout.plan.clone().unwrap_or_default();
        let elapsed = self.stopwatches().read(service, rollout, steady_ms());
        let period = Period::Within(Duration::from_millis(elapsed.judged));
        let traffic = self.traffic();
        let ((statistics, _), has_dropped) = tokio::try_join!(
            traffic.recent(service, period),
            traffic.has_dropped(service, period)
        )?;
        Ok(Observation {
            policy: self.authored_policy(service),
            targets: self
                .rollout_targets(service, (&plan.route, &plan.subset))
                .await,
            statistics,
            has_dropped,
            elapsed,
            looking_ms: 0,
            history: Default::default(),
        })
    }

    /// A service's effective policy, without the split of its rollout.
    fn authored_policy(&self, service: &ServiceKey) -> Policy {
        let effective = policies::merged(&self.catalog(), service);
        effective
            .map(|one| one.policy().clone())
            .unwrap_or_default()
    }
}
