//! An index of the Consul registrations in the catalog, and of the changes that wait for a quorum on this member.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_proto::v1;
use quorate_store::Catalog;
use quorate_types::ServiceKey;

use super::Registration;
use crate::member::catalog;
use crate::service::User;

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
}

/// A service's registrations, by ID.
pub(super) type Registrations = Arc<BTreeMap<String, Arc<Registration>>>;

#[derive(Default)]
pub(super) struct Directory {
    /// The version that is indexed.
    pub(super) catalog: Catalog,
    pub(super) overrides: Arc<Vec<v1::Override>>,
    pub(super) by_service: BTreeMap<ServiceKey, Registrations>,
    pub(super) by_id: HashMap<Name, Arc<Registration>>,
    pub(super) by_check: HashMap<Name, Arc<Registration>>,
    /// The changes that are not stored yet. The maps above include them.
    pub(super) held: HashMap<Name, Held>,
}

pub(super) struct Held {
    pub(super) user: User,
    /// What the catalog still has under this ID.
    stored: Option<Arc<Registration>>,
    basis: Basis,
}

/// A change that was made without a quorum.
pub(super) struct HeldChange {
    pub(super) name: Name,
    /// `None` for a deregistration.
    pub(super) new: Option<Arc<Registration>>,
    pub(super) user: User,
    pub(super) basis: Basis,
}

/// The stored state that a held change was made on.
#[derive(Clone, Copy)]
pub(super) struct Basis {
    pub(super) catalog_version: u64,
    /// Of the registration that the ID had.
    pub(super) revision: Option<u64>,
}

impl Basis {
    /// Whether a registration in this version of the catalog came later. After a crash the catalog can be older than
    /// the basis, until a leader confirms the end of the log.
    fn precedes(self, catalog_version: u64, stored: &Registration) -> bool {
        catalog_version > self.catalog_version && Some(stored.instance.revision) != self.revision
    }
}

impl Directory {
    /// Takes in the changes up to a newer version. Their order with a held change of the same ID is unknown, so a
    /// registration wins over a removal: a dead instance fails its check, but a live one never registers again.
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
                match self.held.get_mut(&name) {
                    Some(held) => held.stored = None,
                    None => self.remove(&name),
                }
            }
            added.extend(new.and_then(Registration::of));
        }
        for new in added.into_iter().map(Arc::new) {
            match self.held.get_mut(&new.name()) {
                Some(held) if !held.basis.precedes(now.version(), &new) => held.stored = Some(new),
                _ => self.insert(new),
            }
        }
    }

    /// The basis of a change of this ID that is made now.
    pub(super) fn basis(&self, name: &Name) -> Basis {
        let catalog_version = self.catalog.version();
        let earlier = self.held.get(name).map(|held| held.basis);
        let earlier = earlier.filter(|basis| basis.catalog_version > catalog_version);
        earlier.unwrap_or_else(|| Basis {
            catalog_version,
            revision: self.stored(name).map(|one| one.instance.revision),
        })
    }

    /// Applies a change, unless the catalog has a later registration of its ID.
    pub(super) fn hold(&mut self, change: HeldChange) {
        let HeldChange {
            name,
            new,
            user,
            basis,
        } = change;
        let stored = self.stored(&name);
        if (stored.as_ref()).is_some_and(|one| basis.precedes(self.catalog.version(), one)) {
            return;
        }
        match new.map(Arc::unwrap_or_clone) {
            Some(new) => self.insert(Arc::new(new.replacing(stored.as_deref()))),
            None => self.remove(&name),
        }
        let held = Held {
            user,
            stored,
            basis,
        };
        self.held.insert(name, held);
    }

    fn insert(&mut self, new: Arc<Registration>) {
        self.remove(&new.name());
        let of_service = self.by_service.entry(new.service.clone()).or_default();
        Arc::make_mut(of_service).insert(new.instance.id.clone(), Arc::clone(&new));
        if let Some(check) = new.check_name() {
            self.by_check.insert(check, Arc::clone(&new));
        }
        self.by_id.insert(new.name(), new);
    }

    fn remove(&mut self, name: &Name) {
        self.held.remove(name);
        let Some(old) = self.by_id.remove(name) else {
            return;
        };
        let is_own = |check: &Name| self.by_check.get(check) == Some(&old);
        if let Some(check) = old.check_name().filter(is_own) {
            self.by_check.remove(&check);
        }
        if let Some(of_service) = self.by_service.get_mut(&old.service) {
            Arc::make_mut(of_service).remove(&name.id);
            if of_service.is_empty() {
                self.by_service.remove(&old.service);
            }
        }
    }

    /// Undoes a held change.
    pub(super) fn release(&mut self, name: &Name) {
        match self.held.get(name).map(|held| held.stored.clone()) {
            Some(Some(stored)) => self.insert(stored),
            Some(None) => self.remove(name),
            None => {}
        }
    }

    /// The catalog's registration with this ID.
    pub(super) fn stored(&self, name: &Name) -> Option<Arc<Registration>> {
        match self.held.get(name) {
            Some(held) => held.stored.clone(),
            None => self.by_id.get(name).cloned(),
        }
    }
}
