//! Checks a command's sender when the command is applied, against the users and roles at that place in the log.

use std::time::Duration;

use prost::Message as _;
use quorate_auth::{Access, Actor, AuthError, ROOT, Rights, ServiceRight, serial};
use quorate_proto::log::bounded_write::Write;
use quorate_proto::log::command::Op;
use quorate_proto::log::{Attributed, Command};
use quorate_proto::v1::ServiceScope;
use quorate_proto::v1::queue_change::Action;

use crate::catalog::Catalog;
use crate::consul;
use crate::writing::Writing;

/// The documents of the cluster's CA that checks depend on. `server/base/src/authority/records.rs` writes them.
const AUTHORITY: &str = "authority/state";
const REVOKED: &str = "revoked/";
const ROOT_REVOKED: &str = "revoked/root";

/// Whether a command can take a right away. A member must not forget such a command when it restarts.
#[must_use]
pub fn changes_rights(command: &Command) -> bool {
    match &command.op {
        Some(Op::Attributed(attributed)) => {
            attributed.command.as_deref().is_some_and(changes_rights)
        }
        Some(Op::Auth(_)) => true,
        Some(Op::Amend(amendment)) => amendment
            .put
            .iter()
            .any(|new| new.name.starts_with(REVOKED)),
        _ => false,
    }
}

impl Writing<'_> {
    /// Returns the operation of a command, if its sender may do it.
    pub(crate) fn authorize(&self, op: Op) -> Result<Option<Op>, AuthError> {
        let auth = self.standing.catalog.auth();
        match op {
            Op::Attributed(attributed) => {
                let Attributed {
                    user,
                    generation,
                    command,
                    operates,
                    serial,
                } = *attributed;
                let actor = match &*user {
                    "" => Actor::Server,
                    name => Actor::User {
                        name,
                        generation,
                        serial: &serial,
                    },
                };
                let rights = auth.rights(actor)?;
                if !serial.is_empty() && is_revoked(&self.standing.catalog, &user, &serial) {
                    return Err(AuthError::CertificateRevoked);
                }
                match command.and_then(|command| command.op) {
                    Some(op)
                        if !rights.is_root() && !self.permits(&user, &rights, &op, &operates) =>
                    {
                        Err(AuthError::PermissionDenied)
                    }
                    op => Ok(op),
                }
            }
            // No client can send one.
            Op::LeaseCheckpoint(_) => Ok(Some(op)),
            op => auth.rights(Actor::Anonymous).map(|_| Some(op)),
        }
    }

    /// Whether a user without the role `root` may do this.
    fn permits(&self, user: &str, rights: &Rights<'_>, op: &Op, operates: &[ServiceScope]) -> bool {
        let may_use = |id| {
            let leases = self.leases.read();
            let lease = leases.get(id);
            lease.is_none_or(|lease| rights.may_access_all(Access::Write, &lease.keys))
                && consul::session_of_lease(&self.standing.catalog, id)
                    .is_none_or(|session| consul::is_owner(&session, user))
        };
        match op {
            Op::Put(put) => rights.may_put(put, &may_use),
            Op::DeleteRange(delete) => rights.may_delete(delete),
            Op::Txn(txn) => rights.may_txn(txn, &may_use),
            Op::Bounded(bounded) => match &bounded.write {
                Some(Write::DeleteRange(delete)) => rights.may_delete(delete),
                Some(Write::Txn(txn)) => rights.may_txn(txn, &may_use),
                None => false,
            },
            Op::V2(write) => quorate_v2::rights::may_send(rights, write),
            Op::Consul(write) => consul::may_send(rights, write, &may_use),
            Op::Queue(change) => {
                quorate_queue::may_change(rights, &change.queue)
                    && !matches!(&change.action, Some(Action::Round(round)) if !may_use(round.lease))
            }
            Op::LeaseGrant(_) => true,
            Op::LeaseRevoke(revoke) => may_use(revoke.id),
            Op::Amend(amendment) => {
                let mut names = amendment
                    .put
                    .iter()
                    .map(|one| &one.name)
                    .chain(&amendment.delete);
                let kinds = [crate::kinds::CONFIGS, crate::kinds::CONFIG_NAMESPACES];
                let right = match names.any(|name| kinds.iter().any(|one| name.starts_with(one))) {
                    true => ServiceRight::WriteConfig,
                    false => ServiceRight::Operate,
                };
                let may_operate = |scope| rights.covers(scope, right);
                !operates.is_empty() && operates.iter().all(may_operate)
            }
            Op::Compact(_)
            | Op::Alarm(_)
            | Op::Auth(_)
            | Op::Standby(_)
            | Op::LeaseCheckpoint(_)
            | Op::Attributed(_) => false,
        }
    }
}

/// Whether the cluster's own CA has revoked a certificate, or issued it to an earlier user of that name.
fn is_revoked(catalog: &Catalog, user: &str, number: &[u8]) -> bool {
    let (Some(_), Some(holder)) = (catalog.get(AUTHORITY), catalog.auth().user(user)) else {
        return false;
    };
    let is_listed = || {
        let digits = number.iter().flat_map(|byte| [byte >> 4, byte & 15]);
        let hex = digits.filter_map(|digit| char::from_digit(digit.into(), 16));
        catalog
            .get(&REVOKED.chars().chain(hex).collect::<String>())
            .is_some()
    };
    let predates_revocation = || {
        let until_ms = u64::decode(catalog.get(ROOT_REVOKED)?).ok()?;
        Some(serial::issued_at(number)? <= Duration::from_millis(until_ms))
    };
    serial::is_of_another_user(number, holder.created())
        || (catalog.usage(REVOKED).0 > 0 && is_listed())
        || (user == ROOT && predates_revocation() == Some(true))
}

#[cfg(test)]
mod tests;
