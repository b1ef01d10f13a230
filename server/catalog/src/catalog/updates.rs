//! Nacos's updates of instances: `instance-update/NAMESPACE SERVICE ADDRESS ZONE` holds an `AddressUpdate`.

use prost::Message as _;
use quorate_proto::log::Amendment;
use quorate_proto::v1::AddressUpdate;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

use super::{document, putting, read};
use crate::holder::{Holder, namespace_in};
use crate::pool::Pool;

pub(crate) const UPDATES: &str = "instance-update/";
/// How the actions in the audit log start.
pub const ACTION: &str = "update instance ";
const POOL: Pool = Pool {
    directory: UPDATES,
    max_count: 20_000,
    max_bytes: 16 << 20,
    holder: |name, content| {
        let one = AddressUpdate::decode(content).unwrap_or_default();
        Holder::signer(one.signature, namespace_in(name))
    },
};

pub fn name(update: &AddressUpdate) -> String {
    let service = update.service.clone().unwrap_or_default();
    format!(
        "{UPDATES}{} {} {} {}",
        service.namespace, service.name, update.address, update.zone
    )
}

/// The old and the new state of each update that differs between two versions. Without `before`, all are new.
pub fn changes(before: Option<&Catalog>, now: &Catalog) -> Vec<[Option<AddressUpdate>; 2]> {
    let Some(before) = before else {
        let all = super::all::<AddressUpdate>(now, UPDATES).into_iter();
        return all.map(|one| [None, Some(one)]).collect();
    };
    let names = now.changed_since(before).into_iter();
    names
        .filter(|name| name.starts_with(UPDATES))
        .map(|name| [before, now].map(|catalog| read(catalog, name)))
        .collect()
}

/// The stored update with the service, address and zone of `like`.
pub fn get(catalog: &Catalog, like: &AddressUpdate) -> Option<AddressUpdate> {
    read(catalog, &name(like))
}

/// # Errors
/// `ResourceExhausted`.
pub fn put(catalog: &Catalog, updates: &[AddressUpdate]) -> Result<Amendment, Error> {
    let amendment = putting(catalog, updates.iter().map(|one| document(name(one), one)));
    POOL.check(catalog, &amendment).map_err(|_| {
        let why = format!(
            "instance update limit reached ({} updates or {} MiB); register the instance with these values instead",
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
    fn a_stored_update_is_read() {
        let stored = b"\x0a\x06\x0a\x01n\x12\x01s\x12\x03h:1\x1a\x01z\x20\x00\x28\x07\x32\x012\x3a\x08\x0a\x06\x0a\x01k\x12\x01v\x42\x02\x18\x09";
        let one = AddressUpdate::decode(&stored[..]).unwrap();
        assert_eq!(name(&one), "instance-update/n s h:1 z");
        assert_eq!(
            (one.enabled, one.weight, one.version()),
            (Some(false), Some(7), "2")
        );
        assert_eq!(one.metadata.unwrap().entries["k"], "v");
        assert_eq!(one.signature.unwrap().at_ms, 9);
    }
}
