//! What gateways and sidecars share: their role, the bootstrap that states it, TLS, and HTTP listeners.
//!
//! ```text
//! Role ── bootstrap ──> Envoy ── node metadata ──> Role::of ── resources ──> SDS, CDS, LDS, RDS
//! ```

pub mod bootstrap;
pub(crate) mod http;
mod metadata;
pub(crate) mod tls;

use quorate_policy::Policy;
use quorate_types::ServiceKey;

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
    /// Its files for mutual TLS between services.
    pub identity: Option<Identity>,
}

/// The settings of either role.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Settings {
    /// It serves a gateway document.
    Gateway(gateway::Settings),
    /// It runs beside one program.
    Sidecar(sidecar::Settings),
}

/// The absolute paths of PEM files on Envoy's machine. They may all be the same.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The certificate.
    pub certificate_file: String,
    /// Its key.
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

impl Inputs<'_> {
    /// A service's routes, or one that responds with 503.
    pub(crate) fn routes_of(&self, service: Option<&ServiceKey>) -> Vec<Route> {
        match service.and_then(self.routes) {
            Some(routes) => routes.to_vec(),
            None => vec![http::unavailable(
                "the proxy lacks the right to discover this service\n",
            )],
        }
    }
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

    /// Everything but the clusters and endpoints of the upstreams.
    #[must_use]
    pub fn resources(&self, inputs: &Inputs<'_>) -> Vec<Resource> {
        let mut resources = match &self.settings {
            Settings::Gateway(settings) => gateway::resources(settings, inputs),
            Settings::Sidecar(settings) => sidecar::resources(settings, inputs),
        };
        resources.extend(self.identity.iter().flat_map(tls::identity));
        resources
    }
}
