//! Lists the services with their health and traffic, searched and filtered.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt, stream};
use quorate_alert::Problem;
use quorate_proto::{convert, v1};
use quorate_registry::Registry;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_node::member::traffic::Traffic;
use quorate_traffic::name_matches;
use quorate_types::{Error, ServiceKey};

use super::{
    ServiceCounts, ServiceHealth, ServiceTotals, TRAFFIC_QUERIES_IN_FLIGHT, TRAFFIC_TIMEOUT,
};
use crate::registry_admission::ALL_NAMESPACES;
use crate::{Caller, Service};

/// The services that are read before the thread serves other requests again.
const BATCH: u32 = 1_000;
/// All callers share one census for this long.
const CENSUS_MAX_AGE: Duration = Duration::from_millis(500);

/// The counts and problems of all services, by name.
pub(crate) type Census = Result<Vec<(ServiceKey, ServiceCounts, Vec<Problem>)>, Error>;

/// Which services to list.
pub struct ServiceFilter {
    /// `*` for all.
    pub namespace: String,
    /// Words that must all occur in `namespace/name`, in any case.
    pub search: String,
    /// Empty for any.
    pub health: &'static [ServiceHealth],
    /// Only those that are not healthy, or have a problem.
    pub impaired: bool,
    pub after: Option<v1::ServiceKey>,
    pub limit: usize,
}

pub struct ListedService {
    pub key: ServiceKey,
    pub counts: ServiceCounts,
    pub problems: Vec<Problem>,
    pub traffic: Option<v1::TrafficResponse>,
}

#[derive(Default)]
pub struct ServiceListing {
    pub services: Vec<ListedService>,
    pub more: bool,
    pub matching: usize,
    /// The totals of the namespace, regardless of the other filters.
    pub totals: ServiceTotals,
    /// All namespaces in which the user sees a service.
    pub namespaces: BTreeSet<String>,
    pub filtered: bool,
}

impl Service {
    /// One page of the services that the caller may discover.
    pub async fn service_inventory(
        &self,
        caller: &Caller,
        filter: &ServiceFilter,
    ) -> Result<ServiceListing, ServiceError> {
        let traffic = self.admit_anyone(caller)?.traffic();
        let (admin, user) = self.admit_operator(caller).map_err(from_error)?;
        let scope = match &*filter.namespace {
            ALL_NAMESPACES => None,
            namespace => Some(ServiceKey::new(namespace, "any").map_err(from_error)?),
        };
        let after = filter
            .after
            .as_ref()
            .map(|key| convert::service_key(Some(key)));
        let after = after.transpose().map_err(from_error)?;
        let mut listing = ServiceListing {
            filtered: user.admit_listing(&filter.namespace).map_err(from_error)?,
            ..ServiceListing::default()
        };
        let sees_all = !user.admit_listing(ALL_NAMESPACES).map_err(from_error)?;
        let census = Box::pin(take_census(admin.registry.clone()));
        let census = admin.census.get(CENSUS_MAX_AGE, census).await?;
        let census = (*census)
            .as_ref()
            .map_err(|error| from_error(error.clone()))?;
        let has_words = |key: &ServiceKey| {
            filter.search.is_empty()
                || name_matches(
                    &format!("{}/{}", key.namespace(), key.name()),
                    &filter.search,
                )
        };
        for batch in census.chunks(BATCH as usize) {
            for (key, counts, problems) in batch {
                if !sees_all && !user.may_discover(Some(&key.into())) {
                    continue;
                }
                if !listing.namespaces.contains(key.namespace()) {
                    listing.namespaces.insert(key.namespace().to_owned());
                }
                if scope
                    .as_ref()
                    .is_some_and(|scope| scope.namespace() != key.namespace())
                {
                    continue;
                }
                listing.totals.add(*counts, problems);
                let has_health =
                    filter.health.is_empty() || filter.health.contains(&counts.health());
                if has_health
                    && (!filter.impaired || counts.is_impaired(problems))
                    && has_words(key)
                {
                    listing.matching += 1;
                    if after.as_ref().is_none_or(|after| key > after) {
                        listing.push(key, *counts, problems, filter.limit);
                    }
                }
            }
            tokio::task::yield_now().await;
        }
        let adding = add_traffic(traffic, &mut listing.services);
        drop(tokio::time::timeout(TRAFFIC_TIMEOUT, adding).await);
        Ok(listing)
    }
}

impl ServiceListing {
    fn push(
        &mut self,
        key: &ServiceKey,
        counts: ServiceCounts,
        problems: &[Problem],
        limit: usize,
    ) {
        self.more = self.services.len() >= limit;
        if !self.more {
            self.services.push(ListedService {
                key: key.clone(),
                counts,
                problems: problems.to_vec(),
                traffic: None,
            });
        }
    }
}

/// Reads the counts of all services, from the data nodes if need be.
async fn take_census(registry: Registry) -> Census {
    let mut request = v1::ListServicesRequest {
        namespace: ALL_NAMESPACES.to_owned(),
        limit: BATCH,
        ..Default::default()
    };
    let mut services = Vec::new();
    loop {
        let batch = registry.list_services(&request).await?;
        for summary in &batch.services {
            let key = convert::service_key(summary.service.as_ref())?;
            let capacity = summary
                .capacity
                .clone()
                .unwrap_or_else(|| v1::ServiceCapacity {
                    callable: summary.up,
                    not_up: (summary.instances).saturating_sub(summary.up + summary.out_of_service),
                    ..Default::default()
                });
            let zero_weight = capacity.no_weight.min(summary.up);
            let counts = ServiceCounts {
                instances: summary.instances,
                up: summary.up - zero_weight,
                zero_weight,
                out_of_service: summary.out_of_service,
                ejected: capacity.ejected,
                copies: summary.copies,
                ..ServiceCounts::default()
            };
            let (counts, problems) = counts.with_capacity(&capacity);
            services.push((key, counts, problems));
        }
        request.after = batch.services.last().and_then(|last| last.service.clone());
        if !batch.more || request.after.is_none() {
            return Ok(services);
        }
        tokio::task::yield_now().await;
    }
}

/// The services stay valid if this is cancelled.
async fn add_traffic(traffic: &Traffic, services: &mut [ListedService]) {
    let mut queries = Vec::new();
    for one in services {
        queries.push(async move {
            let query = v1::TrafficQuery {
                namespace: one.key.namespace().to_owned(),
                service: one.key.name().to_owned(),
                ..Default::default()
            };
            one.traffic = traffic.query(query).await.ok();
        });
    }
    stream::iter(queries)
        .buffer_unordered(TRAFFIC_QUERIES_IN_FLIGHT)
        .collect::<()>()
        .await;
}
