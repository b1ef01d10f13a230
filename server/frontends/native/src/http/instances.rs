//! Instances that their clients keep registered with heartbeats.

use std::time::{Duration, SystemTime};

use axum::Json;
use quorate_proto::v1;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, InNamespace, Names};
use quorate_server_api::http::routing::Routes;
use quorate_types::{ErrorCode, RemovalReason};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::call::{Call, Reply};
use super::json::{Instance, Removal};
use super::registration::Registration;
use super::services::{key, snapshot};
use super::{Api, fields, registration};

pub(super) fn routes() -> Routes<Api> {
    vec![
        routes!(get_instance, register_instance, deregister_instance),
        routes!(heartbeat),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Registering {
    /// Namespace of the service.
    #[param(default = "default")]
    namespace: String,
    /// Respond after a majority of the service's replicas have the registration, instead of after the first.
    #[serde(deserialize_with = "fields::boolean")]
    majority: bool,
}

#[derive(Serialize, ToSchema)]
struct Registered {
    id: String,
    /// Increases with every change to the instance.
    revision: u64,
    /// Time in milliseconds for which the instance stays registered without a heartbeat.
    ttl_ms: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = Heartbeat)]
struct Alive {
    /// Time in milliseconds for which the instance stays registered without a heartbeat.
    ttl_ms: u32,
}

#[derive(Serialize, ToSchema)]
#[schema(as = Deregistered)]
struct Removed {
    /// False if the instance was not registered.
    removed: bool,
    /// Present if the instance belonged to a session, whose client may miss the removal and register again.
    #[serde(skip_serializing_if = "String::is_empty")]
    warning: String,
}

type ServiceAndInstance = Names<(String, String)>;

/// Registers, updates or renews an instance.
///
/// The instance ID is by convention its address. The instance expires `ttl_ms` after its last registration or heartbeat.
/// Repeating an identical registration counts as a heartbeat and does not notify subscribers.
#[utoipa::path(
    put,
    path = "/v1/services/{service}/instances/{instance}",
    params(Registering),
    request_body = Option<Registration>,
    responses((status = 200, body = Registered)),
)]
async fn register_instance(
    Call(api, caller): Call<Api>,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<Registering>,
    Given(body): Given<fields::Fields>,
) -> Reply<Registered> {
    let request = v1::RegisterRequest {
        service: Some(key(&place.namespace, &service)),
        instance: Some(registration::instance(id, &body)?),
        majority: place.majority,
    };
    let registered = api.registry.register(&caller, request).await?;
    Ok(Json(Registered {
        id: registered.id,
        revision: registered.revision,
        ttl_ms: registered.ttl_ms,
    }))
}

/// Sends a heartbeat for an instance.
///
/// Restarts the instance's TTL. On `not_found`, register the instance again. `conflict` means that a client with a
/// session now owns the instance.
#[utoipa::path(
    post,
    path = "/v1/services/{service}/instances/{instance}/heartbeat",
    params(InNamespace),
    responses((status = 200, body = Alive)),
)]
async fn heartbeat(
    Call(api, caller): Call<Api>,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<InNamespace>,
) -> Reply<Alive> {
    let service = Some(key(&place.namespace, &service));
    let request = v1::HeartbeatRequest { service, id };
    let v1::HeartbeatResponse { ttl_ms } = api.registry.heartbeat(&caller, request).await?;
    Ok(Json(Alive { ttl_ms }))
}

/// Deregisters an instance, regardless of which client registered it.
///
/// Fails with `failed_precondition` for a persistent instance.
#[utoipa::path(
    delete,
    path = "/v1/services/{service}/instances/{instance}",
    params(InNamespace),
    responses((status = 200, body = Removed)),
)]
async fn deregister_instance(
    Call(api, caller): Call<Api>,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<InNamespace>,
) -> Reply<Removed> {
    let service = Some(key(&place.namespace, &service));
    let request = v1::DeregisterRequest {
        service,
        id,
        signature: None,
    };
    let v1::DeregisterResponse { removed, warning } =
        api.registry.deregister(&caller, request).await?;
    Ok(Json(Removed { removed, warning }))
}

/// Reads an instance, or an error with the reason for its removal.
#[utoipa::path(
    get,
    path = "/v1/services/{service}/instances/{instance}",
    params(InNamespace),
    responses((status = 200, body = Instance)),
)]
async fn get_instance(
    Call(api, caller): Call<Api>,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<InNamespace>,
) -> Reply<Instance> {
    let key = key(&place.namespace, &service);
    let known = snapshot(&api, &caller, key, String::new()).await?;
    let instance = known.instances.into_iter().find(|one| one.id == id);
    instance.map(Json).ok_or_else(|| {
        let gone = known.removed.iter().find(|one| one.id == id);
        let message = if gone.is_some_and(|gone| gone.reason == RemovalReason::Operator.name() && gone.revision == 0) {
            format!(
                "instance {id} of service {service} is registered, but an operator has taken it out of service; \
                 'quorate why' shows the override"
            )
        } else {
            let why = gone.map_or_else(String::new, told);
            format!("service {service} has no instance {id}{why}")
        };
        HttpError::new(ErrorCode::NotFound, message)
    })
}

fn told(gone: &Removal) -> String {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let removed = Duration::from_millis(gone.removed_at_ms);
    let ago = since_1970.unwrap_or_default().saturating_sub(removed);
    format!(": {}, {} s ago", gone.reason, ago.as_secs())
}
