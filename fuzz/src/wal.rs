//! The write-ahead log's segment files, whose layout is in the documentation of `quorate_wal`.
//!
//! Each part of the input is a segment without its padding: the header, the mark of a clean close, and the records.

use std::sync::Arc;

use crc32c::{crc32c, crc32c_append};
use prost::Message;
use quorate_disk::crash_disk::CrashDisk;
use quorate_wal::{Batch, StoredRecord, Wal, WalOptions};

use crate::Target;
use crate::input::{Input, set_u32};

pub(crate) static TARGET: Target = Target {
    name: "wal",
    seeds,
    run,
    is_protobuf: true,
};

const HEADER: usize = 32;
const CLOSING_MARK: usize = 2048;
const BLOCK: usize = 4096;

fn seeds() -> Vec<Vec<u8>> {
    // The last log has two segments.
    let logs: [&[usize]; 4] = [&[], &[3], &[0, 9, 16, 1], &[5, 4000]];
    let seed = |lengths: &[usize]| {
        let disk = CrashDisk::new();
        let (wal, _) = open(&disk).unwrap();
        for &length in lengths {
            wal.append_relaxed(Batch::one(1, &vec![7; length])).unwrap();
        }
        drop(wal);
        let segments = disk
            .names()
            .into_iter()
            .filter(|name| name.ends_with(".wal"));
        let parts = segments.map(|name| {
            let file = disk.contents(&name).unwrap();
            let end = file.iter().rposition(|&byte| byte != 0).unwrap() + 1;
            let records = &file[BLOCK..end.next_multiple_of(8).max(BLOCK)];
            [&file[..HEADER], &file[CLOSING_MARK..][..HEADER], records].concat()
        });
        Input::seed(parts.collect())
    };
    logs.map(seed).into()
}

fn run(input: &[u8]) -> bool {
    let Ok(input) = Input::decode(input) else {
        return false;
    };
    let disk = CrashDisk::new();
    let mut chain = None;
    for part in &input.parts {
        let Some((name, mut file)) = segment(part, &mut chain) else {
            return false;
        };
        input.damage(&mut file);
        disk.put_contents(&name, Some(file));
    }
    let Some((wal, mut records)) = open(&disk) else {
        return false;
    };
    // A log that opens accepts a write, and loses nothing in a restart.
    wal.append_relaxed(Batch::one(9, b"next")).unwrap();
    wal.sync().unwrap();
    records.push(StoredRecord {
        sequence: wal.last_sequence(),
        kind: 9,
        payload: b"next".to_vec(),
    });
    drop(wal);
    assert_eq!(open(&disk).expect("the log opens again").1, records);
    true
}

/// Opens the log, and checks that each replayed record reads back.
fn open(disk: &CrashDisk) -> Option<(Wal, Vec<StoredRecord>)> {
    let options = WalOptions {
        segment_bytes: 2 * BLOCK as u32,
        ..WalOptions::default()
    };
    let mut replayed = Vec::new();
    let opened = Wal::open_on(Arc::new(disk.clone()), options, |record| {
        replayed.push((record.position, record.payload.to_vec()));
        Ok(())
    });
    let (wal, _) = opened.ok()?;
    let records = replayed.into_iter().map(|(position, payload)| {
        let record = wal.read(position).unwrap();
        assert_eq!(record.payload, payload);
        record
    });
    let records = records.collect();
    Some((wal, records))
}

/// Returns a segment's name and file, with valid checksums. `chain` is the header CRC of the last record so far.
fn segment(part: &[u8], chain: &mut Option<u32>) -> Option<(String, Vec<u8>)> {
    let (header, rest) = part.split_at_checked(HEADER)?;
    let (mark, records) = rest.split_at_checked(HEADER)?;
    let end = BLOCK + records.len();
    let size = (end + 2 * HEADER).next_multiple_of(BLOCK);
    let mut file = vec![0; size];
    file[..HEADER].copy_from_slice(header);
    file[CLOSING_MARK..][..HEADER].copy_from_slice(mark);
    file[BLOCK..end].copy_from_slice(records);

    let chain = chain.get_or_insert(1);
    set_u32(&mut file, 12, size as u32);
    set_u32(&mut file, 24, *chain);
    let segment_crc = crc32c(&file[..28]);
    set_u32(&mut file, 28, segment_crc);
    let set_header_crc = |file: &mut [u8], at: usize| {
        let seed = crc32c_append(segment_crc, &(at as u32).to_le_bytes());
        let crc = crc32c_append(seed, &file[at + 4..at + HEADER]);
        set_u32(file, at, crc);
        crc
    };
    set_header_crc(&mut file, CLOSING_MARK);
    let mut at = BLOCK;
    while at + HEADER <= end {
        let length = u32::from_le_bytes(*file[at + 4..].first_chunk()?) as usize;
        let payload_end = end.min(at + HEADER + length);
        let payload_crc = crc32c_append(*chain, &file[at + HEADER..payload_end]);
        set_u32(&mut file, at + 20, *chain);
        set_u32(&mut file, at + 24, payload_crc);
        let crc = set_header_crc(&mut file, at);
        // Marks and seals are not part of the chain.
        if file[at + 29] == 1 {
            *chain = crc;
        }
        at = payload_end.next_multiple_of(8);
    }
    let first = u64::from_le_bytes(*header[16..].first_chunk()?);
    Some((format!("{first:016x}.wal"), file))
}
