//! Overrides in the catalog: `override/NUMBER` holds an `Override`.

use prost::Message;
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_proto::v1::r#override::Effect;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, origin};

use super::{all, audited, check_texts, decode, deleting, document, next_name, numbered};
use crate::holder::Holder;
use crate::pool::{Full, Pool};

pub(super) const OVERRIDES: &str = "override/";
/// The limits of its texts keep an override below 5 KiB.
const POOL: Pool = Pool {
    directory: OVERRIDES,
    max_count: 1_000,
    max_bytes: usize::MAX,
    holder: |_, content| {
        let one = v1::Override::decode(content).unwrap_or_default();
        Holder::signer(one.signature, &one.target.unwrap_or_default().namespace)
    },
};

/// Sets an override in the place of one of the same kind. Also returns the action, for the audit log.
pub(super) fn set(
    catalog: &Catalog,
    mut new: v1::Override,
    signature: &v1::Signature,
) -> Result<(Amendment, String), Error> {
    let target = new.target.get_or_insert_default().clone();
    check_override(&target, new.effect)?;
    new.signature = Some(signature.clone());
    let amendment = Amendment {
        version: catalog.version(),
        put: vec![document(next_name(catalog, OVERRIDES), &new)],
        delete: override_names(catalog, |old| is_same_kind(&old, &new)),
    };
    POOL.check(catalog, &amendment).map_err(limit_reached)?;
    let action = format!("{}: {}", effect_text(new.effect), target_text(&target));
    Ok((amendment, action))
}

/// Clears the overrides with exactly this target. Also returns the action, for the audit log.
pub(super) fn clear_all(
    catalog: &Catalog,
    target: &v1::OverrideTarget,
) -> Result<(Amendment, String), Error> {
    let names = override_names(catalog, |old| old.target.as_ref() == Some(target));
    let target = target_text(target);
    if names.is_empty() {
        let why =
            format!("no override has exactly this target: {target}; 'quorate override' lists them");
        return Err(Error::new(ErrorCode::NotFound, why));
    }
    let action = format!("clear overrides: {target}");
    Ok((deleting(catalog, names), action))
}

fn limit_reached(_: Full) -> Error {
    let why = format!(
        "override limit reached ({} overrides); remove some with 'quorate override clear'",
        POOL.max_count
    );
    Error::new(ErrorCode::ResourceExhausted, why)
}

/// The stored overrides, oldest first.
pub fn overrides(catalog: &Catalog) -> Vec<v1::Override> {
    all(catalog, OVERRIDES)
}

/// The overrides with their numbers, which order them; the oldest first.
pub fn numbered_overrides(catalog: &Catalog) -> Vec<(u64, v1::Override)> {
    numbered(catalog, OVERRIDES).collect()
}

/// The overrides that an amendment adds and removes.
pub fn changed_overrides(catalog: &Catalog, amendment: &Amendment) -> v1::RegistryPreview {
    let put = amendment
        .put
        .iter()
        .filter(|one| one.name.starts_with(OVERRIDES));
    let deleted = amendment
        .delete
        .iter()
        .filter(|name| name.starts_with(OVERRIDES));
    v1::RegistryPreview {
        add: put
            .filter_map(|one| decode(&one.name, &one.content))
            .collect(),
        remove: deleted
            .filter_map(|name| decode(name, catalog.get(name)?))
            .collect(),
    }
}

/// Clears the override with the target and the kind of effect of `like`, and leaves a record of it.
///
/// # Errors
/// `InvalidArgument`; `NotFound`.
pub fn clear_override(
    catalog: &Catalog,
    like: &v1::Override,
    signature: &v1::Signature,
) -> Result<Amendment, Error> {
    let target = target_text(&like.target.clone().unwrap_or_default());
    let found = overrides(catalog)
        .into_iter()
        .find(|old| is_same_kind(old, like));
    let old = found.ok_or_else(|| {
        let why = format!("no override has this effect and exactly this target: {target}; it may have been cleared already");
        Error::new(ErrorCode::NotFound, why)
    })?;
    let amendment = deleting(catalog, override_names(catalog, |one| one == old));
    let action = format!("clear {}: {target}", effect_text(old.effect));
    audited(catalog, amendment, action, signature)
}

/// Whether two overrides have the same target and kind of effect, so that one replaces the other.
fn is_same_kind(one: &v1::Override, other: &v1::Override) -> bool {
    let kind = |one: &v1::Override| one.effect.as_ref().map(std::mem::discriminant);
    one.target == other.target && kind(one) == kind(other)
}

fn override_names(catalog: &Catalog, wanted: impl Fn(v1::Override) -> bool) -> Vec<String> {
    let found = catalog
        .under(OVERRIDES)
        .filter(|(_, content)| v1::Override::decode(*content).is_ok_and(&wanted));
    found.map(|(name, _)| name.to_owned()).collect()
}

/// Formats an override's effect for display.
pub fn effect_text(effect: Option<Effect>) -> String {
    match effect {
        Some(Effect::OutOfService(_)) => "out of service".to_owned(),
        Some(Effect::Weight(weight)) => format!("weight {weight}"),
        Some(Effect::EvictionPercent(percent)) => format!("eviction budget {percent}%"),
        None => "unknown".to_owned(),
    }
}

/// Formats an override's target for display.
pub fn target_text(target: &v1::OverrideTarget) -> String {
    let given = parts(target)
        .into_iter()
        .filter(|(_, value)| !value.is_empty());
    let given = given.map(|(name, value)| format!("{name}={value}"));
    given
        .reduce(|all, one| format!("{all},{one}"))
        .unwrap_or_else(|| "all services".to_owned())
}

fn parts(target: &v1::OverrideTarget) -> [(&str, &String); 5] {
    [
        ("namespace", &target.namespace),
        ("service", &target.service),
        ("instance", &target.id),
        ("host", &target.host),
        ("zone", &target.zone),
    ]
}

fn check_override(target: &v1::OverrideTarget, effect: Option<Effect>) -> Result<(), Error> {
    check_texts(parts(target).map(|(_, text)| text))?;
    let names_instances = [&target.id, &target.host, &target.zone]
        .iter()
        .any(|text| !text.is_empty());
    let host = match origin::region_in_id(target.host.as_bytes()) {
        Some(_) => target.host.rsplit_once('@').map_or("", |(host, _)| host),
        None => &target.host,
    };
    let why = match effect {
        None | Some(Effect::OutOfService(false)) => "the override has no effect",
        Some(Effect::Weight(65_536..)) => "the weight must be at most 65535",
        Some(Effect::EvictionPercent(101..)) => "the eviction budget must be at most 100%",
        Some(Effect::EvictionPercent(_)) if names_instances => {
            "an eviction budget applies to whole services, not to an instance, host or zone"
        }
        Some(Effect::EvictionPercent(_)) => return Ok(()),
        _ if host.contains(':') && !host.ends_with(']') => {
            "give the host without a port, and an IPv6 address in brackets"
        }
        _ if !names_instances => "the override needs an instance, a host or a zone",
        _ => return Ok(()),
    };
    Err(Error::new(ErrorCode::InvalidArgument, why))
}
