//! The region and its links, in JSON.

use axum::Json;
use quorate_proto::v1;
use quorate_server_api::http::extract::{Asked, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::links::state::Links;
use quorate_server_service::Service;
use utoipa_axum::routes;

use super::call::{Call, Reply};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_links)]
}

/// Shows the cluster's region, and its links to other regions.
///
/// Any user may read it. Needs no quorum.
#[utoipa::path(get, path = "/v1/links", responses((status = 200, body = Links)))]
async fn list_links(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
) -> Reply<Links> {
    let list = service.list_links(&caller, v1::ListLinksRequest {}).await?;
    Ok(Json(list.into()))
}
