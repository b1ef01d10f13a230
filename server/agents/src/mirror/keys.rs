//! Reads the keys of a cluster at one revision: all of them in pages, side by side with another cluster's, or by name.

use std::collections::VecDeque;

use bytes::Bytes;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::response_op::Response;
use quorate_proto::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};
use quorate_proto::mvccpb::KeyValue;
use quorate_server_admin::Admin;
use quorate_server_base::printable::printable;

use super::cluster::Cluster;
use super::stop::Stop;

/// A page doubles from the first size while it has less than [`PAGE_BYTES`], because etcd counts all later keys for each.
const FIRST_PAGE_KEYS: i64 = 32;
const MAX_PAGE_KEYS: i64 = 16_384;
const PAGE_BYTES: usize = 2 << 20;
/// The keys to pass to [`get`] at a time: within etcd's default limit on the operations of a transaction.
pub(super) const KEYS_PER_GET: usize = 100;

/// All keys at a revision, in order.
pub(super) struct Scan<'a> {
    cluster: &'a Cluster,
    /// The request for the next page, if there is one.
    next: Option<RangeRequest>,
    page: VecDeque<KeyValue>,
}

impl<'a> Scan<'a> {
    /// Without values, the records have no lease either: newer releases of etcd leave it out.
    pub(super) fn new(cluster: &'a Cluster, revision: i64, with_values: bool) -> Self {
        let next = Some(RangeRequest {
            revision,
            limit: FIRST_PAGE_KEYS,
            keys_only: !with_values,
            ..everything()
        });
        let page = VecDeque::new();
        Self {
            cluster,
            next,
            page,
        }
    }

    async fn peek(&mut self) -> Result<Option<&Bytes>, Stop> {
        while self.page.is_empty()
            && let Some(mut request) = self.next.take()
        {
            let mut response = match self.cluster.range(request.clone()).await {
                Err(Stop::TooLarge(_)) if request.limit > 1 => {
                    request.limit /= 2;
                    self.next = Some(request);
                    continue;
                }
                response => response?,
            };
            if request.keys_only {
                response.kvs.iter_mut().for_each(|kv| kv.lease = 0);
            }
            if let Some(last) = response.kvs.last().filter(|_| response.more) {
                let bytes: usize = response.kvs.iter().map(size).sum();
                request.key = [&last.key[..], &[0]].concat();
                request.limit = if bytes < PAGE_BYTES {
                    (request.limit * 2).min(MAX_PAGE_KEYS)
                } else {
                    (request.limit / 2).max(1)
                };
                self.next = Some(request);
            }
            self.page = response.kvs.into();
        }
        Ok(self.page.front().map(|kv| &kv.key))
    }

    pub(super) async fn next(&mut self) -> Result<Option<KeyValue>, Stop> {
        self.peek().await?;
        Ok(self.page.pop_front())
    }

    /// The next key of this scan or the other, with its record in each; `None` at the end of both.
    pub(super) async fn next_with(&mut self, other: &mut Self) -> Result<Option<Pair>, Stop> {
        let (take_own, take_other) = match (self.peek().await?, other.peek().await?) {
            (None, None) => return Ok(None),
            (Some(own), Some(other)) => (own <= other, other <= own),
            (own, other) => (own.is_some(), other.is_some()),
        };
        let own = take_own.then(|| self.page.pop_front()).flatten();
        let other = take_other.then(|| other.page.pop_front()).flatten();
        let key = own.iter().chain(&other).next().map(|kv| kv.key.clone());
        Ok(key.map(|key| (key, own, other)))
    }
}

/// A key, and its records in two clusters.
pub(super) type Pair = (Bytes, Option<KeyValue>, Option<KeyValue>);

/// The records of those keys that exist at a revision, in the same order.
pub(super) async fn get(
    cluster: &Cluster,
    keys: Vec<Bytes>,
    revision: i64,
) -> Result<Vec<KeyValue>, Stop> {
    let read = |key: &Bytes| RequestOp {
        request: Some(Request::RequestRange(RangeRequest {
            key: key.to_vec(),
            revision,
            ..RangeRequest::default()
        })),
    };
    let (mut rest, mut count, mut found) = (&keys[..], keys.len(), Vec::new());
    while !rest.is_empty() {
        count = count.min(rest.len());
        let request = TxnRequest {
            success: rest[..count].iter().map(read).collect(),
            ..TxnRequest::default()
        };
        let response = match cluster.call(Admin::txn, request).await {
            Err(Stop::TooLarge(_)) if count > 1 => {
                count /= 2;
                continue;
            }
            response => response?,
        };
        for operation in response.responses {
            if let Some(Response::ResponseRange(range)) = operation.response {
                found.extend(range.kvs);
            }
        }
        rest = &rest[count..];
    }
    Ok(found)
}

pub(super) fn everything() -> RangeRequest {
    RangeRequest {
        key: vec![0],
        range_end: vec![0],
        ..RangeRequest::default()
    }
}

/// About the bytes of a record on the wire.
pub(super) fn size(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value.len() + 32
}

/// The error for a key that the destination has in another state than the source had.
pub(super) fn differs(key: &[u8]) -> Stop {
    let key = printable(&String::from_utf8_lossy(key), 200);
    Stop::diverged(format!("the key \"{key}\" differs"))
}
