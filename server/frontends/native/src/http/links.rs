//! The region and its links, in JSON.

use axum::Json;
use axum::extract::State;
use quorate_proto::v1;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Known, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::links::state::Links;
use quorate_server_service::Service;
use utoipa_axum::routes;

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_links)]
}

/// Shows the cluster's region, and its links to other regions.
///
/// Any user may read it. Needs no quorum.
#[utoipa::path(get, path = "/v1/links", responses((status = 200, body = Links)))]
async fn list_links(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(NoQuery {}): Asked<NoQuery>,
) -> Result<Json<Links>, HttpError> {
    let list = service.list_links(&caller, v1::ListLinksRequest {}).await?;
    Ok(Json(list.into()))
}
