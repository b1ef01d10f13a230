//! Compares a standby with its source: whether it continues the source's history, and what a copy has to write.
//!
//! A standby at revision N has every key that the source last changed at or before N, also in the middle of a copy. So
//! the first copy, one that was interrupted, and one after the source has compacted all write the same: the keys that
//! changed after N, in the order of their changes, and then the deletion of those that the source no longer has.

use bytes::Bytes;
use quorate_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use quorate_proto::etcdserverpb::{PutRequest, RangeRequest};
use quorate_server_admin::Admin;
use quorate_server_base::failure::warn;
use quorate_store::EtcdError;

use super::cluster::Cluster;
use super::counted;
use super::keys::{self, Scan};
use super::stop::Stop;

/// The most recently changed keys, which are compared after every reconnection.
const RECENT_KEYS: i64 = 16;

/// The writes that bring a standby to a revision of its source.
pub(super) struct Plan {
    pub(super) revision: i64,
    /// The changed keys, sorted by modification revision.
    pub(super) changed: Vec<(i64, Bytes)>,
    pub(super) deleted: Vec<Bytes>,
    /// Keys that only the standby has changed. It cannot take them back, because its revisions only grow.
    conflicts: Vec<Bytes>,
}

/// The two sides, and the standby's revision.
#[derive(Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub(super) source: &'a Cluster,
    pub(super) standby: &'a Cluster,
    pub(super) position: i64,
    pub(super) origin: Origin,
}

/// Where a standby's data comes from. Values are compared too, unless a mirror of this source has written it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Mirrored,
    /// The source was its standby, and was promoted.
    OldPrimary,
    /// A restored snapshot, for example.
    Unknown,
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
        let plan = self.compare(revision).await?;
        match plan.conflicts.first() {
            Some(key) => Err(keys::differs(key)),
            None => Ok(plan),
        }
    }

    /// Writes each conflicting key again in the source, unchanged. Its new revision makes a copy include it.
    pub(super) async fn resolve_conflicts(self, revision: i64) -> Result<(), Stop> {
        let plan = self.compare(revision).await?;
        warn(format_args!(
            "discarding the destination's own writes: writing {} again in the source",
            counted(plan.conflicts.len(), "key")
        ));
        for key in plan.conflicts {
            let request = PutRequest {
                key: key.into(),
                ignore_value: true,
                ignore_lease: true,
                ..PutRequest::default()
            };
            match self.source.try_call(Admin::put, request).await {
                Err(status) if !status.is(EtcdError::KeyNotFound) => {
                    return Err(Stop::of(self.source.name, &status));
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn compare(self, revision: i64) -> Result<Plan, Stop> {
        let [mut source, mut standby] = self.scans(revision);
        let (mut changed, mut deleted, mut conflicts) = (Vec::new(), Vec::new(), Vec::new());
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
                _ => conflicts.push(name()),
            }
        }
        // The destination has keys, and none of them was created as in the source.
        if self.origin == Origin::Unknown && has_keys && !shares_a_key {
            return Err(Stop::other_data());
        }
        changed.sort_unstable();
        Ok(Plan {
            revision,
            changed,
            deleted,
            conflicts,
        })
    }

    fn scans(&self, source_revision: i64) -> [Scan<'_>; 2] {
        let with_values = self.origin != Origin::Mirrored && self.position > 1;
        [
            Scan::new(self.source, source_revision, with_values),
            Scan::new(self.standby, self.position, with_values),
        ]
    }
}
