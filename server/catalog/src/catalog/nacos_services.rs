//! The settings that Nacos's API stores for a service: `nacos-service/NAMESPACE SERVICE` holds them and their [`Owner`].

use quorate_proto::log::Amendment;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::{deleting, putting, read};
use crate::holder::Owner;
use crate::pool::Pool;

const SERVICES: &str = "nacos-service/";
const POOL: Pool = Pool {
    directory: SERVICES,
    max_count: 10_000,
    max_bytes: 16 << 20,
    holder: Owner::holder,
};

fn name(service: &ServiceKey) -> String {
    format!("{SERVICES}{} {}", service.namespace(), service.name())
}

fn key(name: &str) -> Option<ServiceKey> {
    let (namespace, name) = name.strip_prefix(SERVICES)?.split_once(' ')?;
    ServiceKey::new(namespace, name).ok()
}

/// The settings in JSON, which is field 1 of the document.
pub fn get(catalog: &Catalog, service: &ServiceKey) -> Option<String> {
    read(catalog, &name(service))
}

/// The services that have settings.
pub fn all(catalog: &Catalog) -> impl Iterator<Item = ServiceKey> {
    catalog.under(SERVICES).filter_map(|(name, _)| key(name))
}

pub fn have_changed(before: &Catalog, now: &Catalog) -> bool {
    now.changed_since(before)
        .iter()
        .any(|name| name.starts_with(SERVICES))
}

/// Stores or removes a service's settings.
///
/// # Errors
/// `ResourceExhausted`.
pub fn set(
    catalog: &Catalog,
    service: &ServiceKey,
    json: Option<String>,
    user: &str,
) -> Result<Amendment, Error> {
    let amendment = match json {
        Some(json) => putting(catalog, [Owner::named(user).document(name(service), &json)]),
        None => deleting(catalog, [name(service)]),
    };
    POOL.check(catalog, &amendment).map_err(|_| {
        let why = format!(
            "service settings limit reached ({} services or {} MiB); delete unused services through Nacos's API",
            POOL.max_count, POOL.max_bytes >> 20
        );
        Error::new(ErrorCode::ResourceExhausted, why)
    })?;
    Ok(amendment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_settings_are_read() {
        let (mut catalog, service) = (Catalog::default(), key("nacos-service/n s").unwrap());
        let amendment = set(&catalog, &service, Some("{}".to_owned()), "u").unwrap();
        assert_eq!(amendment.put[0].content, b"\x0a\x02{}\xc2\x3e\x01u");
        catalog.amend(amendment);
        assert_eq!(get(&catalog, &service).unwrap(), "{}");
    }
}
