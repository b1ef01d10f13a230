//! Reads for consumers that replace their whole list with each response, such as resolvers and Prometheus. While this
//! node's view is incomplete they fail with `Unavailable`, because a shorter list would remove live instances.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_auth::ServiceRight::Discover;
use quorate_policy::router::{Origin, Preview};
use quorate_policy::{Call, Policy};
use quorate_proto::{convert, v1};
use quorate_types::origin;
use quorate_types::{Error, ErrorCode, Instance, InstanceStatus, ServiceKey, worker};

use super::{Caller, Permitted, RegistryService, ServicePolicy, Trusted};

/// Equal for as long as a service's instances, overrides and policy are unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceVersion {
    instances: u64,
    policy: Option<(u64, u64)>,
}

impl ServiceVersion {
    fn of(
        service: &ServiceKey,
        revision: Option<u64>,
        policy: Option<Arc<ServicePolicy>>,
    ) -> Result<Self, Error> {
        Ok(Self {
            instances: revision.ok_or_else(|| incomplete(&format!("service {service}")))?,
            policy: policy.map(|policy| (policy.revision, policy.changed_at_ms)),
        })
    }
}

impl RegistryService {
    /// The services with instances that the caller may discover, in a namespace or in all (`*`), sorted.
    pub async fn complete_services(
        &self,
        caller: &Caller,
        namespace: &str,
    ) -> Result<Vec<ServiceKey>, Error> {
        let (registry, _) = self.admit_user(caller)?;
        let list = |request| self.list_services(caller, request);
        all_services(namespace, || registry.is_listing_complete(), list).await
    }

    /// A service's instances of every status, after overrides, with one for the workers at an address.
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
        instances_of(service, self.discover(caller, request).await?.snapshot)
    }

    /// Whether the caller may read a service that this node would first have to mirror.
    pub fn needs_mirror(&self, caller: &Caller, service: &ServiceKey) -> bool {
        self.admit_user(caller).is_ok_and(|(registry, user)| {
            registry.needs_mirror(service) && user.require(service, Discover).is_ok()
        })
    }

    /// A service's current version, in constant time. To cache a result under it, read the version first.
    pub async fn version(
        &self,
        caller: &Caller,
        service: &ServiceKey,
    ) -> Result<ServiceVersion, Error> {
        let (registry, user) = self.admit_user(caller)?;
        user.require(service, Discover)?;
        let instances = registry.revision(&user, service).await?;
        ServiceVersion::of(service, instances, registry.policy(service))
    }

    /// The instances that take calls, each with its relative share of them. The policy is applied to a call that has no
    /// caller, zone or other attribute.
    pub async fn traffic_shares(
        &self,
        caller: &Caller,
        service: &ServiceKey,
        selector: &str,
    ) -> Result<Vec<(Instance, f64)>, Error> {
        let mut instances = self.complete_instances(caller, service, selector).await?;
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

impl Permitted {
    /// A service's current version; see [`RegistryService::version`].
    pub async fn version(&self, service: &ServiceKey) -> Result<ServiceVersion, Error> {
        ServiceVersion::of(service, self.revision(service).await?, self.policy(service))
    }

    /// A service's instances of every status, by id, each with the weight that gives it its share of
    /// [`traffic_shares`](RegistryService::traffic_shares). Those that are up keep the sum of their weights.
    pub async fn weighted_instances(
        &self,
        service: &ServiceKey,
    ) -> Result<Vec<(Instance, f64)>, Error> {
        self.weighted(service, String::new()).await
    }

    /// The same for the instances of this region, whatever its failover.
    pub async fn weighted_local_instances(
        &self,
        service: &ServiceKey,
    ) -> Result<Vec<(Instance, f64)>, Error> {
        self.weighted(service, origin::selector(origin::LOCAL))
            .await
    }

    async fn weighted(
        &self,
        service: &ServiceKey,
        selector: String,
    ) -> Result<Vec<(Instance, f64)>, Error> {
        let mut instances = instances_of(service, self.select(service, selector).await?)?;
        instances.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        let is_up = |one: &Instance| one.status == InstanceStatus::Up;
        let total: f64 = instances
            .iter()
            .filter(|one| is_up(one))
            .map(|one| f64::from(one.weight))
            .sum();
        let shares = self.policy(service).filter(|_| total > 0.0).map(|policy| {
            let shares = routed(service, &policy.policy, instances.clone()).into_iter();
            HashMap::<_, _>::from_iter(shares.map(|(one, share)| (one.id, share)))
        });
        let weighted = |one: Instance| {
            let weight = match shares.as_ref().filter(|_| is_up(&one)) {
                // Rounded, so that a policy without a split leaves each weight as it is.
                Some(shares) => shares.get(&one.id).map_or(0.0, |share| {
                    (share * total * 100.0).round().max(1.0) / 100.0
                }),
                None => one.weight.into(),
            };
            (one, weight)
        };
        Ok(instances.into_iter().map(weighted).collect())
    }
}

impl Trusted {
    /// The discoverable services with instances; see [`RegistryService::complete_services`].
    pub async fn complete_services(&self, namespace: &str) -> Result<Vec<ServiceKey>, Error> {
        let list = |request| async move { self.list_services(&request).await };
        all_services(namespace, || self.is_listing_complete(), list).await
    }
}

async fn all_services<F: Future<Output = Result<v1::ListServicesResponse, Error>>>(
    namespace: &str,
    is_complete: impl Fn() -> bool,
    list: impl Fn(v1::ListServicesRequest) -> F,
) -> Result<Vec<ServiceKey>, Error> {
    let mut request = v1::ListServicesRequest {
        namespace: namespace.to_owned(),
        ..Default::default()
    };
    let mut services = Vec::new();
    loop {
        let was_complete = is_complete();
        let page = list(request.clone()).await?;
        if !was_complete || !is_complete() {
            return Err(incomplete("the list of services"));
        }
        for summary in page
            .services
            .iter()
            .filter(|one| one.instances + one.copies > 0)
        {
            services.push(convert::service_key(summary.service.as_ref())?);
        }
        request.after = page.services.last().and_then(|last| last.service.clone());
        if !page.more || request.after.is_none() {
            return Ok(services);
        }
        tokio::task::yield_now().await;
    }
}

fn instances_of(
    service: &ServiceKey,
    snapshot: Option<v1::ServiceSnapshot>,
) -> Result<Vec<Instance>, Error> {
    let snapshot = snapshot.filter(|snapshot| snapshot.complete);
    let snapshot = snapshot.ok_or_else(|| incomplete(&format!("service {service}")))?;
    let instances = snapshot.instances.into_iter();
    let instances = instances.map(|one| convert::instance(Some(one)));
    Ok(worker::endpoints(instances.collect::<Result<Vec<_>, _>>()?).into_owned())
}

/// Divides each destination's share of the calls among its instances, by their weights.
fn routed(service: &ServiceKey, policy: &Policy, instances: Vec<Instance>) -> Vec<(Instance, f64)> {
    let preview = Preview::new(service, policy, Origin::default(), &instances, &[]);
    let by_id = instances
        .into_iter()
        .map(|one| (one.endpoint_id().into_owned(), (one, 0.0)));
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
