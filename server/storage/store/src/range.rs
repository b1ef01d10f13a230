//! Range: reads of one key or an interval, now or in the past.

use std::cmp::Ordering;

use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use quorate_proto::mvccpb::KeyValue;

use crate::error::{EtcdError, Stop, StoreFault};
use crate::index::{Query, Rank, Seen, Span};
use crate::key_range::KeyRange;
use crate::rows::Cursor;
use crate::view::{NUMBERS_BYTES, Reader, read_key_value, read_next_key_value, response_bytes};

/// From this many rows on, a range reads them by revision. Tests use few, so that the model checks that too.
const MIN_SORTED_ROWS: usize = if cfg!(test) { 4 } else { 256 };

/// A response's header as the store fills it.
pub(crate) fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        revision,
        ..ResponseHeader::default()
    })
}

impl Reader<'_> {
    /// Serves a Range in a transaction: all of it, or [`EtcdError::AnswerTooLarge`]. The header has the current
    /// revision, even of a read in the past.
    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Stop> {
        self.read_range(request, false, true)
    }

    /// Serves a plain Range. One with a limit ends early, with `more`, where the response would grow too large, but has
    /// at least one key.
    pub(crate) fn page(&self, request: &RangeRequest) -> Result<RangeResponse, Stop> {
        self.read_range(request, request.limit > 0, true)
    }

    /// Reads a chunk like [`page`](Self::page), but `count` is not valid: counting the rest for each chunk would take
    /// quadratic time.
    pub(crate) fn chunk(&self, request: &RangeRequest) -> Result<RangeResponse, Stop> {
        self.read_range(request, true, false)
    }

    fn read_range(
        &self,
        request: &RangeRequest,
        may_cut: bool,
        counts: bool,
    ) -> Result<RangeResponse, Stop> {
        let at = self.at(request.revision)?;
        let order = Order::of(request)?;
        // So many versions are certain to exceed the response size.
        let too_many = self.room.get() / NUMBERS_BYTES + 1;
        let limit = usize::try_from(request.limit)
            .ok()
            .filter(|&limit| limit > 0)
            .map_or(too_many, |limit| limit.min(too_many));
        let query = Query {
            at,
            created: filter(request.min_create_revision, request.max_create_revision),
            modified: filter(request.min_mod_revision, request.max_mod_revision),
            descending: order.descending,
            // One more shows that there are more.
            wanted: limit + 1,
        };
        let (mut found, count) = self.search(request, order, &query, counts)?;
        let mut response = RangeResponse {
            header: header(self.revision),
            count: i64::try_from(count).unwrap_or(i64::MAX),
            ..RangeResponse::default()
        };
        if request.count_only {
            return Ok(response);
        }
        found.retain(|seen| query.modified.contains(seen.revision.main));
        if query.created != Span::ALL || order.target == SortTarget::Create {
            self.complete_creation(&mut found)?;
            found.retain(|seen| query.created.contains(seen.create_revision));
        }
        let matches = found.len();
        let values = !request.keys_only || order.target == SortTarget::Value;
        let read = |seen: &Seen| read_key_value(self.layers, seen.revision, values);
        response.kvs = if order.needs_rows() {
            let first = order.first_rows(found.iter().map(read), limit, self.room.get())?;
            self.fill(first.into_iter().map(Ok), may_cut)?
        } else {
            order.sort_versions(&mut found);
            found.truncate(limit);
            // A chunk has many more versions than fit.
            match counts
                .then(|| self.read_many(&found, values))
                .transpose()?
                .flatten()
            {
                Some(kvs) => self.fill(kvs.into_iter().map(Ok), may_cut)?,
                None => self.fill(found.iter().map(read), may_cut)?,
            }
        };
        response.more = response.kvs.len() < matches;
        if request.keys_only && values {
            for kv in &mut response.kvs {
                kv.value.clear();
            }
        }
        Ok(response)
    }

    /// Returns versions that include the first `query.wanted` of the response, and the number of keys in the range,
    /// which knows neither limit nor filters. The versions are in key order, descending if that is the request's order.
    fn search(
        &self,
        request: &RangeRequest,
        order: Order,
        query: &Query,
        counts: bool,
    ) -> Result<(Vec<Seen>, usize), EtcdError> {
        // The most frequent read.
        if request.range_end.is_empty() {
            let found = self.lookup(&request.key, query.at)?;
            let found = found.map(|(revision, head)| Seen {
                revision,
                create_revision: head.map_or(0, |head| head.create_revision),
            });
            return Ok((Vec::from_iter(found), usize::from(found.is_some())));
        }
        let range = KeyRange::borrowed(&request.key, &request.range_end);
        if request.count_only {
            return Ok((Vec::new(), self.count(&range, query.at)?));
        }
        let found = match order.target {
            SortTarget::Key => self.select(&range, query)?,
            SortTarget::Create => self.first_by(Rank::Created, &range, query)?,
            SortTarget::Mod => self.first_by(Rank::Modified, &range, query)?,
            SortTarget::Version | SortTarget::Value => self.select(&range, &query.exhaustive())?,
        };
        let count = if !counts || (found.len() < query.wanted && !query.has_filters()) {
            found.len()
        } else {
            self.count(&range, query.at)?
        };
        Ok((found, count))
    }

    /// Reads the create revisions that the index does not know.
    pub(crate) fn complete_creation(&self, found: &mut [Seen]) -> Result<(), StoreFault> {
        for seen in found {
            if seen.create_revision == 0 {
                seen.create_revision = self.key_value(seen.revision)?.create_revision;
            }
        }
        Ok(())
    }

    /// Reads the rows in the order in which they are stored, and returns them in the order of `found`. `None` if they are
    /// too few for that to pay, or do not all fit into the response.
    fn read_many(&self, found: &[Seen], values: bool) -> Result<Option<Vec<KeyValue>>, StoreFault> {
        if found.len() < MIN_SORTED_ROWS || found.len() > self.room.get() / NUMBERS_BYTES {
            return Ok(None);
        }
        let mut places = Vec::from_iter(0..found.len());
        places.sort_unstable_by_key(|&place| found[place].revision);
        let (mut kvs, mut bytes) = (vec![KeyValue::default(); found.len()], 0);
        let mut cursor = Cursor::default();
        for place in places {
            kvs[place] =
                read_next_key_value(self.layers, found[place].revision, values, &mut cursor)?;
            bytes += response_bytes(&kvs[place]);
            if bytes > self.room.get() {
                return Ok(None);
            }
        }
        Ok(Some(kvs))
    }

    /// Collects rows until the response is full.
    fn fill(
        &self,
        rows: impl ExactSizeIterator<Item = Result<KeyValue, StoreFault>>,
        may_cut: bool,
    ) -> Result<Vec<KeyValue>, Stop> {
        let mut kvs = Vec::with_capacity(rows.len());
        for kv in rows {
            let kv = kv?;
            match self.take_room(&kv) {
                Ok(()) => kvs.push(kv),
                Err(too_large) if !may_cut => return Err(too_large.into()),
                Err(_) => {
                    // A client could not get past an empty page.
                    if kvs.is_empty() {
                        kvs.push(kv);
                    }
                    break;
                }
            }
        }
        Ok(kvs)
    }
}

/// A request's filter on a revision; 0 is no bound.
fn filter(min: i64, max: i64) -> Span {
    Span {
        min: if min == 0 { Span::ALL.min } else { min },
        max: if max == 0 { Span::ALL.max } else { max },
    }
}

/// The order of a response. Versions arrive in key order, and sorting is stable.
#[derive(Clone, Copy)]
struct Order {
    target: SortTarget,
    descending: bool,
}

impl Order {
    fn of(request: &RangeRequest) -> Result<Self, EtcdError> {
        let target =
            SortTarget::try_from(request.sort_target).map_err(|_| EtcdError::InvalidSortOption)?;
        let order =
            SortOrder::try_from(request.sort_order).map_err(|_| EtcdError::InvalidSortOption)?;
        // NONE is ascending: keys come so anyway, and another target makes no sense without.
        Ok(Self {
            target,
            descending: order == SortOrder::Descend,
        })
    }

    /// Whether the sort key is only in the rows.
    fn needs_rows(self) -> bool {
        matches!(self.target, SortTarget::Version | SortTarget::Value)
    }

    fn directed(self, ascending: Ordering) -> Ordering {
        if self.descending {
            ascending.reverse()
        } else {
            ascending
        }
    }

    /// Sorts by what the index knows. The create revisions are complete if they are the target.
    fn sort_versions(self, found: &mut [Seen]) {
        let revision: fn(&Seen) -> i64 = match self.target {
            SortTarget::Create => |seen| seen.create_revision,
            SortTarget::Mod => |seen| seen.revision.main,
            _ => return,
        };
        found.sort_by(|a, b| self.directed(revision(a).cmp(&revision(b))));
    }

    /// Sorts rows by version or value, and keeps the first `limit`, up to and including the first that exceeds `room`.
    /// Holds about twice that in memory, however many rows there are.
    fn first_rows(
        self,
        rows: impl Iterator<Item = Result<KeyValue, StoreFault>>,
        limit: usize,
        room: usize,
    ) -> Result<Vec<KeyValue>, StoreFault> {
        let trim = |kvs: &mut Vec<KeyValue>| {
            kvs.sort_by(|a, b| {
                self.directed(match self.target {
                    SortTarget::Version => a.version.cmp(&b.version),
                    _ => a.value.cmp(&b.value),
                })
            });
            kvs.truncate(limit);
            let mut bytes = 0;
            let overflow = kvs.iter().position(|kv| {
                bytes += response_bytes(kv);
                bytes > room
            });
            kvs.truncate(overflow.map_or(limit, |last| last + 1));
        };
        let (mut kvs, mut added_bytes) = (Vec::new(), 0);
        for kv in rows {
            let kv = kv?;
            added_bytes += response_bytes(&kv);
            kvs.push(kv);
            if kvs.len() / 2 > limit || added_bytes > room {
                trim(&mut kvs);
                added_bytes = 0;
            }
        }
        trim(&mut kvs);
        Ok(kvs)
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod work_tests;
