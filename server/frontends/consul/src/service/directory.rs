//! An index of the Consul registrations in the catalog, and of the changes that wait for a quorum on this member.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use quorate_mapping::consul::folded;
use quorate_proto::v1;
use quorate_server_catalog::{Catalog, catalog};
use quorate_server_service::Permitted;
use quorate_types::ServiceKey;
use rpds::{HashTrieMapSync, RedBlackTreeMapSync};

use super::Registration;
use super::nodes::Nodes;
use crate::record::Agent;

/// The ID of a service instance or of a check. Consul's requests name no service beside it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Name {
    pub(super) namespace: String,
    pub(super) id: String,
}

impl Name {
    pub(crate) fn new(namespace: &str, id: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            id: id.to_owned(),
        }
    }

    pub(super) fn of_node(namespace: &str, node: &str) -> Self {
        Self::new(namespace, &node.to_lowercase())
    }

    /// The same for all spellings of a service.
    pub(super) fn of_service(key: &ServiceKey) -> Self {
        Self::new(key.namespace(), &folded(key.name()))
    }
}

/// A service's registrations, by ID.
pub(super) type Registrations = Arc<RedBlackTreeMapSync<String, Arc<Registration>>>;

/// The registrations that use each service ID or check ID, by their instances' IDs.
/// Copies share their structure, because views keep earlier versions.
#[derive(Clone, Default)]
pub(super) struct Users(HashTrieMapSync<Name, BTreeMap<String, Arc<Registration>>>);

impl Users {
    pub(super) fn of(&self, name: &Name) -> impl Iterator<Item = &Arc<Registration>> + use<'_> {
        self.0.get(name).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Registration>> {
        self.0.values().flat_map(BTreeMap::values)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, name: Name, one: &Arc<Registration>) {
        let (id, one) = (one.instance.id.clone(), Arc::clone(one));
        match self.0.get_mut(&name) {
            Some(users) => drop(users.insert(id, one)),
            None => self.0.insert_mut(name, BTreeMap::from([(id, one)])),
        }
    }

    pub(super) fn remove(&mut self, name: &Name, one: &Registration) {
        if let Some(users) = self.0.get_mut(name) {
            users.remove(&one.instance.id);
            if users.is_empty() {
                self.0.remove_mut(name);
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Directory {
    /// The version that is indexed.
    pub(super) catalog: Catalog,
    pub(super) overrides: Arc<Vec<v1::Override>>,
    pub(super) by_service: BTreeMap<ServiceKey, Registrations>,
    /// The registrations, by instance ID.
    pub(super) by_id: HashMap<Name, Arc<Registration>>,
    /// The registrations by the ID that clients use, without the external ones, whose IDs belong to their node.
    pub(super) by_client_id: Users,
    pub(super) by_check: Users,
    pub(super) by_node: Users,
    /// The instances' IDs by the source of their agent.
    by_agent: HashMap<String, HashSet<Name>>,
    pub(super) nodes: Arc<Nodes>,
    pub(super) spellings: HashMap<Name, BTreeSet<ServiceKey>>,
    /// The changes that are not stored yet. The maps above include them.
    pub(super) held: HashMap<Name, Held>,
    /// The catalog's registrations that the changes in `held` hide.
    shadowed: HashMap<Name, Arc<Registration>>,
    /// The subjects of held changes that have lost their instance's ID. Their live instances have yet to be removed.
    pub(super) displaced: Vec<Arc<Registration>>,
}

pub(super) struct Held {
    pub user: Permitted,
    /// When the client made it, in Unix ms.
    pub at_ms: u64,
    /// Whether it changes only the maintenance mode of a stored registration.
    pub is_maintenance: bool,
    /// The registration that a deregistration removes. A journal file of format 1 lacks it.
    pub removed: Option<Arc<Registration>>,
    /// The name of its file in the journal.
    pub file: Name,
}

/// A change that was made without a quorum.
pub(super) struct HeldChange {
    pub(super) name: Name,
    /// `None` for a deregistration.
    pub(super) new: Option<Arc<Registration>>,
    pub(super) held: Held,
}

impl HeldChange {
    pub(super) fn subject(&self) -> Option<&Arc<Registration>> {
        self.new.as_ref().or(self.held.removed.as_ref())
    }
}

impl Held {
    /// Whether a stored registration is this change, or a later one. Logs the latter.
    fn yields_to(&self, stored: &Registration) -> bool {
        if stored.record.changed_at_ms > self.at_ms {
            let id = &stored.instance.id;
            tracing::info!(
                id,
                "a later registration replaces a Consul change that was made without a quorum"
            );
        }
        stored.record.changed_at_ms >= self.at_ms
    }
}

impl Directory {
    /// Takes in the changes up to a newer version. A removal leaves no time to compare with, so a held registration
    /// wins over it: a dead instance fails its check, but a live one never registers again.
    pub(super) fn follow(&mut self, now: Catalog) {
        if now.version() == self.catalog.version() {
            return;
        }
        let before = std::mem::replace(&mut self.catalog, now.clone());
        if catalog::slots_or_overrides_changed(&before, &now) {
            self.overrides = Arc::new(catalog::overrides(&now));
        }
        let mut added = Vec::new();
        // Removals go first, because an ID can move to another service.
        for [old, new] in catalog::changed_instances(&before, &now) {
            if let Some(old) = old.and_then(Registration::of) {
                let name = old.name();
                if self.held.contains_key(&name) {
                    self.shadowed.remove(&name);
                } else {
                    self.remove(&name);
                }
            }
            added.extend(new.and_then(Registration::of));
        }
        let mut affected = Vec::new();
        for new in added {
            if !self.held.is_empty() {
                let same_id = self.by_client_id.of(&new.client_name());
                for name in Vec::from_iter(same_id.map(|one| one.name()).chain([new.name()])) {
                    affected.extend(self.release(&name));
                }
            }
            self.insert(Arc::new(new));
        }
        for change in affected {
            self.hold(change);
        }
    }

    /// The time of the last known change of an ID; 0 if there is none.
    pub(super) fn changed_at_ms(&self, name: &Name) -> u64 {
        let held = self.held.get(name).map(|held| held.at_ms);
        let stored = || Some(self.by_id.get(name)?.record.changed_at_ms);
        held.or_else(stored).unwrap_or(0)
    }

    /// Applies a change to its own host's registration, unless the catalog has a later version of that.
    pub(super) fn hold(&mut self, change: HeldChange) {
        let place = self.place_of(&change);
        let is_displaced = place.as_ref() != Some(&change.name);
        if is_displaced {
            self.displaced.extend(change.subject().cloned());
        }
        let Some(name) = place else {
            let id = &change.name.id;
            tracing::info!(
                id,
                "dropping a Consul change that was made without a quorum; its instance is gone, and another host has the ID"
            );
            return;
        };
        let HeldChange { mut new, held, .. } = change;
        if let Some(one) = new.take_if(|_| is_displaced) {
            match Arc::unwrap_or_clone(one).renamed(&name.id).settled() {
                Ok(renamed) => new = Some(Arc::new(renamed)),
                Err(error) => {
                    tracing::warn!(id = name.id, %error, "undoing a Consul change that was made without a quorum");
                    return;
                }
            }
        }
        let stored = self.stored(&name);
        if stored.as_ref().is_some_and(|one| held.yields_to(one)) {
            return;
        }
        match new.map(Arc::unwrap_or_clone) {
            Some(new) => self.insert(Arc::new(new.replacing(stored.as_deref()))),
            None => self.remove(&name),
        }
        self.shadowed.extend(stored.map(|one| (name.clone(), one)));
        self.held.insert(name, held);
    }

    /// The registrations that an agent keeps.
    pub(super) fn kept_by(&self, agent: &Agent) -> Vec<Arc<Registration>> {
        let names = self.by_agent.get(&agent.source).into_iter().flatten();
        let all = names.filter_map(|name| self.by_id.get(name));
        all.filter(|found| agent.keeps(&found.record))
            .cloned()
            .collect()
    }

    pub(super) fn insert(&mut self, new: Arc<Registration>) {
        self.remove(&new.name());
        let of_service = self.by_service.entry(new.service.clone()).or_default();
        Arc::make_mut(of_service).insert_mut(new.instance.id.clone(), Arc::clone(&new));
        let spellings = self.spellings.entry(Name::of_service(&new.service));
        spellings.or_default().insert(new.service.clone());
        self.by_node.add(new.node_name(), &new);
        if new.is_node() {
            Arc::make_mut(&mut self.nodes).add(&new);
        }
        if new.record.external.is_none() {
            self.by_client_id.add(new.client_name(), &new);
        }
        for check in new.check_names() {
            self.by_check.add(check, &new);
        }
        if let Some(agent) = &new.record.agent {
            let names = self.by_agent.entry(agent.source.clone()).or_default();
            names.insert(new.name());
        }
        self.by_id.insert(new.name(), new);
    }

    pub(super) fn remove(&mut self, name: &Name) {
        self.held.remove(name);
        self.shadowed.remove(name);
        let Some(old) = self.by_id.remove(name) else {
            return;
        };
        self.by_node.remove(&old.node_name(), &old);
        if let Some(agent) = &old.record.agent
            && let Some(names) = self.by_agent.get_mut(&agent.source)
            && names.remove(name)
            && names.is_empty()
        {
            self.by_agent.remove(&agent.source);
        }
        if old.is_node() {
            Arc::make_mut(&mut self.nodes).remove(&old);
        }
        self.by_client_id.remove(&old.client_name(), &old);
        for check in old.check_names() {
            self.by_check.remove(&check, &old);
        }
        if let Some(of_service) = self.by_service.get_mut(&old.service) {
            Arc::make_mut(of_service).remove_mut(&name.id);
            if of_service.is_empty() {
                self.by_service.remove(&old.service);
                let folded = Name::of_service(&old.service);
                let spellings = self.spellings.entry(folded.clone()).or_default();
                spellings.remove(&old.service);
                if spellings.is_empty() {
                    self.spellings.remove(&folded);
                }
            }
        }
    }

    /// Undoes a held change, and returns it.
    pub(super) fn release(&mut self, name: &Name) -> Option<HeldChange> {
        let held = self.held.remove(name)?;
        let new = self.by_id.get(name).cloned();
        match self.shadowed.remove(name) {
            Some(stored) => self.insert(stored),
            None => self.remove(name),
        }
        let name = name.clone();
        Some(HeldChange { name, new, held })
    }

    /// The catalog's registration with this ID.
    pub(super) fn stored(&self, name: &Name) -> Option<Arc<Registration>> {
        let is_held = self.held.contains_key(name);
        let all = if is_held { &self.shadowed } else { &self.by_id };
        all.get(name).cloned()
    }
}
