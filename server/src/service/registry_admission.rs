//! The checks that every request to the registry passes.

use quorate_registry::Registry;

use super::Caller;

/// Registration and discovery; cheap to clone. It holds no member, so it cannot wait for a quorum.
#[derive(Clone)]
pub(crate) struct RegistryService(Registry);

impl RegistryService {
    pub(crate) fn new(registry: Registry) -> Self {
        Self(registry)
    }

    /// Admits a registry request. It is open to every caller, with or without a leader.
    pub(super) fn admit(&self, _caller: &Caller) -> &Registry {
        &self.0
    }
}
