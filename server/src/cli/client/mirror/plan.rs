//! Compares a standby with its source: whether it continues the source's history, and what a copy has to write.
//!
//! A standby at revision N has every key that the source last changed at or before N, also in the middle of a copy. So
//! the first copy, one that was interrupted, and one after the source has compacted all write the same: the keys that
//! changed after N, in the order of their changes, and then the deletion of those that the source no longer has.

use bytes::Bytes;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};

use super::cluster::Cluster;
use super::keys::{self, Scan};
use super::stop::Stop;

/// The most recently changed keys, which are compared after every reconnection.
const RECENT_KEYS: i64 = 16;

/// The writes that bring a standby to a revision of its source.
pub(super) struct Plan {
    pub(super) revision: i64,
    /// By modification revision.
    pub(super) changed: Vec<(i64, Bytes)>,
    pub(super) deleted: Vec<Bytes>,
}

/// The two sides, and the standby's revision.
#[derive(Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub(super) source: &'a Cluster,
    pub(super) standby: &'a Cluster,
    pub(super) position: i64,
    /// Whether the standby's data is not known to come from this source. Values are then compared too.
    pub(super) is_foreign: bool,
}

impl Comparison<'_> {
    /// Checks that both sides are equal at the standby's revision.
    pub(super) async fn check_equal(self) -> Result<(), Stop> {
        let [mut source, mut standby] = self.scans(self.position);
        while let Some((key, theirs, ours)) = source.next_with(&mut standby).await? {
            if theirs != ours {
                return Err(keys::differs(&key));
            }
        }
        Ok(())
    }

    /// A cheap check that the source was not rewound and then written to again. `revision` is the source's.
    pub(super) async fn check_recent(self, revision: i64, is_copying: bool) -> Result<(), Stop> {
        let request = RangeRequest {
            revision: self.position,
            limit: RECENT_KEYS,
            sort_target: SortTarget::Mod.into(),
            sort_order: SortOrder::Descend.into(),
            ..keys::everything()
        };
        let recent = self.standby.range(request).await?.kvs;
        let is_exact = !is_copying && self.source.has_revision(self.position).await?;
        let names = recent.iter().map(|kv| kv.key.clone()).collect();
        let at = if is_exact { self.position } else { revision };
        let found = keys::get(self.source, names, at).await?;
        for ours in &recent {
            let theirs = found.iter().find(|kv| kv.key == ours.key);
            let is_comparable =
                is_exact || theirs.is_some_and(|kv| kv.mod_revision <= self.position);
            if is_comparable && theirs != Some(ours) {
                return Err(keys::differs(&ours.key));
            }
        }
        Ok(())
    }

    /// Plans a copy of the source at `revision`. It holds the names of all changed keys in memory.
    pub(super) async fn plan(self, revision: i64) -> Result<Plan, Stop> {
        let [mut source, mut standby] = self.scans(revision);
        let (mut changed, mut deleted) = (Vec::new(), Vec::new());
        let (mut has_keys, mut shares_a_key) = (false, false);
        while let Some((key, theirs, ours)) = source.next_with(&mut standby).await? {
            has_keys |= ours.is_some();
            let both = theirs.as_ref().zip(ours.as_ref());
            shares_a_key |= both.is_some_and(|(a, b)| a.create_revision == b.create_revision);
            // A copy, so that the page is freed.
            let name = || Bytes::copy_from_slice(&key);
            match &theirs {
                Some(kv) if kv.mod_revision > self.position => {
                    changed.push((kv.mod_revision, name()))
                }
                None if revision > self.position => deleted.push(name()),
                _ if theirs == ours => {}
                _ => return Err(keys::differs(&key)),
            }
        }
        if self.is_foreign && has_keys && !shares_a_key {
            return Err(Stop::other_data());
        }
        changed.sort_unstable();
        Ok(Plan {
            revision,
            changed,
            deleted,
        })
    }

    fn scans(&self, source_revision: i64) -> [Scan<'_>; 2] {
        let with_values = self.is_foreign && self.position > 1;
        [
            Scan::new(self.source, source_revision, with_values),
            Scan::new(self.standby, self.position, with_values),
        ]
    }
}
