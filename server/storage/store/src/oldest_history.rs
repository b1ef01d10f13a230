//! Measures the oldest history in bytes. Revisions are no measure: their sizes differ, and a restore can skip billions.

use std::ops::Bound;

use crate::error::{EtcdError, StoreFault};
use crate::index::change_bytes;
use crate::record::Record;
use crate::revision::Revision;
use crate::space;
use crate::store::Store;

impl Store {
    /// The revision at which the oldest `bytes` of the history end, on disk and in memory; `None` unless as much again
    /// comes after it. Reads that much from the disk, so call it where that may take long.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn end_of_oldest(&self, bytes: u64) -> Result<Option<i64>, EtcdError> {
        let view = self.shared.view();
        let scan = || -> Result<_, StoreFault> {
            let first = Bound::Excluded(Revision::new(view.standing.compacted, u32::MAX));
            let (mut sum, mut end) = (0, None);
            for row in view.layers.scan(first, view.standing.revision)? {
                let (revision, row) = row?;
                if end == Some(revision.main) {
                    continue;
                }
                sum += space::row_bytes(row.len()) + change_bytes(Record::decode(&row)?.key);
                if sum >= bytes {
                    if end.is_some() {
                        return Ok(end);
                    }
                    (sum, end) = (0, Some(revision.main));
                }
            }
            Ok(None)
        };
        scan().map_err(|fault| self.shared.refuse(fault.into()))
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Fixture;

    #[test]
    fn large_revisions_count_for_more_and_the_newest_are_never_included() {
        let fixture = Fixture::new();
        let large = "x".repeat(3_000);
        let ends = [(); 3].map(|()| fixture.put("large", &large));
        let end_of = |bytes| fixture.store.end_of_oldest(bytes).unwrap();
        assert_eq!((end_of(1), end_of(5_000)), (Some(ends[0]), None));
        for _ in 0..100 {
            fixture.put("small", "");
        }
        assert_eq!((end_of(5_000), end_of(50_000)), (Some(ends[1]), None));
    }
}
