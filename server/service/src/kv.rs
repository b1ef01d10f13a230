//! `etcdserverpb.KV`: ranges, puts, deletes, transactions, compaction.

use quorate_auth::{Access, Rights};
use quorate_proto::etcdserverpb::range_request::SortTarget;
use quorate_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse, request_op,
};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, denied, server_stopped};
use quorate_server_node::member::Member;
use quorate_store::is_read_only;

use super::{Caller, Service};

/// A range that can return more keys than this is read away from the thread that serves others.
const SMALL_RANGE: i64 = 64;
/// So is one that may have to count more keys than this, whatever its limit.
const FEW_KEYS: usize = 10_000;

impl Service {
    /// Whether a transaction changes nothing, whichever branch it takes.
    pub fn is_read_only(request: &TxnRequest) -> bool {
        is_read_only(request)
    }

    pub async fn range(
        &self,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<RangeResponse, ServiceError> {
        self.read(caller, request).await
    }

    pub async fn put(
        &self,
        caller: &Caller,
        request: PutRequest,
    ) -> Result<PutResponse, ServiceError> {
        caller.require_writable()?;
        let is_allowed = |rights: &Rights<'_>| rights.may_put(&request, &checked_on_apply);
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        let _rows = member.store().preload_put(&request);
        member.put(identity.actor(), request).await
    }

    pub async fn delete_range(
        &self,
        caller: &Caller,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, ServiceError> {
        caller.require_writable()?;
        let (member, identity) = self
            .admit_keys(caller, |rights| rights.may_delete(&request))
            .await?;
        let _rows = member.store().preload_delete(&request);
        member.delete_range(identity.actor(), request).await
    }

    /// Goes through the log only if it may write.
    pub async fn txn(
        &self,
        caller: &Caller,
        request: TxnRequest,
    ) -> Result<TxnResponse, ServiceError> {
        if is_read_only(&request) {
            return self.read(caller, request).await;
        }
        caller.require_writable()?;
        let is_allowed = |rights: &Rights<'_>| rights.may_txn(&request, &checked_on_apply);
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        member.txn_within_limits(identity.actor(), request).await
    }

    /// Reads the local state. The rights must hold for the state that was read, which may be newer than the admission.
    async fn read<R: Read>(
        &self,
        caller: &Caller,
        request: R,
    ) -> Result<R::Response, ServiceError> {
        let epoch = self.auth().epoch();
        let (member, _) = self
            .admit_keys(caller, |rights| request.is_allowed(rights))
            .await?;
        if !request.is_serializable() {
            member.read_barrier().await?;
        }
        let (response, request) = if request.is_small(member) {
            (request.read_small(member).await, request)
        } else {
            let member = member.clone();
            away(move || Ok((request.read(&member), request))).await?
        };
        if self.auth().epoch() != epoch {
            let is_allowed = |rights: &Rights<'_>| request.is_allowed(rights);
            self.auth()
                .require(&caller.credentials, is_allowed)
                .map_err(denied)?;
        }
        response
    }

    pub async fn compact(
        &self,
        caller: &Caller,
        request: CompactionRequest,
    ) -> Result<CompactionResponse, ServiceError> {
        let (member, identity) = self.admit_if(caller, |rights| rights.is_root()).await?;
        self.compaction_requests().send_replace(());
        let action = format!("compact to revision {}", request.revision);
        let compacting = member.compact(identity.actor(), request);
        let compacted = self.audited_if_enabled(caller, action, compacting).await?;
        if request.physical {
            let stopping = member.stopping();
            tokio::select! {
                () = member.store().compaction_finished(request.revision) => {}
                () = stopping.cancelled() => return Err(server_stopped()),
            }
        }
        Ok(compacted)
    }
}

/// Whether a put may attach a lease depends on the lease's keys at that place in the log.
fn checked_on_apply(_lease: i64) -> bool {
    true
}

/// A request that only reads.
trait Read: Send + Sync + 'static {
    type Response: Send;

    fn is_allowed(&self, rights: &Rights<'_>) -> bool;
    fn is_serializable(&self) -> bool;
    /// Whether it may be read on the thread that serves others.
    fn is_small(&self, member: &Member) -> bool;
    fn read(&self, member: &Member) -> Result<Self::Response, ServiceError>;
    fn read_small(
        &self,
        member: &Member,
    ) -> impl Future<Output = Result<Self::Response, ServiceError>> + Send;
}

impl Read for RangeRequest {
    type Response = RangeResponse;

    fn is_allowed(&self, rights: &Rights<'_>) -> bool {
        rights.may_access(Access::Read, &self.key, &self.range_end)
    }

    fn is_serializable(&self) -> bool {
        self.serializable
    }

    fn is_small(&self, member: &Member) -> bool {
        is_small(self, || member.store().indexed_keys())
    }

    fn read(&self, member: &Member) -> Result<RangeResponse, ServiceError> {
        member.range(self)
    }

    async fn read_small(&self, member: &Member) -> Result<RangeResponse, ServiceError> {
        member.small_range(self).await
    }
}

/// All its ranges are read at one revision.
impl Read for TxnRequest {
    type Response = TxnResponse;

    fn is_allowed(&self, rights: &Rights<'_>) -> bool {
        rights.may_txn(self, &|_| false)
    }

    fn is_serializable(&self) -> bool {
        ranges(self).next().is_some()
            && ranges(self).all(|range| range.is_some_and(Read::is_serializable))
    }

    fn is_small(&self, member: &Member) -> bool {
        self.compare
            .iter()
            .all(|compare| compare.range_end.is_empty())
            && ranges(self).all(|range| range.is_some_and(|range| range.is_small(member)))
    }

    fn read(&self, member: &Member) -> Result<TxnResponse, ServiceError> {
        member.read_txn(self)
    }

    async fn read_small(&self, member: &Member) -> Result<TxnResponse, ServiceError> {
        member.small_txn(self).await
    }
}

/// What a transaction that only reads may read; `None` for anything else in it.
fn ranges(request: &TxnRequest) -> impl Iterator<Item = Option<&RangeRequest>> {
    let operations = request.success.iter().chain(&request.failure);
    operations.map(|operation| match &operation.request {
        Some(request_op::Request::RequestRange(range)) => Some(range),
        _ => None,
    })
}

/// Whether its answer is certain to be small, and quick to find among `keys` keys: an answer with a
/// limit also counts all there is in the range.
fn is_small(request: &RangeRequest, keys: impl FnOnce() -> usize) -> bool {
    let limited = request.limit > 0 && request.limit <= SMALL_RANGE;
    request.range_end.is_empty()
        || (limited && is_found_without_rows(request) && keys() <= FEW_KEYS)
}

/// Whether the index alone shows which keys are in the answer: of others the rows must be read, for
/// all that is in the range. It knows when the newest versions were created, as in a lock's line.
fn is_found_without_rows(request: &RangeRequest) -> bool {
    let creation = request.min_create_revision != 0 || request.max_create_revision != 0;
    match SortTarget::try_from(request.sort_target) {
        Ok(SortTarget::Key | SortTarget::Mod) if !creation => true,
        Ok(SortTarget::Key | SortTarget::Mod | SortTarget::Create) => request.revision == 0,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_may_be_large_leaves_the_thread() {
        let point = RangeRequest {
            key: b"a".to_vec(),
            ..RangeRequest::default()
        };
        let all = RangeRequest {
            range_end: b"\0".to_vec(),
            ..point.clone()
        };
        let page = RangeRequest {
            limit: SMALL_RANGE,
            ..all.clone()
        };
        // The first by value needs a look at all of them; in a lock's line, the index knows.
        let by = |target: SortTarget, revision| RangeRequest {
            sort_target: target.into(),
            max_create_revision: 7,
            revision,
            ..page.clone()
        };
        assert!(!is_small(&by(SortTarget::Value, 0), || 0));
        assert!(is_small(&by(SortTarget::Create, 0), || FEW_KEYS));
        assert!(!is_small(&by(SortTarget::Create, 9), || 0));
        assert!(!is_small(&by(SortTarget::Key, 9), || 0));
        assert!(is_small(&point, || usize::MAX));
        assert!(is_small(&page, || FEW_KEYS));
        // Its count is of all of them.
        assert!(!is_small(&page, || FEW_KEYS + 1));
        assert!(!is_small(&all, || 0));
    }
}
