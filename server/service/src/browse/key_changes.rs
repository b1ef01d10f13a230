//! Audited puts and deletes that take effect only if the keys are still as the operator saw them.
//!
//! The audit log limits the share of these records, which it recognizes by `KEY_ACTIONS` in `quorate-catalog`.

use quorate_auth::Rights;
use quorate_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use quorate_server_base::bytes_json::AnyBytes;
use quorate_server_base::role_json::prefix_range;
use quorate_server_base::service_error::{Kind, ServiceError, from_code};
use quorate_server_node::auth::Identity;
use quorate_server_node::member::Member;
use quorate_types::ErrorCode;
use serde::Serialize;
use utoipa::ToSchema;

use super::keys::no_such_key;
use super::{key_count, reason, require_quorum};
use crate::wait_queue::equals;
use crate::{Caller, Service};

/// The outcome of a change of keys.
#[derive(Serialize, ToSchema)]
pub struct KeysChanged {
    /// The store's revision after the change.
    revision: i64,
    /// The number of keys that were deleted.
    deleted: i64,
}

/// One write, in a transaction with its condition.
pub(super) struct Guarded {
    txn: TxnRequest,
    /// The error message if the condition does not hold.
    conflict: String,
}

impl Guarded {
    pub(super) fn new(write: Request) -> Self {
        let request = Some(write);
        let txn = TxnRequest {
            success: vec![RequestOp { request }],
            ..TxnRequest::default()
        };
        Self {
            txn,
            conflict: String::new(),
        }
    }

    /// Requires that the key was last put at a revision; 0 if it must not exist.
    fn if_unchanged(&mut self, key: &[u8], mod_revision: i64) {
        let expected = TargetUnion::ModRevision(mod_revision);
        let compare = equals(key, CompareTarget::Mod, expected);
        self.txn.compare.push(compare);
        let key = AnyBytes::from(key);
        self.conflict = match mod_revision {
            0 => format!("key {key} already exists"),
            _ => format!("key {key} is no longer at revision {mod_revision}"),
        };
    }

    /// Requires that no key has one of these prefixes.
    pub(super) fn if_absent(&mut self, prefixes: [String; 2], conflict: String) {
        for prefix in prefixes {
            let (key, range_end) = prefix_range(prefix.into_bytes());
            self.if_none_added(key, range_end, 0);
        }
        self.conflict = conflict;
    }

    /// Requires that no key of a range was created after a revision.
    fn if_none_added(&mut self, key: Vec<u8>, range_end: Vec<u8>, revision: i64) {
        self.txn.compare.push(Compare {
            result: CompareResult::Less.into(),
            target: CompareTarget::Create.into(),
            key,
            range_end,
            target_union: Some(TargetUnion::CreateRevision(revision.saturating_add(1))),
        });
        self.conflict =
            format!("nothing was deleted, because keys were added after revision {revision}");
    }

    pub(super) async fn apply(
        self,
        member: &Member,
        identity: &Identity,
    ) -> Result<KeysChanged, ServiceError> {
        let done = member.txn(identity.actor(), self.txn).await;
        let done = done.map_err(|status| {
            if status.kind() != Kind::TooLarge {
                return status;
            }
            ServiceError::invalid_argument(format!(
                "the key and its value are too large: the server's --max-request-size is {} bytes",
                member.options().max_request_bytes
            ))
        })?;
        if !done.succeeded {
            return Err(from_code(ErrorCode::Conflict, &self.conflict));
        }
        let deleted = match done.responses.first().and_then(|op| op.response.as_ref()) {
            Some(Response::ResponseDeleteRange(delete)) => delete.deleted,
            _ => 0,
        };
        let revision = done.header.unwrap_or_default().revision;
        Ok(KeysChanged { revision, deleted })
    }
}

impl Service {
    /// Replaces the value that was put at `mod_revision` and keeps the key's lease; with 0, creates the key.
    pub async fn put_key(
        &self,
        caller: &Caller,
        key: &[u8],
        value: Vec<u8>,
        mod_revision: i64,
        why: String,
    ) -> Result<KeysChanged, ServiceError> {
        let mut write = Guarded::new(Request::RequestPut(PutRequest {
            key: key.to_vec(),
            value,
            ignore_lease: mod_revision != 0,
            ..PutRequest::default()
        }));
        write.if_unchanged(key, mod_revision);
        let (member, identity) = self.admit_guarded(caller, &write).await?;
        let action = format!("put key {}", AnyBytes::from(key));
        self.audited_as(caller, action, reason(why), write.apply(member, &identity))
            .await
    }

    /// With `mod_revision`, only if the key has not changed since.
    pub async fn delete_key(
        &self,
        caller: &Caller,
        key: &[u8],
        mod_revision: Option<i64>,
        why: String,
    ) -> Result<KeysChanged, ServiceError> {
        let mut write = Guarded::new(delete(key.to_vec(), Vec::new()));
        if let Some(mod_revision) = mod_revision {
            write.if_unchanged(key, mod_revision);
        }
        let (member, identity) = self.admit_guarded(caller, &write).await?;
        let deleting = async {
            let done = write.apply(member, &identity).await?;
            (done.deleted > 0)
                .then_some(done)
                .ok_or_else(|| no_such_key(key))
        };
        let action = format!("delete key {}", AnyBytes::from(key));
        self.audited_as(caller, action, reason(why), deleting).await
    }

    /// With `seen_at`, only if no key with the prefix was created after that revision.
    pub async fn delete_prefix(
        &self,
        caller: &Caller,
        prefix: &[u8],
        seen_at: Option<i64>,
        why: String,
    ) -> Result<KeysChanged, ServiceError> {
        let (key, range_end) = prefix_range(prefix.to_vec());
        let mut write = Guarded::new(delete(key.clone(), range_end.clone()));
        if let Some(revision) = seen_at {
            write.if_none_added(key.clone(), range_end.clone(), revision);
        }
        let (member, identity) = self.admit_guarded(caller, &write).await?;
        let counted = member.range(&RangeRequest {
            key,
            range_end,
            count_only: true,
            ..RangeRequest::default()
        })?;
        let keys = key_count(usize::try_from(counted.count).unwrap_or_default());
        let action = format!(
            "delete keys with the prefix {} ({keys})",
            AnyBytes::from(prefix)
        );
        self.audited_as(caller, action, reason(why), write.apply(member, &identity))
            .await
    }

    async fn admit_guarded(
        &self,
        caller: &Caller,
        write: &Guarded,
    ) -> Result<(&Member, Identity), ServiceError> {
        let is_allowed = |rights: &Rights<'_>| rights.may_txn(&write.txn, &|_| false);
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        require_quorum(member).await?;
        Ok((member, identity))
    }
}

pub(super) fn delete(key: Vec<u8>, range_end: Vec<u8>) -> Request {
    Request::RequestDeleteRange(DeleteRangeRequest {
        key,
        range_end,
        prev_kv: false,
    })
}
