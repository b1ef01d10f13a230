//! Keys, leases, locks, queues, jobs, partitions, users and roles for operators: paged reads that need no quorum, and
//! audited changes.
//!
//! These operations return the documents of the HTTP API, which has no gRPC counterpart for them.

mod job_changes;
pub mod jobs;
pub mod key_changes;
pub mod keys;
pub mod leases;
pub mod locks;
pub mod partitions;
pub mod queues;
pub mod search;
pub mod survey;
pub mod users;

use quorate_auth::{Access, Rights};
use quorate_proto::v1::Signature;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, denied, refused};
use quorate_server_node::auth::Identity;
use quorate_server_node::member::Member;
use quorate_store::{EtcdError, Store, VisibleKeys};

use super::{Caller, Service};

/// The circumstances of a read.
struct Reading<'a> {
    member: &'a Member,
    identity: Identity,
    /// No quorum has confirmed this member's copy.
    stale: bool,
}

impl Service {
    /// Reads the newest state, or this member's copy if there is no quorum. The rights hold for the state that was read.
    async fn browse<T: Send + 'static>(
        &self,
        caller: &Caller,
        is_allowed: impl Fn(&Rights<'_>) -> bool,
        read: impl FnOnce(&Store, &VisibleKeys) -> Result<T, EtcdError> + Send + 'static,
    ) -> Result<(T, Reading<'_>), ServiceError> {
        let (member, identity) = self.admit_keys(caller, &is_allowed).await?;
        let stale = is_stale(caller, member).await?;
        let readable = || self.rights_of(&identity, |rights| rights.key_ranges(Access::Read));
        let (ranges, store) = (readable()?, member.store().clone());
        let visible = VisibleKeys::new(ranges.clone());
        let found = away(move || read(&store, &visible).map_err(unreadable)).await?;
        self.auth().recheck(&identity, is_allowed).map_err(denied)?;
        if readable()? != ranges {
            return Err(ServiceError::unavailable(
                "the user's rights changed during the request",
            ));
        }
        let reading = Reading {
            member,
            identity,
            stale,
        };
        Ok((found, reading))
    }

    pub(crate) fn rights_of<T>(
        &self,
        identity: &Identity,
        look: impl FnOnce(&Rights<'_>) -> T,
    ) -> Result<T, ServiceError> {
        self.auth().with_rights(identity, look).map_err(denied)
    }
}

fn unreadable(error: EtcdError) -> ServiceError {
    match error {
        EtcdError::Compacted => {
            ServiceError::out_of_range("the value at this revision is compacted")
        }
        EtcdError::FutureRevision => {
            ServiceError::invalid_argument("this revision does not exist yet")
        }
        error => refused(error),
    }
}

/// Waits briefly for the newest state. A caller that requires a leader gets no stale response.
async fn is_stale(caller: &Caller, member: &Member) -> Result<bool, ServiceError> {
    if caller.requires_leader {
        return member.require_quorum().await.map(|()| false);
    }
    Ok(!member.catch_up().await)
}

/// Fails before anything is proposed, so that the outcome is certain.
async fn require_quorum(member: &Member) -> Result<(), ServiceError> {
    if member.has_leader() && member.read_barrier().await.is_ok() {
        return Ok(());
    }
    Err(ServiceError::unavailable(
        "nothing was changed, because this member cannot reach a quorum",
    ))
}

fn may_read_some(rights: &Rights<'_>) -> bool {
    !rights.key_ranges(Access::Read).is_empty()
}

fn reason(why: String) -> Option<Signature> {
    Some(Signature {
        why,
        ..Signature::default()
    })
}

fn key_count(count: usize) -> String {
    format!("{count} key{}", if count == 1 { "" } else { "s" })
}
