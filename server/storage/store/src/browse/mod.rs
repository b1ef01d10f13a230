//! Reads for browsing the store: a page of keys and folders, a key's history, and the locks.
//!
//! Each costs in proportion to its page, however many keys there are.

mod history;
mod listing;
mod locks;
#[cfg(test)]
mod tests;

use bytes::Bytes;

pub use self::history::{DeletedKeys, KeyHistory, KeyVersion};
pub use self::listing::{Listed, Listing, ListingPage};
pub use self::locks::{Contender, Lock};
use crate::key_range::{KeyRange, RangeEnd};

/// A page ends early once it has read this many bytes of keys and values.
const MAX_PAGE_BYTES: usize = 8 << 20;

/// The keys that a reader may see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VisibleKeys(Vec<KeyRange>);

impl VisibleKeys {
    /// From intervals in ascending order that neither overlap nor touch. An end of `"\0"` is open.
    #[must_use]
    pub fn new(intervals: Vec<(Vec<u8>, Vec<u8>)>) -> Self {
        let ranges = intervals.into_iter();
        Self(ranges.map(|(key, end)| KeyRange::new(key, end)).collect())
    }

    /// The visible parts of an interval, in order.
    pub(crate) fn within<'a>(&'a self, range: &'a KeyRange) -> impl Iterator<Item = KeyRange> + 'a {
        let first = self.0.partition_point(|own| !own.ends_after(&range.start));
        let overlapping = self.0[first..].iter();
        overlapping
            .take_while(|own| range.ends_after(&own.start))
            .map(|own| KeyRange {
                start: (&own.start).max(&range.start).clone(),
                end: match &own.end {
                    RangeEnd::Before(end) if range.ends_after(end) => own.end.clone(),
                    _ => range.end.clone(),
                },
            })
    }

    fn includes(&self, range: &KeyRange) -> bool {
        self.within(range).next().as_ref() == Some(range)
    }
}

/// The end of the range of keys with a prefix, as requests spell it.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
        None => vec![0],
    }
}

/// The keys with a prefix, from `start` on.
pub(crate) fn with_prefix(prefix: &[u8], start: &[u8]) -> KeyRange {
    let start = prefix.max(start).max(&[0][..]);
    KeyRange::new(Bytes::copy_from_slice(start), prefix_end(prefix))
}

/// Where the page after `last` starts: the shortest start of `next` that is greater, since a key can be too long for a
/// URL.
fn separator(last: &[u8], next: &[u8]) -> Vec<u8> {
    let common = last.iter().zip(next).take_while(|(a, b)| a == b).count();
    next[..next.len().min(common + 1)].to_vec()
}
