//! The effective traffic policies that this node sends to its sessions.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::RwLock;
use prost::bytes::Bytes;
use quorate_policy::{Policy, Scope};
use quorate_proto::v1;
use quorate_proto::v1::session_event::Body as Event;
use quorate_types::ServiceKey;

use crate::Registry;

/// The effective policy of a service: its document, its namespace's defaults, and a rollout's split.
#[derive(Debug, Default)]
pub struct ServicePolicy {
    /// The newest revision among its parts.
    pub revision: u64,
    /// The time of that revision, by which clients order policies.
    pub changed_at_ms: u64,
    /// The JSON that clients receive; empty if the policy was deleted.
    pub document: Bytes,
    /// The same, parsed.
    pub policy: Arc<Policy>,
}

/// The policies as of one revision.
#[derive(Default)]
pub(crate) struct Policies(RwLock<Table>);

#[derive(Default)]
struct Table {
    revision: u64,
    services: HashMap<ServiceKey, Arc<ServicePolicy>>,
    /// For the services without an entry of their own.
    namespaces: HashMap<String, Arc<ServicePolicy>>,
}

impl Policies {
    /// A service's policy, or else its namespace's defaults. The result may be the record of a deletion.
    pub(crate) fn get(&self, key: &ServiceKey) -> Option<Arc<ServicePolicy>> {
        let table = self.0.read();
        let own = table.services.get(key);
        own.or_else(|| table.namespaces.get(key.namespace()))
            .cloned()
    }

    pub(crate) fn revision(&self) -> u64 {
        self.0.read().revision
    }
}

/// The event that carries a service's policy. It shares the document with all others.
pub(crate) fn event(key: &ServiceKey, policy: Option<&ServicePolicy>) -> Event {
    let mut envelope = v1::ServicePolicy {
        service: Some(key.into()),
        ..Default::default()
    };
    if let Some(policy) = policy {
        envelope.revision = policy.revision;
        envelope.changed_at_ms = policy.changed_at_ms;
        envelope.document = policy.document.clone();
    }
    Event::Policy(envelope)
}

impl Registry {
    /// Replaces or removes some effective policies, and sends them to the sessions that call or provide their
    /// services. `revision` is the newest of all policies. Call it where that may take a moment, and one at a time.
    pub fn set_policies(&self, revision: u64, changes: Vec<(Scope, Option<ServicePolicy>)>) {
        let mut scopes = Vec::new();
        let mut table = self.plane.policies.0.write();
        table.revision = revision;
        for (scope, policy) in changes {
            match (&scope, policy.map(Arc::new)) {
                (Scope::Service(key), Some(policy)) => table.services.insert(key.clone(), policy),
                (Scope::Service(key), None) => table.services.remove(key),
                (Scope::Namespace(name), Some(policy)) => {
                    table.namespaces.insert(name.clone(), policy)
                }
                (Scope::Namespace(name), None) => table.namespaces.remove(name),
            };
            scopes.push(scope);
        }
        drop(table);
        self.plane.review_failover(|key| {
            scopes.iter().any(|scope| match scope {
                Scope::Service(service) => service == key,
                Scope::Namespace(name) => name == key.namespace(),
            })
        });
        for scope in &scopes {
            self.plane.audiences.announce(scope, &self.plane.policies);
        }
    }
}
