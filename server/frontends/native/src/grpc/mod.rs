//! The gRPC services of `quorate.v1` that clients use.

mod access;
mod admin;
pub(super) mod calls;
mod certificates;
mod configs;
mod holders;
mod links;
mod policies;
mod queues;
mod quotas;
mod registry;
mod rollouts;
mod standby;
mod traffic;

use quorate_server_service::Service;
use tonic::service::Routes;

/// The handler of the services that [`Service`] serves.
struct Grpc(Service);

/// Adds all services but `Calls`.
pub(crate) fn add(service: &Service, routes: Routes) -> Routes {
    routes
        .add_service(registry::server(service.registry().clone()))
        .add_service(access::server(service.clone()))
        .add_service(certificates::server(service.clone()))
        .add_service(configs::server(service.clone()))
        .add_service(holders::server(service.clone()))
        .add_service(links::server(service.clone()))
        .add_service(policies::server(service.clone()))
        .add_service(queues::server(service.clone()))
        .add_service(quotas::server(service.clone()))
        .add_service(rollouts::server(service.clone()))
        .add_service(rollouts::alerts(service.clone()))
        .add_service(standby::server(service.clone()))
        .add_service(traffic::server(service.clone()))
        .add_service(admin::server(service.clone()))
}
