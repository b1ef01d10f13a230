//! The protocols that clients speak. A handler decodes a request, builds its `Caller`, calls `service/`, and encodes
//! the result. It cannot reach this member's state, so it cannot skip a check (`tests/tests/layers.rs`).
//!
//! - `etcd`: etcd v3's gRPC services; `quorate`: our own; `http`: the registry in JSON;
//! - `caller`, `grpc`, `router`: what they share.

mod caller;
mod etcd;
mod grpc;
mod http;
mod quorate;
mod router;

use tonic::service::Routes;

use self::grpc::{Grpc, handlers};
pub(crate) use self::http::Origins;
use self::quorate::{admin, calls, registry};
pub(crate) use self::router::Router;
use crate::service::Service;

/// Routes every API, and `others` beside them.
pub(crate) fn router(service: &Service, origins: &Origins, others: Routes) -> Router {
    let routes = others
        .add_service(registry::server(service.registry().clone()))
        .add_service(admin::server(service.clone()));
    let routes = http::add(service.registry(), origins, routes);
    etcd::add(service, Router::before(routes)).add_service(calls::server(service.clone()))
}
