//! Counts the instances that this node keeps alive, by user and by namespace, and checks new ones against the quotas.
//!
//! Each instance is kept by one node, so the counts of all nodes add up to those of the cluster.

use std::collections::HashMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use quorate_types::{Error, ServiceKey};

use crate::owner::Owner;
use crate::plane::Plane;
use crate::{Registry, Requester};

/// The server's quotas on instances. Neither method may block.
pub trait InstanceQuotas: Send + Sync + 'static {
    /// Whether any quota limits instances.
    fn are_set(&self) -> bool;

    /// Admits an instance that this node does not know. With `is_resumed`, its client says that an earlier session had it.
    fn admit(
        &self,
        kept: KeptInstances<'_>,
        user: Option<&str>,
        namespace: &str,
        is_resumed: bool,
    ) -> Result<(), Error>;
}

/// The instances that the sessions and heartbeats of one node keep alive.
#[derive(Clone, Copy)]
pub struct KeptInstances<'a>(&'a Plane);

#[derive(Default)]
pub(crate) struct Kept {
    namespaces: RwLock<HashMap<Box<str>, KeptCount>>,
    quotas: OnceLock<Box<dyn InstanceQuotas>>,
}

/// The count of one namespace. Its services point to it, so counting takes no lookup.
#[derive(Clone, Default)]
pub(crate) struct KeptCount(Arc<AtomicUsize>);

impl KeptInstances<'_> {
    /// The number of this node's instances that a user has registered.
    #[must_use]
    pub fn of_user(self, name: &str) -> usize {
        let user = self.0.pools.known_user(name);
        user.map_or(0, |user| user.kept.load(Relaxed))
    }

    /// The number of this node's instances in a namespace.
    #[must_use]
    pub fn in_namespace(self, name: &str) -> usize {
        let all = self.0.slots.kept.namespaces.read();
        all.get(name).map_or(0, |count| count.0.load(Relaxed))
    }

    /// The namespaces that have any.
    #[must_use]
    pub fn namespaces(self) -> Vec<String> {
        let all = self.0.slots.kept.namespaces.read();
        let used = all.iter().filter(|(_, count)| count.0.load(Relaxed) > 0);
        used.map(|(name, _)| name.to_string()).collect()
    }
}

impl Kept {
    pub(crate) fn count_of(&self, namespace: &str) -> KeptCount {
        if let Some(count) = self.namespaces.read().get(namespace) {
            return count.clone();
        }
        let mut all = self.namespaces.write();
        if all.len() == all.capacity() {
            all.retain(|_, count| Arc::strong_count(&count.0) > 1);
        }
        all.entry(namespace.into()).or_default().clone()
    }
}

impl KeptCount {
    /// Counts an instance for this namespace and for its user, if it is kept here. `change` is 1 or -1.
    pub(crate) fn count(&self, owner: &Owner, change: isize) {
        if owner.elsewhere().is_none() {
            let of_user = owner.user().map(|user| &user.kept);
            for count in of_user.into_iter().chain([&*self.0]) {
                count.fetch_add(change.cast_unsigned(), Relaxed);
            }
        }
    }
}

impl Plane {
    /// Rejects a registration that would add an instance beyond a quota.
    pub(crate) fn check_quotas(
        &self,
        requester: &dyn Requester,
        key: &ServiceKey,
        id: &str,
        is_resumed: bool,
    ) -> Result<(), Error> {
        match self.slots.kept.quotas.get() {
            Some(quotas) if quotas.are_set() && self.record(key, id).is_none() => quotas.admit(
                KeptInstances(self),
                requester.user(),
                key.namespace(),
                is_resumed,
            ),
            _ => Ok(()),
        }
    }
}

impl Registry {
    /// Sets the quotas. Only the first call counts.
    pub fn set_quotas(&self, quotas: impl InstanceQuotas) {
        drop(self.plane.slots.kept.quotas.set(Box::new(quotas)));
    }

    /// This node's part of the use of quotas.
    #[must_use]
    pub fn kept_instances(&self) -> KeptInstances<'_> {
        KeptInstances(&self.plane)
    }
}
