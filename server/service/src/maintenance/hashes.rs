//! The latest results of HashKV. A hash covers the history since the last compaction, so compacting to a revision would
//! change its hash. Like etcd, a member then keeps returning the earlier result, with the earlier `compact_revision`.

use std::collections::VecDeque;

use quorate_store::HashKv;

/// Number of hashes kept, the same as in etcd.
const KEPT: usize = 10;

#[derive(Default)]
pub(super) struct RecentHashes(VecDeque<HashKv>);

impl RecentHashes {
    /// The earlier hash of `revision`, if that is now the compacted revision.
    pub(super) fn before_compaction(&self, revision: i64, compacted: i64) -> Option<HashKv> {
        let found = self.0.iter().find(|hash| hash.revision == revision);
        found.copied().filter(|_| revision == compacted)
    }

    pub(super) fn remember(&mut self, new: HashKv) {
        // A hash of the newest revision, taken after its compaction, must not displace the earlier one.
        if self
            .before_compaction(new.revision, new.compacted_revision)
            .is_none()
        {
            self.0.retain(|hash| hash.revision != new.revision);
            self.0.truncate(KEPT - 1);
            self.0.push_front(new);
        }
    }
}
