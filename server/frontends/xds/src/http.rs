//! The xDS clients of this member.

use axum::Json;
use axum::extract::State;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Known};
use quorate_server_api::http::routing::Group;
use quorate_types::DEFAULT_NAMESPACE;
use quorate_xds::clients::XdsClients;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use crate::service::{ClientFilter, XdsService};

const MAX_LIMIT: usize = 1_000;

pub(crate) fn groups() -> Vec<Group<XdsService>> {
    vec![Group::without_host_check(
        "Traffic",
        vec![routes!(list_xds_clients)],
    )]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Listing {
    /// Only the clients that use this service, `NAMESPACE/NAME` or `NAME`.
    #[param(nullable = false)]
    service: Option<String>,
    /// The most clients to return.
    #[param(nullable = false, default = 1000, minimum = 1, maximum = 1000)]
    limit: Option<usize>,
}

/// Lists the xDS clients of this member, with the updates that they have rejected.
///
/// Each member knows only the streams that it serves.
#[utoipa::path(get, path = "/v1/xds/clients", params(Listing), responses((status = 200, body = XdsClients)))]
async fn list_xds_clients(
    State(server): State<XdsService>,
    Known(caller): Known,
    Asked(Listing { service, limit }): Asked<Listing>,
) -> Result<Json<XdsClients>, HttpError> {
    let limit = limit.unwrap_or(MAX_LIMIT);
    if !(1..=MAX_LIMIT).contains(&limit) {
        return Err(HttpError::invalid(format!(
            "limit must be from 1 to {MAX_LIMIT}"
        )));
    }
    let service = service.map(|name| quorate_policy::parse_service(&name, DEFAULT_NAMESPACE));
    let filter = ClientFilter {
        service: service.transpose()?,
        limit,
    };
    Ok(Json(server.xds_clients(&caller, filter).await?))
}
