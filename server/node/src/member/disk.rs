//! The state of this member's disks, and what follows from the other members' disks. The rules are pure.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use quorate_proto::v1::{DiskReport, DiskState, MemberStatus};
use quorate_raft::{DiskTimes, NodeConfig};
use quorate_server_base::quota::DISK_RESERVE;
use quorate_store::Store;

use super::Member;

/// A shorter election timeout does not make disks faster, so the thresholds go no lower.
const MIN_ELECTION: Duration = Duration::from_secs(1);
/// For so many election timeouts a disk must hang, or be slow.
const LASTS_ELECTIONS: u32 = 3;
/// A sync is slow from this fraction of an election timeout.
const SLOW_DIVISOR: u32 = 4;
/// Number of consecutive slow syncs that make a disk slow, and of syncs from which its latency is computed.
const MIN_SYNCS: usize = 3;
/// How many times faster another disk must be to count as better. So equally slow disks change nothing.
const FASTER: u64 = 4;
/// Maximum lag of a new leader, in log entries. One that is further behind could not take over at once.
const MAX_LAG: u64 = 1_000;
/// Free pages in the store's file count as room up to this size. The log cannot use them, and needs the rest of the reserve.
pub(super) const MAX_REUSABLE: u64 = DISK_RESERVE / 2;
/// A full disk needs this much more than the reserve to have room again.
pub(super) const MARGIN: u64 = DISK_RESERVE / 16;

/// The free bytes on a member's disks; `None` if a disk does not say.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FreeSpace {
    pub(super) store: Option<u64>,
    /// Only if the log has a file system of its own.
    pub(super) log: Option<u64>,
    /// The free pages in the store's file.
    pub(super) reusable: u64,
    /// The stored bytes at the time of the sample.
    pub(super) stored: u64,
}

impl FreeSpace {
    /// Blocks for the disks.
    pub(super) fn sample(config: &NodeConfig, data_dir: &Path, store: &Store) -> Self {
        let (stored, reusable) = (store.stored_bytes(), store.reclaimable_bytes());
        let store = config.store_timer.during(|| file_system(data_dir));
        let log = config.log_timer.during(|| file_system(&config.wal_dir));
        let log = log.filter(|(device, _)| store.is_none_or(|(other, _)| other != *device));
        Self {
            store: store.map(|(_, free)| free),
            log: log.map(|(_, free)| free),
            reusable,
            stored,
        }
    }

    pub(super) fn least(self) -> Option<u64> {
        self.store.into_iter().chain(self.log).min()
    }

    /// The room for writes on the store's disk.
    fn store_room(self) -> Option<u64> {
        Some(self.store?.saturating_add(self.reusable.min(MAX_REUSABLE)))
    }

    /// The room for writes on the fuller disk.
    pub(super) fn room(self) -> Option<u64> {
        self.store_room().into_iter().chain(self.log).min()
    }
}

/// The device of a directory, and its free bytes.
fn file_system(directory: &Path) -> Option<(u64, u64)> {
    let device = directory.metadata().ok()?.dev();
    let disk = rustix::fs::statvfs(directory).ok()?;
    Some((device, disk.f_bavail.checked_mul(disk.f_frsize)?))
}

/// With `margin`, it takes somewhat more than the reserve to have room.
pub(super) fn is_full(free: u64, margin: bool) -> bool {
    free < DISK_RESERVE + if margin { MARGIN } else { 0 }
}

impl Member {
    pub(super) fn disk_free(&self) -> FreeSpace {
        *self.0.disk_free.lock()
    }

    /// Blocks for the disk.
    pub(crate) fn sample_disk_free(&self) {
        let free = FreeSpace::sample(self.node().config(), &self.options().data_dir, self.store());
        *self.0.disk_free.lock() = free;
        let spare = free
            .log
            .or(free.store)
            .map(|free| free.saturating_sub(DISK_RESERVE));
        self.node().size_log(self.store().stored_bytes(), spare);
    }

    /// Reads only memory.
    pub(crate) fn disk_report(&self) -> DiskReport {
        let (config, data_dir) = (self.node().config(), &self.options().data_dir);
        let (election, free) = (config.timing.election, self.disk_free());
        let log = judge(
            &config.wal_dir,
            &config.log_timer.read(),
            free.log,
            election,
        );
        let store = judge(
            data_dir,
            &config.store_timer.read(),
            free.store_room(),
            election,
        );
        let fullest = if free.least() == free.store {
            &store
        } else {
            &log
        };
        DiskReport {
            latency_ms: log.latency_ms.max(store.latency_ms),
            fullest_path: fullest.path.clone(),
            ..std::cmp::max_by_key(log, store, DiskReport::state)
        }
    }

    /// The members' reports, for the rules below.
    pub(crate) async fn survey(&self) -> Survey {
        let timeout = self.options().timing.election.max(MIN_ELECTION);
        Survey {
            own: self.options().member_id,
            members: self.member_statuses(timeout).await,
        }
    }
}

fn judge(path: &Path, times: &DiskTimes, free: Option<u64>, election: Duration) -> DiskReport {
    let election = election.max(MIN_ELECTION);
    let lasts = election * LASTS_ELECTIONS;
    let syncs = times.syncs.iter().copied();
    let slow = syncs
        .clone()
        .take_while(|took| *took >= election / SLOW_DIVISOR);
    let state = if times.pending >= lasts {
        DiskState::Hung
    } else if free.is_some_and(|free| is_full(free, false)) {
        DiskState::Full
    } else if slow.clone().count() >= MIN_SYNCS && slow.sum::<Duration>() >= lasts {
        DiskState::Slow
    } else {
        DiskState::Healthy
    };
    let latency = syncs.take(MIN_SYNCS).fold(times.pending, Duration::max);
    DiskReport {
        state: state.into(),
        path: path.display().to_string(),
        latency_ms: latency.as_millis() as u64,
        ..DiskReport::default()
    }
}

/// Every member's report, as one member collected them.
pub(crate) struct Survey {
    own: u64,
    pub(crate) members: Vec<MemberStatus>,
}

/// The state and the latency.
fn disk(member: &MemberStatus, margin: bool) -> (DiskState, u64) {
    let report = member.report.as_ref();
    let disk = report.and_then(|report| report.disk.as_ref());
    let (state, latency) = disk.map_or((DiskState::Healthy, 0), |disk| {
        (disk.state(), disk.latency_ms)
    });
    match report.and_then(|report| report.disk_room_bytes) {
        Some(free) if is_full(free, margin) => (state.max(DiskState::Full), latency),
        _ => (state, latency),
    }
}

/// Whether the member can write to the log.
pub(crate) fn is_working(member: &MemberStatus) -> bool {
    member.responded && disk(member, false).0 != DiskState::Hung
}

impl Survey {
    fn voters(&self) -> impl Iterator<Item = &MemberStatus> {
        self.members.iter().filter(|member| !member.is_learner)
    }

    fn is_majority(&self, counts: impl Fn(&MemberStatus) -> bool) -> bool {
        let counted = self
            .voters()
            .filter(|voter| voter.responded && counts(voter));
        counted.count() > self.voters().count() / 2
    }

    fn own(&self) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.id == self.own)
    }

    /// Whether that member's disk is clearly better than this one's.
    fn is_better(&self, other: &MemberStatus) -> bool {
        let Some((own_state, own_latency)) = self.own().map(|own| disk(own, false)) else {
            return false;
        };
        let (state, latency) = disk(other, true);
        let is_faster = latency.saturating_mul(FASTER) <= own_latency;
        other.responded && state < own_state && (own_state == DiskState::Full || is_faster)
    }

    fn hangs(&self) -> bool {
        self.own()
            .is_some_and(|own| disk(own, false).0 == DiskState::Hung)
    }

    /// Whether the voters that work and have room on their disks are a majority.
    pub(crate) fn majority_has_room(&self, margin: bool) -> bool {
        self.is_majority(|voter| disk(voter, margin).0 < DiskState::Full)
    }

    /// Whether this member's disk hangs, and a majority can go on without it.
    pub(crate) fn must_stand_aside(&self) -> bool {
        self.hangs() && self.is_majority(|voter| self.is_better(voter))
    }

    /// The voter that should lead instead of this member, if any.
    pub(crate) fn successor(&self) -> Option<u64> {
        // It could not vote for its successor.
        if self.hangs() && !self.must_stand_aside() {
            return None;
        }
        let committed =
            |member: &MemberStatus| Some(member.report.as_ref()?.status.as_ref()?.raft_index);
        let own = committed(self.own()?)?;
        let is_current =
            |voter: &MemberStatus| committed(voter).is_none_or(|index| index + MAX_LAG >= own);
        let able = self
            .voters()
            .filter(|voter| self.is_better(voter) && is_current(voter));
        able.min_by_key(|voter| disk(voter, true))
            .map(|voter| voter.id)
    }

    /// The term and the id of the newest leader that another member follows, unless that is this one.
    pub(crate) fn other_leader(&self) -> Option<(u64, u64)> {
        let others = self.members.iter().filter(|member| member.id != self.own);
        let reports = others.filter_map(|member| member.report.as_ref());
        let statuses = reports.filter_map(|report| report.status.as_ref());
        let leaders = statuses.map(|status| (status.raft_term, status.leader));
        let newest = leaders.filter(|(_, id)| *id != 0).max();
        newest.filter(|(_, id)| *id != self.own)
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::etcdserverpb::StatusResponse;
    use quorate_proto::v1::MemberReport;

    use super::*;

    /// Milliseconds in flight, those of the latest syncs, and the free bytes.
    type Disk<'a> = Option<(u64, &'a [u64], u64)>;

    const ROOM: u64 = 1 << 40;
    const DOWN: Disk<'_> = None;
    const FAST: Disk<'_> = Some((0, &[1; 16], ROOM));
    const SLOW: Disk<'_> = Some((0, &[500; 6], ROOM));
    const HUNG: Disk<'_> = Some((3_000, &[1], ROOM));
    const FULL: Disk<'_> = Some((0, &[1], DISK_RESERVE - 1));

    /// A survey of voters with the ids 0, 1, ..., as the first sees them.
    fn survey(disks: &[Disk<'_>]) -> Survey {
        let report = |(pending, syncs, free): (u64, &[u64], u64)| {
            let times = DiskTimes {
                pending: Duration::from_millis(pending),
                syncs: syncs.iter().copied().map(Duration::from_millis).collect(),
            };
            MemberReport {
                disk: Some(judge(
                    Path::new("d"),
                    &times,
                    Some(free),
                    Duration::from_millis(100),
                )),
                disk_room_bytes: Some(free),
                status: Some(StatusResponse::default()),
                ..MemberReport::default()
            }
        };
        let members = (0..).zip(disks).map(|(id, disk)| MemberStatus {
            id,
            responded: disk.is_some(),
            report: disk.map(report),
            ..MemberStatus::default()
        });
        Survey {
            own: 0,
            members: members.collect(),
        }
    }

    #[test]
    fn a_leader_hands_over_only_to_a_clearly_better_disk() {
        let just_slowed = Some((0, &[500, 1, 1][..], ROOM));
        let about_to_hang = Some((2_000, &[1][..], ROOM));
        let barely_room = Some((0, &[1][..], DISK_RESERVE));
        let cases: &[(&[Disk<'_>], Option<u64>, bool)] = &[
            (&[FAST, FAST, FAST], None, false),
            (&[HUNG, SLOW, FAST], Some(2), true),
            (&[SLOW, FULL, FAST], Some(2), false),
            (&[FULL, SLOW, DOWN], Some(1), false),
            (&[HUNG], None, false),
            (&[HUNG, FAST], None, false),
            (&[HUNG, FAST, DOWN], None, false),
            (&[HUNG, HUNG, about_to_hang], None, false),
            (&[SLOW, SLOW, just_slowed], None, false),
            (&[SLOW, FULL, DOWN], None, false),
            (&[FULL, FULL, barely_room], None, false),
            (&[about_to_hang, FAST, FAST], None, false),
            (&[Some((0, &[500; 5], ROOM)), FAST, FAST], None, false),
            (
                &[Some((0, &[9_000, 9_000, 1], ROOM)), FAST, FAST],
                None,
                false,
            ),
        ];
        for (disks, successor, aside) in cases {
            let survey = survey(disks);
            assert_eq!(
                (survey.successor(), survey.must_stand_aside()),
                (*successor, *aside),
                "{disks:?}"
            );
        }
    }

    #[test]
    fn only_voters_that_work_and_have_room_make_the_majority() {
        assert!(survey(&[FULL, FAST, SLOW]).majority_has_room(true));
        for disks in [
            &[FULL][..],
            &[FULL, FAST],
            &[FULL, FULL, FAST],
            &[FULL, DOWN, FAST],
            &[FULL, HUNG, FAST],
        ] {
            assert!(!survey(disks).majority_has_room(false), "{disks:?}");
        }
        let mut with_learner = survey(&[FULL, FAST]);
        with_learner.members[0].is_learner = true;
        assert!(with_learner.majority_has_room(true));
    }
}
