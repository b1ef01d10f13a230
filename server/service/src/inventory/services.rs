//! Lists the services with their health and traffic, searched and filtered.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::{convert, v1};
use quorate_registry::Registry;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_traffic::name_matches;
use quorate_traffic::view::Figures;
use quorate_types::{Error, ServiceKey};

use super::health::Evidence;
use super::{ServiceCounts, ServiceHealth, ServiceTotals, ServiceVerdict, TRAFFIC_TIMEOUT};
use crate::admin::Admin;
use crate::alerts::firing_by_service;
use crate::registry_admission::ALL_NAMESPACES;
use crate::top::Ranking;
use crate::{Caller, Service};

/// The services that are read before the thread serves other requests again.
const BATCH: u32 = 1_000;
/// All callers share one census for this long.
const CENSUS_MAX_AGE: Duration = Duration::from_millis(500);

/// The verdicts on all services.
pub(crate) struct Census {
    /// Sorted by name.
    pub(crate) services: Result<Vec<(ServiceKey, ServiceVerdict)>, Error>,
    /// `None` if the traffic statistics were late.
    pub(crate) ranking: Option<Arc<Ranking>>,
}

impl Admin {
    pub(crate) async fn census(&self, max_age: Duration) -> Result<Arc<Census>, ServiceError> {
        let ranking = self.ranking_within(TRAFFIC_TIMEOUT).await;
        let (registry, member) = (self.registry.clone(), self.member.clone());
        let census = async move {
            let alerts = firing_by_service(&member.catalog());
            let services = judge_all(&registry, ranking.as_deref(), &alerts).await;
            Census { services, ranking }
        };
        self.census.get(max_age, Box::pin(census)).await
    }
}

/// Which services to list.
pub struct ServiceFilter {
    /// `*` for all.
    pub namespace: String,
    /// Words that must all occur in `namespace/name`, in any case.
    pub search: String,
    /// Empty for any.
    pub health: &'static [ServiceHealth],
    /// Only those that have a problem.
    pub impaired: bool,
    pub after: Option<v1::ServiceKey>,
    pub limit: usize,
}

pub struct ListedService {
    pub key: ServiceKey,
    pub verdict: ServiceVerdict,
    pub traffic: Option<Figures>,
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
        let (admin, user) = self.admit_at_member(caller)?;
        let scope = match &*filter.namespace {
            ALL_NAMESPACES => None,
            namespace => Some(ServiceKey::new(namespace, "any")?),
        };
        let after = filter
            .after
            .as_ref()
            .map(|key| convert::service_key(Some(key)));
        let after = after.transpose()?;
        let mut listing = ServiceListing {
            filtered: user.admit_listing(&filter.namespace)?,
            ..ServiceListing::default()
        };
        let sees_all = !user.admit_listing(ALL_NAMESPACES)?;
        let census = admin.census(CENSUS_MAX_AGE).await?;
        let services = (census.services.as_ref()).map_err(|error| from_error(error.clone()))?;
        let has_words = |key: &ServiceKey| {
            filter.search.is_empty()
                || name_matches(
                    &format!("{}/{}", key.namespace(), key.name()),
                    &filter.search,
                )
        };
        for batch in services.chunks(BATCH as usize) {
            for (key, verdict) in batch {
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
                listing.totals.add(verdict);
                let has_health =
                    filter.health.is_empty() || filter.health.contains(&verdict.health);
                if has_health
                    && (!filter.impaired || !verdict.problems.is_empty())
                    && has_words(key)
                {
                    listing.matching += 1;
                    if after.as_ref().is_none_or(|after| key > after) {
                        listing.push(key, verdict, census.ranking.as_deref(), filter.limit);
                    }
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(listing)
    }
}

impl ServiceListing {
    fn push(
        &mut self,
        key: &ServiceKey,
        verdict: &ServiceVerdict,
        ranking: Option<&Ranking>,
        limit: usize,
    ) {
        self.more = self.services.len() >= limit;
        if !self.more {
            self.services.push(ListedService {
                key: key.clone(),
                verdict: verdict.clone(),
                traffic: ranking.and_then(|ranking| Some(ranking.calls.get(key)?.total.clone())),
            });
        }
    }
}

/// Reads the counts of all services, from the data nodes if need be.
async fn judge_all(
    registry: &Registry,
    ranking: Option<&Ranking>,
    alerts: &HashMap<ServiceKey, v1::Alert>,
) -> Result<Vec<(ServiceKey, ServiceVerdict)>, Error> {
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
            let calls = ranking.and_then(|ranking| ranking.calls.get(&key));
            let evidence = Evidence {
                is_wanted: summary.subscribers > 0,
                call_problems: calls.map_or(&[], |calls| &calls.problems),
                alert: alerts.get(&key),
            };
            services.push((key, ServiceVerdict::new(counts, &capacity, &evidence)));
        }
        request.after = batch.services.last().and_then(|last| last.service.clone());
        if !batch.more || request.after.is_none() {
            return Ok(services);
        }
        tokio::task::yield_now().await;
    }
}
