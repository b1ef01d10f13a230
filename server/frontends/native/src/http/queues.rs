//! Work queues for operators.

use axum::extract::State;
use axum::response::Response;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Known};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_server_service::browse::queues::QueuePage;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::key_query::respond;
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_queues)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct QueueSearch {
    /// The start of the names; empty for all.
    prefix: String,
    /// The most queues, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the work queues, with the counts of their items and consumers.
///
/// Shows those whose keys the user may all read. It searches about 2,000 keys and folders with the prefix.
#[utoipa::path(get, path = "/v1/queues", params(QueueSearch), responses((status = 200, body = QueuePage)))]
async fn list_queues(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(query): Asked<QueueSearch>,
) -> Result<Response, HttpError> {
    let limit = page::size(query.limit);
    respond(|| service.list_queues(&caller, query.prefix.clone(), query.after.clone(), limit)).await
}
