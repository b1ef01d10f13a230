//! The HTTP API below `/v1`: JSON on the client port, over the same operations as gRPC.
//!
//! - `call`: a handler's caller and reply; `login`: tokens and cookies; `fields`, `registration`: the accepted spellings;
//! - `json`: the registry's documents; `index`: a reader's position in a service;
//! - every other module has the routes of one subject, as a thin adapter over `Service` or `RegistryService`.

mod alerts;

mod call;
mod cluster;
mod configs;

mod edges;

mod events;

mod fields;
mod index;
mod instances;
mod inventory;
mod jobs;
mod json;
mod key_query;
mod keys;
mod links;
mod locks;
mod login;
mod me;
mod page;
mod partitions;
mod policies;
mod problems;
mod prometheus;
mod queue_items;
mod queues;
mod quotas;
mod registration;
mod roles;
mod rollouts;

mod services;
#[cfg(test)]
mod tests;
mod traffic;
mod users;
mod websocket;

use quorate_server_api::http::HttpApi;
use quorate_server_api::http::routing::Group;
use quorate_server_service::{RegistryService, Service};

/// The state that the registry's handlers share.
#[derive(Clone)]
struct Api {
    registry: RegistryService,
}

impl AsRef<RegistryService> for Api {
    fn as_ref(&self) -> &RegistryService {
        &self.registry
    }
}

/// The routes that need only the registry, and so never wait for a quorum.
fn registry_groups() -> Vec<Group<Api>> {
    vec![
        Group::without_host_check("Services", services::routes()),
        Group::without_host_check("Services", events::routes()),
        Group::without_host_check("Instances", instances::routes()),
        Group::without_host_check("Traffic", traffic::routes()),
        Group::new("Traffic", edges::routes()),
    ]
}

/// All other routes.
fn groups() -> Vec<Group<Service>> {
    vec![
        Group::new("Cluster", cluster::routes()),
        Group::without_host_check("Cluster", problems::routes()),
        Group::new("Inventory", inventory::routes()),
        Group::without_host_check("Policies", policies::routes()),
        Group::without_host_check("Rollouts", rollouts::routes()),
        Group::without_host_check("Alerts", alerts::routes()),
        Group::without_host_check("Services", prometheus::routes()),
        Group::without_host_check("Login", login::routes()),
        Group::new("Login", me::routes()),
        Group::new("Configuration", configs::routes()),
        Group::new("Keys", keys::routes()),
        Group::new("Locks", locks::routes()),
        Group::new("Queues", queues::routes()),
        Group::without_host_check("Queues", queue_items::routes()),
        Group::without_host_check("Jobs", jobs::routes()),
        Group::new("Partitions", partitions::routes()),
        Group::new("Access", users::routes()),
        Group::new("Access", roles::routes()),
        Group::new("Quotas", quotas::routes()),
        Group::new("Regions", links::routes()),
    ]
}

pub(crate) fn add(service: &Service, api: &mut HttpApi) {
    let registry = service.registry().clone();
    api.add(registry_groups, &Api { registry });
    api.add(groups, service);
}
