//! Instances of clients that say themselves that they live.

use std::time::{Duration, SystemTime};

use axum::Json;
use axum::extract::State;
use quorate_proto::v1;
use quorate_types::{ErrorCode, RemovalReason};
use serde::{Deserialize, Serialize};

use super::error::HttpError;
use super::extract::{Asked, Given, Known, Names};
use super::fields;
use super::json::{Instance, Removal};
use super::services::{key, snapshot};
use super::{Api, registration};

/// Where the service is.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Place {
    namespace: String,
}

/// The same, and whether to wait for most of its replicas.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Registering {
    namespace: String,
    #[serde(deserialize_with = "fields::boolean")]
    majority: bool,
}

#[derive(Serialize)]
pub(super) struct Registered {
    id: String,
    revision: u64,
    ttl_ms: u32,
}

#[derive(Serialize)]
pub(super) struct Alive {
    ttl_ms: u32,
}

#[derive(Serialize)]
pub(super) struct Removed {
    removed: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    warning: String,
}

type ServiceAndInstance = Names<(String, String)>;

/// Registers an instance, or renews it: the same again changes nothing, and is a sign of life.
pub(super) async fn register(
    State(api): State<Api>,
    Known(caller): Known,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<Registering>,
    Given(body): Given<registration::Body>,
) -> Result<Json<Registered>, HttpError> {
    let registered = api
        .registry
        .register(
            &caller,
            v1::RegisterRequest {
                service: Some(key(&place.namespace, &service)),
                instance: Some(registration::instance(id, &body)?),
                majority: place.majority,
            },
        )
        .await?;
    Ok(Json(Registered {
        id: registered.id,
        revision: registered.revision,
        ttl_ms: registered.ttl_ms,
    }))
}

pub(super) async fn heartbeat(
    State(api): State<Api>,
    Known(caller): Known,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<Place>,
) -> Result<Json<Alive>, HttpError> {
    let service = Some(key(&place.namespace, &service));
    let request = v1::HeartbeatRequest { service, id };
    let v1::HeartbeatResponse { ttl_ms } = api.registry.heartbeat(&caller, request).await?;
    Ok(Json(Alive { ttl_ms }))
}

pub(super) async fn deregister(
    State(api): State<Api>,
    Known(caller): Known,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<Place>,
) -> Result<Json<Removed>, HttpError> {
    let service = Some(key(&place.namespace, &service));
    let request = v1::DeregisterRequest { service, id };
    let v1::DeregisterResponse { removed, warning } =
        api.registry.deregister(&caller, request).await?;
    Ok(Json(Removed { removed, warning }))
}

/// One instance; of one that is gone, why.
pub(super) async fn get(
    State(api): State<Api>,
    Known(caller): Known,
    Names((service, id)): ServiceAndInstance,
    Asked(place): Asked<Place>,
) -> Result<Json<Instance>, HttpError> {
    let known = snapshot(
        &api,
        &caller,
        key(&place.namespace, &service),
        String::new(),
    )
    .await?;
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
