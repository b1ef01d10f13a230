//! Encoded resources, made once and shared by the streams that send them.

use crate::cost;
use crate::proxy::http;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use quorate_policy::qualified_name;
use quorate_types::ServiceKey;

use super::Versioned;
use super::message::combined_version;
use crate::proto::route::Route;
use crate::{Kind, Resource, Translation, route_configuration};

/// The most bytes of routes that are encoded again for each further spelling of a service's name.
const MAX_COPIED_ROUTE_BYTES: usize = 4 << 10;

/// The resources of one service, for the clients of one profile.
#[derive(Debug)]
pub struct Translated {
    service: ServiceKey,
    pub(super) clusters: Vec<Arc<Versioned>>,
    pub(super) clusters_version: u64,
    pub(super) endpoints: BTreeMap<String, Arc<Versioned>>,
    routes: Vec<Route>,
    /// The route configuration under `NAMESPACE/NAME`, and under `NAME`.
    qualified: Arc<Versioned>,
    short: OnceLock<Arc<Versioned>>,
    omitted: Vec<String>,
}

impl Translated {
    /// Encodes a service's translation.
    #[must_use]
    pub fn new(service: &ServiceKey, translation: Translation) -> Self {
        let clusters = translation.clusters.iter();
        let clusters = clusters.map(|one| Resource::new(Kind::Cluster, &one.name, one));
        let clusters: Vec<_> = clusters.map(|one| Versioned::new(one, false)).collect();
        let endpoints = translation.endpoints.iter().map(|one| {
            let resource = Resource::new(Kind::Endpoints, &one.cluster_name, one);
            let versioned = Versioned::new(resource, one.endpoints.is_empty());
            (one.cluster_name.clone(), versioned)
        });
        Self {
            service: service.clone(),
            clusters_version: combined_version(&clusters),
            clusters,
            endpoints: endpoints.collect(),
            qualified: named_routes(&qualified_name(service), &translation.routes),
            short: OnceLock::new(),
            routes: translation.routes,
            omitted: translation.omitted,
        }
    }

    /// Approximate memory use in bytes, once the routes are encoded under both names.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let encoded = self.clusters.iter().chain(self.endpoints.values());
        let encoded = encoded.chain([&self.qualified, &self.qualified]);
        let routes = self.routes.iter().map(cost::route_bytes);
        encoded
            .map(|one| one.resource.body.len())
            .chain(routes)
            .sum()
    }

    /// The service's routes, for a proxy to embed.
    #[must_use]
    pub fn routes(&self) -> &[Route] {
        &self.routes
    }

    /// Changes with [`routes`](Self::routes).
    #[must_use]
    pub fn routes_version(&self) -> u64 {
        self.qualified.version
    }

    /// The instances and lanes that these clients cannot be given, as sentences.
    #[must_use]
    pub fn omitted(&self) -> &[String] {
        &self.omitted
    }

    /// The route configuration, under the name that a client uses for the service.
    pub(super) fn route_configuration(&self, name: &str) -> Arc<Versioned> {
        let encode = || named_routes(name, &self.routes);
        if name == self.qualified.name() {
            self.qualified.clone()
        } else if name == self.service.name() {
            self.short.get_or_init(encode).clone()
        } else if self.qualified.resource.body.len() <= MAX_COPIED_ROUTE_BYTES {
            encode()
        } else {
            let cause = format!("name this route configuration {}\n", self.qualified.name());
            named_routes(name, &[http::unavailable(&cause)])
        }
    }
}

pub(super) fn named_routes(name: &str, routes: &[Route]) -> Arc<Versioned> {
    Versioned::new(route_configuration(name, routes.to_vec()), false)
}

/// The resources of a gateway or a sidecar that belong to no upstream service.
#[derive(Debug, Default)]
pub struct ProxyResources([BTreeMap<String, Arc<Versioned>>; Kind::ALL.len()]);

impl ProxyResources {
    pub(super) fn of(&self, kind: Kind) -> &BTreeMap<String, Arc<Versioned>> {
        &self.0[kind as usize]
    }
}

impl FromIterator<Resource> for ProxyResources {
    fn from_iter<I: IntoIterator<Item = Resource>>(resources: I) -> Self {
        let mut all = Self::default();
        for one in resources {
            all.0[one.kind as usize].insert(one.name.clone(), Versioned::new(one, false));
        }
        all
    }
}
