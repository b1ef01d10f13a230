//! `GET /v1/problems`: the problems of services and jobs.

use quorate_server_api::http::extract::Asked;
use quorate_server_api::http::routing::Routes;
use quorate_server_diagnosis::ProblemList;
use quorate_server_service::Service;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::routes;

use super::call::{Call, RawReply};
use super::{fields, page};

const DEFAULT_LIMIT: usize = 50;
const MAX_LIMIT: usize = 10_000;

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_problems)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Lists only the problems of this namespace's services, or with `*` of all services.
    namespace: Option<String>,
    /// The most problems, up to 10,000.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
}

/// Lists the problems of services, queues, scheduled jobs and partition groups.
///
/// It has the services that the user may discover, and the jobs whose keys the user may all read. The problems of calls can
/// be one report interval old, and those of jobs a second. Needs no quorum.
#[utoipa::path(get, path = "/v1/problems", params(Parameters), responses((status = 200, body = ProblemList)))]
async fn list_problems(
    Call(service, caller): Call,
    Asked(parameters): Asked<Parameters>,
) -> RawReply {
    let limit = match parameters.limit as usize {
        0 => DEFAULT_LIMIT,
        limit => limit.min(MAX_LIMIT),
    };
    let namespace = parameters.namespace.as_deref();
    page::read(|| async { Ok(Box::pin(service.problems(&caller, namespace, limit)).await?) }).await
}
