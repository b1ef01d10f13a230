//! Applies a cluster's log to one of its saved snapshots.
//!
//! A saved snapshot lacks the alarms, the catalog's version and its local documents. Commands are accepted or rejected by
//! those, so a replay needs them too.

use std::path::Path;

use quorate_proto::log::Document;
use quorate_proto::snapshot::ReplayStart;
use quorate_proto::snapshot::part::Part as Kind;

use super::SnapshotSource;
use crate::apply::{AppliedMark, ApplyBatch, CommandWithTime};
use crate::catalog::Catalog;
use crate::error::{EtcdError, StoreFault};
use crate::store::{Store, StoreOptions};

impl Store {
    /// The last entry applied, and the revision after it.
    #[must_use]
    pub fn applied_revision(&self) -> (u64, i64) {
        let standing = &self.shared.view().standing;
        (standing.mark.index, standing.revision)
    }

    /// Starts a [`snapshot`](Self::snapshot), and also returns the state that a [`Replay`] of later entries needs.
    ///
    /// # Errors
    /// As [`snapshot`](Self::snapshot).
    pub fn snapshot_for_replay(&self) -> Result<(SnapshotSource, ReplayStart), EtcdError> {
        let (mut source, mut start) = (self.snapshot_for_member()?, ReplayStart::default());
        for part in &mut source.first {
            match part {
                Kind::Head(head) => {
                    let all = Catalog::new(0, std::mem::take(&mut head.catalog));
                    let all = all.map_err(|_| EtcdError::Corrupt)?;
                    if all.standby().copying_revision != 0 {
                        return Err(EtcdError::CopyIncomplete);
                    }
                    let portable = all.portable();
                    let is_local = |one: &Document| portable.get(&one.name).is_none();
                    start.local_documents = all.documents().into_iter().filter(is_local).collect();
                    start.place = head.place.take();
                    head.catalog = portable.documents();
                }
                Kind::Leases(part) => {
                    for lease in &mut part.leases {
                        lease.remaining_seconds = 0;
                    }
                }
                Kind::Rows(_) | Kind::End(_) => {}
            }
        }
        Ok((source, start))
    }
}

/// A scratch store that is good only for making a snapshot of it. All methods block for the disk.
pub struct Replay {
    store: Store,
    max_revision: i64,
    has_ended: bool,
}

impl Replay {
    /// Opens the store that was restored into `directory` from the snapshot that `start` belongs to.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub fn open(
        directory: &Path,
        start: ReplayStart,
        max_revision: i64,
    ) -> Result<Self, StoreFault> {
        let store = Store::open(directory, StoreOptions::default())?;
        let place = start.place.unwrap_or_default();
        store.shared.written(|writer| {
            let mut documents = writer.standing.catalog.documents();
            documents.extend(start.local_documents);
            writer.standing.catalog = Catalog::new(place.catalog_version, documents)?;
            writer.standing.alarms = place.alarms.into_iter().collect();
            writer.publish(&store.shared);
            Ok(())
        })?;
        Ok(Self {
            store,
            max_revision,
            has_ended: false,
        })
    }

    /// Applies a command. One that passes `max_revision` is left out and ends the replay, and this returns false.
    ///
    /// # Errors
    /// The disk failed, or the command is unknown to this version.
    pub fn apply(&mut self, command: CommandWithTime) -> Result<bool, StoreFault> {
        if self.has_ended {
            return Ok(false);
        }
        let before = self.store.shared.view();
        let mark = AppliedMark {
            index: command.entry,
            raft_state: Vec::new(),
        };
        let commands = vec![command];
        self.store.apply(ApplyBatch { commands, mark })?;
        self.has_ended = self.store.revision() > self.max_revision;
        if self.has_ended {
            // A view never changes, and the snapshot reads only through it.
            self.store.shared.state.write().view = before;
        } else {
            while self.store.is_compacting() && self.store.compaction_step()? {}
        }
        Ok(!self.has_ended)
    }

    /// The revision that it has reached.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// A snapshot of the state that it has reached.
    ///
    /// # Errors
    /// As [`Store::snapshot`].
    pub fn finish(self) -> Result<SnapshotSource, EtcdError> {
        self.store.snapshot()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_proto::log::command::Op;
    use quorate_proto::log::{Amendment, Command};

    use super::*;
    use crate::kinds::CLUSTER_VERSION;
    use crate::snapshot::{HashCheck, RevisionBump, restore_snapshot};
    use crate::testing::{Fixture, random, temporary};

    fn bytes(mut source: SnapshotSource) -> Vec<u8> {
        std::iter::from_fn(|| source.next_piece().unwrap())
            .flatten()
            .collect()
    }

    /// Valid commands, among them updates that depend on the catalog's version.
    fn commands() -> impl Strategy<Value = Vec<Command>> {
        let names = prop::sample::select(vec![CLUSTER_VERSION, "policy/a", "policy/b"]);
        let amend = (0_u64..4, names, 1_u8..4).prop_map(|(version, name, value)| {
            let (name, content) = (name.to_owned(), vec![8, value]);
            Op::Amend(Amendment {
                version,
                put: vec![Document { name, content }],
                delete: Vec::new(),
            })
        });
        let command =
            prop_oneof![2 => random::op(), 1 => amend].prop_map(|op| Command { op: Some(op) });
        let is_valid = |command: &Command| crate::validate::command(command, 128).is_ok();
        prop::collection::vec(command, 0..30)
            .prop_map(move |all| all.into_iter().filter(is_valid).collect())
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

        #[test]
        fn a_replay_ends_in_the_last_state_of_its_revision(before in commands(), after in commands(), ahead in 0_i64..8) {
            let timed = |command| CommandWithTime { command, proposed_at_ms: 7, entry: 0, is_awaited: false };
            let (source, scratch) = (Fixture::new(), temporary());
            let apply = |command| {
                let batch = ApplyBatch { commands: vec![timed(command)], mark: AppliedMark::default() };
                source.store.apply(batch).unwrap();
            };
            before.into_iter().for_each(apply);
            let (snapshot, start) = source.store.snapshot_for_replay().unwrap();
            let mut expected = bytes(source.store.snapshot().unwrap());
            prop_assert!(bytes(snapshot) == expected, "it is an ordinary snapshot");

            let (file, store) = (scratch.path().join("file"), scratch.path().join("store"));
            std::fs::write(&file, &expected).unwrap();
            restore_snapshot(&file, &store, RevisionBump::default(), HashCheck::Require, &mut |_| {}).unwrap();
            let target = source.store.revision() + ahead;
            let mut replay = Replay::open(&store, start, target).unwrap();
            for command in after {
                apply(command.clone());
                let is_within = source.store.revision() <= target;
                prop_assert_eq!(replay.apply(timed(command)).unwrap(), is_within);
                if is_within {
                    expected = bytes(source.store.snapshot().unwrap());
                }
            }
            prop_assert!(bytes(replay.finish().unwrap()) == expected);
        }
    }
}
