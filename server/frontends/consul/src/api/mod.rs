//! Consul's catalog, health and agent API, on the addresses of `--listen-consul`.
//!
//! - `request`: the caller and the parameters that all routes share; `error`: error responses;
//! - `reads`, `nodes`, `agent`, `cluster`: the queries; `select`: their filters; `blocking`: their index and wait; `json`: their documents;
//! - `writes`: registration, maintenance mode and heartbeats; `body`, `registration`, `check`: their bodies;
//! - `catalog`: the writes without an agent; `left_out`: the routes and features that are rejected;
//! - `dns`: the datacenters and nodes, for the DNS front end;
//! - `agent_health`: an instance's health as a status code; `at_edge`: the agent routes at an edge node.

mod agent;
mod agent_health;
pub(crate) mod at_edge;
mod blocking;
mod body;
mod catalog;
mod check;
mod cluster;
mod dns;
mod error;
mod json;
mod kv;
mod left_out;
mod nodes;
mod reads;
mod registration;
mod request;
mod select;
mod writes;

use std::sync::Arc;

use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{get, put};
use http::StatusCode;
use quorate_server_api::Host;
use quorate_server_api::http::for_browsers;
use quorate_server_service::Service;

use crate::service::{AGENT_PATH, ConsulService};

const WRONG_METHOD: &str =
    "invalid_argument: the method is not allowed; use PUT for changes, and GET for queries\n";

/// The state that all handlers share.
#[derive(Clone)]
struct Api {
    consul: Arc<ConsulService>,
    service: Service,
    datacenter: Arc<str>,
    node_name: Arc<str>,
}

/// Also sets the host's `consul_names`.
pub(crate) fn routes(consul: Arc<ConsulService>, datacenter: &str, host: &Host<'_>) -> Router {
    let api = Api {
        consul,
        service: host.service.clone(),
        datacenter: datacenter.into(),
        node_name: host.config.name.as_str().into(),
    };
    host.consul_names.get_or_init(|| Box::new(api.clone()));
    let router = Router::new()
        .route("/v1/health/service/{*service}", get(reads::health))
        .route("/v1/health/checks/{*service}", get(reads::service_checks))
        .route("/v1/health/state/{state}", get(nodes::checks_in_state))
        .route("/v1/catalog/service/{*service}", get(reads::catalog))
        .route("/v1/catalog/services", get(reads::services))
        .route("/v1/catalog/nodes", get(nodes::list))
        .route("/v1/catalog/node/{*node}", get(nodes::services_by_id))
        .route(
            "/v1/catalog/node-services/{*node}",
            get(nodes::service_list),
        )
        .route("/v1/health/node/{*node}", get(nodes::checks))
        .route("/v1/catalog/register", put(catalog::register))
        .route("/v1/catalog/deregister", put(catalog::deregister))
        .route("/v1/catalog/datacenters", get(cluster::datacenters))
        .route("/v1/status/leader", get(cluster::leader))
        .route("/v1/status/peers", get(cluster::peers))
        .route("/v1/agent/members", get(cluster::members))
        .route("/v1/agent/version", get(cluster::version))
        .route("/v1/agent/maintenance", put(writes::node_maintenance))
        .route("/v1/agent/self", get(cluster::agent))
        .route("/v1/agent/services", get(agent::services))
        .route("/v1/agent/checks", get(agent::checks))
        .route("/v1/agent/service/{id}", get(agent::service))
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
        .route(AGENT_PATH, put(at_edge::serve_agent))
        .merge(kv::routes())
        .method_not_allowed_fallback(async || (StatusCode::METHOD_NOT_ALLOWED, WRONG_METHOD))
        .fallback(left_out::fallback)
        .layer(from_fn(error::replace_503_if_direct))
        .with_state(api.clone());
    let router = for_browsers(router, &host.browsers);
    match api.consul.keeper() {
        Some(_) => router.layer(from_fn_with_state(api, at_edge::relay)),
        None => router,
    }
}
