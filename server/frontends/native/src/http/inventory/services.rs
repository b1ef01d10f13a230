//! The list of services with their health and traffic.

use std::collections::BTreeSet;

use quorate_alert::Problem;
use quorate_server_api::http::extract::Asked;
use quorate_server_api::http::routing::Routes;
use quorate_server_service::{
    ListedService, Service, ServiceCounts, ServiceFilter, ServiceHealth, ServiceTotals,
};
use quorate_traffic::view::Figures;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::http::call::{Call, RawReply};
use crate::http::services::{SEPARATOR, after};
use crate::http::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_service_health)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Namespace, or `*` for all.
    #[param(default = "default")]
    namespace: String,
    /// Up to 16 words that must all occur in `namespace/name`, in any case.
    search: String,
    /// Lists only the services with this health. `unhealthy` is `degraded`, `down` or `empty`, and `impaired` is
    /// any service with a problem.
    #[param(inline)]
    health: Option<HealthFilter>,
    /// Size of the page, at most 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// The `next` of the previous page.
    after: String,
}

#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum HealthFilter {
    Impaired,
    Unhealthy,
    Healthy,
    Degraded,
    Down,
    Empty,
    Remote,
}

/// One page of services, in the order of their namespaces and names.
#[derive(Serialize, ToSchema)]
struct InventoryServices {
    services: Vec<InventoryService>,
    /// Number of services that pass the filters, on all pages.
    matching: usize,
    /// Counts the whole namespace, whatever `search` and `health` are.
    totals: ServiceTotals,
    /// All namespaces in which the caller may discover a service.
    namespaces: BTreeSet<String>,
    /// Pass it as `after` to get the next page. Omitted on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// Whether the caller's rights may hide some services.
    filtered: bool,
}

/// A service with its health.
#[derive(Serialize, ToSchema)]
struct InventoryService {
    namespace: String,
    name: String,
    health: ServiceHealth,
    #[serde(flatten)]
    counts: ServiceCounts,
    /// The service's problems, outages first.
    problems: Vec<Problem>,
    /// The calls of the last six report intervals. Omitted if there were none, or the statistics are unavailable.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    traffic: Option<Figures>,
}

/// Lists services with their health and traffic.
///
/// Lists those that the caller may discover. The counts can be half a second old, and the traffic one report interval. Needs no quorum.
#[utoipa::path(get, path = "/v1/inventory/services", params(Parameters),
    responses((status = 200, body = InventoryServices)))]
async fn list_service_health(
    Call(service, caller): Call,
    Asked(parameters): Asked<Parameters>,
) -> RawReply {
    use ServiceHealth::{Degraded, Down, Empty, Healthy, Remote};
    page::check_search(&parameters.search)?;
    let filter = ServiceFilter {
        after: super::given(parameters.after).map(|text| after(&parameters.namespace, &text)),
        namespace: parameters.namespace,
        search: parameters.search,
        health: match parameters.health {
            None | Some(HealthFilter::Impaired) => &[],
            Some(HealthFilter::Unhealthy) => &[Degraded, Down, Empty],
            Some(HealthFilter::Healthy) => &[Healthy],
            Some(HealthFilter::Degraded) => &[Degraded],
            Some(HealthFilter::Down) => &[Down],
            Some(HealthFilter::Empty) => &[Empty],
            Some(HealthFilter::Remote) => &[Remote],
        },
        impaired: matches!(parameters.health, Some(HealthFilter::Impaired)),
        limit: page::size(parameters.limit),
    };
    page::read(|| async {
        let listing = service.service_inventory(&caller, &filter).await?;
        let last = listing.services.last().filter(|_| listing.more);
        Ok(InventoryServices {
            next: last
                .map(|last| format!("{}{SEPARATOR}{}", last.key.namespace(), last.key.name())),
            services: listing.services.into_iter().map(Into::into).collect(),
            matching: listing.matching,
            totals: listing.totals,
            namespaces: listing.namespaces,
            filtered: listing.filtered,
        })
    })
    .await
}

impl From<ListedService> for InventoryService {
    fn from(listed: ListedService) -> Self {
        Self {
            namespace: listed.key.namespace().to_owned(),
            name: listed.key.name().to_owned(),
            health: listed.verdict.health,
            counts: listed.verdict.counts,
            problems: listed.verdict.problems,
            traffic: listed.traffic,
        }
    }
}
