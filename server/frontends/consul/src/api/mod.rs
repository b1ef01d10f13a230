//! Consul's catalog, health and agent API, on the addresses of `--listen-consul`.
//!
//! - `request`: the caller and the parameters that all routes share; `error`: error responses;
//! - `reads`: the queries; `blocking`: their index and wait; `json`: their documents;
//! - `writes`: registration, maintenance mode and heartbeats; `registration`, `check`: their bodies;
//! - `agent_health`: an instance's health as a status code.

mod agent_health;
mod blocking;
mod check;
mod error;
mod json;
pub(crate) mod kv;
mod reads;
mod registration;
mod request;
mod writes;

use std::sync::Arc;

use axum::Router;

use axum::routing::{get, put};
use http::StatusCode;
use quorate_server_api::http::{BrowserPolicy, for_browsers};
use quorate_types::{Error, ErrorCode};
use tonic::service::Routes;

use self::error::Rejection;
use crate::service::ConsulService;

const WRONG_METHOD: &str =
    "invalid_argument: the method is not allowed; use PUT for changes, and GET for queries\n";

/// What the handlers share.
#[derive(Clone)]
struct Api {
    consul: ConsulService,
    datacenter: Arc<str>,
    node_name: Arc<str>,
}

pub(crate) fn routes(
    consul: ConsulService,
    datacenter: &str,
    node_name: &str,
    browsers: &Arc<BrowserPolicy>,
) -> Routes {
    let router = Router::new()
        .route("/v1/health/service/{*service}", get(reads::health))
        .route("/v1/health/checks/{*service}", get(reads::service_checks))
        .route("/v1/health/state/{state}", get(reads::checks_in_state))
        .route("/v1/catalog/service/{*service}", get(reads::catalog))
        .route("/v1/catalog/services", get(reads::services))
        .route("/v1/catalog/nodes", get(reads::nodes))
        .route("/v1/catalog/datacenters", get(reads::datacenters))
        .route("/v1/status/leader", get(reads::leader))
        .route("/v1/agent/self", get(reads::agent))
        .route("/v1/agent/services", get(reads::agent_services))
        .route("/v1/agent/checks", get(reads::agent_checks))
        .route("/v1/agent/service/{id}", get(reads::agent_service))
        .route("/v1/agent/service/register", put(writes::register))
        .route(
            "/v1/agent/service/deregister/{*id}",
            put(writes::deregister),
        )
        .route(
            "/v1/agent/service/maintenance/{*id}",
            put(writes::maintenance),
        )
        .route(
            "/v1/agent/health/service/id/{*id}",
            get(agent_health::by_id),
        )
        .route(
            "/v1/agent/health/service/name/{*service}",
            get(agent_health::by_name),
        )
        .route("/v1/agent/check/register", put(writes::add_check))
        .route(
            "/v1/agent/check/deregister/{*id}",
            put(writes::remove_check),
        )
        .route("/v1/agent/check/{verb}/{*id}", put(writes::heartbeat))
        .merge(kv::routes())
        .method_not_allowed_fallback(async || (StatusCode::METHOD_NOT_ALLOWED, WRONG_METHOD))
        .fallback(async || unsupported())
        .with_state(Api {
            consul,
            datacenter: datacenter.into(),
            node_name: node_name.into(),
        });
    for_browsers(router, browsers).into()
}

/// Not 404, which Consul's clients take for a key that does not exist.
fn unsupported() -> Rejection {
    let why = "Quorate does not implement this part of Consul's API; it has keys, sessions, service registration at \
               /v1/agent/service/register, and the catalog and health queries, but no Connect, ACLs or prepared queries";
    Error::new(ErrorCode::Unimplemented, why).into()
}
