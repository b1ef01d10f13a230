//! Plans a transaction on one version of the catalog. Its operations (`verbs`) run in order, and see each other.

mod verbs;

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_server_base::clock::now_ms;
use quorate_server_catalog::catalog::CONSUL_AUTHOR;
use quorate_server_service::{Permitted, Replacement};
use quorate_types::Error;

use super::commit::no_quorum;
use super::directory::Directory;
use super::edit::Version;
use super::{Name, Operation, Outcome, Registration};

pub(super) struct Draft<'a> {
    directory: &'a Directory,
    user: &'a Permitted,
    namespace: &'a str,
    /// The instances of the service `consul`.
    servers: &'a [Arc<Registration>],
    /// The registrations that outlast the deletion of their node, because an agent of Consul's would restore them.
    pub(super) live: &'a [Name],
    /// The changed registrations, by instance ID.
    changed: BTreeMap<String, Changed>,
}

pub(super) struct Changed {
    pub(super) name: Name,
    pub(super) old: Version,
    new: Version,
    cause: Cause,
}

/// Why a registration changes. Of several causes, the last in this order counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    /// The health of its node has changed. This needs no right on the registration's service.
    NodeHealth,
    Edit,
    /// The user defines the registration, and becomes its owner.
    Definition,
}

impl Changed {
    pub(super) fn replacement(&self, user: &Permitted, server: &Permitted) -> Replacement {
        let is_health = self.cause == Cause::NodeHealth;
        Replacement {
            user: if is_health { server } else { user }.clone(),
            old: self.old.as_ref().map(|old| old.removal()),
            new: self.new.as_ref().map(|new| new.definition()),
            keeps_owner: self.cause != Cause::Definition,
            is_repeat: self.old == self.new,
            must_write: false,
            author: CONSUL_AUTHOR,
            why: if is_health {
                "change of its node's health"
            } else {
                ""
            },
        }
    }
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        directory: &'a Directory,
        user: &'a Permitted,
        namespace: &'a str,
        servers: &'a [Arc<Registration>],
    ) -> Self {
        Self {
            directory,
            user,
            namespace,
            servers,
            live: &[],
            changed: BTreeMap::new(),
        }
    }

    pub(super) fn run(&mut self, operations: &[Operation]) -> Outcome {
        Outcome(operations.iter().map(|one| self.apply(one)).collect())
    }

    /// Removals come first, because they make room.
    pub(super) fn changes(self) -> Vec<Changed> {
        let mut all = Vec::from_iter(
            self.changed
                .into_values()
                .filter(|one| one.old.is_some() || one.new.is_some()),
        );
        all.sort_by_key(|one| one.new.is_some());
        all
    }

    /// The index of everything that this transaction changes.
    fn index(&self) -> u64 {
        self.directory.catalog.version() + 1
    }

    /// The stored registrations on a node, and those of the node itself.
    fn on_node(&self, node: &str) -> Vec<Arc<Registration>> {
        let name = Name::of_node(self.namespace, node);
        let kept = self
            .directory
            .by_node
            .of(&name)
            .filter(|one| !self.changed.contains_key(&one.instance.id));
        let changed = self.changed.values().filter_map(|one| one.new.as_ref());
        kept.chain(changed.filter(|one| one.node_name() == name))
            .cloned()
            .collect()
    }

    /// Stores a registration in the place of `old`.
    fn put(
        &mut self,
        old: Option<&Arc<Registration>>,
        new: Registration,
        cause: Cause,
    ) -> Result<Arc<Registration>, Error> {
        let name = match old {
            Some(old) => old.name(),
            None => self
                .directory
                .unused_name(&new, |id| self.changed.contains_key(id)),
        };
        let mut new = new.renamed(&name.id);
        new.fit_tags();
        let new = match old.filter(|old| new.repeats(old)) {
            Some(same) => Arc::clone(same),
            None => {
                new.record.changed_at_ms =
                    now_ms().max(self.directory.changed_at_ms(&name).saturating_add(1));
                new.instance.revision = self.index();
                Arc::new(new.settled()?)
            }
        };
        self.record(&new, Some(Arc::clone(&new)), cause)?;
        Ok(new)
    }

    fn remove(&mut self, old: &Registration) -> Result<(), Error> {
        self.record(old, None, Cause::Edit)
    }

    fn record(&mut self, subject: &Registration, new: Version, cause: Cause) -> Result<(), Error> {
        if cause != Cause::NodeHealth {
            subject.require_register(self.user)?;
        }
        self.directory.check_storable(subject)?;
        let name = subject.name();
        if self.directory.held.contains_key(&name) {
            return Err(no_quorum());
        }
        let cause = self
            .changed
            .get(&name.id)
            .map_or(cause, |earlier| earlier.cause.max(cause));
        let old = self.directory.stored(&name);
        self.changed.insert(
            name.id.clone(),
            Changed {
                name,
                old,
                new,
                cause,
            },
        );
        Ok(())
    }
}
