//! The program's name, zone and host, as traffic policies, the call graph and operators see them.

use std::sync::Arc;

use quorate_policy::{parse_service, qualified_name};
use quorate_proto::v1;
use quorate_types::{DEFAULT_NAMESPACE, Error, Instance, ServiceKey, input};

use crate::{Builder, Client};

/// Each part is set at most once: by an option, or else by the first registration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Identity {
    /// `namespace/name`.
    pub(crate) caller: Option<Arc<str>>,
    pub(crate) zone: Option<Arc<str>>,
}

impl Identity {
    /// Checks the options `caller` and `zone`, and falls back on their environment variables.
    pub(crate) fn resolve(
        &self,
        namespace: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, Error> {
        let read = |option: &Option<Arc<str>>, names: [&'static str; 2]| match option {
            Some(text) => Some((names[0], input::trim(text).to_owned())),
            None => Some((names[1], variable(names[1])?)),
        };
        let mut identity = Self::default();
        if let Some((name, text)) = read(&self.caller, ["caller", "QUORATE_CALLER"]) {
            let service = input::named(name, &text, |text| parse_service(text, namespace))?;
            identity.caller = Some(qualified_name(&service).into());
        }
        if let Some((name, text)) = read(&self.zone, ["zone", "QUORATE_ZONE"]) {
            // A zone is valid if an instance can have it.
            let mut instance = Instance::new("host:1");
            instance.zone.clone_from(&text);
            input::named(name, &text, |_| instance.validate())?;
            identity.zone = non_empty(&text);
        }
        Ok(identity)
    }

    /// This identity, with its unset parts taken from a registration.
    pub(crate) fn or_of(&self, service: &ServiceKey, instance: &Instance) -> Self {
        let caller = self.caller.clone();
        Self {
            caller: caller.or_else(|| Some(qualified_name(service).into())),
            zone: self.zone.clone().or_else(|| non_empty(&instance.zone)),
        }
    }

    pub(crate) fn to_wire(&self) -> v1::SessionIdentity {
        let caller = self.caller.as_deref();
        let caller = caller.and_then(|name| parse_service(name, DEFAULT_NAMESPACE).ok());
        v1::SessionIdentity {
            caller: caller.as_ref().map(Into::into),
            zone: self.zone.as_deref().unwrap_or_default().to_owned(),
        }
    }
}

pub(crate) fn host_name() -> String {
    #[cfg(unix)]
    return rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    #[cfg(not(unix))]
    return std::env::var("COMPUTERNAME").unwrap_or_default();
}

fn non_empty(text: &str) -> Option<Arc<str>> {
    (!text.is_empty()).then(|| text.into())
}

impl Builder {
    /// The service on whose behalf this program calls others: `web` in the client's namespace, or `shop/web`. Routes
    /// and caller lists match it, and the call graph shows it. Default: `QUORATE_CALLER`, or else the service of the
    /// first [`register`](Client::register) call.
    pub fn caller(mut self, service: impl Into<String>) -> Self {
        self.options.identity.caller = Some(service.into().into());
        self
    }

    /// The zone in which this program runs, for policies that prefer local instances. Default: `QUORATE_ZONE`, or else
    /// the zone of the first [`register`](Client::register) call.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.options.identity.zone = Some(zone.into().into());
        self
    }
}

impl Client {
    /// This program's [name](Builder::caller) as `namespace/name`: the value of the header
    /// [`CALLER_HEADER`](crate::CALLER_HEADER).
    #[must_use]
    pub fn caller(&self) -> Option<Arc<str>> {
        self.inner.session.shared.identity.load().caller.clone()
    }

    /// This program's [zone](Builder::zone).
    #[must_use]
    pub fn zone(&self) -> Option<Arc<str>> {
        self.inner.session.shared.identity.load().zone.clone()
    }
}

/// The caller that a peer's certificate in DER identifies; see [`caller_of_certificate`](crate::caller_of_certificate).
/// Nothing here verifies the certificate: pass only one that the TLS handshake has verified.
#[must_use]
pub fn caller_of_certificate_der(certificate: &[u8]) -> Option<String> {
    let uris = quorate_tls::uri_names(certificate);
    quorate_policy::caller_of_certificate(uris.iter().map(String::as_str))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(caller: Option<&str>, zone: Option<&str>) -> Identity {
        Identity {
            caller: caller.map(Into::into),
            zone: zone.map(Into::into),
        }
    }

    #[test]
    fn options_win_over_variables_and_variables_over_a_registration() {
        let variable = |name: &str| Some(name.to_lowercase());
        let resolved = identity(Some(" web "), None).resolve("shop", variable);
        let resolved = resolved.unwrap();
        assert_eq!(resolved, identity(Some("shop/web"), Some("quorate_zone")));

        let service = ServiceKey::new("", "orders").unwrap();
        let mut instance = Instance::new("h:1");
        instance.zone = "eu-1".to_owned();
        assert_eq!(resolved.or_of(&service, &instance), resolved);
        assert_eq!(
            Identity::default().or_of(&service, &instance),
            identity(Some("default/orders"), Some("eu-1"))
        );
    }

    #[test]
    fn an_invalid_value_is_named_by_its_source() {
        let message = |identity: Identity, value: &str| {
            let error = identity.resolve("shop", |_| Some(value.to_owned()));
            error.unwrap_err().message().to_owned()
        };
        assert!(message(identity(Some("a b"), None), "a").contains("caller \"a b\""));
        assert!(message(identity(None, None), "a b").contains("QUORATE_CALLER"));
        assert!(message(identity(Some("a"), None), &"z".repeat(999)).contains("QUORATE_ZONE"));
    }

    #[test]
    fn a_certificate_names_its_service() {
        let mut parameters = rcgen::CertificateParams::default();
        let uri = "spiffe://quorate/ns/shop/service/web".try_into().unwrap();
        parameters.subject_alt_names.push(rcgen::SanType::URI(uri));
        let certificate = parameters.self_signed(&rcgen::KeyPair::generate().unwrap());
        let caller = caller_of_certificate_der(certificate.unwrap().der());
        assert_eq!(caller.as_deref(), Some("shop/web"));
        assert_eq!(caller_of_certificate_der(b"not a certificate"), None);
    }
}
