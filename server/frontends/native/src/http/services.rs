//! Services: all of them, and one with its instances, now or once something changes.

use std::time::Duration;

use axum::Json;
use quorate_proto::v1;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Names};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Caller;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, Reply, fetch};
use super::json::{Service, Summary};
use super::{Api, fields, index};

/// How long a reader waits for news who does not say.
const WAIT: Duration = Duration::from_secs(30);
/// Longest wait. Proxies on the way may have less patience.
const LONGEST_WAIT: Duration = Duration::from_secs(600);

pub(super) fn routes() -> Routes<Api> {
    vec![routes!(list_services), routes!(get_service)]
}

/// Which services to list.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Listing {
    /// Namespace to list, or `*` for all namespaces.
    #[param(default = "default")]
    namespace: String,
    /// Maximum number of services to return, up to 10,000.
    #[param(default = 1000)]
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// Pagination cursor: the `next` value of the previous page.
    after: Option<String>,
}

/// One page of services.
#[derive(Serialize, ToSchema)]
pub(super) struct Services {
    services: Vec<Summary>,
    /// Present if there are more services. Pass it as `after` to get the next page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// Present and true if the user may not discover every service, and only those that it may are listed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    filtered: bool,
}

/// Lists services, sorted by name.
#[utoipa::path(get, path = "/v1/services", params(Listing), responses((status = 200, body = Services)))]
async fn list_services(
    Call(api, caller): Call<Api>,
    Asked(listing): Asked<Listing>,
) -> Reply<Services> {
    let after = listing.after.map(|text| after(&listing.namespace, &text));
    let request = v1::ListServicesRequest {
        namespace: listing.namespace,
        limit: listing.limit,
        after,
        matching: None,
    };
    let page = fetch(|| api.registry.list_services(&caller, request.clone())).await?;

    let last = page.services.last().filter(|_| page.more);
    let next = last.and_then(|last| last.service.as_ref());
    Ok(Json(Services {
        next: next.map(|next| format!("{}{SEPARATOR}{}", next.namespace, next.name)),
        filtered: page.filtered,
        services: page.services.into_iter().map(Summary::from).collect(),
    }))
}

/// Between a namespace and a name: in neither, and nothing that a URL would have to escape.
pub(super) const SEPARATOR: char = '~';

/// The name after which a page starts.
pub(super) fn after(namespace: &str, text: &str) -> v1::ServiceKey {
    let (namespace, name) = text.split_once(SEPARATOR).unwrap_or((namespace, text));
    key(namespace, name)
}

/// Which service, and what its reader knows.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Reading {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Selector: comma-separated conditions that an instance must all match, from `zone=Z`, `version=V` and
    /// `metadata.KEY=VALUE`. Add `subset=K,consumer=NAME` for a stable subset of at most K instances per consumer name.
    select: String,
    /// The `index` of the previous response, or `0` for none.
    index: Option<String>,
    /// Maximum time to wait for a change, such as `1.5s` or `1m30s`, up to `10m`. Requires `index`. The server adds
    /// random jitter of up to one sixteenth.
    #[param(value_type = Option<String>, default = "30s")]
    #[serde(deserialize_with = "fields::duration")]
    wait: Option<Duration>,
}

/// Reads a service's instances, optionally waiting for a change.
///
/// An unknown service has an empty instance list. With `index`, this is a long poll: the request blocks until the service
/// changes or `wait` elapses. The response always contains the full instance list. An index from another server, or from
/// before a restart, returns immediately.
#[utoipa::path(get, path = "/v1/services/{service}", params(Reading), responses((status = 200, body = Service)))]
async fn get_service(
    Call(api, caller): Call<Api>,
    Names(name): Names<String>,
    Asked(reading): Asked<Reading>,
) -> Reply<Service> {
    let service = key(&reading.namespace, &name);
    let wait = reading.wait.unwrap_or(WAIT);
    if wait > LONGEST_WAIT {
        return Err(HttpError::invalid(format!(
            "'wait' is {wait:?}; the maximum is {LONGEST_WAIT:?}"
        )));
    }
    match reading.index {
        Some(index) => {
            if let Some(known) = index::read(&index)? {
                news(&api, &caller, &service, &reading.select, known, wait).await?;
            }
        }
        None if reading.wait.is_some() => {
            return Err(HttpError::invalid(
                "'wait' needs an 'index': pass the index from the previous response, or 0",
            ));
        }
        None => {}
    }
    let snapshot = snapshot(&api, &caller, service, reading.select).await?;
    Ok(Json(snapshot))
}

/// Returns when there is something newer, or after a while.
async fn news(
    api: &Api,
    caller: &Caller,
    service: &v1::ServiceKey,
    selector: &str,
    known: v1::ViewVersion,
    wait: Duration,
) -> Result<(), HttpError> {
    let request = v1::WatchServiceRequest {
        service: Some(service.clone()),
        known: Some(known),
        selector: selector.to_owned(),
    };
    let mut watch = api.registry.watch(caller, &request)?;
    // All who are told of a change together would otherwise come back together for good.
    let wait = wait + wait.mul_f64(fastrand::f64() / 16.0);
    match tokio::time::timeout(wait, watch.next()).await {
        Ok(news) => Ok(news.map(drop)?),
        Err(_) => Ok(()),
    }
}

/// Everything known of a service now.
pub(super) async fn snapshot(
    api: &Api,
    caller: &Caller,
    service: v1::ServiceKey,
    selector: String,
) -> Result<Service, HttpError> {
    let service = Some(service);
    let request = v1::DiscoverRequest { service, selector };
    let response = fetch(|| api.registry.discover(caller, request.clone())).await?;
    Ok(response.snapshot.unwrap_or_default().into())
}

/// A service's name as it comes in; the registry checks it.
pub(super) fn key(namespace: &str, name: &str) -> v1::ServiceKey {
    v1::ServiceKey {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    }
}
