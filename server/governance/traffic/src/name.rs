//! Service names on the wire.

use quorate_proto::v1::{AdmissionTraffic, TrafficName};
use quorate_types::{DEFAULT_NAMESPACE, ServiceKey};

/// A name's key; `None` if it is absent or invalid.
#[must_use]
pub fn service_key(name: Option<&TrafficName>) -> Option<ServiceKey> {
    name.and_then(|name| ServiceKey::new(&name.namespace, &name.name).ok())
}

/// A key's name.
#[must_use]
pub fn traffic_name(key: &ServiceKey) -> TrafficName {
    TrafficName {
        namespace: key.namespace().to_owned(),
        name: key.name().to_owned(),
    }
}

/// The caller of refused calls; `None` if what `admit` received is not a service's name.
#[must_use]
pub fn refused_caller(refusals: &AdmissionTraffic) -> Option<TrafficName> {
    let key = quorate_policy::parse_service(&refusals.caller, DEFAULT_NAMESPACE);
    key.ok().as_ref().map(traffic_name)
}

/// Sorts as a [`ServiceKey`] does, with absent names first.
pub(crate) fn order(name: Option<&TrafficName>) -> (&str, &str) {
    name.map_or(("", ""), |name| (&name.namespace, &name.name))
}

/// Whether each word of a search occurs in a name, in any case.
#[must_use]
pub fn name_matches(name: &str, search: &str) -> bool {
    let mut words = search.split_whitespace();
    words.all(|word| {
        let mut parts = name.as_bytes().windows(word.len());
        parts.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
    })
}
