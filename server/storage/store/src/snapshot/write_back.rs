//! Syncs a growing file in the background, so that the disk works during a transfer and the final sync is short.

use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use quorate_disk::DiskFile;

use crate::error::{StoreFault, io_fault};

const BYTES_PER_SYNC: usize = 16 << 20;
const ACTION: &str = "syncing a new store file";

/// The background sync of one file. Dropping it does not block.
pub(super) struct WriteBack {
    file: Arc<dyn DiskFile>,
    unsynced: usize,
    syncing: Option<JoinHandle<io::Result<()>>>,
}

impl WriteBack {
    pub(super) fn new(file: Arc<dyn DiskFile>) -> Self {
        Self {
            file,
            unsynced: 0,
            syncing: None,
        }
    }

    /// Counts written bytes, and waits while the disk is behind.
    pub(super) fn add(&mut self, bytes: usize) -> Result<(), StoreFault> {
        self.unsynced += bytes;
        if self.unsynced >= BYTES_PER_SYNC {
            self.wait()?;
            let file = Arc::clone(&self.file);
            let syncing = thread::Builder::new().spawn(move || file.sync_data());
            self.syncing = Some(syncing.map_err(io_fault(ACTION))?);
            self.unsynced = 0;
        }
        Ok(())
    }

    /// Waits for the sync in progress. A later sync might not report its failure.
    pub(super) fn wait(&mut self) -> Result<(), StoreFault> {
        let Some(syncing) = self.syncing.take() else {
            return Ok(());
        };
        let synced = syncing.join().unwrap_or_else(|panic| resume_unwind(panic));
        synced.map_err(io_fault(ACTION))
    }
}
