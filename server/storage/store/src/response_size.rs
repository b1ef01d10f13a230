//! Bounds the responses of writes.
//!
//! A write cannot be undone, so its response is measured first, against the state before it. The measure is never
//! below the real size, and depends only on the state and the log entry, so all members reach the same verdict.
//! Changing how it counts therefore needs a new cluster version.

use quorate_proto::etcdserverpb::range_request::SortTarget;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};

use crate::compare::branch;
use crate::error::{EtcdError, Stop};
use crate::key_range::KeyRange;
use crate::revision::Revision;
use crate::txn::taken;
use crate::view::{NUMBERS_BYTES, Reader, read_row};
use crate::writing::Writing;

/// A response up to this size does not count towards the total of its log entry.
const SMALL_RESPONSE: usize = 64 << 10;

/// The responses of the log entry that is being applied.
#[derive(Default)]
pub(crate) struct Responses {
    entry: u64,
    is_awaited: bool,
    /// The measured size of the entry's large responses so far.
    entry_bytes: usize,
}

impl Responses {
    /// Starts the next command.
    pub(crate) fn begin(&mut self, entry: u64, is_awaited: bool) {
        if self.entry != entry {
            (self.entry, self.entry_bytes) = (entry, 0);
        }
        self.is_awaited = is_awaited;
    }

    /// Whether the command's response is needed on this member.
    pub(crate) fn is_awaited(&self) -> bool {
        self.is_awaited
    }
}

impl Writing<'_> {
    /// Rejects a write whose response could exceed the limit, alone or with the others of its log entry.
    pub(crate) fn check_response_size(
        &mut self,
        limit: Option<usize>,
        measure: impl FnOnce(&mut Meter<'_>) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let Some(limit) = limit else { return Ok(()) };
        let unused = limit.saturating_sub(self.responses.entry_bytes);
        let room = unused.max(SMALL_RESPONSE).min(limit);
        let mut meter = Meter {
            reader: self.reader(),
            left: room,
            puts: Vec::new(),
            deletes: Vec::new(),
        };
        let measured = measure(&mut meter);
        // A rejected write counts too: that bounds the rows which one entry makes every member read.
        let used = room - meter.left;
        if used > SMALL_RESPONSE {
            self.responses.entry_bytes = self.responses.entry_bytes.saturating_add(used);
        }
        match measured {
            Err(Stop::Refused(EtcdError::AnswerTooLarge)) if room < limit => {
                Err(EtcdError::EntryFull.into())
            }
            other => other,
        }
    }
}

/// Adds up the operations of one write, in order.
pub(crate) struct Meter<'a> {
    reader: Reader<'a>,
    left: usize,
    /// The keys that earlier operations write, each with its size in a response.
    puts: Vec<(Vec<u8>, usize)>,
    /// The ranges that earlier operations delete.
    deletes: Vec<KeyRange>,
}

impl Meter<'_> {
    /// Charges the room that `read` takes of the reader.
    pub(crate) fn read<R>(
        &mut self,
        read: impl FnOnce(&Reader<'_>) -> Result<R, Stop>,
    ) -> Result<R, Stop> {
        self.reader.room.set(self.left);
        let result = read(&self.reader);
        self.left = if result.is_ok() {
            self.reader.room.get()
        } else {
            0
        };
        result
    }

    /// `path` has the branch of each transaction that runs.
    pub(crate) fn txn(
        &mut self,
        request: &TxnRequest,
        path: &mut impl Iterator<Item = bool>,
    ) -> Result<(), Stop> {
        for operation in branch(request, taken(path)) {
            match &operation.request {
                None => {}
                Some(Request::RequestRange(request)) => self.range(request)?,
                Some(Request::RequestPut(request)) => self.put(request)?,
                Some(Request::RequestDeleteRange(request)) => self.delete_range(request)?,
                Some(Request::RequestTxn(nested)) => self.txn(nested, path)?,
            }
        }
        Ok(())
    }

    pub(crate) fn delete_range(&mut self, request: &DeleteRangeRequest) -> Result<(), Stop> {
        if request.prev_kv {
            self.range(&RangeRequest {
                key: request.key.clone(),
                range_end: request.range_end.clone(),
                ..RangeRequest::default()
            })?;
        }
        let range = KeyRange::borrowed(&request.key, &request.range_end);
        self.deletes.push(range);
        Ok(())
    }

    fn put(&mut self, request: &PutRequest) -> Result<(), Stop> {
        let mut size = NUMBERS_BYTES + request.key.len() + request.value.len();
        if request.prev_kv || request.ignore_value {
            let old = self.size_of_key(&request.key, self.reader.revision, true)?;
            if request.prev_kv {
                self.charge(old)?;
            }
            if request.ignore_value {
                size = old;
            }
        }
        self.puts.push((request.key.clone(), size));
        Ok(())
    }

    fn range(&mut self, request: &RangeRequest) -> Result<(), Stop> {
        if request.count_only {
            return Ok(());
        }
        let at = self.reader.at(request.revision)?;
        let range = KeyRange::borrowed(&request.key, &request.range_end);
        let sorts_rows = matches!(
            request.sort_target(),
            SortTarget::Version | SortTarget::Value
        );
        let values = !request.keys_only || request.sort_target() == SortTarget::Value;
        // The range also sees what its transaction has written.
        let is_current = request.revision <= 0;
        if is_current {
            let written = self.puts.iter().filter(|(key, _)| range.contains(key));
            let size = |(key, size): &(Vec<u8>, usize)| {
                if values {
                    *size
                } else {
                    NUMBERS_BYTES + key.len()
                }
            };
            self.charge(written.map(size).sum())?;
        }
        let stored = |meter: &Self, key: &[u8]| {
            if is_current && meter.has_changed(key) {
                return Ok(0);
            }
            meter.size_of_key(key, at, values)
        };
        if let Some(key) = range.single() {
            return self.charge(stored(self, key)?);
        }
        let mut limit = request.limit;
        if sorts_rows {
            // All rows are loaded to be sorted, whatever the limit is.
            limit = 0;
        } else if limit > 0 && is_current {
            limit = limit.saturating_add(self.changed_keys_in(&range)?);
        }
        self.reader.room.set(self.left);
        let keys = self.reader.range(&RangeRequest {
            limit,
            keys_only: true,
            sort_target: if sorts_rows { 0 } else { request.sort_target },
            ..request.clone()
        });
        let keys = keys.inspect_err(|_| self.left = 0)?.kvs;
        for kv in keys {
            self.charge(stored(self, &kv.key)?)?;
        }
        Ok(())
    }

    /// Whether an earlier operation overwrites or deletes the key.
    fn has_changed(&self, key: &[u8]) -> bool {
        self.puts.iter().any(|(written, _)| written == key)
            || self.deletes.iter().any(|deleted| deleted.contains(key))
    }

    /// At most this many keys of a range are overwritten or deleted by earlier operations. Each can leave a page,
    /// and make room for one that is beyond it now.
    fn changed_keys_in(&self, range: &KeyRange) -> Result<i64, Stop> {
        let at = self.reader.revision;
        let mut changed = 0;
        for (key, _) in self.puts.iter().filter(|(key, _)| range.contains(key)) {
            changed += usize::from(self.reader.lookup(key, at)?.is_some());
        }
        for deleted in self
            .deletes
            .iter()
            .filter(|deleted| overlap(deleted, range))
        {
            changed += self.reader.count(deleted, at)?;
        }
        Ok(i64::try_from(changed).unwrap_or(i64::MAX))
    }

    /// 0 if the key does not exist.
    fn size_of_key(&self, key: &[u8], at: i64, with_value: bool) -> Result<usize, Stop> {
        Ok(match self.reader.lookup(key, at)? {
            None => 0,
            Some((row, _)) if with_value => NUMBERS_BYTES + key.len() + self.size_of_value(row)?,
            Some(_) => NUMBERS_BYTES + key.len(),
        })
    }

    fn size_of_value(&self, row: Revision) -> Result<usize, Stop> {
        Ok(read_row(self.reader.layers, row, |row| row.value.len())?)
    }

    fn charge(&mut self, bytes: usize) -> Result<(), Stop> {
        let left = self.left.checked_sub(bytes);
        self.left = left.unwrap_or(0);
        left.map(drop).ok_or(EtcdError::AnswerTooLarge.into())
    }
}

/// Two intervals overlap if one contains the start of the other.
fn overlap(a: &KeyRange, b: &KeyRange) -> bool {
    a.contains(&b.start) || b.contains(&a.start)
}

#[cfg(test)]
mod tests;
