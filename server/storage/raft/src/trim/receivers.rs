//! How far the other members have come, and how much log the leader keeps for those behind its usual tail.
//!
//! A member that makes progress, in a snapshot or in the log, keeps its place while the disk has room: a second snapshot
//! would end as far behind as the first. An absent one keeps it while replaying the log is cheaper than a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::v1::CatchUp;
use tokio::time::Instant;

/// Keeps the log's index, with 32 bytes for each entry, within 512 MiB.
pub(super) const MAX_ENTRIES: u64 = 16_000_000;
/// The log gives way at this much spare space, before a full disk stops writes.
pub(super) const MIN_SPARE_BYTES: u64 = 256 << 20;

/// Indexes in the leader's log.
#[derive(Clone, Copy, Default)]
pub(super) struct Extent {
    /// The oldest entry.
    pub(super) first: u64,
    /// The start of the usual tail.
    pub(super) tail: u64,
    /// The last entry in a checkpoint.
    pub(super) durable: u64,
}

/// The members to which this one sends its log or a snapshot.
#[derive(Clone)]
pub(crate) struct Receivers(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Without progress for this long, a member counts as absent.
    stalled_after: Duration,
    members: BTreeMap<u64, Receiver>,
    /// The entries before this index are purged, or about to be.
    first: u64,
    store_bytes: u64,
    spare_bytes: Option<u64>,
}

#[derive(Default)]
struct Receiver {
    /// The first entry that the member may need.
    next: u64,
    is_behind: bool,
    /// The time of the member's latest progress since it fell behind.
    progressed_at: Option<Instant>,
    /// The sent and the total bytes of a snapshot in transfer.
    transfer: Option<(u64, u64)>,
    failure: Option<String>,
}

/// A snapshot in transfer. If it is dropped before it has [arrived](Self::arrived), its receiver needs no log.
pub(crate) struct Sending {
    receivers: Receivers,
    to: u64,
}

impl Receivers {
    pub(crate) fn new(stalled_after: Duration) -> Self {
        Self(Arc::new(Mutex::new(State {
            stalled_after,
            ..State::default()
        })))
    }

    pub(super) fn set_room(&self, store_bytes: u64, spare_bytes: Option<u64>) {
        let mut state = self.0.lock();
        state.store_bytes = store_bytes;
        state.spare_bytes = spare_bytes;
    }

    /// Notes the start of a snapshot of about this size, with at least the entries up to `last`.
    pub(crate) fn send(&self, to: u64, last: u64, bytes: u64) -> Sending {
        let receivers = self.clone();
        let sending = Sending { receivers, to };
        sending.update(|member| {
            member.next = last + 1;
            member.transfer = Some((0, bytes));
        });
        sending
    }

    /// Whether the log has released this entry.
    pub(crate) fn is_cut(&self, index: u64) -> bool {
        index < self.0.lock().first
    }

    /// Decides on the oldest entry to keep. `bytes_from` returns the log's size from an index on.
    pub(super) fn keep_from(
        &self,
        log: Extent,
        matched: &BTreeMap<u64, Option<u64>>,
        bytes_from: impl Fn(u64) -> u64,
    ) -> u64 {
        let state = &mut *self.0.lock();
        let first = state.first.max(log.first);
        let tail = log.tail.max(first);
        let spare = state.spare_bytes.unwrap_or(u64::MAX);
        // It leaves room for a defragmentation.
        let for_absent = spare
            .saturating_sub(state.store_bytes)
            .min(state.store_bytes / 2);
        state.first = tail;
        state
            .members
            .retain(|id, member| matched.contains_key(id) || member.transfer.is_some());
        for (id, matched) in matched {
            // A member that has not responded to this leader may need all there is.
            let member = state.members.entry(*id).or_insert_with(|| Receiver {
                next: matched.map_or(first, |last| last + 1),
                ..Receiver::default()
            });
            if let Some(last) = *matched
                && last >= member.next
            {
                member.next = last + 1;
                if last >= log.durable {
                    member.progressed_at = None;
                } else if member.is_behind {
                    member.progressed_at = Some(Instant::now());
                }
            }
            member.is_behind = member.next < tail;
            if !(first..tail).contains(&member.next) {
                continue;
            }
            let is_active = member
                .progressed_at
                .is_some_and(|at| at.elapsed() < state.stalled_after);
            let fits =
                spare >= MIN_SPARE_BYTES && log.durable.saturating_sub(member.next) < MAX_ENTRIES;
            if fits && (is_active || bytes_from(member.next) <= for_absent) {
                state.first = state.first.min(member.next);
            } else if is_active {
                tracing::warn!(
                    to = format_args!("{id:x}"),
                    "no room for the log that a member needs to catch up, so it will need a new snapshot; \
                     free space on this member's disk, or write less"
                );
            }
        }
        state.first
    }

    /// `end` is the index after the log's last entry.
    pub(super) fn catch_ups(&self, end: u64) -> Vec<CatchUp> {
        let state = self.0.lock();
        let members = state.members.iter();
        let behind = members.filter(|(_, member)| member.is_behind || member.transfer.is_some());
        let reports = behind.map(|(id, member)| {
            let (sent, total) = member.transfer.unwrap_or_default();
            CatchUp {
                member_id: *id,
                snapshot_sent_bytes: sent,
                snapshot_total_bytes: total.max(sent),
                entries_behind: end.saturating_sub(member.next),
                failure: member.failure.clone(),
            }
        });
        reports.collect()
    }
}

impl Sending {
    fn update<T>(&self, change: impl FnOnce(&mut Receiver) -> T) -> T {
        let mut state = self.receivers.0.lock();
        let member = state.members.entry(self.to).or_default();
        member.progressed_at = Some(Instant::now());
        change(member)
    }

    /// Counts a piece.
    pub(crate) fn sent(&self, bytes: usize) {
        self.update(|member| {
            if let Some((sent, _)) = &mut member.transfer {
                *sent += bytes as u64;
            }
        });
    }

    /// The receiver continues from the log.
    pub(crate) fn arrived(&self) {
        self.update(|member| {
            member.transfer = None;
            member.failure = None;
        });
    }

    /// Returns whether the transfer before this one has failed too.
    pub(crate) fn failed(&self, why: String) -> bool {
        self.update(|member| member.failure.replace(why).is_some())
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.update(|member| {
            if member.transfer.take().is_some() {
                member.next = 0;
                member.is_behind = true;
            }
        });
    }
}
