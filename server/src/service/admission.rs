//! The checks that every request passes.
//!
//! The member and the registry are private to this file, so an operation can reach them only by presenting its
//! [`Caller`] to an `admit` method.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate_proto::calls::nothing_done;
use quorate_registry::Registry;
use tokio::sync::watch;
use tonic::Status;

use super::admin::Admin;
use super::maintenance::Maintenance;
use super::{Caller, RegistryService};
use crate::member::{MESSAGE_OVERHEAD, Member};
use crate::status;

/// The operations of a server; cheap to clone.
#[derive(Clone)]
pub(crate) struct Service(Arc<Parts>);

struct Parts {
    member: Member,
    registry: RegistryService,
    admin: Admin,
    maintenance: Maintenance,
    compaction_requests: watch::Sender<()>,
}

impl Service {
    pub(crate) fn new(member: Member, registry: Registry) -> Self {
        Self(Arc::new(Parts {
            admin: Admin::new(member.clone(), registry.clone()),
            registry: RegistryService::new(registry),
            maintenance: Maintenance::default(),
            compaction_requests: watch::Sender::default(),
            member,
        }))
    }

    /// Admits a request of etcd's API.
    ///
    /// # Errors
    /// `etcdserver: no leader` if the caller requires a leader and this member has none.
    pub(super) fn admit(&self, caller: &Caller) -> Result<&Member, Status> {
        if caller.requires_leader && !self.0.member.has_leader() {
            return Err(nothing_done(status::no_leader()));
        }
        Ok(&self.0.member)
    }

    /// Admits a request of the registry's admin API. It is open to every caller, and readable without a leader.
    pub(super) fn admit_operator(&self, _caller: &Caller) -> &Admin {
        &self.0.admin
    }

    /// The error for an etcd RPC that this version lacks.
    pub(crate) fn unimplemented(&self, caller: &Caller, rpc: &str) -> Status {
        let rejected = self.admit(caller).err();
        rejected.unwrap_or_else(|| status::unimplemented(rpc))
    }

    /// Resolves with the error that ends a stream on which the caller sends many operations.
    pub(crate) fn end_of_stream(&self, caller: &Caller) -> BoxFuture<'static, Status> {
        caller.end_of_stream(&self.0.member)
    }

    /// The largest message that an API should decode for a write.
    pub(crate) fn max_message_bytes(&self) -> usize {
        self.0.member.options().max_request_bytes + MESSAGE_OVERHEAD
    }

    /// The largest response, in bytes.
    pub(crate) fn max_response_bytes(&self) -> usize {
        self.0.member.options().max_answer_bytes
    }

    pub(crate) fn registry(&self) -> &RegistryService {
        &self.0.registry
    }

    /// Signals each compaction that a client requests from this member, before it is proposed.
    pub(super) fn compaction_requests(&self) -> &watch::Sender<()> {
        &self.0.compaction_requests
    }

    pub(super) fn maintenance(&self) -> &Maintenance {
        &self.0.maintenance
    }
}
