//! Whether there is room for more: the store's size on disk and in memory against the quota, and free disk space.

use std::fmt;

use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::quota::{DISK_RESERVE, QUOTA_ADVICE, is_near_quota};
use quorate_store::Store;

use crate::member::{Member, disk};

/// What is used, and what there is.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The keys and values on disk, with their history.
    pub stored: u64,
    /// The memory of the index over them.
    pub index: u64,
    /// The cluster began with a release that did not count the index, and may hold more than the quota by today's
    /// count. So the index counts toward the warning, but not toward the alarm.
    pub(crate) is_upgraded: bool,
    /// No key is left, and the history is compacted up to the last delete. Its tombstones stay for watchers until a
    /// later revision is compacted, so an alarm that blocked the next write would never end.
    pub(crate) only_tombstones: bool,
    /// The most that may be; 0: no limit.
    pub quota: u64,
    /// Free on the fuller of the disks of the store and the log; `None` if they do not say.
    pub disk_free: Option<u64>,
    /// Free on the disk of the store.
    store_free: Option<u64>,
}

/// Why there is no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortage {
    Quota { used: u64, quota: u64 },
    Disk { free: u64 },
}

impl Space {
    /// A member's at this moment.
    pub fn of(member: &Member) -> Self {
        let options = member.options();

        Self {
            stored: member.store().stored_bytes(),
            index: member.store().index_bytes(),
            is_upgraded: member.is_upgraded(),
            only_tombstones: has_only_tombstones(member.store()),
            quota: options.quota_bytes,
            disk_free: member.disk_free().least(),
            store_free: member.disk_free().store,
        }
    }

    /// What the keys and their history cost, on disk and in memory.
    pub(crate) fn used(self) -> u64 {
        self.stored.saturating_add(self.index)
    }

    pub fn is_near_quota(self) -> bool {
        is_near_quota(self.used(), self.quota)
    }

    /// How many bytes are missing on the disk for another copy of what is stored.
    pub fn missing_for_copy(self) -> Option<u64> {
        let needed = self.stored.saturating_add(DISK_RESERVE);
        let missing = needed.saturating_sub(self.store_free?);
        (missing > 0).then_some(missing)
    }

    /// What there is too little of. Once there was a shortage, it takes somewhat more than enough to end it:
    /// an alarm that goes on and off helps nobody.
    pub(crate) fn shortage(self, was_short: bool) -> Option<Shortage> {
        let quota = self.quota;
        let used = if self.is_upgraded {
            self.stored
        } else {
            self.used()
        };
        let margin = |of: u64| if was_short { of / 16 } else { 0 };
        if quota > 0 && used >= quota - margin(quota) && !self.only_tombstones {
            return Some(Shortage::Quota { used, quota });
        }
        let free = self
            .disk_free
            .filter(|free| disk::is_full(*free, was_short))?;
        Some(Shortage::Disk { free })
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

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Quota { used, quota } => write!(
                f,
                "{used} bytes are in use, and --quota allows {quota}; {QUOTA_ADVICE}"
            ),
            Self::Disk { free } => write!(
                f,
                "the disk of the data directory or of its log has {free} bytes free, and {DISK_RESERVE} are needed; free some space"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(stored: u64, quota: u64, disk_free: Option<u64>) -> Space {
        Space {
            stored,
            index: 0,
            is_upgraded: false,
            only_tombstones: false,
            quota,
            disk_free,
            store_free: disk_free,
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
    fn the_index_counts_but_only_warns_in_an_upgraded_cluster() {
        let state = |stored, index, is_upgraded| {
            let space = Space {
                index,
                is_upgraded,
                ..space(stored, 1600, None)
            };
            (space.is_near_quota(), space.shortage(false).is_some())
        };
        assert_eq!(state(600, 599, false), (false, false));
        assert_eq!(state(600, 600, false), (true, false));
        assert_eq!(state(600, 1000, false), (true, true));
        assert_eq!(state(1599, 9000, true), (true, false));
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
    fn a_copy_needs_room_and_leaves_the_reserve() {
        let missing = |free| space(100, 0, free).missing_for_copy();
        assert_eq!(missing(Some(DISK_RESERVE + 100)), None);
        assert_eq!(missing(Some(DISK_RESERVE)), Some(100));
        assert_eq!(missing(None), None);
    }
}
