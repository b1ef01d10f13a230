//! The front doors: one module per gRPC service, one for plain HTTP, and what they share.
//!
//! - `etcd_*`: etcd v3's services, on [`member`], this node's log and state;
//! - `calls`: the small ones of those calls, many in one message;
//! - `registry`: quorate.v1, on the available plane; `http`: the same in JSON;
//! - `operations`: metrics and health, for monitoring; `admin`: what operators decide about the registry;
//! - `peer`, `health`: for the other members, and for load balancers;
//! - `router`: finds a request's door;
//! - `lease_time`: how long leases have left, which only the leader knows;
//! - `status`: every error's way to a client; `away`: what takes long; `queue`, `key_events`: what locks and elections
//!   stand on.

pub(crate) mod etcd;
mod http;
mod quorate;
mod router;

use quorate_registry::Registry;
use tonic::service::Routes;

pub(crate) use self::http::Origins;
use self::quorate::{admin, calls, registry};
pub(crate) use self::router::Router;
use crate::member::{MESSAGE_OVERHEAD, Member};

/// Puts etcd's services in front of the client listener's others.
pub(crate) fn etcd(member: &Member, routes: Routes) -> Router {
    let largest = member.options().max_request_bytes + MESSAGE_OVERHEAD;
    Router::before(routes)
        .add_service(etcd::kv::service(member.clone()).max_decoding_message_size(largest))
        .add_service(etcd::watch::service(member.clone()))
        .add_service(etcd::lease::service(member.clone()))
        .add_service(etcd::lock::service(member.clone()).max_decoding_message_size(largest))
        .add_service(etcd::election::service(member.clone()).max_decoding_message_size(largest))
        .add_service(etcd::cluster::service(member.clone()))
        .add_service(etcd::maintenance::service(member.clone()))
        .add_service(etcd::auth::service())
        .add_service(calls::service(member.clone()))
}

/// Adds the available plane to the client listener's, for gRPC and for plain HTTP.
pub(crate) fn registry(registry: &Registry, origins: &Origins, routes: Routes) -> Routes {
    let routes = routes.add_service(registry::service(registry.clone()));
    http::add(registry, origins, routes)
}

/// Adds what monitoring and operators ask for to a listener's.
pub(crate) fn operations(member: &Member, registry: &Registry, routes: Routes) -> Routes {
    let routes = routes.add_service(admin::service(member.clone(), registry.clone()));
    let router = crate::monitoring::router(member, registry);
    routes.into_axum_router().merge(router).into()
}
