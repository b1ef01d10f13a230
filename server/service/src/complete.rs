//! Reads for consumers that replace their whole list with each response, such as resolvers and Prometheus. While this
//! node's view is incomplete they fail with `Unavailable`, because a shorter list would remove live instances.

use std::collections::HashMap;

use quorate_auth::ServiceRight::Discover;
use quorate_policy::router::{Origin, Preview};
use quorate_policy::{Call, Policy};
use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey};

use super::{Caller, RegistryService};

/// Equal for as long as a service's instances, overrides and policy are unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceVersion {
    instances: u64,
    policy: Option<(u64, u64)>,
}

impl RegistryService {
    /// The services with instances that the caller may discover, in a namespace or in all (`*`), sorted.
    pub async fn complete_services(
        &self,
        caller: &Caller,
        namespace: &str,
    ) -> Result<Vec<ServiceKey>, Error> {
        let (registry, _) = self.admit_user(caller)?;
        let mut request = v1::ListServicesRequest {
            namespace: namespace.to_owned(),
            ..Default::default()
        };
        let mut services = Vec::new();
        loop {
            let was_complete = registry.is_listing_complete();
            let page = self.list_services(caller, request.clone()).await?;
            if !was_complete || !registry.is_listing_complete() {
                return Err(incomplete("the list of services"));
            }
            for summary in page.services.iter().filter(|one| one.instances > 0) {
                services.push(convert::service_key(summary.service.as_ref())?);
            }
            request.after = page.services.last().and_then(|last| last.service.clone());
            if !page.more || request.after.is_none() {
                return Ok(services);
            }
            tokio::task::yield_now().await;
        }
    }

    /// A service's instances of every status, after overrides.
    pub async fn complete_instances(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        selector: &str,
    ) -> Result<Vec<Instance>, Error> {
        let request = v1::DiscoverRequest {
            service: Some(service.into()),
            selector: selector.to_owned(),
        };
        let snapshot = self.discover(caller, request).await?.snapshot;
        let snapshot = snapshot.filter(|snapshot| snapshot.complete);
        let snapshot = snapshot.ok_or_else(|| incomplete(&format!("service {service}")))?;
        let instances = snapshot.instances.into_iter();
        instances.map(|one| convert::instance(Some(one))).collect()
    }

    /// Whether the caller may read a service that this node would first have to mirror.
    pub fn needs_mirror(&self, caller: &Caller, service: &ServiceKey) -> bool {
        self.admit_user(caller).is_ok_and(|(registry, user)| {
            registry.needs_mirror(service) && user.require(service, Discover).is_ok()
        })
    }

    /// Takes constant time. To cache a result under it, read the version first.
    pub async fn version(
        &self,
        caller: &Caller,
        service: &ServiceKey,
    ) -> Result<ServiceVersion, Error> {
        let (registry, user) = self.admit_user(caller)?;
        user.require(service, Discover)?;
        let instances = registry.revision(&user, service).await?;
        let policy = registry.policy(service);
        Ok(ServiceVersion {
            instances: instances.ok_or_else(|| incomplete(&format!("service {service}")))?,
            policy: policy.map(|policy| (policy.revision, policy.changed_at_ms)),
        })
    }

    /// The instances that take calls, each with its relative share of them. The policy is applied to a call that has no
    /// caller, zone or other attribute.
    pub async fn traffic_shares(
        &self,
        caller: &Caller,
        service: &ServiceKey,
    ) -> Result<Vec<(Instance, f64)>, Error> {
        let mut instances = self.complete_instances(caller, service, "").await?;
        let (registry, _) = self.admit_user(caller)?;
        if let Some(policy) = registry.policy(service).filter(|_| !instances.is_empty()) {
            return Ok(routed(service, &policy.policy, instances));
        }
        instances.retain(|one| one.status == InstanceStatus::Up && one.weight > 0);
        let with_share = |one: Instance| {
            let share = f64::from(one.weight);
            (one, share)
        };
        Ok(instances.into_iter().map(with_share).collect())
    }
}

/// Divides each destination's share of the calls among its instances, by their weights.
fn routed(service: &ServiceKey, policy: &Policy, instances: Vec<Instance>) -> Vec<(Instance, f64)> {
    let preview = Preview::new(service, policy, Origin::default(), &instances, &[]);
    let by_id = instances
        .into_iter()
        .map(|one| (one.id.clone(), (one, 0.0)));
    let mut shares: HashMap<String, (Instance, f64)> = by_id.collect();
    for destination in preview.explain(&Call::new()).destinations {
        let members = destination.instances.iter().filter_map(|id| shares.get(id));
        let total: f64 = members.map(|(one, _)| f64::from(one.weight)).sum();
        for id in &destination.instances {
            if let Some((one, share)) = shares.get_mut(id) {
                *share += destination.share * f64::from(one.weight) / total;
            }
        }
    }
    let shares = shares.into_values();
    shares.filter(|(_, share)| *share > 0.0).collect()
}

fn incomplete(subject: &str) -> Error {
    Error::new(
        ErrorCode::Unavailable,
        format!(
            "this server's view of {subject} is incomplete, because it is warming up or cannot reach a replica; \
             try again, or use another server"
        ),
    )
}
