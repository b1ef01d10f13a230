//! Traffic policies: the same calls as `quorate.v1.Policies`. A document is the request's body, as YAML or JSON.

use std::mem::take;

use axum::Json;
use axum::extract::DefaultBodyLimit;
use axum::response::IntoResponse;
use http::header::CONTENT_TYPE;
use quorate_proto::v1;
use quorate_server_api::budget;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, InNamespace, Names, Text};
use quorate_server_api::http::routing::Routes;
use quorate_server_base::policy_json;
use quorate_server_base::policy_json::{
    Policy, PolicyChanges, PolicyExplanation, PolicyRevision, PolicyStatus,
};
use quorate_server_service::{MAX_POLICY_FILE_BYTES, Service};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouterExt;
use utoipa_axum::routes;

use super::call::{Call, Reply, fetch, signature};
use super::fields;
use super::services::{SEPARATOR, after, key};

type File = Text<MAX_POLICY_FILE_BYTES>;

pub(super) fn routes() -> Routes<Service> {
    let routes: Routes<Service> = vec![
        routes!(list_policies, apply_policies),
        routes!(get_policy, put_policy, delete_policy),
        routes!(get_policy_history),
        routes!(rollback_policy),
        routes!(get_policy_status),
        routes!(explain_call, explain_call_with_policy),
        routes!(get_policy_schema),
    ];
    let limit = DefaultBodyLimit::max(MAX_POLICY_FILE_BYTES);
    routes.into_iter().map(|one| one.layer(limit)).collect()
}

/// The parameters of a change.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Changing {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Fail with 409 if a document has changed after this revision. With 0, none may exist.
    if_revision: Option<u64>,
    /// Change nothing, and estimate the effect on recent traffic.
    #[serde(deserialize_with = "fields::boolean")]
    dry_run: bool,
    /// Make a revision even of an unchanged document, and drop a rollout's split.
    #[serde(deserialize_with = "fields::boolean")]
    force: bool,
    /// Author, for the audit log. Not verified.
    by: String,
    /// Reason, for the audit log.
    why: String,
    /// Only for a rollback, which declares it.
    #[param(ignore)]
    to: Option<u64>,
    /// Only for a rollback, which declares it.
    #[param(ignore)]
    #[serde(deserialize_with = "fields::boolean")]
    fail_if_empty: bool,
}

impl Changing {
    fn options(&mut self) -> Result<Option<v1::PolicyChangeOptions>, HttpError> {
        if self.to.is_some() || self.fail_if_empty {
            return Err(HttpError::invalid(
                "only a rollback has the parameter 'to' or 'fail_if_empty'",
            ));
        }
        Ok(Some(v1::PolicyChangeOptions {
            if_revision: self.if_revision,
            dry_run: self.dry_run,
            preview: self.dry_run,
            force: self.force,
            signature: signature(take(&mut self.by), take(&mut self.why)),
        }))
    }

    fn apply(
        mut self,
        service: Option<&str>,
        text: String,
    ) -> Result<v1::ApplyPolicyRequest, HttpError> {
        Ok(v1::ApplyPolicyRequest {
            text,
            options: self.options()?,
            service: service.map(|name| key(&self.namespace, name)),
            namespace: self.namespace,
        })
    }
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Listing {
    /// Namespace to list, or `*` for all namespaces.
    #[param(default = "default")]
    namespace: String,
    /// Words that must all occur in `namespace/name`, in any case.
    search: String,
    /// Maximum number of policies to return.
    #[param(default = 1000)]
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// Pagination cursor: the `next` value of the previous page.
    after: Option<String>,
    /// Include `text` and `document`.
    #[serde(deserialize_with = "fields::boolean")]
    contents: bool,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Reading {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Return this revision, without the effective policy.
    revision: u64,
}

/// One page of policies.
#[derive(Serialize, ToSchema)]
struct Policies {
    policies: Vec<PolicyRevision>,
    /// Pagination cursor, if there is another page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The user may not discover every service, and sees only those that it may.
    filtered: bool,
}

#[derive(Serialize, ToSchema)]
struct PolicyHistory {
    /// The newest first, without `text` and `document`.
    revisions: Vec<PolicyRevision>,
}

/// The attributes of a call.
#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Calling {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// The calling service, as `NAMESPACE/NAME` or a name in the namespace.
    caller: String,
    /// The caller's zone.
    zone: String,
    /// The call's method.
    method: String,
    /// The call's path.
    path: String,
    /// `KEY=VALUE` pairs, separated by commas.
    labels: String,
    /// Request headers, as `NAME=VALUE` pairs separated by commas. Repeat a name for a list of values.
    headers: String,
    /// The caller has no client certificate; matters with `callers.verified`.
    #[serde(deserialize_with = "fields::boolean")]
    unverified: bool,
    /// The call's `baggage` header, such as `lane=blue`.
    baggage: String,
}

/// Stores all documents of a file at one revision, or none.
///
/// The body has YAML documents separated by `---`, a JSON document, or a JSON array of them; up to 256 KiB.
/// `/v1/policy.schema.json` describes a document.
#[utoipa::path(
    post,
    path = "/v1/policies",
    params(Changing),
    request_body(content = String, content_type = "application/yaml"),
    responses((status = 200, body = PolicyChanges)),
)]
async fn apply_policies(
    Call(service, caller): Call,
    Asked(changing): Asked<Changing>,
    Text(text): File,
) -> Reply<PolicyChanges> {
    let request = changing.apply(None, text)?;
    changed(service.apply_policy(&caller, request).await?)
}

/// Stores one document.
///
/// The body is YAML or JSON, and its `service` must match the path. The service `*` is the namespace's defaults.
#[utoipa::path(
    put,
    path = "/v1/policies/{service}",
    params(Changing),
    request_body(content = String, content_type = "application/yaml"),
    responses((status = 200, body = PolicyChanges)),
)]
async fn put_policy(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(changing): Asked<Changing>,
    Text(text): File,
) -> Reply<PolicyChanges> {
    let request = changing.apply(Some(&name), text)?;
    changed(service.apply_policy(&caller, request).await?)
}

/// Deletes a policy; its history stays.
#[utoipa::path(
    delete,
    path = "/v1/policies/{service}",
    params(Changing),
    responses((status = 200, body = PolicyChanges)),
)]
async fn delete_policy(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(mut changing): Asked<Changing>,
    Text(body): File,
) -> Reply<PolicyChanges> {
    require_no_body(&body)?;
    let request = v1::DeletePolicyRequest {
        service: Some(key(&changing.namespace, &name)),
        options: changing.options()?,
    };
    changed(service.delete_policy(&caller, request).await?)
}

/// Restores an earlier revision as a new one.
#[utoipa::path(
    post,
    path = "/v1/policies/{service}/rollback",
    params(
        Changing,
        ("to" = Option<u64>, Query, description = "The revision. By default, the newest one with other settings."),
        ("fail_if_empty" = Option<bool>, Query, description = "Fail, and change nothing, if a route that has traffic would be empty."),
    ),
    responses((status = 200, body = PolicyChanges)),
)]
async fn rollback_policy(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(mut changing): Asked<Changing>,
    Text(body): File,
) -> Reply<PolicyChanges> {
    require_no_body(&body)?;
    let request = v1::RollbackPolicyRequest {
        service: Some(key(&changing.namespace, &name)),
        to_revision: changing.to.take().unwrap_or(0),
        fail_if_empty: take(&mut changing.fail_if_empty),
        options: changing.options()?.map(|options| v1::PolicyChangeOptions {
            preview: true,
            ..options
        }),
    };
    changed(service.rollback_policy(&caller, request).await?)
}

/// Options in a body must not be ignored: a rollback would restore another revision than the intended one.
fn require_no_body(body: &str) -> Result<(), HttpError> {
    match body.trim() {
        "" | "{}" => Ok(()),
        _ => Err(HttpError::invalid(
            "this route takes no body; give its options as query parameters, such as ?why=TEXT",
        )),
    }
}

fn changed(outcome: v1::PolicyChanges) -> Reply<PolicyChanges> {
    let outcome = budget::written(outcome)?.send();
    Ok(Json(policy_json::changes(&outcome)))
}

/// Lists policies, sorted by name.
#[utoipa::path(get, path = "/v1/policies", params(Listing), responses((status = 200, body = Policies)))]
async fn list_policies(
    Call(service, caller): Call,
    Asked(listing): Asked<Listing>,
) -> Reply<Policies> {
    super::page::check_search(&listing.search)?;
    let request = v1::ListPoliciesRequest {
        after: listing.after.map(|text| after(&listing.namespace, &text)),
        namespace: listing.namespace,
        limit: listing.limit,
        contents: listing.contents,
        deleted: false,
    };
    let search = || service.search_policies(&caller, request.clone(), listing.search.clone());
    let page = fetch(search).await?;
    let last = page.policies.last().filter(|_| page.more);
    let last = last.and_then(|last| last.service.as_ref());
    Ok(Json(Policies {
        policies: page.policies.iter().map(policy_json::revision).collect(),
        next: last.map(|last| format!("{}{SEPARATOR}{}", last.namespace, last.name)),
        filtered: page.filtered,
    }))
}

/// Reads a policy.
///
/// The service `*` is the namespace's defaults.
#[utoipa::path(get, path = "/v1/policies/{service}", params(Reading), responses((status = 200, body = Policy)))]
async fn get_policy(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(reading): Asked<Reading>,
) -> Reply<Policy> {
    let key = key(&reading.namespace, &name);
    let request = v1::GetPolicyRequest {
        service: Some(key.clone()),
        revision: reading.revision,
    };
    let found = fetch(|| service.get_policy(&caller, request.clone())).await?;
    Ok(Json(policy_json::policy(&key, &found)))
}

/// Lists the revisions of a policy.
#[utoipa::path(
    get,
    path = "/v1/policies/{service}/history",
    params(InNamespace),
    responses((status = 200, body = PolicyHistory)),
)]
async fn get_policy_history(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(InNamespace { namespace }): Asked<InNamespace>,
) -> Reply<PolicyHistory> {
    let request = v1::PolicyHistoryRequest {
        service: Some(key(&namespace, &name)),
    };
    let found = fetch(|| service.policy_history(&caller, request.clone())).await?;
    let revisions = found.revisions.iter().map(policy_json::revision).collect();
    Ok(Json(PolicyHistory { revisions }))
}

/// Counts the connected clients that have the policy in force, on all members.
#[utoipa::path(
    get,
    path = "/v1/policies/{service}/status",
    params(InNamespace),
    responses((status = 200, body = PolicyStatus)),
)]
async fn get_policy_status(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(InNamespace { namespace }): Asked<InNamespace>,
) -> Reply<PolicyStatus> {
    let key = key(&namespace, &name);
    let request = v1::PolicyStatusRequest {
        service: Some(key.clone()),
    };
    let found = fetch(|| service.policy_status(&caller, request.clone())).await?;
    Ok(Json(policy_json::status(&key, &found)))
}

/// Shows how one call is routed.
#[utoipa::path(
    get,
    path = "/v1/policies/{service}/explain",
    params(Calling),
    responses((status = 200, body = PolicyExplanation)),
)]
async fn explain_call(
    call: Call,
    name: Names<String>,
    asked: Asked<Calling>,
    file: File,
) -> Reply<PolicyExplanation> {
    explain_call_with_policy(call, name, asked, file).await
}

/// Shows how one call would be routed under a document that is not stored.
#[utoipa::path(
    post,
    path = "/v1/policies/{service}/explain",
    params(Calling),
    request_body(content = String, content_type = "application/yaml"),
    responses((status = 200, body = PolicyExplanation)),
)]
async fn explain_call_with_policy(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(call): Asked<Calling>,
    Text(text): File,
) -> Reply<PolicyExplanation> {
    let label = |pair: &str| match pair.split_once('=') {
        Some((key, value)) => Ok((key.trim().to_owned(), value.trim().to_owned())),
        None => Err(HttpError::invalid(
            "'labels' must be KEY=VALUE pairs, separated by commas",
        )),
    };
    let [labels, headers] = [&call.labels, &call.headers]
        .map(|pairs| pairs.split(',').filter(|pair| !pair.trim().is_empty()));
    let request = v1::ExplainPolicyRequest {
        service: Some(key(&call.namespace, &name)),
        labels: labels.map(label).collect::<Result<_, _>>()?,
        headers: policy_json::headers(headers).map_err(HttpError::invalid)?,
        unverified: call.unverified,
        caller: call.caller,
        zone: call.zone,
        method: call.method,
        path: call.path,
        baggage: call.baggage,
        text,
    };
    let way = fetch(|| service.explain_policy(&caller, request.clone())).await?;
    Ok(Json(policy_json::explanation(way)))
}

/// Reads the JSON Schema of a policy document.
#[utoipa::path(
    get,
    path = "/v1/policy.schema.json",
    security(()),
    responses((status = 200, content_type = "application/schema+json", body = Object)),
)]
async fn get_policy_schema() -> impl IntoResponse {
    (
        [(CONTENT_TYPE, "application/schema+json")],
        quorate_policy::SCHEMA,
    )
}
