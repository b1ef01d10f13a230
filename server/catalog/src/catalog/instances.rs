//! Persistent instances in the catalog: `instance/NAMESPACE SERVICE ID` holds a `PersistentInstance` and its [`Owner`].

use quorate_proto::log::{Amendment, Document};
use quorate_proto::{convert, v1};
use quorate_server_base::probe;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::{all, audited, decode, deleting, putting, read, unchanged};
use crate::holder::Owner;
use crate::pool::{Full, Pool};

pub(crate) const INSTANCES: &str = "instance/";
/// With its headroom, the overrides and the audit log, it fits in the 64 MiB that older command lines accept as a listing.
const MAX_BYTES: usize = 32 << 20;
/// How the actions in the audit log start.
pub(super) const ADD: &str = "add persistent instance ";
pub(super) const REMOVE: &str = "remove persistent instance ";

/// Removes one persistent instance and stores another. Also returns the action, for the audit log.
///
/// # Errors
/// `InvalidArgument`; `NotFound`; `ResourceExhausted`.
pub fn replace_instance(
    catalog: &Catalog,
    old: Option<v1::DeregisterRequest>,
    new: Option<v1::PersistentInstance>,
    owner: &Owner,
    max_count: usize,
) -> Result<(Amendment, String), Error> {
    let (mut amendment, mut actions) = (unchanged(catalog), Vec::new());
    if let Some(mut new) = new {
        let service = convert::service_key(new.service.as_ref())?;
        let instance = convert::instance(new.instance)?;
        new.instance = Some((&instance).into());
        new.probe.iter().try_for_each(probe::check)?;
        let name = instance_name(&service, &instance.id);
        amendment.put.push(owner.document(name, &new));
        actions.push(format!("{ADD}{} to {service}", instance.id));
    }
    if let Some(old) = old {
        let service = convert::service_key(old.service.as_ref())?;
        let name = instance_name(&service, &old.id);
        if catalog.get(&name).is_none() {
            let why = format!("service {service} has no persistent instance {:?}", old.id);
            return Err(Error::new(ErrorCode::NotFound, why));
        }
        if amendment.put.iter().all(|new| new.name != name) {
            amendment.delete.push(name);
            actions.push(format!("{REMOVE}{} from {service}", old.id));
        }
    }
    let checked = pool(max_count).check(catalog, &amendment);
    checked.map_err(|full| limit_reached(full, max_count))?;
    Ok((amendment, actions.join("; ")))
}

pub fn instance_owner(catalog: &Catalog, service: &ServiceKey, id: &str) -> Owner {
    Owner::of(catalog.get(&instance_name(service, id)).unwrap_or_default())
}

/// The documents of the instances that must go with their user or its right, each after that user's name; sorted.
pub fn orphaned_instances(catalog: &Catalog) -> Vec<(String, String)> {
    let orphans = catalog.under(INSTANCES).filter_map(|(name, _)| {
        let user = lapsed_user(catalog, name)?;
        Some((user, name.to_owned()))
    });
    let mut orphans = Vec::from_iter(orphans);
    orphans.sort_unstable();
    orphans
}

/// Removes those of one user's [`orphaned_instances`] that still are orphaned, with one audit record. Also returns its
/// action.
pub fn remove_orphans(
    catalog: &Catalog,
    orphans: &[(String, String)],
    signature: &v1::Signature,
) -> Result<Option<(Amendment, String)>, Error> {
    let orphans = orphans
        .iter()
        .filter(|(_, name)| lapsed_user(catalog, name).is_some());
    let orphans = Vec::from_iter(orphans);
    let Some((user, first)) = orphans.first() else {
        return Ok(None);
    };
    let [namespace, service, id] = parts(first);
    let more = match orphans.len() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let action = format!(
        "{REMOVE}{id} from {namespace}/{service}{more}: user {user} was deleted or has lost the register right"
    );
    let amendment = deleting(catalog, orphans.iter().map(|(_, name)| name.clone()));
    let amendment = audited(catalog, amendment, action.clone(), signature)?;
    Ok(Some((amendment, action)))
}

/// The documents of the instances from before a promotion that can be bound to a user of this cluster.
pub fn adoptable_instances(catalog: &Catalog) -> Vec<String> {
    let names = catalog.under(INSTANCES).map(|(name, _)| name);
    let names = names.filter(|name| adopted(catalog, name).is_some());
    names.map(str::to_owned).collect()
}

/// Binds those of the [`adoptable_instances`] that still are adoptable.
pub fn adopt_instances(catalog: &Catalog, names: &[String]) -> Option<Amendment> {
    let put = Vec::from_iter(names.iter().filter_map(|name| adopted(catalog, name)));
    (!put.is_empty()).then(|| putting(catalog, put))
}

fn adopted(catalog: &Catalog, name: &str) -> Option<Document> {
    let (content, [namespace, service, _]) = (catalog.get(name)?, parts(name));
    let owner = Owner::of(content).adopted(catalog, (namespace, service))?;
    let instance: v1::PersistentInstance = decode(name, content)?;
    Some(owner.document(name.to_owned(), &instance))
}

/// The user of an instance that must go.
fn lapsed_user(catalog: &Catalog, name: &str) -> Option<String> {
    let (owner, [namespace, service, _]) = (Owner::of(catalog.get(name)?), parts(name));
    owner
        .has_lapsed(catalog, (namespace, service))
        .then_some(owner.user)
}

/// The namespace, the service and the id in a document's name.
fn parts(name: &str) -> [&str; 3] {
    let mut parts = name[INSTANCES.len()..].splitn(3, ' ');
    [(); 3].map(|()| parts.next().unwrap_or_default())
}

fn pool(max_count: usize) -> Pool {
    Pool {
        directory: INSTANCES,
        max_count,
        max_bytes: MAX_BYTES,
        holder: Owner::holder,
    }
}

fn limit_reached(full: Full, max_count: usize) -> Error {
    let why = match full {
        Full::Count => format!(
            "persistent instance limit reached ({max_count}); remove some with 'quorate persistent remove', or raise \
             the server's --max-persistent-instances"
        ),
        Full::Bytes => format!(
            "persistent instance limit reached ({} MiB); remove some with 'quorate persistent remove'",
            MAX_BYTES >> 20
        ),
    };
    Error::new(ErrorCode::ResourceExhausted, why)
}

pub fn persistent_instances(catalog: &Catalog) -> Vec<v1::PersistentInstance> {
    all(catalog, INSTANCES)
}

pub fn persistent_instance(
    catalog: &Catalog,
    service: &ServiceKey,
    id: &str,
) -> Option<v1::PersistentInstance> {
    read(catalog, &instance_name(service, id))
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
    names.map(move |name| [before, now].map(|catalog| read(catalog, name)))
}

fn instance_name(service: &ServiceKey, id: &str) -> String {
    format!("{INSTANCES}{} {} {id}", service.namespace(), service.name())
}
