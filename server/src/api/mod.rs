//! The protocols that clients speak. A handler decodes a request, builds its `Caller`, calls `service/`, and encodes
//! the result. It cannot reach this member's state, so it cannot skip a check (`tests/tests/layers.rs`).
//!
//! - `etcd`: etcd v3's gRPC services; `gateway`: the same in JSON; `quorate`: our own; `http`: the registry in JSON;
//! - `v2`: etcd's v2 HTTP API;
//! - `consul`: Consul's catalog, health and agent API; `dns`: services as DNS names; `xds`: Envoy's discovery API;
//! - `budget`: the bound on unsent responses;
//! - `caller`, `grpc`, `grpc_size`, `grpc_stream`, `grpc_timeout`, `request_body`, `router`, `websocket`: what they share.

mod budget;
mod caller;
pub(crate) mod consul;
pub(crate) mod dns;
mod etcd;
mod gateway;
mod grpc;
mod grpc_size;
mod grpc_stream;
pub(crate) mod grpc_timeout;
mod gzip;
mod http;
mod quorate;
mod request_body;
mod router;
pub(crate) mod v2;
mod websocket;
mod xds;

use std::sync::Arc;

use tonic::service::Routes;

use self::budget::Budget;
pub(crate) use self::budget::Scope;
use self::grpc::{Grpc, always, handlers};
pub(crate) use self::http::{BrowserPolicy, Origins, console};
use self::quorate::{
    access, admin, calls, certificates, policies, registry, rollouts, standby, traffic,
};
pub(crate) use self::router::Router;
use crate::service::Service;

/// Routes every API, and `others` beside them.
pub(crate) fn router(service: &Service, browsers: &Arc<BrowserPolicy>, others: Routes) -> Router {
    let routes = others
        .add_service(registry::server(service.registry().clone()))
        .add_service(access::server(service.clone()))
        .add_service(certificates::server(service.clone()))
        .add_service(quorate::gateways::server(service.clone()))
        .add_service(policies::server(service.clone()))
        .add_service(rollouts::server(service.clone()))
        .add_service(rollouts::alerts(service.clone()))
        .add_service(standby::server(service.clone()))
        .add_service(traffic::server(service.clone()))
        .add_service(admin::server(service.clone()));
    let routes = http::add(service, browsers, routes);
    let router = Router::before(
        routes,
        Budget::new(service.max_response_bytes()),
        Arc::clone(browsers),
    );
    let router = etcd::add(service, router).add_service(calls::server(service.clone()));
    xds::add(service, router)
}
