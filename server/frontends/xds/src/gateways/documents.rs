//! Gateway documents in the catalog: `gateway/NAMESPACE NAME` holds a `Gateway`.

use quorate_proto::log::Amendment;
use quorate_server_catalog::catalog::{decode, document};
use quorate_server_catalog::gateways::GATEWAYS;
use quorate_server_catalog::{Catalog, catalog};
use quorate_types::{Error, ErrorCode, ServiceKey};
use quorate_xds::gateway::Gateway;

fn name(key: &ServiceKey) -> String {
    format!("{GATEWAYS}{} {}", key.namespace(), key.name())
}

pub(crate) fn get(catalog: &Catalog, key: &ServiceKey) -> Option<Gateway> {
    let name = name(key);
    decode(&name, catalog.get(&name)?)
}

/// Reads a gateway with [`get`], and fails with `NotFound` if there is none.
pub(crate) fn require(catalog: &Catalog, key: &ServiceKey) -> Result<Gateway, Error> {
    get(catalog, key).ok_or_else(|| {
        let why =
            format!("there is no gateway {key}; 'quorate gateway list' shows those that exist");
        Error::new(ErrorCode::NotFound, why)
    })
}

pub(crate) fn all(catalog: &Catalog) -> Vec<Gateway> {
    catalog::all(catalog, GATEWAYS)
}

/// Whether a gateway differs between two versions.
pub(crate) fn changed(before: &Catalog, now: &Catalog) -> bool {
    let mut names = now.changed_since(before).into_iter();
    names.any(|name| name.starts_with(GATEWAYS))
}

/// Stores a gateway. `Permitted::amend` checks the limits, since it knows the user.
pub(crate) fn put(catalog: &Catalog, key: &ServiceKey, gateway: &Gateway) -> Amendment {
    Amendment {
        put: vec![document(name(key), gateway)],
        ..catalog::unchanged(catalog)
    }
}

pub(crate) fn delete(catalog: &Catalog, key: &ServiceKey) -> Amendment {
    Amendment {
        delete: vec![name(key)],
        ..catalog::unchanged(catalog)
    }
}
