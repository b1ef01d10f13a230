//! The open segments of a log, shared by the threads that write, read and release.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use crate::error::{Attempt, WalError};
use crate::record::{HEADER, Header, Position, Role, StoredRecord};
use crate::segment::{self, Segment};
use quorate_disk::Disk;

/// The sequences below which whole segments are no longer needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release {
    /// By a recovery.
    pub(crate) replay_from: u64,
    /// By readers. At most `replay_from`.
    pub(crate) read_from: u64,
}

/// All segments by their first sequence; the last one is active.
pub(crate) struct Segments {
    disk: Arc<dyn Disk>,
    open: RwLock<BTreeMap<u64, Segment>>,
    /// The highest sequence whose bytes have been handed to the operating system.
    written: AtomicU64,
    /// The segments that begin below this sequence are retired.
    retired_before: AtomicU64,
    /// The names of retired segments that nobody reads.
    garbage: Mutex<Vec<String>>,
}

impl Segments {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        open: BTreeMap<u64, Segment>,
        garbage: Vec<String>,
        written: u64,
    ) -> Self {
        Self {
            disk,
            open: RwLock::new(open),
            written: AtomicU64::new(written),
            retired_before: AtomicU64::new(0),
            garbage: Mutex::new(garbage),
        }
    }

    /// Adds the new active segment; it replaces an empty one with the same first sequence.
    pub(crate) fn insert(&self, segment: Segment) {
        self.open.write().insert(segment.header.first, segment);
    }

    pub(crate) fn set_written(&self, sequence: u64) {
        self.written.store(sequence, Ordering::Release);
    }

    /// The lowest sequence that is kept, or the next one if there is none.
    pub(crate) fn first_sequence(&self) -> u64 {
        let open = self.open.read();
        *open
            .keys()
            .next()
            .expect("there is always an active segment")
    }

    /// The size of the segments that begin after this sequence.
    pub(crate) fn bytes_after(&self, sequence: u64) -> u64 {
        let open = self.open.read();
        let later = open.range(sequence.saturating_add(1)..);
        later.map(|(_, one)| u64::from(one.header.capacity)).sum()
    }

    fn retired_before(&self) -> u64 {
        self.retired_before.load(Ordering::Relaxed)
    }

    fn name(&self, first: u64) -> String {
        let is_retired = first < self.retired_before();
        segment::name(first) + if is_retired { segment::RETIRED } else { "" }
    }

    pub(crate) fn path(&self, first: u64) -> PathBuf {
        self.disk.directory().join(self.name(first))
    }

    /// Removes or retires segments, durably: the oldest first, one by one, so that a crash leaves no gap. Never the
    /// active one.
    pub(crate) fn release(&self, release: Release) -> Result<(), WalError> {
        let sync = || self.disk.sync_dir().attempt("sync", self.disk.directory());
        while let Some(first) = self.oldest_within(0, release.read_from) {
            let name = self.name(first);
            if first < self.retired_before() {
                self.garbage.lock().push(name);
            } else {
                self.disk
                    .remove(&name)
                    .attempt("remove", self.path(first))?;
                sync()?;
            }
            // Closing a removed file frees its blocks, which is too slow for the lock.
            let _closed_later = self.open.write().remove(&first);
        }
        while let Some(first) = self.oldest_within(self.retired_before(), release.replay_from) {
            let name = segment::name(first);
            let renamed = self.disk.rename(&name, &(name.clone() + segment::RETIRED));
            renamed.attempt("rename", self.path(first))?;
            sync()?;
            self.retired_before.store(first + 1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Takes the name of a file to remove.
    pub(crate) fn pop_garbage(&self) -> Option<String> {
        self.garbage.lock().pop()
    }

    fn oldest_within(&self, from: u64, before: u64) -> Option<u64> {
        let open = self.open.read();
        let mut firsts = open.range(from..).map(|(first, _)| *first);
        let oldest = firsts.next()?;
        (firsts.next()? <= before).then_some(oldest)
    }

    pub(crate) fn read(&self, position: Position) -> Result<StoredRecord, WalError> {
        let Position {
            sequence, offset, ..
        } = position;
        if sequence > self.written.load(Ordering::Acquire) {
            return Err(WalError::NotWritten(sequence));
        }
        let segment = {
            let open = self.open.read();
            let found = open.range(..=sequence).next_back();
            found.ok_or(WalError::Released(sequence))?.1.clone()
        };
        let path = self.path(segment.header.first);
        let mut payload = vec![0; HEADER + position.payload_bytes()];
        segment
            .file
            .read_at(offset.into(), &mut payload)
            .attempt("read", &path)?;
        let bytes = payload.first_chunk().expect("as long as a header");
        let header = match Header::decode(bytes, segment.crc, offset) {
            Some((header, _)) if header.role == Role::Record && header.sequence == sequence => {
                header
            }
            _ => {
                let reason = "record header checksum mismatch";
                return Err(WalError::corrupt(path, offset, sequence, reason));
            }
        };
        if !header.matches(&payload[HEADER..]) {
            let reason = "record payload checksum mismatch";
            return Err(WalError::corrupt(path, offset, sequence, reason));
        }
        payload.drain(..HEADER);
        Ok(StoredRecord {
            sequence,
            kind: header.kind,
            payload,
        })
    }
}
