//! Gives the rules of work queues (`quorate-queue`) their view of the keys.

use std::sync::Arc;

use bytes::Bytes;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::log::LeaseGrant;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::{QueueChange, QueueOutcome};
use quorate_queue::{Found, Keys, KeysMut, Queue, Row, Span};

use crate::error::{EtcdError, Stop};
use crate::key_range::KeyRange;
use crate::operations::Counter;
use crate::range::header;
use crate::store::Store;
use crate::view::Reader;
use crate::writing::Writing;

/// The first of a revision's 256 ids, above those that members and Consul sessions take. An etcd client may choose any.
fn first_shared_lease(revision: i64) -> i64 {
    (0x71 << 56) | ((revision << 8) & ((1 << 56) - 1))
}

/// One revision of the store, for [`Store::read_queue`].
pub struct QueueKeys<'a>(&'a Reader<'a>);

/// A failed read of [`QueueKeys`].
pub struct QueueReadError(Stop);

impl<E: Into<Stop>> From<E> for QueueReadError {
    fn from(error: E) -> Self {
        Self(error.into())
    }
}

impl Keys for QueueKeys<'_> {
    type Error = QueueReadError;

    fn get(&self, key: &[u8]) -> Result<Option<Row>, QueueReadError> {
        let reader = self.0;
        Ok(match reader.lookup(key, reader.revision)? {
            None => None,
            Some((_, Some(head))) if head.value_bytes == 0 => Some(Row {
                value: Bytes::new(),
                created: head.create_revision,
                modified: head.revision.main,
                lease: head.lease,
            }),
            Some((revision, _)) => {
                let kv = reader.key_value(revision)?;
                Some(Row {
                    value: kv.value,
                    created: kv.create_revision,
                    modified: kv.mod_revision,
                    lease: kv.lease,
                })
            }
        })
    }

    fn count(&self, span: &Span) -> Result<usize, QueueReadError> {
        let range = KeyRange::borrowed(&span.start, &span.end);
        Ok(self.0.count(&range, self.0.revision)?)
    }

    fn first(&self, span: &Span, limit: usize, up_to: i64) -> Result<Vec<Found>, QueueReadError> {
        let (range, at) = (KeyRange::borrowed(&span.start, &span.end), self.0.revision);
        let state = self.0.state_at(at)?;
        let keys = state.index.unchanged_at(range, at, up_to).take(limit);
        let owned = keys.map(|(key, revision)| (Bytes::copy_from_slice(key), revision));
        Ok(owned.collect())
    }

    fn oldest(&self, span: &Span, limit: usize) -> Result<Vec<Found>, QueueReadError> {
        self.0.room.set(usize::MAX);
        let response = self.0.chunk(&RangeRequest {
            key: span.start.clone(),
            range_end: span.end.clone(),
            limit: i64::try_from(limit).unwrap_or(i64::MAX),
            sort_order: SortOrder::Ascend.into(),
            sort_target: SortTarget::Mod.into(),
            keys_only: true,
            ..RangeRequest::default()
        })?;
        let found = response.kvs.into_iter();
        Ok(found.map(|kv| (kv.key, kv.mod_revision)).collect())
    }
}

/// A command's changes, and the user who gets a lease that it grants.
struct Changing<'a, 'b>(&'a mut Writing<'b>, Option<Arc<str>>);

impl Keys for Changing<'_, '_> {
    type Error = QueueReadError;

    fn get(&self, key: &[u8]) -> Result<Option<Row>, QueueReadError> {
        QueueKeys(&self.0.reader()).get(key)
    }

    fn count(&self, span: &Span) -> Result<usize, QueueReadError> {
        QueueKeys(&self.0.reader()).count(span)
    }

    fn first(&self, span: &Span, limit: usize, up_to: i64) -> Result<Vec<Found>, QueueReadError> {
        QueueKeys(&self.0.reader()).first(span, limit, up_to)
    }

    fn oldest(&self, span: &Span, limit: usize) -> Result<Vec<Found>, QueueReadError> {
        QueueKeys(&self.0.reader()).oldest(span, limit)
    }
}

impl KeysMut for Changing<'_, '_> {
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>, lease: i64) {
        self.0.put_next(KeyValue {
            key: key.into(),
            value: value.into(),
            lease,
            ..KeyValue::default()
        });
    }

    fn delete(&mut self, key: &[u8]) -> bool {
        let head = self.0.head(key);
        head.map(|head| self.0.delete(Bytes::copy_from_slice(key), head))
            .is_some()
    }

    fn revision(&self) -> i64 {
        self.0.next_main()
    }

    fn next_revision(&mut self) {
        self.0.operations.count_changes(&self.0.changes);
        self.0.finish_transaction();
    }

    fn has_lease(&self, id: i64) -> bool {
        self.0.leases.read().contains(id)
    }

    fn grant(&mut self, id: i64, ttl_seconds: i64) -> bool {
        let request = LeaseGrant { id, ttl_seconds };
        let is_granted = crate::validate::lease_grant(&request).is_ok()
            && self.0.grant_lease(&request, self.1.clone()).is_ok();
        (self.0.operations).add(Counter::LeaseGrants, is_granted.into());
        is_granted
    }

    fn grant_shared(&mut self, ttl_seconds: i64) -> i64 {
        let id = first_shared_lease(self.revision());
        let mut request = LeaseGrant { id, ttl_seconds };
        while self.0.grant_lease(&request, None).is_err() {
            request.id += 1;
        }
        (self.0.operations).add(Counter::LeaseGrants, 1);
        request.id
    }

    fn shared_size(&self, row: &Row) -> Option<usize> {
        let leases = self.0.leases.read();
        let lease = leases.get(row.lease)?;
        let is_shared = row.lease & !0xff == first_shared_lease(row.modified);
        (is_shared && lease.holder.is_none()).then_some(lease.keys.len())
    }
}

impl Writing<'_> {
    /// Only a put needs free space: the other commands lead to the deletion of items.
    pub(crate) fn write_queue(
        &mut self,
        change: QueueChange,
        now_ms: u64,
        user: Option<Arc<str>>,
    ) -> Result<QueueOutcome, Stop> {
        if matches!(change.action, Some(Action::Put(_))) {
            self.check_space()?;
        }
        let queue = Queue::new(Changing(self, user), &change.queue, now_ms);
        let outcome = queue.apply(change).map_err(|error| error.0)?;
        Ok(match self.responses.is_awaited() {
            true => QueueOutcome {
                header: header(self.revision()),
                ..outcome
            },
            false => QueueOutcome::default(),
        })
    }
}

impl Store {
    /// Reads a queue at one revision, and returns that too.
    ///
    /// # Errors
    /// The store is a standby's incomplete copy, or has failed.
    pub fn read_queue<R>(
        &self,
        name: &str,
        now_ms: u64,
        read: impl Fn(&Queue<QueueKeys<'_>>) -> Result<R, QueueReadError>,
    ) -> Result<(R, i64), EtcdError> {
        self.read(false, |reader| {
            let queue = Queue::new(QueueKeys(reader.if_complete()?), name, now_ms);
            Ok((read(&queue).map_err(|error| error.0)?, reader.revision))
        })
    }
}
