//! Tracks the other members' log positions, to detect diverged histories and rolled-back data directories. Pure.
//!
//! Every message between members carries a [`Mark`]: the sender's data directory, and how many log records it has
//! made durable there. That number never goes down in a healthy directory, and a member reports only numbers that it
//! has reached. So if a peer remembers a higher one than this member started with or has reported since, the
//! directory was replaced by an older copy. The order in which messages arrive does not matter.

use std::collections::BTreeMap;

use quorate_proto::v1::{History, LogMark};
use quorate_server_data_dir::{Mark, Marks};

/// The result of a comparison with one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    Compatible,
    /// The two have different histories, for this reason. It does not show which of them is wrong.
    Differs(&'static str),
    /// This member once had more log records than it has now.
    RolledBack {
        had: u64,
        has: u64,
    },
}

/// The marks that this member has received and sent.
#[derive(Debug)]
pub(super) struct Ledger {
    /// This member's directory.
    directory: u64,
    /// The hash of the snapshot that the directory was restored from.
    restored_from: Option<u64>,
    /// The most records that a peer which is not in `sent` can know of.
    baseline: u64,
    /// The most records reported to each peer by this process.
    sent: BTreeMap<u64, u64>,
    received: Marks,
}

impl Ledger {
    /// The ledger of a member that starts at this mark, with the marks that it saved earlier.
    pub(super) fn new(start: Mark, restored_from: Option<u64>, received: Marks) -> Self {
        Self {
            directory: start.directory,
            restored_from,
            baseline: start.records,
            sent: BTreeMap::new(),
            received,
        }
    }

    pub(super) fn directory(&self) -> u64 {
        self.directory
    }

    pub(super) fn received(&self) -> &Marks {
        &self.received
    }

    /// The mark for a message to a peer, when so many records are durable.
    pub(super) fn send(&mut self, peer: u64, records: u64) -> LogMark {
        let sent = self.sent.entry(peer).or_insert(self.baseline);
        *sent = records.max(*sent);
        LogMark {
            directory: self.directory,
            records,
        }
    }

    /// Records a peer's mark. Returns whether it is the first of that peer.
    pub(super) fn receive(&mut self, peer: u64, mark: LogMark) -> bool {
        let LogMark { directory, records } = mark;
        let Some(known) = self.received.get_mut(&peer) else {
            self.received.insert(peer, Mark { directory, records });
            return true;
        };
        if known.directory == directory {
            known.records = records.max(known.records);
        }
        false
    }

    /// Forgets all peers but the members, which bounds the ledger.
    pub(super) fn retain(&mut self, is_member: impl Fn(u64) -> bool) {
        self.received.retain(|peer, _| is_member(*peer));
        // A new member that this one has not heard of yet still remembers what it was sent.
        let dropped = self.sent.iter().filter(|(peer, _)| !is_member(**peer));
        self.baseline = dropped.map(|(_, sent)| *sent).fold(self.baseline, u64::max);
        self.sent.retain(|peer, _| is_member(*peer));
    }

    /// The ledger's part of the message that a peer [compares](Self::compare) with.
    pub(super) fn describe(&self, peer: u64) -> History {
        let known = self.received.get(&peer);
        History {
            directory: self.directory,
            restored_from: self.restored_from,
            recipient: known.map(|&Mark { directory, records }| LogMark { directory, records }),
            ..History::default()
        }
    }

    /// Compares with a peer's history. `logs_conflict`: the two have committed different entries at one index.
    pub(super) fn compare(&self, peer: u64, theirs: &History, logs_conflict: bool) -> Finding {
        if let Some(LogMark { directory, records }) = theirs.recipient {
            if directory != self.directory {
                return Finding::Differs("the peer knows this member with another data directory");
            }
            let has = self.sent.get(&peer).copied().unwrap_or(self.baseline);
            if records > has {
                return Finding::RolledBack { had: records, has };
            }
        }
        let known = self.received.get(&peer);
        if known.is_some_and(|known| known.directory != theirs.directory) {
            return Finding::Differs("this member knows the peer with another data directory");
        }
        let snapshots = self.restored_from.zip(theirs.restored_from);
        if snapshots.is_some_and(|(ours, theirs)| ours != theirs) {
            return Finding::Differs("they were restored from different snapshots");
        }
        if logs_conflict {
            return Finding::Differs("they have committed different log entries");
        }
        Finding::Compatible
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(directory: u64, records: u64, received: Marks) -> Ledger {
        Ledger::new(Mark { directory, records }, None, received)
    }

    /// Members 0 to 2 write, send marks that arrive late and in any order, forget each other and restart.
    #[test]
    fn a_member_is_rolled_back_only_if_its_log_is_shorter_than_a_peer_remembers() {
        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut ledgers: Vec<_> = (0..3).map(|id| start(id, 0, Marks::new())).collect();
            let mut saved = vec![Marks::new(); 3];
            let mut durable = [0; 3];
            let mut in_flight = Vec::new();
            for _ in 0..300 {
                let one = random.usize(..3);
                let other = (one + random.usize(1..3)) % 3;
                match random.u8(..10) {
                    0..3 => durable[one] += random.u64(..5),
                    3..5 => {
                        let mark = ledgers[one].send(other as u64, durable[one]);
                        in_flight.push((one, other, mark));
                    }
                    5..7 if !in_flight.is_empty() => {
                        let (from, to, mark) =
                            in_flight.swap_remove(random.usize(..in_flight.len()));
                        ledgers[to].receive(from as u64, mark);
                    }
                    7 => saved[one] = ledgers[one].received().clone(),
                    8 => ledgers[one].retain(|peer| peer != other as u64),
                    _ => ledgers[one] = start(one as u64, durable[one], saved[one].clone()),
                }
                let theirs = ledgers[other].describe(one as u64);
                let finding = ledgers[one].compare(other as u64, &theirs, false);
                assert_eq!(finding, Finding::Compatible, "seed {seed}");

                let had = theirs.recipient.map_or(0, |mark| mark.records);
                let Some(has) = had.checked_sub(1) else {
                    continue;
                };
                // Growing past the old mark in the company of a third member does not hide it.
                let mut copy = start(one as u64, has, Marks::new());
                copy.send((3 - one - other) as u64, had + 100);
                let finding = copy.compare(other as u64, &theirs, false);
                assert_eq!(finding, Finding::RolledBack { had, has }, "seed {seed}");
            }
        }
    }

    #[test]
    fn marks_of_another_directory_show_a_difference_and_no_rollback() {
        let mut left_over = start(1, 0, Marks::new());
        left_over.receive(2, start(20, 500, Marks::new()).send(1, 500));
        let mut restored = start(21, 3, Marks::new());
        left_over.receive(2, restored.send(1, 900));
        assert_eq!(left_over.received()[&2].records, 500);
        for finding in [
            restored.compare(1, &left_over.describe(2), false),
            left_over.compare(2, &restored.describe(1), false),
        ] {
            assert!(matches!(finding, Finding::Differs(_)), "{finding:?}");
        }
    }
}
