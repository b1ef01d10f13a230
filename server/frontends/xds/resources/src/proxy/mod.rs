//! The parts that gateways and sidecars share: their role, the bootstrap that states it, TLS, and HTTP listeners.
//!
//! ```text
//! Role ── bootstrap ──> Envoy ── node metadata ──> Role::of ── resources ──> SDS, CDS, LDS, RDS
//! ```

pub mod bootstrap;
pub(crate) mod http;
mod metadata;
pub(crate) mod tls;

use crate::cost::MAX_PROXY_ROUTE_BYTES;
use quorate_policy::Policy;
use quorate_types::ServiceKey;
use std::borrow::Cow;
use std::collections::BTreeSet;

pub use self::tls::mtls_match;
use crate::gateway::{self, Gateway};
use crate::proto::route::Route;
pub use crate::sidecar::unenforced;
use crate::{Resource, sidecar};

/// The job of one Envoy, as its bootstrap states it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Role {
    /// Gateway or sidecar.
    pub settings: Settings,
    /// The proxy's files for mutual TLS between services.
    pub identity: Option<Identity>,
}

/// The settings of either role.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Settings {
    /// A gateway, which serves the routes of a gateway document.
    Gateway(gateway::Settings),
    /// A sidecar, which runs beside one program.
    Sidecar(sidecar::Settings),
}

/// The absolute paths of PEM files on Envoy's machine. They may all be the same.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The certificate.
    pub certificate_file: String,
    /// The certificate's private key.
    pub key_file: String,
    /// The trusted CAs.
    pub ca_file: String,
}

/// The cluster's state that a role's resources depend on.
pub struct Inputs<'a> {
    /// The document that [`Role::gateway`] names, if it exists.
    pub gateway: Option<&'a Gateway>,
    /// The policy of [`Role::own_service`].
    pub policy: &'a Policy,
    /// The healthy instances of that service, among which its fleet limits are divided.
    pub instances: usize,
    /// The translated routes of an upstream, or `None` if the proxy may not discover it.
    pub routes: &'a dyn Fn(&ServiceKey) -> Option<&'a [Route]>,
}

/// The routes of a proxy's upstreams, as far as they fit its limit.
pub(crate) struct UpstreamRoutes<'a> {
    routes: &'a dyn Fn(&ServiceKey) -> Option<&'a [Route]>,
    too_costly: BTreeSet<ServiceKey>,
}

impl<'a> UpstreamRoutes<'a> {
    /// Leaves out the services whose routes would take most bytes, so that each fails alone.
    fn new(inputs: &Inputs<'a>, mut bytes: Vec<(ServiceKey, usize)>) -> Self {
        bytes.sort_by_key(|(_, bytes)| *bytes);
        let mut total = 0;
        bytes.retain(|(_, bytes)| {
            total += bytes;
            total > MAX_PROXY_ROUTE_BYTES
        });
        let too_costly = bytes.into_iter().map(|(service, _)| service).collect();
        Self {
            routes: inputs.routes,
            too_costly,
        }
    }

    /// A service's routes, or one that responds with 503 and the cause.
    pub(crate) fn routes_of(&self, service: Option<&ServiceKey>) -> Cow<'a, [Route]> {
        let cause = match service.and_then(self.routes) {
            Some(_) if service.is_some_and(|it| self.too_costly.contains(it)) => {
                too_costly() + "\n"
            }
            Some(routes) => return routes.into(),
            None => "the proxy lacks the right to discover this service\n".to_owned(),
        };
        vec![http::unavailable(&cause)].into()
    }
}

fn too_costly() -> String {
    format!(
        "the routes of this service would take the proxy beyond its limit of {} MiB; shorten the policy's routes, or lead fewer routes to the service",
        MAX_PROXY_ROUTE_BYTES >> 20
    )
}

impl Role {
    /// The name of a gateway's document.
    #[must_use]
    pub fn gateway(&self) -> Option<&ServiceKey> {
        match &self.settings {
            Settings::Gateway(settings) => Some(&settings.name),
            Settings::Sidecar(_) => None,
        }
    }

    /// The service of a sidecar's program.
    #[must_use]
    pub fn own_service(&self) -> Option<&ServiceKey> {
        match &self.settings {
            Settings::Gateway(_) => None,
            Settings::Sidecar(settings) => Some(&settings.service),
        }
    }

    /// The services that the proxy calls, sorted.
    #[must_use]
    pub fn upstreams(&self, gateway: Option<&Gateway>) -> Vec<ServiceKey> {
        match &self.settings {
            Settings::Gateway(_) => gateway.map(Gateway::services).unwrap_or_default(),
            Settings::Sidecar(settings) => settings.upstreams.keys().cloned().collect(),
        }
    }

    /// Everything but the clusters and endpoints of the upstreams; and each upstream that is too costly, with the cause.
    #[must_use]
    pub fn resources(&self, inputs: &Inputs<'_>) -> (Vec<Resource>, Vec<(ServiceKey, String)>) {
        let bytes = match &self.settings {
            Settings::Gateway(_) => gateway::route_bytes(inputs),
            Settings::Sidecar(settings) => sidecar::route_bytes(settings, inputs),
        };
        let upstreams = UpstreamRoutes::new(inputs, bytes);
        let mut resources = match &self.settings {
            Settings::Gateway(settings) => gateway::resources(settings, inputs, &upstreams),
            Settings::Sidecar(settings) => sidecar::resources(settings, inputs, &upstreams),
        };
        resources.extend(self.identity.iter().flat_map(tls::identity));
        let omitted = upstreams.too_costly.into_iter();
        (
            resources,
            omitted.map(|service| (service, too_costly())).collect(),
        )
    }
}
