//! What the registry keeps in the store's catalog, under which names, and what an operator's decision does to it.

use prost::Message;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::decision::What;
use quorate_proto::v1::r#override::Effect;
use quorate_proto::{convert, v1};
use quorate_server_base::probe;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

const SLOTS: &str = "cluster/slots";
const OVERRIDES: &str = "override/";
const INSTANCES: &str = "instance/";
const AUDIT: &str = "audit/";

const MOST_OVERRIDES: usize = 1_000;
/// Both sizes together must fit in the 64 MiB that the command line accepts as a listing.
const MAX_OVERRIDE_BYTES: usize = 16 << 20;
const MAX_INSTANCE_BYTES: usize = 32 << 20;
/// The oldest go.
pub const AUDIT_RECORDS: usize = 1_000;
/// How much of a full audit log each [`Share`] may take from other changes.
const SHARE_AUDIT_RECORDS: usize = 250;
/// The author of the changes of `quorate sync`.
pub const SYNC_AUTHOR: &str = "quorate sync";
/// How the actions of changes of persistent instances start.
const INSTANCE_ACTIONS: [&str; 2] = ["add persistent instance ", "remove persistent instance "];
/// How the actions of changes of keys start. They need lower rights than other changes.
const KEY_ACTIONS: [&str; 3] = ["put key ", "delete key", "revoke lease "];
/// Of any text in a target or a signature, in bytes.
const LONGEST_TEXT: usize = 512;

/// The slot table, once there is one.
pub fn slot_table(catalog: &Catalog) -> Option<v1::SlotTable> {
    decode(SLOTS, catalog.get(SLOTS)?)
}

/// The oldest first.
pub fn overrides(catalog: &Catalog) -> Vec<v1::Override> {
    all(catalog, OVERRIDES)
}

/// The overrides with their numbers, which order them; the oldest first.
pub fn numbered_overrides(catalog: &Catalog) -> Vec<(u64, v1::Override)> {
    let numbered = |(name, content): (&str, &[u8])| {
        Some((
            name[OVERRIDES.len()..].parse().ok()?,
            decode(name, content)?,
        ))
    };
    catalog.under(OVERRIDES).filter_map(numbered).collect()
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

pub fn persistent_instances(catalog: &Catalog) -> Vec<v1::PersistentInstance> {
    all(catalog, INSTANCES)
}

pub fn persistent_instance(
    catalog: &Catalog,
    service: &ServiceKey,
    id: &str,
) -> Option<v1::PersistentInstance> {
    let name = instance_name(service, id);
    decode(&name, catalog.get(&name)?)
}

/// The first `limit` of the `wanted` persistent instances of a namespace, or of one of its services.
pub fn find_persistent_instances(
    catalog: &Catalog,
    (namespace, service): (&str, Option<&str>),
    wanted: impl Fn(&v1::Instance) -> bool,
    limit: usize,
) -> Vec<v1::PersistentInstance> {
    let service = service.map_or_else(String::new, |name| format!("{name} "));
    let prefix = format!("{INSTANCES}{namespace} {service}");
    let all = catalog.under(&prefix);
    all.filter_map(|(name, content)| decode(name, content))
        .filter(|one: &v1::PersistentInstance| one.instance.as_ref().is_some_and(&wanted))
        .take(limit)
        .collect()
}

/// The earlier and the current definition of each persistent instance that changed between two versions.
pub fn changed_instances<'a>(
    before: &'a Catalog,
    now: &'a Catalog,
) -> impl Iterator<Item = [Option<v1::PersistentInstance>; 2]> {
    let names = now.changed_since(before).into_iter();
    let names = names.filter(|name| name.starts_with(INSTANCES));
    names.map(move |name| [before, now].map(|catalog| decode(name, catalog.get(name)?)))
}

/// Whether the slot table or an override changed between two versions.
pub fn slots_or_overrides_changed(before: &Catalog, now: &Catalog) -> bool {
    let mut names = now.changed_since(before).into_iter();
    names.any(|name| name == SLOTS || name.starts_with(OVERRIDES))
}

/// The oldest first.
pub fn audit(catalog: &Catalog) -> Vec<v1::AuditRecord> {
    all(catalog, AUDIT)
}

/// As [`audit`], with each record's number, which is never reused.
pub fn numbered_audit(catalog: &Catalog) -> impl Iterator<Item = (u64, v1::AuditRecord)> {
    let documents = catalog.under(AUDIT);
    documents.filter_map(|(name, content)| {
        Some((name[AUDIT.len()..].parse().ok()?, decode(name, content)?))
    })
}

/// An amendment that changes nothing yet.
pub fn unchanged(catalog: &Catalog) -> Amendment {
    Amendment {
        version: catalog.version(),
        ..Amendment::default()
    }
}

/// What makes this the slot table.
pub fn set_slot_table(catalog: &Catalog, table: &v1::SlotTable) -> Amendment {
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
pub fn decide(
    catalog: &Catalog,
    what: What,
    signature: &v1::Signature,
    max_instances: usize,
) -> Result<Amendment, Error> {
    let (mut put, mut delete) = (Vec::new(), Vec::new());
    let action = match what {
        What::SetOverride(mut new) => {
            let target = new.target.get_or_insert_default().clone();
            check_override(&target, new.effect)?;
            delete = override_names(catalog, |old| is_same_kind(&old, &new));
            if delete.is_empty() {
                check_override_room(catalog)?;
            }
            new.signature = Some(signature.clone());
            put.push(document(next_name(catalog, OVERRIDES), &new));
            format!("{}: {}", effect_text(new.effect), target_text(&target))
        }
        What::ClearOverrides(target) => {
            delete = override_names(catalog, |old| old.target.as_ref() == Some(&target));
            let target = target_text(&target);
            if delete.is_empty() {
                return Err(Error::new(
                    ErrorCode::NotFound,
                    format!(
                        "no override has exactly this target: {target}; 'quorate override' lists them"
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
            check_instance_room(catalog, &name, new.encoded_len(), max_instances)?;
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
    let amendment = Amendment {
        delete: override_names(catalog, |one| one == old),
        ..unchanged(catalog)
    };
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

/// Whether there is an override, a persistent instance or a policy.
pub fn has_registry_data(catalog: &Catalog) -> bool {
    catalog.usage(OVERRIDES).0 + catalog.usage(INSTANCES).0 > 0 || super::policies::has_any(catalog)
}

/// A mirror's changes of overrides and persistent instances. They keep their signatures, and their audit records stay
/// in the source.
///
/// # Errors
/// `InvalidArgument`; `ResourceExhausted`.
pub fn mirror(
    catalog: &Catalog,
    request: &v1::MirrorRegistryRequest,
    max_instances: usize,
) -> Result<Amendment, Error> {
    let name_of = |one: &v1::PersistentInstance| -> Result<String, Error> {
        let service = convert::service_key(one.service.as_ref())?;
        Ok(instance_name(
            &service,
            &convert::instance(one.instance.clone())?.id,
        ))
    };
    // A repeated request must not add an override twice.
    let is_replaced = |old: v1::Override| {
        request.remove_overrides.contains(&old) || request.add_overrides.contains(&old)
    };
    let overrides = catalog.under(OVERRIDES);
    let replaced =
        overrides.filter(|(_, content)| v1::Override::decode(*content).is_ok_and(is_replaced));
    let (mut put, mut delete): (_, Vec<_>) = (
        Vec::new(),
        replaced.map(|(name, _)| name.to_owned()).collect(),
    );
    if request.add_overrides.len() > delete.len() {
        check_override_room(catalog)?;
    }
    for (number, new) in (next_number(catalog, OVERRIDES)..).zip(&request.add_overrides) {
        check_override(&new.target.clone().unwrap_or_default(), new.effect)?;
        put.push(document(format!("{OVERRIDES}{number:020}"), new));
    }
    for old in &request.remove_instances {
        delete.push(name_of(old)?);
    }
    let mut room = max_instances.saturating_add(request.remove_instances.len());
    for new in &request.put_instances {
        let name = name_of(new)?;
        new.probe.iter().try_for_each(probe::check)?;
        check_instance_room(catalog, &name, new.encoded_len(), room)?;
        room -= usize::from(catalog.get(&name).is_none());
        put.push(document(name, new));
    }
    let version = catalog.version();
    Ok(Amendment {
        version,
        put,
        delete,
    })
}

/// Rejects an author or a reason that cannot be shown.
pub fn check_signature(signature: &v1::Signature) -> Result<(), Error> {
    check_texts([&signature.by, &signature.why])
}

/// The same amendment, with a record of it: there is never one without the other.
///
/// # Errors
/// `InvalidArgument` for a signature that can't be shown.
pub fn audited(
    catalog: &Catalog,
    mut amendment: Amendment,
    action: String,
    signature: &v1::Signature,
) -> Result<Amendment, Error> {
    check_signature(signature)?;
    let record = v1::AuditRecord {
        signature: Some(signature.clone()),
        action,
    };
    amendment
        .put
        .push(document(next_name(catalog, AUDIT), &record));
    amendment.delete.extend(evicted(catalog, &record));
    Ok(amendment)
}

/// The kinds of frequent changes. Each has a share of the audit log, so that it cannot displace all other records.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Share {
    Keys,
    Sync,
}

impl Share {
    fn of(record: &v1::AuditRecord) -> Option<Self> {
        let is_any = |starts: &[&str]| starts.iter().any(|start| record.action.starts_with(start));
        let author = record.signature.as_ref().map(|signature| &*signature.by);
        if is_any(&KEY_ACTIONS) {
            Some(Self::Keys)
        } else {
            (author == Some(SYNC_AUTHOR) && is_any(&INSTANCE_ACTIONS)).then_some(Self::Sync)
        }
    }
}

/// The records that make room for a new one: those of a kind that is beyond its share, and otherwise the oldest.
fn evicted(catalog: &Catalog, new: &v1::AuditRecord) -> Vec<String> {
    let too_many = (catalog.usage(AUDIT).0 + 1).saturating_sub(AUDIT_RECORDS);
    if too_many == 0 {
        return Vec::new();
    }
    let mut records: Vec<(&str, Option<Share>)> = catalog
        .under(AUDIT)
        .map(|(name, content)| (name, decode(name, content).as_ref().and_then(Share::of)))
        .collect();
    let exceeded = [Share::Sync, Share::Keys].into_iter().find(|&share| {
        let shares = records
            .iter()
            .map(|(_, share)| *share)
            .chain([Share::of(new)]);
        shares.filter(|&one| one == Some(share)).count() > SHARE_AUDIT_RECORDS
    });
    records.retain(|(_, share)| exceeded.is_none() || *share == exceeded);
    let oldest = records.into_iter().take(too_many);
    oldest.map(|(name, _)| name.to_owned()).collect()
}

/// For people.
pub fn effect_text(effect: Option<Effect>) -> String {
    match effect {
        Some(Effect::OutOfService(_)) => "out of service".to_owned(),
        Some(Effect::Weight(weight)) => format!("weight {weight}"),
        Some(Effect::EvictionPercent(percent)) => format!("eviction budget {percent}%"),
        None => "unknown".to_owned(),
    }
}

/// For people.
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

fn check_override_room(catalog: &Catalog) -> Result<(), Error> {
    let (count, bytes) = catalog.usage(OVERRIDES);
    if count >= MOST_OVERRIDES || bytes >= MAX_OVERRIDE_BYTES {
        let why = format!(
            "override limit reached ({MOST_OVERRIDES} overrides or {} MiB); remove some with 'quorate override clear'",
            MAX_OVERRIDE_BYTES >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    Ok(())
}

/// An update is not subject to the limit on the count.
fn check_instance_room(
    catalog: &Catalog,
    name: &str,
    size: usize,
    max: usize,
) -> Result<(), Error> {
    let (count, bytes) = catalog.usage(INSTANCES);
    let old = catalog.get(name);
    let why = if old.is_none() && count >= max {
        format!(
            "persistent instance limit reached ({max}); remove some with 'quorate persistent remove', or raise the \
             server's --max-persistent-instances"
        )
    } else if old.is_none_or(|old| old.len() < size) && bytes >= MAX_INSTANCE_BYTES {
        format!(
            "persistent instance limit reached ({} MiB); remove some with 'quorate persistent remove'",
            MAX_INSTANCE_BYTES >> 20
        )
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorCode::ResourceExhausted, why))
}

fn instance_name(service: &ServiceKey, id: &str) -> String {
    format!("{INSTANCES}{} {} {id}", service.namespace(), service.name())
}

/// A name behind all others of its kind.
fn next_name(catalog: &Catalog, prefix: &str) -> String {
    format!("{prefix}{:020}", next_number(catalog, prefix))
}

fn next_number(catalog: &Catalog, prefix: &str) -> u64 {
    let last = catalog
        .last_in(prefix)
        .and_then(|name| name[prefix.len()..].parse().ok());
    last.unwrap_or(0u64) + 1
}

pub fn document(name: String, content: &impl Message) -> Document {
    Document {
        name,
        content: content.encode_to_vec(),
    }
}

pub fn all<T: Message + Default>(catalog: &Catalog, prefix: &str) -> Vec<T> {
    let documents = catalog.under(prefix);
    documents
        .filter_map(|(name, content)| decode(name, content))
        .collect()
}

pub fn decode<T: Message + Default>(name: &str, content: &[u8]) -> Option<T> {
    T::decode(content)
        .inspect_err(|error| tracing::error!(name, %error, "cannot decode a catalog entry"))
        .ok()
}
