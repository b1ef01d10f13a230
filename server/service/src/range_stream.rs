//! `KV.RangeStream`: a range of any size at one revision, read in chunks as fast as the client takes them.

use futures::{StreamExt as _, stream};
use quorate_auth::{Access, Rights};
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse, RangeStreamResponse};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, refused};
use quorate_server_node::member::Member;

use super::{Caller, Responses, Service};

/// The most keys in a chunk.
const CHUNK_KEYS: i64 = 1024;
/// The most bytes in a chunk of several keys. Clients accept 4 MiB by default.
const CHUNK_BYTES: usize = 1 << 20;

impl Service {
    pub async fn range_stream(
        &self,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<Responses<RangeStreamResponse>, ServiceError> {
        let (key, end) = (request.key.clone(), request.range_end.clone());
        let is_allowed = move |rights: &Rights<'_>| rights.may_access(Access::Read, &key, &end);
        let (member, identity) = self.admit_keys(caller, &is_allowed).await?;
        check_supported(&request)?;
        let lost = self.auth().lost(identity, is_allowed);
        if !request.serializable {
            member.read_barrier().await?;
        }
        let cursor = Cursor {
            member: member.clone(),
            wanted: if request.limit > 0 {
                request.limit
            } else {
                i64::MAX
            },
            request,
            sent: 0,
            header_revision: None,
        };
        let chunks = stream::try_unfold(Some(cursor), |cursor| async move {
            match cursor {
                Some(cursor) => away(move || cursor.read()).await.map(Some),
                None => Ok(None),
            }
        });
        Ok(caller.while_served(member, lost, chunks.boxed()).boxed())
    }
}

/// Rejects custom sort orders and revision filters. As in etcd, a sort target without an order is accepted. The
/// messages are etcd's.
fn check_supported(request: &RangeRequest) -> Result<(), ServiceError> {
    let is_default_order = match request.sort_order() {
        SortOrder::None => true,
        SortOrder::Ascend => request.sort_target() == SortTarget::Key,
        SortOrder::Descend => false,
    };
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let unsupported = if !is_default_order {
        "custom sort orders"
    } else if filters != [0; 4] {
        "revision filters"
    } else {
        return Ok(());
    };
    Err(ServiceError::unimplemented(format!(
        "RangeStream does not support {unsupported}"
    )))
}

/// The unread part of a range.
struct Cursor {
    member: Member,
    /// Starts at the next key.
    request: RangeRequest,
    wanted: i64,
    sent: i64,
    /// The store's revision at the first chunk.
    header_revision: Option<i64>,
}

impl Cursor {
    /// Reads a chunk, and returns itself unless that was the last.
    fn read(mut self) -> Result<(RangeStreamResponse, Option<Self>), ServiceError> {
        let wrap = |chunk| RangeStreamResponse {
            range_response: Some(chunk),
        };
        // Chunks can only go up the keys.
        if self.request.count_only || self.request.sort_target() != SortTarget::Key {
            return Ok((wrap(self.member.range(&self.request)?), None));
        }
        self.request.limit = CHUNK_KEYS.min(self.wanted - self.sent);
        let read = self.member.store().range_chunk(&self.request, CHUNK_BYTES);
        let RangeResponse {
            header, kvs, more, ..
        } = read.map_err(refused)?;
        let current = header.map_or(0, |header| header.revision);
        let revision = *self.header_revision.get_or_insert(current);
        if self.request.revision <= 0 {
            self.request.revision = revision;
        }
        self.sent += kvs.len() as i64;
        if let Some(last) = kvs.last() {
            self.request.key = [&last.key[..], &[0]].concat();
        }
        let mut chunk = RangeResponse {
            kvs,
            ..RangeResponse::default()
        };
        if more && self.sent < self.wanted {
            return Ok((wrap(chunk), Some(self)));
        }
        chunk.header = Some(self.member.header_at(revision));
        chunk.more = more;
        chunk.count = self.sent;
        if more {
            self.request.count_only = true;
            chunk.count += self.member.range(&self.request)?.count;
        }
        Ok((wrap(chunk), None))
    }
}
