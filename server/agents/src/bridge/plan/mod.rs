//! Decides which copies one registry needs of the other's instances.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use quorate_types::{Instance, InstanceStatus, Ttl};
use xxhash_rust::xxh3::xxh3_64;

/// The metadata key of a hash of what was written. Registries return a copy changed in their own ways, so its other
/// fields cannot show whether it is up to date.
pub(super) const DIGEST: &str = "quorate.digest";
/// The metadata in which Quorate's front ends keep the state of a registration. Some changes with each heartbeat.
const NOT_COPIED: [&str; 5] = [
    "consul.checks",
    "consul.registration",
    "consul.replaces",
    "consul.status",
    "nacos.instance",
];

/// A service, and an instance's id.
pub(super) type Key = (String, String);

/// An instance, in Quorate's terms whichever registry has it.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) service: String,
    pub(super) instance: Instance,
}

/// The contents of a registry.
#[derive(Clone, Default)]
pub(super) struct Listing {
    pub(super) entries: Vec<Entry>,
    /// The services whose entries may be incomplete, each with the reason.
    pub(super) partial: BTreeMap<String, String>,
    /// The services that were read, also the empty ones.
    pub(super) services: BTreeSet<String>,
    /// Why the registry may have other services too.
    pub(super) gap: Option<String>,
}

/// The rules of the registry that takes the copies.
pub(super) trait Target {
    /// A copy with the service, the id and the status that this registry will list. `None` if it needs none.
    fn shape(&self, copy: Entry) -> Result<Option<Entry>, String>;

    /// The metadata keys of a copy that this registry has no room for. `listed` is that copy as it lists it.
    fn omitted<'a>(&self, _copy: &'a Instance, _listed: &Instance) -> Vec<&'a str> {
        Vec::new()
    }

    /// Whether a write replaces any instance at the same address.
    fn is_keyed_by_address(&self) -> bool {
        false
    }
}

pub(super) struct Put {
    pub(super) copy: Entry,
    pub(super) replaces: Option<Instance>,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) puts: Vec<Put>,
    pub(super) removals: Vec<Entry>,
    /// The listed copies that stay.
    pub(super) kept: Vec<Entry>,
    /// The keys of the copies whose originals are listed.
    pub(super) wanted: BTreeSet<Key>,
    /// The services that keep an instance which takes calls.
    pub(super) served: BTreeSet<String>,
    /// The instances that cannot be copied, each with the reason.
    pub(super) impossible: Vec<(Entry, String)>,
    /// The copies that lack metadata, each with its keys.
    pub(super) shortened: Vec<(Entry, String)>,
}

impl Entry {
    /// A program is known by this on both sides, where its ids may differ.
    pub(super) fn place(&self) -> (&str, &str) {
        (&self.service, &self.instance.address)
    }

    pub(super) fn key(&self) -> Key {
        (self.service.clone(), self.instance.id.clone())
    }

    pub(super) fn digest(&self) -> Option<&String> {
        self.instance.metadata.get(DIGEST)
    }

    fn is_up(&self) -> bool {
        self.instance.status == InstanceStatus::Up
    }
}

impl Listing {
    fn may_hide(&self, service: &str) -> bool {
        self.gap.is_some() && !self.services.contains(service)
    }

    /// The instances that programs have registered here.
    pub(super) fn originals(&self) -> impl Iterator<Item = &Entry> {
        let entries = self.entries.iter();
        entries.filter(|one| one.instance.origin().is_none())
    }

    pub(super) fn copies(&self, origin: &str) -> impl Iterator<Item = &Entry> {
        let entries = self.entries.iter();
        entries.filter(move |one| one.instance.origin() == Some(origin))
    }
}

pub(super) fn digest(bytes: &[u8]) -> String {
    format!("{:016x}", xxh3_64(bytes))
}

/// The changes in `target`. Without a `source`, only the copies whose programs have moved are removed.
pub(super) fn plan(
    origin: &str,
    ttl: Ttl,
    source: Option<&Listing>,
    target: &Listing,
    rules: &(impl Target + ?Sized),
) -> Plan {
    // Whether any instance at a place is anything but down.
    let mut registered = BTreeMap::<_, bool>::new();
    for one in target.originals() {
        *registered.entry(one.place()).or_default() |= one.instance.status != InstanceStatus::Down;
    }
    // The registered instance wins, unless it is the failed remainder of a program that is up on the other side.
    let is_superseded = |copy: &Entry| {
        let is_alive = registered.get(&copy.place());
        is_alive.is_some_and(|is_alive| *is_alive || !copy.is_up() || rules.is_keyed_by_address())
    };

    let mut originals = Vec::from_iter(source.into_iter().flat_map(Listing::originals));
    originals.sort_by_key(|one| (!one.is_up(), &one.service, &one.instance.id));
    let (mut plan, mut wanted, mut places) = (Plan::default(), BTreeMap::new(), BTreeSet::new());
    for original in originals {
        match copy_of(original, origin, ttl, rules) {
            Ok(Some(copy)) if !is_superseded(&copy) => {
                if !places.insert((copy.service.clone(), copy.instance.address.clone())) {
                    continue;
                }
                let address = copy.instance.address.clone();
                let first = &wanted.entry(copy.key()).or_insert(copy).instance.address;
                if *first != address {
                    let why =
                        format!("the copy of {first} has the same id; give one of them another");
                    plan.impossible.push((original.clone(), why));
                }
            }
            Ok(_) => {}
            Err(why) => plan.impossible.push((original.clone(), why)),
        }
    }

    plan.wanted = wanted.keys().cloned().collect();
    let staying = target.originals().chain(wanted.values());
    let staying = staying.filter(|one| one.is_up() && one.instance.weight > 0);
    plan.served = staying.map(|one| one.service.clone()).collect();

    // Eureka changes the case of names.
    let partial = source.iter().flat_map(|source| source.partial.keys());
    let partial = BTreeSet::from_iter(partial.map(|service| service.to_ascii_lowercase()));
    for listed in target.copies(origin) {
        let is_unknown = source.is_none_or(|source| source.may_hide(&listed.service))
            || partial.contains(&listed.service.to_ascii_lowercase());
        let copy = wanted.remove(&listed.key());
        if copy.is_none() && (!is_unknown || is_superseded(listed)) {
            plan.removals.push(listed.clone());
            continue;
        }
        plan.kept.push(listed.clone());
        let is_outdated = |copy: &Entry| {
            copy.digest() != listed.digest() || copy.instance.status != listed.instance.status
        };
        if let Some(copy) = copy.as_ref().filter(|copy| !is_outdated(copy)) {
            let keys = rules.omitted(&copy.instance, &listed.instance);
            plan.shortened
                .extend((!keys.is_empty()).then(|| (listed.clone(), keys.join(", "))));
        }
        plan.puts.extend(copy.filter(is_outdated).map(|copy| Put {
            copy,
            replaces: Some(listed.instance.clone()),
        }));
    }
    plan.puts.extend(wanted.into_values().map(|copy| Put {
        copy,
        replaces: None,
    }));
    if rules.is_keyed_by_address() {
        // They could replace a registration that the listing lacks.
        (plan.puts).retain(|put| !target.partial.contains_key(&put.copy.service));
        // After a change of zone, the write replaces the old copy, and a removal would take the new one.
        let written = BTreeSet::from_iter(plan.puts.iter().map(|put| put.copy.place()));
        (plan.removals).retain(|copy| !written.contains(&copy.place()));
    }
    plan
}

fn copy_of(
    original: &Entry,
    origin: &str,
    ttl: Ttl,
    rules: &(impl Target + ?Sized),
) -> Result<Option<Entry>, String> {
    let mut copy = original.clone();
    (copy.instance.metadata).retain(|key, _| !NOT_COPIED.contains(&&**key));
    (copy.instance.ttl, copy.instance.revision) = (ttl, 0);
    // The checks of the size must count the digest, which is known only after them.
    copy.instance
        .metadata
        .insert(DIGEST.to_owned(), digest(b""));
    let marked = copy.instance.into_copy(origin);
    copy.instance = marked.map_err(|error| error.message().to_owned())?;
    Ok(rules.shape(copy)?.map(|mut copy| {
        let digest = digest(&serde_json::to_vec(&copy.instance).unwrap_or_default());
        copy.instance.metadata.insert(DIGEST.to_owned(), digest);
        copy
    }))
}

/// Whether a registry seems to have lost its instances, as after a restart. It had `originals` of its own before, and
/// the copies `kept`.
pub(super) fn has_forgotten(listing: &Listing, originals: usize, kept: &[Entry]) -> bool {
    let places = BTreeSet::from_iter(listing.entries.iter().map(Entry::place));
    let is_gone = |copy: &Entry| {
        !places.contains(&copy.place()) && !listing.partial.contains_key(&copy.service)
    };
    originals > 2 * listing.originals().count() + 1
        || (!kept.is_empty() && kept.iter().all(is_gone))
}
