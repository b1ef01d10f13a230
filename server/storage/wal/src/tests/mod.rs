//! Tests of the whole log on the crashing disk, and what they share.

mod basics;
mod crash;
mod damage;
mod faults;
mod grouping;
mod workload;

use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};

use crate::{Batch, Completion, Record, Recovery, Wal, WalError, WalOptions};
use quorate_disk::crash_disk::{CrashDisk, Operation};

/// A record as the tests compare it.
type Entry = (u64, u8, Vec<u8>);

/// Small segments, so that everything happens soon.
fn small() -> WalOptions {
    WalOptions {
        segment_bytes: 8192,
        ..WalOptions::default()
    }
}

/// Segments of which little is used, so that nothing happens in the background.
fn roomy() -> WalOptions {
    WalOptions {
        segment_bytes: 64 << 10,
        ..WalOptions::default()
    }
}

/// Waits for the mark that an idle writer leaves behind this many bytes of records in the first segment.
fn until_marked(disk: &CrashDisk, record_bytes: usize) {
    const FIRST_RECORD: usize = 4096;
    const HEADER: usize = 32;
    loop {
        let writes = disk.count(Operation::Write);
        let segment = disk.contents("0000000000000001.wal").unwrap();
        if segment[FIRST_RECORD + record_bytes..][..HEADER] != [0; HEADER] {
            return;
        }
        assert!(disk.wait_for(Operation::Write, writes + 1));
    }
}

fn open(disk: &CrashDisk, options: WalOptions) -> Result<(Wal, Recovery, Vec<Entry>), WalError> {
    let mut entries = Vec::new();
    let (wal, recovery) = Wal::open_on(Arc::new(disk.clone()), options, |record| {
        entries.push(entry(record));
        Ok(())
    })?;
    assert_eq!(recovery.records, entries.len() as u64);
    assert_eq!(recovery.last_sequence, wal.last_sequence());
    assert_eq!(wal.flushed(), wal.last_sequence());
    Ok((wal, recovery, entries))
}

fn entry(record: Record<'_>) -> Entry {
    (record.sequence, record.kind, record.payload.to_vec())
}

/// The entries that appending these payloads to an empty log gives.
fn entries<'a>(payloads: impl IntoIterator<Item = &'a [u8]>) -> Vec<Entry> {
    (1..)
        .zip(payloads)
        .map(|(sequence, payload)| (sequence, 1, payload.to_vec()))
        .collect()
}

/// A completion, and where its result comes out.
fn completion() -> (Completion, Receiver<Result<(), WalError>>) {
    let (sender, receiver) = mpsc::channel();
    let completion = Box::new(move |result| {
        // A test that does not look has dropped the receiver.
        let _ = sender.send(result);
    });
    (completion, receiver)
}

/// Appends one record and waits for it.
fn put(wal: &Wal, payload: &[u8]) -> Result<u64, WalError> {
    let (done, result) = completion();
    let appended = wal.append(Batch::one(1, payload), done)?;
    result.recv().expect("every completion runs")?;
    Ok(appended.last)
}
