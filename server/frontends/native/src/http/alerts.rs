//! Alerts: the calls of `quorate.v1.Alerts`, in JSON.

use axum::Json;
use axum::extract::State;
use quorate_alert::AlertDocument;
use quorate_proto::v1;
use quorate_server_api::budget;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Known, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

pub(super) fn routes() -> Routes<Service> {
    vec![routes!(list_alerts), routes!(test_alert)]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Listing {
    /// Namespace to list, or `*` for all namespaces.
    #[param(default = "*")]
    namespace: String,
}

#[derive(Serialize, ToSchema)]
struct Alerts {
    alerts: Vec<AlertDocument>,
    /// The user may not discover every service, and sees only those that it may.
    filtered: bool,
}

#[derive(Serialize, ToSchema)]
struct AlertTest {
    receivers: Vec<AlertReceiver>,
}

#[derive(Serialize, ToSchema)]
struct AlertReceiver {
    /// `webhook` or `alertmanager`.
    kind: String,
    /// The scheme, host and port of its URL.
    origin: String,
    /// Null if it accepted the alert.
    #[schema(required)]
    error: Option<String>,
}

/// Lists the alerts that are firing.
///
/// Alerts of the cluster are listed with every namespace.
#[utoipa::path(get, path = "/v1/alerts", params(Listing), responses((status = 200, body = Alerts)))]
async fn list_alerts(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(Listing { namespace }): Asked<Listing>,
) -> Result<Json<Alerts>, HttpError> {
    let request = v1::ListAlertsRequest { namespace };
    let listed = budget::read(|| service.list_alerts(&caller, request.clone())).await?;
    let listed = listed.send();
    Ok(Json(Alerts {
        alerts: listed.alerts.into_iter().map(Into::into).collect(),
        filtered: listed.filtered,
    }))
}

/// Sends a test alert to this server's receivers.
///
/// Needs the right `operate` on all services. 409 if the server has no receiver.
#[utoipa::path(post, path = "/v1/alerts/test", responses((status = 200, body = AlertTest)))]
async fn test_alert(
    State(service): State<Service>,
    Known(caller): Known,
    Asked(NoQuery {}): Asked<NoQuery>,
) -> Result<Json<AlertTest>, HttpError> {
    let tested = service.test_alert(&caller, v1::TestAlertRequest {}).await?;
    let receivers = tested.receivers.into_iter().map(|one| AlertReceiver {
        kind: one.kind,
        origin: one.origin,
        error: Some(one.error).filter(|error| !error.is_empty()),
    });
    let receivers = receivers.collect();
    Ok(Json(AlertTest { receivers }))
}
