//! The host's objects for the latest view of each service. The next view converts only the instances that changed.

use std::collections::BTreeMap;

use quorate::{ListView, ServiceKey, ServiceUpdate};
use quorate_types::InstanceList;

/// The limit on the instances of all services together. A larger service stays until another is read.
const MAX_INSTANCES: usize = 20_000;

/// Up to this size, converting an event's whole view costs less than delivering the event.
const MAX_EAGER: usize = 256;

/// Whether the host gets the instances of an event's view only when the program reads them.
#[must_use]
pub fn is_lazy(update: &ServiceUpdate) -> bool {
    !update.kind.is_whole() && update.view.instances.len() > MAX_EAGER
}

/// `T` is the host's list of a view's instances.
#[derive(Debug)]
pub struct Views<T> {
    latest: BTreeMap<ServiceKey, (InstanceList, T)>,
    /// An empty view counts as one instance.
    instances: usize,
}

impl<T> Default for Views<T> {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl<T> Views<T> {
    /// An empty cache.
    pub const EMPTY: Self = Self {
        latest: BTreeMap::new(),
        instances: 0,
    };

    /// Removes a service's list, so that no lock is held while the host's code updates it.
    pub fn take(&mut self, service: &ServiceKey) -> Option<(InstanceList, T)> {
        let taken = self.latest.remove(service)?;
        self.instances -= taken.0.len().max(1);
        Some(taken)
    }

    /// Stores the list of a view.
    pub fn put(&mut self, view: &ListView, list: T) {
        self.take(&view.service);
        self.instances += view.instances.len().max(1);
        while self.instances > MAX_INSTANCES
            && let Some(other) = self.latest.keys().next().cloned()
        {
            self.take(&other);
        }
        let entry = (view.instances.clone(), list);
        self.latest.insert(view.service.clone(), entry);
    }
}
