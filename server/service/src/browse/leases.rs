//! Describes a lease with what its revocation would delete, and revokes it with an audit record.

use std::time::Duration;

use quorate_auth::{Access, AuthError, Rights};
use quorate_proto::log::LeaseRevoke;
use quorate_server_base::bytes_json::AnyBytes;
use quorate_server_base::readable::lease_id;
use quorate_server_base::service_error::{ServiceError, denied};
use quorate_store::{Store, VisibleKeys, contender_of};
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::{Reading, key_count, reason, require_quorum};
use crate::{Caller, Service};

/// How long a response waits for the leader to report the time left or the holder of a lease.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// The most keys that the description of a lease names.
const MAX_KEYS: usize = 20;

/// A lease and its time.
#[derive(Serialize, ToSchema)]
pub(super) struct LeaseTime {
    /// In hexadecimal.
    id: String,
    /// The TTL that each renewal restores; 0 if the lease has just ended.
    granted_seconds: i64,
    /// Rounded down. Null if the leader, which keeps the time, cannot be reached.
    #[schema(required)]
    remaining_seconds: Option<i64>,
}

/// A lease with its keys.
#[derive(Serialize, ToSchema)]
pub struct Lease {
    #[serde(flatten)]
    time: LeaseTime,
    /// The number of keys that end with the lease. Null unless the user may read all of them.
    #[schema(required)]
    key_count: Option<usize>,
    /// The first 20 of them, if the user may read all.
    keys: Vec<LeaseKey>,
    /// Whether the user may write all of them.
    may_revoke: bool,
    /// Whether this is the member's own copy, which no quorum has confirmed.
    stale: bool,
}

/// A key that is attached to a lease.
#[derive(Serialize, ToSchema)]
struct LeaseKey {
    key: AnyBytes,
    /// The lock or election that it holds or waits for.
    #[schema(required)]
    lock: Option<AnyBytes>,
}

impl Reading<'_> {
    pub(super) async fn lease_time(&self, id: i64) -> LeaseTime {
        let own = self.member.store().leases().time_left(id);
        let mut remaining_seconds = None;
        if !self.stale
            && let Ok(Ok(found)) =
                timeout(LEADER_TIMEOUT, self.member.lease_time_left(id, false)).await
        {
            remaining_seconds = Some(found.map_or(0, |lease| lease.remaining));
        }
        LeaseTime {
            id: lease_id(id),
            granted_seconds: own.map_or(0, |lease| lease.granted),
            remaining_seconds,
        }
    }
}

impl Service {
    /// For any user, as in etcd.
    pub async fn get_lease(&self, caller: &Caller, id: i64) -> Result<Lease, ServiceError> {
        let nothing = |_: &Store, _: &VisibleKeys| Ok(());
        let ((), reading) = self.browse(caller, |_| true, nothing).await?;
        let time = reading.lease_time(id).await;
        let describe = |rights: &Rights<'_>| {
            reading.member.store().leases().with_keys(id, |keys| {
                let is_readable = rights.may_access_all(Access::Read, keys);
                let named = keys.iter().take(if is_readable { MAX_KEYS } else { 0 });
                let named = named.map(|key| LeaseKey {
                    key: key[..].into(),
                    lock: contender_of(key, id).map(|(name, _)| name.into()),
                });
                Lease {
                    time,
                    key_count: is_readable.then_some(keys.len()),
                    keys: named.collect(),
                    may_revoke: may_write_some(rights)
                        && rights.may_access_all(Access::Write, keys),
                    stale: reading.stale,
                }
            })
        };
        let found = self.rights_of(&reading.identity, describe)?;
        found.ok_or_else(|| no_such_lease(id))
    }

    /// For a user who may write all its keys.
    pub async fn revoke_lease(
        &self,
        caller: &Caller,
        id: i64,
        why: String,
    ) -> Result<(), ServiceError> {
        let (member, identity) = self.admit_if(caller, may_write_some).await?;
        require_quorum(member).await?;
        let leases = member.store().leases();
        if self.rights_of(&identity, |rights| leases.is_writable(id, rights))? == Some(false) {
            return Err(denied(AuthError::PermissionDenied));
        }
        let keys = leases.with_keys(id, |keys| match (keys.len(), keys.first()) {
            (1, Some(key)) => format!("key {}", AnyBytes::from(&key[..])),
            (count, Some(key)) => {
                format!("{}, from {} on", key_count(count), AnyBytes::from(&key[..]))
            }
            (_, None) => "no key".to_owned(),
        });
        let keys = keys.ok_or_else(|| no_such_lease(id))?;
        let action = format!("revoke lease {}, which deletes {keys}", lease_id(id));
        let revoking = member.lease_revoke(identity.actor(), LeaseRevoke { id });
        self.audited_as(caller, action, reason(why), revoking)
            .await
            .map(drop)
    }
}

/// Anybody can grant an empty lease. A user without rights must not fill the audit log by revoking those.
fn may_write_some(rights: &Rights<'_>) -> bool {
    !rights.key_ranges(Access::Write).is_empty()
}

fn no_such_lease(id: i64) -> ServiceError {
    ServiceError::not_found(format!(
        "lease {} does not exist; it has expired or was revoked",
        lease_id(id)
    ))
}
