//! The limits on counts of things that clients create, as the registry and the member take them.

use super::ServeArguments;
use super::values::Count;

/// The values that the operator has set. A default differs from the same value set explicitly: see
/// [`quorate_registry::Limit`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CountLimits {
    namespaces: Option<usize>,
    services_per_namespace: Option<usize>,
    instances: Option<usize>,
    instances_per_service: Option<usize>,
    pub persistent_instances: Option<usize>,
    sessions: Option<usize>,
    pub leases: Option<usize>,
    pub waiters: Option<usize>,
    pub watches: Option<usize>,
}

impl CountLimits {
    pub(super) fn of(settings: &ServeArguments) -> Self {
        let set = |count: Option<Count>| count.map(|count| count.0);
        Self {
            namespaces: set(settings.max_namespaces),
            services_per_namespace: set(settings.max_services_per_namespace),
            instances: set(settings.max_instances),
            instances_per_service: set(settings.max_instances_per_service),
            persistent_instances: set(settings.max_persistent_instances),
            sessions: set(settings.max_sessions),
            leases: set(settings.max_leases),
            waiters: set(settings.max_waiters),
            watches: set(settings.max_watches),
        }
    }

    pub fn for_registry(&self) -> quorate_registry::Limits {
        let default = quorate_registry::Limits::default();
        quorate_registry::Limits {
            namespaces: default.namespaces.set_to(self.namespaces),
            instances: default.instances.set_to(self.instances),
            services_per_namespace: self
                .services_per_namespace
                .unwrap_or(default.services_per_namespace),
            instances_per_service: self
                .instances_per_service
                .unwrap_or(default.instances_per_service),
            sessions: self.sessions.unwrap_or(default.sessions),
            ..default
        }
    }
}
