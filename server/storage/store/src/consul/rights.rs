//! Permission checks for Consul's commands. The rights on keys are those of etcd's API: a condition or a result needs
//! `read`.

use quorate_auth::{Access, Rights};
use quorate_proto::log::consul_write::Change;
use quorate_proto::log::{ConsulOperation, ConsulSession, ConsulTxn, ConsulVerb, ConsulWrite};

use super::txn::{is_write, range_of};

/// Whether a session is this user's. One that was created without authentication is everybody's.
#[must_use]
pub fn is_owner(session: &ConsulSession, user: &str) -> bool {
    session.owner.is_empty() || session.owner == user
}

/// Whether every operation is allowed. `may_use` says whether the sender may attach a key to a lease.
#[must_use]
pub fn may_run(rights: &Rights<'_>, txn: &ConsulTxn, may_use: &impl Fn(i64) -> bool) -> bool {
    let is_allowed = |operation: &ConsulOperation| {
        let (verb, range) = (operation.verb(), range_of(operation));
        let may = |access| rights.may_access(access, &range.start, range.range_end());
        let reads = match verb {
            ConsulVerb::Delete | ConsulVerb::DeleteTree => false,
            ConsulVerb::Set => txn.returns_writes,
            _ => true,
        };
        (!reads || may(Access::Read))
            && (!is_write(verb) || may(Access::Write))
            && (verb != ConsulVerb::Lock || operation.session.is_none_or(|id| may_use(id.lease)))
    };
    txn.operations.iter().all(is_allowed)
}

/// For a user other than root.
pub(crate) fn may_send(
    rights: &Rights<'_>,
    write: &ConsulWrite,
    may_use: &impl Fn(i64) -> bool,
) -> bool {
    match &write.change {
        Some(Change::Txn(txn)) => may_run(rights, txn, may_use),
        Some(Change::CreateSession(_)) => true,
        Some(Change::EndDelays(_) | Change::TrackPrefix(_)) | None => false,
    }
}
