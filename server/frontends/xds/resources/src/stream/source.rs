//! Where a stream's resources come from.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::{Kind, Resource};

/// A resource with its version, shared by the streams that send it.
#[derive(Debug, PartialEq, Eq)]
pub struct Versioned {
    /// The encoded resource.
    pub resource: Resource,
    /// The hash of its bytes, so all members agree on it.
    pub version: u64,
    /// Whether it is a cluster's list of endpoints, and empty. Routes are taken off the cluster before it is sent.
    pub is_drained: bool,
}

impl Versioned {
    /// Hashes a resource.
    #[must_use]
    pub fn new(resource: Resource, is_drained: bool) -> Arc<Self> {
        Arc::new(Self {
            version: xxh3_64(&resource.body),
            resource,
            is_drained,
        })
    }

    /// The resource's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.resource.name
    }
}

/// The result of looking up a resource by name.
#[derive(Clone, Debug)]
pub enum Lookup {
    /// The resource is not known yet. The client keeps what it has.
    Pending,
    /// There is no such resource.
    Absent,
    /// The current resource.
    Present(Arc<Versioned>),
}

/// The current resources of one stream. Each change must be announced with [`Machine::touch`](super::Machine::touch).
pub trait Source {
    /// One resource.
    fn get(&self, kind: Kind, name: &str) -> Lookup;

    /// The clusters or listeners of a wildcard subscription; `None` while some are pending.
    fn all(&self, kind: Kind) -> Option<Vec<Arc<Versioned>>>;
}
