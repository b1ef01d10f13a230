//! A member's space, for all that report or decide on it: the store against the quota, its file, and the free disk.

use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::quota::{DISK_RESERVE, QUOTA_ADVICE, is_near_quota};
use quorate_store::Store;

use crate::member::Member;
use crate::member::disk::{self, FreeSpace};

/// Room for the writes during a copy of the store: a log segment and a flush can take as much at once.
const COPY_HEADROOM: u64 = 96 << 20;
/// The least history that is kept on a tight disk, if it fits or nothing would.
const MIN_DISK_LIMIT: u64 = 16 << 20;

/// A member's storage usage, its quota and its free disk space.
#[derive(Clone, Copy, Debug, Default)]
pub struct Space {
    /// The keys and values on disk, with their history.
    pub stored: u64,
    /// The memory of the index over them.
    pub index: u64,
    /// The quota leaves out the index, as in etcd, so that data which fits etcd's quota fits this one.
    omits_index: bool,
    /// No key is left, and the history is compacted up to the last delete. Its tombstones stay for watchers until a
    /// later revision is compacted, so an alarm that blocked the next write would never end.
    pub(crate) only_tombstones: bool,
    /// The storage quota in bytes; 0 means no limit.
    pub quota: u64,
    disk: FreeSpace,
}

/// Why there is no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Shortage {
    #[error("{used} bytes are in use, and --quota allows {quota}; {QUOTA_ADVICE}")]
    Quota { used: u64, quota: u64 },
    #[error(
        "the disk of the data directory or of its log has {free} bytes free, and {DISK_RESERVE} are needed; free some space"
    )]
    Disk { free: u64 },
}

impl Space {
    /// Reads a member's current usage.
    pub fn of(member: &Member) -> Self {
        let (options, store) = (member.options(), member.store());
        Self {
            stored: store.stored_bytes(),
            index: store.index_bytes(),
            omits_index: options.etcd.quota_omits_index,
            only_tombstones: has_only_tombstones(store),
            quota: options.quota_bytes,
            disk: member.disk_free(),
        }
    }

    /// The usage of the quota.
    pub fn used(self) -> u64 {
        match self.omits_index {
            true => self.stored,
            false => self.stored.saturating_add(self.index),
        }
    }

    pub fn is_near_quota(self) -> bool {
        is_near_quota(self.used(), self.quota)
    }

    /// The exhausted resource, if any: the quota or the disk. With `was_short`, the shortage ends only once there is a
    /// margin, so that the alarm does not flap.
    pub(crate) fn shortage(self, was_short: bool) -> Option<Shortage> {
        let (used, quota) = (self.used(), self.quota);
        let margin = |of: u64| if was_short { of / 16 } else { 0 };
        if quota > 0 && used >= quota - margin(quota) && !self.only_tombstones {
            return Some(Shortage::Quota { used, quota });
        }
        let free = self.disk_free().filter(|_| self.is_disk_full(was_short))?;
        Some(Shortage::Disk { free })
    }

    /// Free on the fuller of the disks of the store and the log; `None` if they do not say.
    pub fn disk_free(self) -> Option<u64> {
        self.disk.least()
    }

    pub(crate) fn is_disk_full(self, margin: bool) -> bool {
        self.disk
            .room()
            .is_some_and(|room| disk::is_full(room, margin))
    }

    /// The usage that the store's disk has room for, beside the reserve and a burst of writes.
    ///
    /// Compaction returns nothing to the file system. So when other files fill the disk, the limit falls only as far
    /// as free pages count as room, and the rest of the history stays.
    pub(crate) fn disk_limit(self) -> Option<u64> {
        let free = self.disk.store?;
        let file = self.disk.stored + self.disk.reusable + (self.used() - self.stored);
        let useful = free.max(DISK_RESERVE - disk::MAX_REUSABLE);
        let ample = file
            .saturating_add(useful)
            .saturating_sub(DISK_RESERVE + COPY_HEADROOM);
        let fits = file
            .saturating_add(free)
            .saturating_sub(DISK_RESERVE + disk::MARGIN);
        let floor = if fits < MIN_DISK_LIMIT / 16 {
            MIN_DISK_LIMIT
        } else {
            fits.min(MIN_DISK_LIMIT)
        };
        Some(ample.max(floor))
    }
}

/// The store's file. Measuring it costs more than [`Space`], which is polled.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileSpace {
    /// The disk space that the store's file takes.
    pub on_disk: u64,
    /// A defragmentation returns at least this much of it.
    pub reclaimable: u64,
    /// A defragmented copy takes at most this much.
    copy: u64,
    /// Free on the disk of the store.
    store_free: Option<u64>,
}

impl FileSpace {
    pub fn of(member: &Member) -> Self {
        let store = member.store();
        Self {
            on_disk: store.disk_bytes(),
            reclaimable: store.reclaimable_bytes(),
            copy: store.copy_bytes(),
            store_free: member.disk_free().store,
        }
    }

    /// The bytes that a defragmentation leaves free. On a full disk it is the only remedy, and may use the reserve.
    pub(crate) fn reserve_for_copy(self) -> u64 {
        let is_full = self
            .store_free
            .is_some_and(|free| disk::is_full(free, true));
        match is_full && self.reclaimable >= DISK_RESERVE / 16 {
            true => COPY_HEADROOM,
            false => DISK_RESERVE,
        }
    }

    /// How many bytes are missing on the disk for a share of the copy, and the reserve.
    pub(crate) fn missing_for_share(self, share: f64, reserve: u64) -> Option<u64> {
        self.missing_for((self.copy as f64 * share) as u64 + reserve)
    }

    /// Whether a copy leaves its reserve, and room for the writes meanwhile.
    pub(crate) fn has_ample_room(self) -> bool {
        self.missing_for(self.copy + COPY_HEADROOM.min(self.copy) + self.reserve_for_copy())
            .is_none()
    }

    /// How many bytes are missing for what is `left` of a snapshot. It may use the reserve: the cluster may need this
    /// member for its quorum, and the old file goes afterwards.
    pub(crate) fn missing_for_snapshot(self, left: u64, total: u64) -> Option<u64> {
        self.missing_for(left.saturating_add(COPY_HEADROOM.min(total)))
    }

    /// The largest snapshot for which nothing is [missing](Self::missing_for_snapshot), once the `written` bytes of
    /// another are deleted.
    pub(crate) fn max_snapshot_bytes(self, written: u64) -> u64 {
        let free = self.store_free.unwrap_or(u64::MAX).saturating_add(written);
        free.saturating_sub(COPY_HEADROOM).max(free / 2)
    }

    fn missing_for(self, bytes: u64) -> Option<u64> {
        Some(bytes.saturating_sub(self.store_free?)).filter(|missing| *missing > 0)
    }
}

fn has_only_tombstones(store: &Store) -> bool {
    let count_keys = || {
        store.range(&RangeRequest {
            key: vec![0],
            range_end: vec![0],
            count_only: true,
            ..RangeRequest::default()
        })
    };
    store.compacted_revision() == store.revision() && count_keys().is_ok_and(|all| all.count == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(stored: u64, quota: u64, disk_free: Option<u64>) -> Space {
        Space {
            stored,
            quota,
            disk: FreeSpace {
                store: disk_free,
                stored,
                ..FreeSpace::default()
            },
            ..Space::default()
        }
    }

    #[test]
    fn the_quota_is_reached_and_left_behind_with_a_margin() {
        let short = |stored, was| space(stored, 1600, None).shortage(was).is_some();
        assert!(!short(1599, false) && short(1600, false));
        assert!(short(1500, true) && !short(1499, true));
        assert_eq!(space(u64::MAX, 0, None).shortage(true), None, "no limit");
    }

    #[test]
    fn the_omits_index_unless_it_is_omitted() {
        let state = |stored, index, omits_index| {
            let space = Space {
                index,
                omits_index,
                ..space(stored, 1600, None)
            };
            (space.is_near_quota(), space.shortage(false).is_some())
        };
        assert_eq!(state(600, 599, false), (false, false));
        assert_eq!(state(600, 600, false), (true, false));
        assert_eq!(state(600, 1000, false), (true, true));
        assert_eq!(state(1199, 9000, true), (false, false));
        assert_eq!(state(1600, 0, true), (true, true));
        assert!(!space(u64::MAX, 0, None).is_near_quota(), "no limit");
    }

    #[test]
    fn a_disk_that_is_nearly_full_counts_without_a_quota() {
        let short = |free, was| space(5, 0, Some(free)).shortage(was).is_some();
        assert!(short(DISK_RESERVE - 1, false) && !short(DISK_RESERVE, false));
        assert!(short(DISK_RESERVE, true) && !short(DISK_RESERVE * 2, true));
        let told = space(5, 0, Some(7)).shortage(false).unwrap().to_string();
        assert!(told.contains("7 bytes free"), "{told}");
    }

    #[test]
    fn compacting_to_the_disk_limit_ends_every_shortage_that_compaction_can_end() {
        for (file, free) in [40, 300, 5_000]
            .into_iter()
            .flat_map(|file| (0..600).map(move |free| (file << 20, free << 20)))
        {
            let with = |stored| {
                let mut space = space(stored, 0, Some(free));
                space.disk.reusable = file - stored;
                space
            };
            let limit = with(file).disk_limit().unwrap();
            let compacted = with(file.min(limit));
            assert_eq!(compacted.disk_limit(), Some(limit), "the limit is stable");
            assert_eq!(
                compacted.is_disk_full(true),
                with(1 << 20).is_disk_full(true),
                "{file} {free}"
            );
            assert!(
                limit + DISK_RESERVE > file,
                "other files cost a bounded part of the history"
            );
        }
    }

    #[test]
    fn the_largest_snapshot_just_fits() {
        for free in [0, 10 << 20, 150 << 20, 5 << 30] {
            let space = FileSpace {
                store_free: Some(free),
                ..FileSpace::default()
            };
            let fits = |total| space.missing_for_snapshot(total, total).is_none();
            let largest = space.max_snapshot_bytes(0);
            assert!(fits(largest) && !fits(largest + 1), "{free}");
        }
    }

    #[test]
    fn a_copy_needs_room_and_leaves_the_reserve() {
        for (copy, headroom) in [(100, 100), (32 << 30, COPY_HEADROOM)] {
            let with = |store_free| FileSpace {
                copy,
                store_free,
                ..FileSpace::default()
            };
            let ample = DISK_RESERVE + headroom + copy;
            let has_room =
                [None, Some(ample), Some(ample - 1)].map(|free| with(free).has_ample_room());
            assert_eq!(has_room, [true, true, false]);
            let exact = with(Some(DISK_RESERVE + copy / 2));
            assert_eq!(
                [0.5, 1.0].map(|share| exact.missing_for_share(share, DISK_RESERVE)),
                [None, Some(copy / 2)]
            );
            assert_eq!(
                with(Some(copy)).missing_for_snapshot(copy, copy),
                Some(headroom)
            );
        }
    }
}
