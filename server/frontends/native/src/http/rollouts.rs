//! Rollouts: the calls of `quorate.v1.Rollouts`, in JSON.

use std::collections::BTreeMap;

use axum::Json;
use quorate_proto::v1::{self, RolloutAction};
use quorate_rollout::RolloutDocument;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, InNamespace, Names};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_traffic::name_matches;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, Reply, fetch, signature};
use super::fields;
use super::services::{SEPARATOR, after, key};

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_rollouts),
        routes!(get_rollout),
        routes!(change_rollout),
    ]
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
    /// Only those that are running or paused.
    #[serde(deserialize_with = "fields::boolean")]
    active: bool,
    /// Maximum number of rollouts to return. By default, all.
    #[serde(deserialize_with = "fields::count")]
    limit: u32,
    /// Pagination cursor: the `next` value of the previous page.
    after: Option<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = RolloutChange)]
struct Change {
    /// With `promote`: go to the last step, and end the rollout.
    full: bool,
    /// Fail with 409 unless the rollout is at this step, counted from 1. It makes a promotion safe to repeat.
    if_step: Option<u32>,
    /// Author, for the audit log. Not verified.
    by: String,
    /// Reason, for the audit log.
    why: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Action {
    Start,
    Pause,
    Resume,
    Promote,
    Abort,
}

#[derive(Serialize, ToSchema)]
struct Rollouts {
    /// Sorted by namespace and service.
    rollouts: Vec<RolloutDocument>,
    /// The rollouts that pass the filters, on all pages.
    total: usize,
    /// Pagination cursor, if there is another page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The user may not discover every service, and sees only those that it may.
    filtered: bool,
}

/// Lists the latest rollout of each service.
///
/// Without events, and with the evidence of the last transition.
#[utoipa::path(get, path = "/v1/rollouts", params(Listing), responses((status = 200, body = Rollouts)))]
async fn list_rollouts(
    Call(service, caller): Call,
    Asked(listing): Asked<Listing>,
) -> Reply<Rollouts> {
    super::page::check_search(&listing.search)?;
    let cursor = listing.after.map(|text| after(&listing.namespace, &text));
    let request = v1::ListRolloutsRequest {
        namespace: listing.namespace,
    };
    let listed = fetch(|| service.list_rollouts(&caller, request.clone())).await?;
    let mut matching = BTreeMap::new();
    for rollout in listed.rollouts {
        let v1::ServiceKey { namespace, name } = rollout.service.clone().unwrap_or_default();
        if (!listing.active || quorate_rollout::is_active(&rollout))
            && name_matches(&format!("{namespace}/{name}"), &listing.search)
        {
            matching.insert((namespace, name), rollout);
        }
    }
    let total = matching.len();
    if let Some(v1::ServiceKey { namespace, name }) = cursor {
        let cursor = (namespace, name);
        matching.retain(|key, _| *key > cursor);
    }
    let limit = match listing.limit {
        0 => usize::MAX,
        limit => limit as usize,
    };
    let last = matching.keys().nth(limit - 1);
    let last = last.filter(|_| matching.len() > limit);
    Ok(Json(Rollouts {
        next: last.map(|(namespace, name)| format!("{namespace}{SEPARATOR}{name}")),
        rollouts: matching.into_values().take(limit).map(Into::into).collect(),
        total,
        filtered: listed.filtered,
    }))
}

/// Reads a service's latest rollout.
///
/// While it is active, `evidence` and `reason` are current.
#[utoipa::path(
    get,
    path = "/v1/rollouts/{service}",
    params(InNamespace),
    responses((status = 200, body = RolloutDocument)),
)]
async fn get_rollout(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(place): Asked<InNamespace>,
) -> Reply<RolloutDocument> {
    let request = v1::GetRolloutRequest {
        service: Some(key(&place.namespace, &name)),
    };
    let rollout = fetch(|| service.get_rollout(&caller, request.clone())).await?;
    Ok(Json(rollout.into()))
}

/// Starts, pauses, resumes, promotes or aborts a rollout.
///
/// Needs a quorum and the right `operate`. 409 if the rollout's state does not allow the action.
#[utoipa::path(
    post,
    path = "/v1/rollouts/{service}/{action}",
    params(InNamespace, ("action" = inline(Action), Path, example = "pause")),
    request_body = Option<Change>,
    responses((status = 200, body = RolloutDocument)),
)]
async fn change_rollout(
    Call(service, caller): Call,
    Names((name, action)): Names<(String, Action)>,
    Asked(place): Asked<InNamespace>,
    Given(change): Given<Change>,
) -> Reply<RolloutDocument> {
    let action = match (action, change.full) {
        (Action::Start, false) => RolloutAction::Start,
        (Action::Pause, false) => RolloutAction::Pause,
        (Action::Resume, false) => RolloutAction::Resume,
        (Action::Promote, false) => RolloutAction::Promote,
        (Action::Promote, true) => RolloutAction::PromoteFull,
        (Action::Abort, false) => RolloutAction::Abort,
        (_, true) => return Err(HttpError::invalid("only promote takes 'full'")),
    };
    let request = v1::ChangeRolloutRequest {
        service: Some(key(&place.namespace, &name)),
        action: action.into(),
        signature: signature(change.by, change.why),
    };
    let rollout = Box::pin(service.change_rollout_at(&caller, request, change.if_step)).await?;
    Ok(Json(rollout.into()))
}
