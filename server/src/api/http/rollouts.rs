//! Rollouts and alerts: the calls of `quorate.v1.Rollouts` and `quorate.v1.Alerts`, in JSON.

use axum::extract::State;
use axum::routing::{get, post};
use axum::{Json, Router};
use quorate_proto::v1::{self, RolloutAction};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Origins;
use super::error::HttpError;
use super::extract::{Asked, Given, Known, Names};
use super::services::key;
use crate::api::budget;
use crate::service::Service;

type Response = Result<Json<Value>, HttpError>;

pub(super) fn routes(service: &Service, origins: &Origins) -> Router {
    let paths = [
        ("/v1/rollouts", get(list)),
        ("/v1/rollouts/{service}", get(status)),
        ("/v1/rollouts/{service}/{action}", post(change)),
        ("/v1/alerts", get(alerts)),
        ("/v1/alerts/test", post(test_alert)),
    ];
    super::router(paths, origins).with_state(service.clone())
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Place {
    namespace: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Change {
    full: bool,
    by: String,
    why: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Nothing {}

async fn list(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(Place { namespace }): Asked<Place>,
) -> Response {
    let request = v1::ListRolloutsRequest { namespace };
    let listed = budget::read(|| service.list_rollouts(&caller, request.clone()))
        .await?
        .send();
    let rollouts = Value::from_iter(listed.rollouts.iter().map(quorate_rollout::to_json));
    Ok(Json(
        json!({"rollouts": rollouts, "filtered": listed.filtered}),
    ))
}

async fn status(
    State(service): State<Service>,
    Known(caller): Known,
    Names(name): Names<String>,
    Asked(place): Asked<Place>,
) -> Response {
    let request = v1::GetRolloutRequest {
        service: Some(key(&place.namespace, &name)),
    };
    let rollout = budget::read(|| service.get_rollout(&caller, request.clone())).await?;
    Ok(Json(quorate_rollout::to_json(&rollout.send())))
}

async fn change(
    State(service): State<Service>,
    Known(caller): Known,
    Names((name, action)): Names<(String, String)>,
    Asked(place): Asked<Place>,
    Given(Change { full, by, why }): Given<Change>,
) -> Response {
    let action = match (action.as_str(), full) {
        ("start", false) => RolloutAction::Start,
        ("pause", false) => RolloutAction::Pause,
        ("resume", false) => RolloutAction::Resume,
        ("promote", false) => RolloutAction::Promote,
        ("promote", true) => RolloutAction::PromoteFull,
        ("abort", false) => RolloutAction::Abort,
        _ => {
            return Err(HttpError::invalid(
                "the action must be start, pause, resume, promote or abort, and only promote takes 'full'",
            ));
        }
    };
    let request = v1::ChangeRolloutRequest {
        service: Some(key(&place.namespace, &name)),
        action: action.into(),
        signature: Some(v1::Signature {
            by,
            why,
            ..Default::default()
        }),
    };
    let rollout = Box::pin(service.change_rollout(&caller, request)).await?;
    Ok(Json(quorate_rollout::to_json(&rollout)))
}

async fn alerts(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(Place { namespace }): Asked<Place>,
) -> Response {
    let request = v1::ListAlertsRequest { namespace };
    let listed = budget::read(|| service.list_alerts(&caller, request.clone()))
        .await?
        .send();
    let alerts = Value::from_iter(listed.alerts.iter().map(quorate_alert::to_json));
    Ok(Json(json!({"alerts": alerts, "filtered": listed.filtered})))
}

async fn test_alert(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(Nothing {}): Asked<Nothing>,
) -> Response {
    let tested = service.test_alert(&caller, v1::TestAlertRequest {}).await?;
    let receivers = tested.receivers.into_iter().map(|one| {
        let error = Some(one.error).filter(|error| !error.is_empty());
        json!({"kind": one.kind, "origin": one.origin, "error": error})
    });
    Ok(Json(json!({"receivers": Value::from_iter(receivers)})))
}
