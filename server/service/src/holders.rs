//! `quorate.v1.Holders`: records and reads the host and process of a lock's holder.

use quorate_auth::{Access, Rights};
use quorate_proto::calls::MAX_ANNOUNCED_HOLDERS;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::v1;
use quorate_server_base::service_error::ServiceError;

use super::{Caller, Service};

/// The names of a host and of a program are cut to this length, which is Linux's limit for the former.
const MAX_NAME_CHARS: usize = 64;

impl Service {
    /// Ignores the holders whose keys the user may not write, so that one lost lock does not hide the others.
    pub async fn announce_holders(
        &self,
        caller: &Caller,
        request: v1::AnnounceHoldersRequest,
    ) -> Result<v1::AnnounceHoldersResponse, ServiceError> {
        let (member, identity) = self.admit_user(caller).await?;
        let mut holders = request.holders;
        if holders.len() > MAX_ANNOUNCED_HOLDERS {
            return Err(ServiceError::invalid_argument(format!(
                "too many holders: announce at most {MAX_ANNOUNCED_HOLDERS} in one request"
            )));
        }
        // This member may not have applied their keys yet.
        member.read_barrier().await?;
        let leases = member.store().leases();
        let keep_allowed = |rights: &Rights<'_>| {
            holders.retain(|holder| {
                let is_allowed = leases.with_keys(holder.lease, |keys| {
                    !keys.is_empty() && rights.may_access_all(Access::Write, keys)
                });
                is_allowed == Some(true)
            });
        };
        self.rights_of(&identity, keep_allowed)?;
        for holder in &mut holders {
            for name in [&mut holder.host, &mut holder.program] {
                *name = name.chars().take(MAX_NAME_CHARS).collect();
            }
        }
        if !holders.is_empty() {
            member.announce_holders(&holders).await?;
        }
        Ok(v1::AnnounceHoldersResponse {})
    }

    /// For a user who may read the key.
    pub async fn get_holder(
        &self,
        caller: &Caller,
        request: v1::GetHolderRequest,
    ) -> Result<v1::GetHolderResponse, ServiceError> {
        let (member, _) = self.admit_user(caller).await?;
        let own = RangeRequest {
            key: request.key,
            ..RangeRequest::default()
        };
        let holder = match self.range(caller, own).await?.kvs.first() {
            Some(kv) => member.holder_of(kv).await?,
            None => None,
        };
        Ok(v1::GetHolderResponse { holder })
    }
}
