//! Service names on the wire.

use quorate_proto::v1::TrafficName;
use quorate_types::ServiceKey;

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

/// Sorts as a [`ServiceKey`] does, with absent names first.
pub(crate) fn order(name: Option<&TrafficName>) -> (&str, &str) {
    name.map_or(("", ""), |name| (&name.namespace, &name.name))
}
