//! Gives the v2 tree (`quorate-v2`) its view of the keys, and applies the changes that it plans.

use quorate_proto::etcdserverpb::{DeleteRangeRequest, PutRequest};
use quorate_v2::layout::prefix_end;
use quorate_v2::{Change, Keys, V2Action, V2Outcome, V2Write};

use crate::error::Stop;
use crate::index::Query;
use crate::key_range::KeyRange;
use crate::view::Reader;
use crate::writing::Writing;

/// One revision of the store, for the functions of [`quorate_v2::read`].
pub struct V2Keys<'a>(pub(crate) &'a Reader<'a>);

/// A failed read of [`V2Keys`], to be returned to [`Store::read_v2`](crate::Store::read_v2).
pub struct V2ReadError(pub(crate) Stop);

impl V2Keys<'_> {
    /// The store's revision, which is not the tree's index.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.0.revision
    }
}

impl Keys for V2Keys<'_> {
    type Error = V2ReadError;

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, V2ReadError> {
        let reader = self.0;
        let Some((revision, _)) = reader.lookup(key, reader.revision).map_err(failed)? else {
            return Ok(None);
        };
        let kv = reader.key_value(revision).map_err(failed)?;
        Ok(Some(kv.value.into()))
    }

    fn scan(
        &self,
        prefix: &[u8],
        limit: usize,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), V2ReadError> {
        let reader = self.0;
        let query = Query {
            wanted: limit,
            ..Query::all(reader.revision)
        };
        let range = KeyRange::borrowed(prefix, &prefix_end(prefix));
        let found = reader.select(&range, &query).map_err(failed)?;
        for seen in found.iter().take(limit) {
            let kv = reader.key_value(seen.revision).map_err(failed)?;
            reader.take_room(&kv).map_err(failed)?;
            visit(&kv.key, &kv.value);
        }
        Ok(())
    }
}

fn failed(error: impl Into<Stop>) -> V2ReadError {
    V2ReadError(error.into())
}

impl Writing<'_> {
    /// Applies a change of the v2 tree. Nodes can be removed without free space, although that adds an event.
    pub(crate) fn write_v2(&mut self, write: &V2Write) -> Result<V2Outcome, Stop> {
        if !matches!(
            write.action(),
            V2Action::Delete | V2Action::CompareAndDelete | V2Action::Expire
        ) {
            self.check_space()?;
        }
        let plan = quorate_v2::plan(&V2Keys(&self.reader()), write).map_err(|error| error.0)?;
        for change in plan.changes {
            let (range_end, key) = match change {
                Change::Put(key, value) => {
                    self.put(PutRequest {
                        key,
                        value,
                        ..PutRequest::default()
                    })?;
                    continue;
                }
                Change::Delete(key) => (Vec::new(), key),
                Change::DeletePrefix(prefix) => (prefix_end(&prefix), prefix),
            };
            self.delete_range(&DeleteRangeRequest {
                key,
                range_end,
                prev_kv: false,
            })?;
        }
        let outcome = plan.outcome.filter(|_| self.responses.is_awaited());
        Ok(V2Outcome { outcome })
    }
}
