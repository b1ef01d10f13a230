//! Scheduled jobs for operators.

use axum::extract::State;
use axum::response::Response;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Known};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_server_service::browse::jobs::JobPage;
use quorate_server_service::browse::search::Search;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::key_query::respond;
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_jobs)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct JobSearch {
    /// The start of the names; empty for all.
    prefix: String,
    /// The most jobs, up to 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// The most runs of each job, up to 1,000. A page has only as many jobs as can have 1,000 runs together.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 1)]
    runs: u32,
    /// `next` of the previous page.
    after: String,
}

/// Lists the scheduled jobs, with their next and last runs.
///
/// Shows those whose keys the user may all read. It searches about 2,000 keys and folders with the prefix.
#[utoipa::path(get, path = "/v1/jobs", params(JobSearch), responses((status = 200, body = JobPage)))]
async fn list_jobs(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(query): Asked<JobSearch>,
) -> Result<Response, HttpError> {
    let search = || Search {
        prefix: query.prefix.clone(),
        after: query.after.clone(),
        limit: page::size(query.limit),
    };
    respond(|| service.list_jobs(&caller, search(), query.runs as usize)).await
}
