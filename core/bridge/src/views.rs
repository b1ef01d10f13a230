//! The host's objects for the latest view of each service. The next view converts only the instances that changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate::{Instance, ServiceKey, ServiceView};

/// The limit on the instances of all services together. A larger service stays until another is read.
const MAX_INSTANCES: usize = 20_000;

type Instances = Arc<[Arc<Instance>]>;

/// `T` is the host's list of a view's instances.
#[derive(Debug)]
pub struct Views<T> {
    latest: BTreeMap<ServiceKey, (Instances, T)>,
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
    pub fn take(&mut self, service: &ServiceKey) -> Option<(Instances, T)> {
        let taken = self.latest.remove(service)?;
        self.instances -= taken.0.len().max(1);
        Some(taken)
    }

    /// Stores the list of a view.
    pub fn put(&mut self, view: &ServiceView, list: T) {
        self.take(&view.service);
        self.instances += view.instances.len().max(1);
        while self.instances > MAX_INSTANCES
            && let Some(other) = self.latest.keys().next().cloned()
        {
            self.take(&other);
        }
        let entry = (Arc::clone(&view.instances), list);
        self.latest.insert(view.service.clone(), entry);
    }
}
