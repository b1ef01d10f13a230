//! Alerts: the calls of `quorate.v1.Alerts`, in JSON.

use axum::Json;
use quorate_alert::{AlertDocument, SilenceDocument};
use quorate_proto::v1;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, NoQuery};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::Service;
use quorate_types::input;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, Reply, fetch, signature};
use super::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_alerts),
        routes!(test_alert),
        routes!(list_alert_history),
        routes!(list_silences, set_silence),
        routes!(clear_silence),
    ]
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

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct HistoryParameters {
    /// Namespace to list, or `*` for all and for the alerts of the cluster. By default `default` with a `service`, and
    /// `*` without one.
    namespace: String,
    /// Lists only this service's alerts.
    service: String,
    /// Lists only the alerts with this name.
    alert: String,
    /// Size of the page, at most 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// The `next` of the previous page.
    #[serde(deserialize_with = "fields::count")]
    #[param(value_type = Option<String>)]
    after: u32,
}

/// One page of alerts. The one that fired or resolved last comes first.
#[derive(Serialize, ToSchema)]
struct AlertHistory {
    alerts: Vec<AlertDocument>,
    /// Number of alerts on all pages.
    matching: u32,
    /// Pass it as `after` to get the next page. Omitted on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The user may not discover every service, and sees only those that it may.
    filtered: bool,
}

#[derive(Serialize, ToSchema)]
struct Silences {
    /// The silences, sorted by namespace, service and alert.
    silences: Vec<SilenceDocument>,
    /// Whether the caller's rights may hide some silences.
    filtered: bool,
}

/// A silence to set or to clear. It needs a `namespace`, a `service` or both, and none of its names may be empty.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"service": "web", "duration": "2h", "why": "moving its database"})))]
struct SilenceRequest {
    /// `*` for all, and for the alerts of the cluster. If omitted: `default`.
    namespace: Option<String>,
    /// If omitted: all services of the namespace.
    service: Option<String>,
    /// The alert's name. If omitted: all alerts.
    alert: Option<String>,
    /// Such as `2h`; from `1s` to `30d`. Not needed to clear a silence.
    #[serde(default, deserialize_with = "fields::json_text")]
    duration: Option<String>,
    /// The author, for the audit log. It is not verified; the authenticated user is recorded too.
    by: Option<String>,
    /// The reason, for the audit log.
    why: Option<String>,
}

impl SilenceRequest {
    fn into_wire(self) -> Result<v1::ClearSilenceRequest, HttpError> {
        // A variable that is not set must not silence everything.
        let names = [&self.namespace, &self.service, &self.alert];
        if names.into_iter().flatten().any(String::is_empty)
            || (self.namespace.is_none() && self.service.is_none())
        {
            return Err(HttpError::invalid(
                "a silence needs a 'service' or a 'namespace', and no name may be empty; the namespace '*' matches all",
            ));
        }
        Ok(v1::ClearSilenceRequest {
            target: Some(v1::AlertTarget {
                namespace: self.namespace.unwrap_or_default(),
                service: self.service.unwrap_or_default(),
                alert: self.alert.unwrap_or_default(),
            }),
            signature: signature(self.by.unwrap_or_default(), self.why.unwrap_or_default()),
        })
    }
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
/// Silenced ones are included. Alerts of the cluster are listed with every namespace.
#[utoipa::path(get, path = "/v1/alerts", params(Listing), responses((status = 200, body = Alerts)))]
async fn list_alerts(
    Call(service, caller): Call,
    Asked(Listing { namespace }): Asked<Listing>,
) -> Reply<Alerts> {
    let request = v1::ListAlertsRequest { namespace };
    let listed = fetch(|| service.list_alerts(&caller, request.clone())).await?;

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
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
) -> Reply<AlertTest> {
    let tested = service.test_alert(&caller, v1::TestAlertRequest {}).await?;
    let receivers = tested.receivers.into_iter().map(|one| AlertReceiver {
        kind: one.kind,
        origin: one.origin,
        error: Some(one.error).filter(|error| !error.is_empty()),
    });
    let receivers = receivers.collect();
    Ok(Json(AlertTest { receivers }))
}

/// Lists the alerts that are firing or have resolved.
///
/// The cluster keeps 1,000 resolved alerts. Needs no quorum.
#[utoipa::path(get, path = "/v1/alerts/history", params(HistoryParameters),
    responses((status = 200, body = AlertHistory)))]
async fn list_alert_history(
    Call(service, caller): Call,
    Asked(parameters): Asked<HistoryParameters>,
) -> Reply<AlertHistory> {
    let is_unscoped = parameters.namespace.is_empty() && parameters.service.is_empty();
    let request = v1::ListAlertHistoryRequest {
        target: Some(v1::AlertTarget {
            namespace: if is_unscoped {
                "*".to_owned()
            } else {
                parameters.namespace
            },
            service: parameters.service,
            alert: parameters.alert,
        }),
        limit: page::size(parameters.limit) as u32,
        offset: parameters.after,
    };
    let listed = fetch(|| service.list_alert_history(&caller, request.clone())).await?;
    let end = request.offset.saturating_add(request.limit);
    Ok(Json(AlertHistory {
        alerts: listed.alerts.into_iter().map(Into::into).collect(),
        matching: listed.matching,
        next: (end < listed.matching).then(|| end.to_string()),
        filtered: listed.filtered,
    }))
}

/// Lists the silences in force.
///
/// Lists those that can apply to a service that the caller may discover. Needs no quorum.
#[utoipa::path(get, path = "/v1/alerts/silences", params(Listing), responses((status = 200, body = Silences)))]
async fn list_silences(
    Call(service, caller): Call,
    Asked(Listing { namespace }): Asked<Listing>,
) -> Reply<Silences> {
    let request = v1::ListSilencesRequest { namespace };
    let listed = fetch(|| service.list_silences(&caller, request.clone())).await?;

    Ok(Json(Silences {
        silences: listed.silences.into_iter().map(Into::into).collect(),
        filtered: listed.filtered,
    }))
}

/// Sets a silence.
///
/// Replaces one with the same namespace, service and alert. Needs the right `operate` on every service that it covers.
#[utoipa::path(post, path = "/v1/alerts/silences", request_body = SilenceRequest,
    responses((status = 200, body = SilenceDocument)))]
async fn set_silence(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(mut request): Given<SilenceRequest>,
) -> Reply<SilenceDocument> {
    let missing = || HttpError::invalid("a silence needs a 'duration', such as \"2h\"");
    let duration = request.duration.take().ok_or_else(missing)?;
    let duration = input::named("duration", &duration, |text| input::duration(text, None))?;
    let v1::ClearSilenceRequest { target, signature } = request.into_wire()?;
    let request = v1::SetSilenceRequest {
        target,
        duration_ms: duration.as_millis().try_into().unwrap_or(u64::MAX),
        signature,
    };
    Ok(Json(service.set_silence(&caller, request).await?.into()))
}

/// Ends a silence.
///
/// Ends the one with exactly this namespace, service and alert, and returns it. Needs the same right as setting it.
#[utoipa::path(post, path = "/v1/alerts/silences/clear", request_body = SilenceRequest,
    responses((status = 200, body = SilenceDocument)))]
async fn clear_silence(
    Call(service, caller): Call,
    Asked(NoQuery {}): Asked<NoQuery>,
    Given(request): Given<SilenceRequest>,
) -> Reply<SilenceDocument> {
    let cleared = service.clear_silence(&caller, request.into_wire()?).await?;
    Ok(Json(cleared.into()))
}
