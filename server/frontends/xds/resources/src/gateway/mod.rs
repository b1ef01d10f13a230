//! Envoy as a gateway: `document` validates what an operator writes, and `resources` turns it into xDS.

mod document;
mod resources;

use std::net::SocketAddr;

use quorate_policy::parse_service;
use quorate_types::{DEFAULT_NAMESPACE, ServiceKey};

pub use self::document::parse;
pub(crate) use self::resources::{resources, route_bytes};
pub use crate::proto::quorate::gateway::v1::*;

/// The part of a gateway's configuration that belongs to its machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// The name of its document.
    pub name: ServiceKey,
    /// The listener without TLS.
    pub http: SocketAddr,
    /// The listener with TLS, which exists only while a host has a certificate.
    pub https: SocketAddr,
    /// The base of the document's relative file names.
    pub directory: String,
}

impl Gateway {
    /// The services that its routes lead to, sorted.
    #[must_use]
    pub fn services(&self) -> Vec<ServiceKey> {
        let routes = self.hosts.iter().flat_map(|host| &host.routes);
        let mut services: Vec<_> = routes.filter_map(Route::target).collect();
        services.sort();
        services.dedup();
        services
    }
}

impl Route {
    fn target(&self) -> Option<ServiceKey> {
        parse_service(&self.service, DEFAULT_NAMESPACE).ok()
    }
}
