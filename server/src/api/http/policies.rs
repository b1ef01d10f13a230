//! Traffic policies: the same calls as `quorate.v1.Policies`. A document is the request's body, as YAML or JSON.

use axum::extract::{DefaultBodyLimit, State};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use axum::{Json, Router};
use http::header::CONTENT_TYPE;
use quorate_proto::v1;
use serde::Deserialize;
use serde_json::{Value, json};

use super::error::HttpError;
use super::extract::{Asked, Known, Names, Text};
use super::services::{SEPARATOR, key};
use super::{Origins, fields};
use crate::api::budget;
use crate::policy_json;
use crate::service::{MAX_POLICY_FILE_BYTES, Service};

type File = Text<MAX_POLICY_FILE_BYTES>;
type Response = Result<Json<Value>, HttpError>;

pub(super) fn routes(service: &Service, origins: &Origins) -> Router {
    let paths = [
        ("/v1/policies", get(list).post(apply)),
        (
            "/v1/policies/{service}",
            get(read).put(replace).delete(delete),
        ),
        ("/v1/policies/{service}/history", get(history)),
        ("/v1/policies/{service}/rollback", post(rollback)),
        ("/v1/policies/{service}/status", get(status)),
        ("/v1/policies/{service}/explain", get(explain).post(explain)),
        ("/v1/policy.schema.json", get(schema)),
    ];
    let limit = DefaultBodyLimit::max(MAX_POLICY_FILE_BYTES);
    let paths = paths.map(|(path, handlers)| (path, handlers.layer(limit)));
    super::router(paths, origins).with_state(service.clone())
}

/// The parameters of a change.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Changing {
    namespace: String,
    if_revision: Option<u64>,
    #[serde(deserialize_with = "fields::boolean")]
    dry_run: bool,
    #[serde(deserialize_with = "fields::boolean")]
    force: bool,
    by: String,
    why: String,
    /// Only for a rollback.
    to: Option<u64>,
}

impl Changing {
    fn options(&mut self) -> Result<Option<v1::PolicyChangeOptions>, HttpError> {
        if self.to.is_some() {
            return Err(HttpError::invalid("only a rollback has the parameter 'to'"));
        }
        Ok(Some(v1::PolicyChangeOptions {
            if_revision: self.if_revision,
            dry_run: self.dry_run,
            preview: self.dry_run,
            force: self.force,
            signature: Some(v1::Signature {
                by: std::mem::take(&mut self.by),
                why: std::mem::take(&mut self.why),
                ..Default::default()
            }),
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

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Listing {
    /// `*` for all.
    namespace: String,
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    after: Option<String>,
    #[serde(deserialize_with = "fields::boolean")]
    contents: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Reading {
    namespace: String,
    revision: u64,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct InNamespace {
    namespace: String,
}

/// The attributes of a call.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Calling {
    namespace: String,
    caller: String,
    zone: String,
    method: String,
    path: String,
    /// `KEY=VALUE`, separated by commas.
    labels: String,
    baggage: String,
}

async fn apply(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(changing): Asked<Changing>,
    Text(text): File,
) -> Response {
    changed(
        service
            .apply_policy(&caller, changing.apply(None, text)?)
            .await?,
    )
}

async fn replace(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(changing): Asked<Changing>,
    Text(text): File,
) -> Response {
    changed(
        service
            .apply_policy(&caller, changing.apply(Some(&name), text)?)
            .await?,
    )
}

async fn delete(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(mut changing): Asked<Changing>,
    Text(body): File,
) -> Response {
    require_no_body(&body)?;
    let request = v1::DeletePolicyRequest {
        service: Some(key(&changing.namespace, &name)),
        options: changing.options()?,
    };
    changed(service.delete_policy(&caller, request).await?)
}

async fn rollback(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(mut changing): Asked<Changing>,
    Text(body): File,
) -> Response {
    require_no_body(&body)?;
    let request = v1::RollbackPolicyRequest {
        service: Some(key(&changing.namespace, &name)),
        to_revision: changing.to.take().unwrap_or(0),
        options: changing.options()?,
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

fn changed(outcome: v1::PolicyChanges) -> Response {
    Ok(Json(policy_json::changes(
        &budget::written(outcome)?.send(),
    )))
}

async fn list(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(listing): Asked<Listing>,
) -> Response {
    let request = v1::ListPoliciesRequest {
        after: listing
            .after
            .map(|after| super::services::after(&listing.namespace, &after)),
        namespace: listing.namespace,
        limit: listing.limit,
        contents: listing.contents,
        deleted: false,
    };
    let page = budget::read(|| service.list_policies(&caller, request.clone()))
        .await?
        .send();
    let policies: Value = page.policies.iter().map(policy_json::revision).collect();
    let mut body = json!({"policies": policies, "filtered": page.filtered});
    let last = page.policies.last().filter(|_| page.more);
    if let Some(last) = last.and_then(|last| last.service.as_ref()) {
        body["next"] = format!("{}{SEPARATOR}{}", last.namespace, last.name).into();
    }
    Ok(Json(body))
}

async fn read(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(reading): Asked<Reading>,
) -> Response {
    let key = key(&reading.namespace, &name);
    let request = v1::GetPolicyRequest {
        service: Some(key.clone()),
        revision: reading.revision,
    };
    let found = budget::read(|| service.get_policy(&caller, request.clone())).await?;
    Ok(Json(policy_json::policy(&key, &found.send())))
}

async fn history(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(InNamespace { namespace }): Asked<InNamespace>,
) -> Response {
    let request = v1::PolicyHistoryRequest {
        service: Some(key(&namespace, &name)),
    };
    let found = budget::read(|| service.policy_history(&caller, request.clone()))
        .await?
        .send();
    let revisions: Value = found.revisions.iter().map(policy_json::revision).collect();
    Ok(Json(json!({ "revisions": revisions })))
}

async fn status(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(InNamespace { namespace }): Asked<InNamespace>,
) -> Response {
    let key = key(&namespace, &name);
    let request = v1::PolicyStatusRequest {
        service: Some(key.clone()),
    };
    let found = budget::read(|| service.policy_status(&caller, request.clone())).await?;
    Ok(Json(policy_json::status(&key, &found.send())))
}

async fn explain(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(call): Asked<Calling>,
    Text(text): File,
) -> Response {
    let label = |pair: &str| match pair.split_once('=') {
        Some((key, value)) => Ok((key.trim().to_owned(), value.trim().to_owned())),
        None => Err(HttpError::invalid(
            "'labels' must be KEY=VALUE pairs, separated by commas",
        )),
    };
    let labels = call
        .labels
        .split(',')
        .filter(|pair| !pair.trim().is_empty());
    let request = v1::ExplainPolicyRequest {
        service: Some(key(&call.namespace, &name)),
        labels: labels.map(label).collect::<Result<_, _>>()?,
        caller: call.caller,
        zone: call.zone,
        method: call.method,
        path: call.path,
        baggage: call.baggage,
        text,
    };
    let way = budget::read(|| service.explain_policy(&caller, request.clone())).await?;
    Ok(Json(policy_json::explanation(&way.send())))
}

async fn schema() -> impl IntoResponse {
    (
        [(CONTENT_TYPE, "application/schema+json")],
        quorate_policy::SCHEMA,
    )
}
