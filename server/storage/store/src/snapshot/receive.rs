//! Another member's state: written into a file of its own as it comes, and taken over in place of this one's.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_proto::snapshot::part::Part as Kind;

use super::filling::{Filled, Filling};
use super::parser::{Parser, Problem};
use super::write_back::WriteBack;
use crate::apply::AppliedMark;
use crate::draft::Draft;
use crate::error::StoreFault;
use crate::index::{Index, Loader};
use crate::lease_table::LeaseTable;
use crate::memtable::Layers;
use crate::recovery::load_leases;
use crate::revision::Revision;
use crate::store::Store;
use crate::tables::Standing;
use crate::view::View;
use crate::writer::Writer;

/// A state that is being received. Dropped, its file goes; that does not block.
pub struct Incoming {
    parser: Box<Parser>,
    filling: Filling,
    index: Loader,
    write_back: WriteBack,
}

/// A state that was received in full, and is durable. Dropped, its file goes; that does not block.
pub struct Received {
    draft: Draft,
    standing: Standing,
    index: Index,
    row_bytes: u64,
    leases: LeaseTable,
}

impl std::fmt::Debug for Received {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Received")
            .field("mark", &self.standing.mark.index)
            .finish_non_exhaustive()
    }
}

impl From<Problem> for StoreFault {
    fn from(problem: Problem) -> Self {
        Self::Damaged {
            what: format!("a received snapshot failed verification: {problem}"),
        }
    }
}

impl Store {
    /// A place for another member's state.
    ///
    /// # Errors
    /// The disk failed.
    pub fn receive(&self) -> Result<Incoming, StoreFault> {
        let shared = &self.shared;
        let draft = Draft::create(&shared.directory, shared.options.cache_bytes)?;
        Ok(Incoming {
            parser: Box::default(),
            write_back: WriteBack::new(draft.db().handle()),
            filling: Filling::new(draft),
            index: Loader::default(),
        })
    }

    /// Takes a received state over in place of this one. Readers see one or the other; watchers read on in the new
    /// history, and are cancelled where it is compacted. For the thread that applies.
    ///
    /// # Errors
    /// The disk failed. The node must stop; after a restart it has the one state or the other.
    pub fn install(&self, received: Received) -> Result<AppliedMark, StoreFault> {
        let shared = &self.shared;
        let mut committer = shared.committer.lock();
        committer.compaction = None;
        shared.written(|writer| {
            let Received {
                draft,
                standing,
                index,
                row_bytes,
                leases,
            } = received;
            let layers = Layers::open(&Arc::new(draft.take_into_use()?), &standing)?;
            let view = View::of(&layers, &standing);
            let (revision, mark) = (standing.revision, standing.mark.clone());
            let compacted_rows = standing.compacted_rows;
            shared.received.store(mark.index, Ordering::Release);
            *shared.space.rows.lock() = row_bytes;
            (shared.lease_clock.lock()).set_paused(standing.catalog.is_standby());
            shared.auth.publish(standing.catalog.auth());
            shared.catalog.send_replace(standing.catalog.clone());
            // Whoever still reads it may go on.
            writer.layers.file.abandon();
            let old_writer = std::mem::replace(writer, Writer::new(layers, standing));
            let old_state = {
                let mut state = shared.state.write();
                let leases = std::mem::replace(&mut *shared.leases.write(), leases);
                let index = std::mem::replace(&mut state.index, index);
                state.taken_over += 1;
                (leases, index, std::mem::replace(&mut state.view, view))
            };
            // Freeing millions of keys and a large file takes seconds. If no thread starts, it happens here.
            let _ = std::thread::Builder::new().spawn(move || drop((old_state, old_writer)));
            shared.lease_clock.lock().step_down();
            shared.compacted_rows.send_replace(compacted_rows);
            shared.hub.skip_to(revision);
            Ok(mark)
        })
    }
}

impl Incoming {
    /// An upper bound of the disk space that the state takes. `None` until the head has come.
    #[must_use]
    pub fn disk_bytes(&self) -> Option<u64> {
        Some(self.parser.head()?.place.as_ref()?.disk_bytes)
    }

    /// Writes what comes next, in pieces of any size. Blocks for the disk.
    ///
    /// # Errors
    /// The disk failed, or what was received is not what was sent.
    pub fn write(&mut self, piece: &[u8]) -> Result<(), StoreFault> {
        self.parser.push(piece);
        while let Some(part) = self.parser.next_part()? {
            if let Kind::Rows(rows) = &part {
                for row in &rows.rows {
                    self.index
                        .add(Revision::new(row.main, row.sub), &row.record)?;
                }
            }
            self.filling.take(part)?;
        }
        self.write_back.add(piece.len())
    }

    /// The state, if all of it has come. Blocks for the disk.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn finish(mut self) -> Result<Received, StoreFault> {
        self.parser.finish()?;
        self.write_back.wait()?;
        let Filled { draft, standing } = self.filling.finish(super::RevisionBump::default())?;
        let (index, row_bytes) = self.index.finish();
        let leases = load_leases(draft.db(), &index)?;
        Ok(Received {
            draft,
            standing,
            index,
            row_bytes,
            leases,
        })
    }
}

impl Received {
    /// The last log entry in it.
    #[must_use]
    pub fn mark(&self) -> &AppliedMark {
        &self.standing.mark
    }
}
