//! What the registry keeps in the store's catalog, under which names, and what an operator's decision does to it.

use prost::Message;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::decision::What;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::{convert, v1};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::probe;

const SLOTS: &str = "cluster/slots";
const OVERRIDES: &str = "override/";
const INSTANCES: &str = "instance/";
const AUDIT: &str = "audit/";

const MOST_OVERRIDES: usize = 1_000;
const MOST_INSTANCES: usize = 10_000;
/// Of either kind, all together.
const MOST_BYTES: usize = 16 << 20;
/// The oldest go.
const AUDIT_RECORDS: usize = 1_000;
/// Of any text in a target or a signature, in bytes.
const LONGEST_TEXT: usize = 512;

/// The slot table, once there is one.
pub(crate) fn slot_table(catalog: &Catalog) -> Option<v1::SlotTable> {
    all(catalog, SLOTS).pop()
}

/// The oldest first.
pub(crate) fn overrides(catalog: &Catalog) -> Vec<v1::Override> {
    all(catalog, OVERRIDES)
}

pub(crate) fn persistent_instances(catalog: &Catalog) -> Vec<v1::PersistentInstance> {
    all(catalog, INSTANCES)
}

/// The oldest first.
pub(crate) fn audit(catalog: &Catalog) -> Vec<v1::AuditRecord> {
    all(catalog, AUDIT)
}

/// What makes this the slot table.
pub(crate) fn set_slot_table(catalog: &Catalog, table: &v1::SlotTable) -> Amendment {
    Amendment {
        version: catalog.version(),
        put: vec![document(SLOTS.to_owned(), table)],
        delete: Vec::new(),
    }
}

/// What carries a decision out, and leaves a record of it.
///
/// # Errors
/// `InvalidArgument`; `NotFound` if there is nothing to take back; `ResourceExhausted`.
pub(crate) fn decide(
    catalog: &Catalog,
    what: What,
    signature: &v1::Signature,
) -> Result<Amendment, Error> {
    let (mut put, mut delete) = (Vec::new(), Vec::new());
    let named = |wanted: &dyn Fn(v1::Override) -> bool| -> Vec<String> {
        let found = catalog
            .under(OVERRIDES)
            .filter(|(_, content)| v1::Override::decode(*content).is_ok_and(wanted));
        found.map(|(name, _)| name.to_owned()).collect()
    };
    let action = match what {
        What::SetOverride(mut new) => {
            let target = new.target.get_or_insert_default().clone();
            check_override(&target, new.effect)?;
            let kind = |one: &v1::Override| one.effect.as_ref().map(std::mem::discriminant);
            delete = named(&|old| old.target == new.target && kind(&old) == kind(&new));
            if delete.is_empty() {
                check_room(
                    catalog,
                    OVERRIDES,
                    MOST_OVERRIDES,
                    "override",
                    "override clear",
                )?;
            }
            new.signature = Some(signature.clone());
            put.push(document(next_name(catalog, OVERRIDES), &new));
            format!("{}: {}", effect_text(new.effect), target_text(&target))
        }
        What::ClearOverrides(target) => {
            delete = named(&|old| old.target.as_ref() == Some(&target));
            let target = target_text(&target);
            if delete.is_empty() {
                return Err(Error::new(
                    ErrorCode::NotFound,
                    format!(
                        "no override has exactly the target {target}; 'quorate override' lists them"
                    ),
                ));
            }
            format!("clear overrides: {target}")
        }
        What::PutInstance(mut new) => {
            let service = convert::service_key(new.service.as_ref())?;
            let instance = convert::instance(new.instance)?;
            new.instance = Some((&instance).into());
            new.probe.iter().try_for_each(probe::check)?;
            let name = instance_name(&service, &instance.id);
            if catalog
                .get(&name)
                .is_none_or(|old| old.len() < new.encoded_len())
            {
                check_room(
                    catalog,
                    INSTANCES,
                    MOST_INSTANCES,
                    "persistent instance",
                    "persistent remove",
                )?;
            }
            put.push(document(name, &new));
            format!("add persistent instance {} to {service}", instance.id)
        }
        What::DeleteInstance(old) => {
            let service = convert::service_key(old.service.as_ref())?;
            let name = instance_name(&service, &old.id);
            if catalog.get(&name).is_none() {
                return Err(Error::new(
                    ErrorCode::NotFound,
                    format!("service {service} has no persistent instance {:?}", old.id),
                ));
            }
            delete.push(name);
            format!("remove persistent instance {} from {service}", old.id)
        }
    };
    audited(
        catalog,
        Amendment {
            version: catalog.version(),
            put,
            delete,
        },
        action,
        signature,
    )
}

/// The same amendment, with a record of it: there is never one without the other.
///
/// # Errors
/// `InvalidArgument` for a signature that can't be shown.
pub(crate) fn audited(
    catalog: &Catalog,
    mut amendment: Amendment,
    action: String,
    signature: &v1::Signature,
) -> Result<Amendment, Error> {
    check_texts([&signature.by, &signature.why])?;
    let record = v1::AuditRecord {
        signature: Some(signature.clone()),
        action,
    };
    amendment
        .put
        .push(document(next_name(catalog, AUDIT), &record));
    let too_many = (catalog.under(AUDIT).count() + 1).saturating_sub(AUDIT_RECORDS);
    amendment.delete.extend(
        catalog
            .under(AUDIT)
            .take(too_many)
            .map(|(name, _)| name.to_owned()),
    );
    Ok(amendment)
}

/// For people.
pub(crate) fn effect_text(effect: Option<Effect>) -> String {
    match effect {
        Some(Effect::OutOfService(_)) => "out of service".to_owned(),
        Some(Effect::Weight(weight)) => format!("weight {weight}"),
        Some(Effect::EvictionPercent(percent)) => format!("eviction budget {percent}%"),
        None => "unknown".to_owned(),
    }
}

/// For people.
pub(crate) fn target_text(target: &v1::OverrideTarget) -> String {
    let given = parts(target)
        .into_iter()
        .filter(|(_, value)| !value.is_empty());
    let given = given.map(|(name, value)| format!("{name}={value}"));
    given
        .reduce(|all, one| format!("{all},{one}"))
        .unwrap_or_else(|| "all services".to_owned())
}

fn parts(target: &v1::OverrideTarget) -> [(&str, &String); 5] {
    let v1::OverrideTarget {
        namespace,
        service,
        id,
        host,
        zone,
    } = target;
    [
        ("namespace", namespace),
        ("service", service),
        ("instance", id),
        ("host", host),
        ("zone", zone),
    ]
}

fn check_override(target: &v1::OverrideTarget, effect: Option<Effect>) -> Result<(), Error> {
    check_texts(parts(target).map(|(_, text)| text))?;
    let names_instances = [&target.id, &target.host, &target.zone]
        .iter()
        .any(|text| !text.is_empty());
    let why = match effect {
        None | Some(Effect::OutOfService(false)) => "the override has no effect",
        Some(Effect::Weight(65_536..)) => "the weight must be at most 65535",
        Some(Effect::EvictionPercent(101..)) => "the eviction budget must be at most 100%",
        Some(Effect::EvictionPercent(_)) if names_instances => {
            "an eviction budget applies to whole services, not to an instance, host or zone"
        }
        Some(Effect::EvictionPercent(_)) => return Ok(()),
        _ if target.host.contains(':') && !target.host.ends_with(']') => {
            "give the host without a port, and an IPv6 address in brackets"
        }
        _ if !names_instances => "the override needs an instance, a host or a zone",
        _ => return Ok(()),
    };
    Err(Error::new(ErrorCode::InvalidArgument, why))
}

fn check_texts<const N: usize>(texts: [&String; N]) -> Result<(), Error> {
    if texts
        .iter()
        .any(|text| text.len() > LONGEST_TEXT || text.contains(char::is_control))
    {
        let why = format!(
            "names and reasons must be at most {LONGEST_TEXT} bytes long, without control characters"
        );
        return Err(Error::new(ErrorCode::InvalidArgument, why));
    }
    Ok(())
}

fn check_room(
    catalog: &Catalog,
    prefix: &str,
    most: usize,
    kind: &str,
    command: &str,
) -> Result<(), Error> {
    let sizes = || catalog.under(prefix).map(|(_, content)| content.len());
    if sizes().count() >= most || sizes().sum::<usize>() >= MOST_BYTES {
        let why = format!(
            "{kind} limit reached ({most} {kind}s or {} MiB); remove some with 'quorate {command}'",
            MOST_BYTES >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    Ok(())
}

fn instance_name(service: &ServiceKey, id: &str) -> String {
    format!("{INSTANCES}{} {} {id}", service.namespace(), service.name())
}

/// A name behind all others of its kind.
fn next_name(catalog: &Catalog, prefix: &str) -> String {
    let last = catalog
        .under(prefix)
        .last()
        .and_then(|(name, _)| name[prefix.len()..].parse().ok());
    format!("{prefix}{:020}", last.unwrap_or(0u64) + 1)
}

fn document(name: String, content: &impl Message) -> Document {
    Document {
        name,
        content: content.encode_to_vec(),
    }
}

fn all<T: Message + Default>(catalog: &Catalog, prefix: &str) -> Vec<T> {
    let read = |(name, content)| {
        T::decode(content)
            .inspect_err(|error| tracing::error!(name, %error, "cannot decode a catalog entry"))
            .ok()
    };
    catalog.under(prefix).filter_map(read).collect()
}
