//! Raises a recovered cluster's revision above all that its predecessors have issued.
//!
//! Those revisions are lost, so the new one comes from the wall clock: it is the Unix time in microseconds. No cluster
//! commits a million revisions a second, and the number stays below 2^53, which JSON holds exactly, until the year 2255.
//! The clock is that of the first command in the new log, so members that were restored separately agree.

use crate::error::StoreFault;
use crate::kinds::RECOVERED;
use crate::standby::MAX_REVISION;
use crate::store::Store;
use crate::writing::Writing;

/// The jump if the revision is already ahead of the clock: a day of 10,000 writes a second.
const FALLBACK_JUMP: i64 = 1_000_000_000;

/// The revision at which a recovered or promoted cluster continues, at this Unix time.
#[must_use]
pub fn revision_after_recovery(newest_known: i64, now_ms: u64) -> i64 {
    let by_clock = i64::try_from(now_ms).unwrap_or(0).saturating_mul(1_000);
    let revision = match by_clock > newest_known {
        true => by_clock,
        false => newest_known.saturating_add(FALLBACK_JUMP),
    };
    revision.min(MAX_REVISION).max(newest_known)
}

impl Store {
    /// Whether the next command raises the revision.
    #[must_use]
    pub fn is_recovering(&self) -> bool {
        self.shared
            .state
            .read()
            .view
            .standing
            .catalog
            .get(RECOVERED)
            .is_some()
    }

    /// Makes the first command after the next [`begin_log`](Self::begin_log) raise the revision.
    ///
    /// # Errors
    /// As [`Self::apply`].
    pub fn mark_recovered(&self) -> Result<(), StoreFault> {
        self.shared.written(|writer| {
            writer
                .standing
                .catalog
                .advance([(RECOVERED.to_owned(), Some(Vec::new()))]);
            Ok(())
        })
    }
}

impl Writing<'_> {
    /// Returns whether the revision has jumped. A standby's does so at its promotion instead.
    pub(crate) fn jump_if_recovered(&mut self, now_ms: u64) -> bool {
        if self.standing.catalog.get(RECOVERED).is_none() {
            return false;
        }
        self.standing
            .catalog
            .advance([(RECOVERED.to_owned(), None)]);
        if self.standing.catalog.is_standby() {
            return false;
        }
        let revision = revision_after_recovery(self.standing.revision, now_ms);
        // A client may have seen changes that are lost. Compaction makes it read again.
        (self.standing.revision, self.standing.compacted) = (revision, revision);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_revision_rises_with_any_clock() {
        let now_ms = 1_800_000_000_000;
        assert_eq!(revision_after_recovery(7, now_ms), 1_800_000_000_000_000);
        assert_eq!(revision_after_recovery(7, 0), 1_000_000_007);
        assert_eq!(
            revision_after_recovery(1 << 52, now_ms),
            (1 << 52) + FALLBACK_JUMP
        );
        assert_eq!(revision_after_recovery(7, i64::MAX as u64), MAX_REVISION);
    }
}
