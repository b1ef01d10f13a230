//! Scheduled jobs for operators.

use axum::Json;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_server_service::browse::jobs::JobPage;
use quorate_server_service::browse::key_changes::KeysChanged;
use quorate_server_service::browse::search::Search;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, RawReply, Reply};
use super::key_query::respond;
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_jobs), routes!(fire_job), routes!(delete_job)]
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
async fn list_jobs(Call(service, caller): Call, Asked(query): Asked<JobSearch>) -> RawReply {
    let search = || Search {
        prefix: query.prefix.clone(),
        after: query.after.clone(),
        limit: page::size(query.limit),
    };
    respond(|| service.list_jobs(&caller, search(), query.runs as usize)).await
}

/// A request for a run.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"name": "backup"})))]
struct JobFiring {
    /// The name of the job.
    name: String,
    /// A past time that has no run yet, in Unix milliseconds. By default, the present.
    scheduled_at_ms: Option<i64>,
    /// The reason, for the audit log.
    #[serde(default)]
    why: String,
}

/// Asks a replica of a scheduled job for a run.
///
/// It does not wait for the run. Needs the right `readwrite` on the job's keys. 409 without a replica, or if that time has a run.
#[utoipa::path(post, path = "/v1/job/fire", request_body = JobFiring, responses((status = 200, body = KeysChanged)))]
async fn fire_job(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(firing): Given<JobFiring>,
) -> Reply<KeysChanged> {
    let fired = service.fire_job(&caller, &firing.name, firing.scheduled_at_ms, firing.why);
    Ok(Json(Box::pin(fired).await?))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct JobDeletion {
    /// The name of the job.
    #[param(example = "backup")]
    name: String,
    /// The reason, for the audit log.
    #[serde(default)]
    why: String,
}

/// Deletes a scheduled job with its runs.
///
/// Needs the right `readwrite` on the job's keys. 409 while it has a replica or a run in progress.
#[utoipa::path(delete, path = "/v1/job", params(JobDeletion), responses((status = 200, body = KeysChanged)))]
async fn delete_job(
    Call(service, caller): Call,
    Asked(query): Asked<JobDeletion>,
) -> Reply<KeysChanged> {
    Ok(Json(
        Box::pin(service.delete_job(&caller, &query.name, query.why)).await?,
    ))
}
