//! etcd's snapshots: a bbolt file, and the records in its buckets.
//!
//! The harness builds the file from the input's entries, so that mutations reach the records, and then overwrites some
//! of its bytes, so that they reach the pages. The hash is not checked, as for a copy of etcd's database.

use std::collections::BTreeMap;
use std::fs;
use std::io::Cursor;

use prost::Message;
use quorate_bolt::{Bucket, Reader, Writer};
use quorate_proto::log::Command;
use quorate_proto::log::command::Op;
use quorate_store::snapshot::{HashCheck, RevisionBump, inspect_snapshot, restore_snapshot};
use quorate_store::{Store, StoreOptions};

use crate::Target;
use crate::log::{commands, empty_store, put};
use crate::snapshot::{apply, read_everything};

pub(crate) static TARGET: Target = Target {
    name: "etcd-snapshot",
    seeds,
    run,
    is_protobuf: true,
};

const BUCKETS: [&str; 8] = [
    "key",
    "meta",
    "lease",
    "auth",
    "authUsers",
    "authRoles",
    "cluster",
    "quorate",
];
const PAGE: usize = 4096;

#[derive(Message)]
struct Input {
    #[prost(message, repeated, tag = "1")]
    entries: Vec<Entry>,
    #[prost(message, repeated, tag = "2")]
    patches: Vec<Patch>,
}

#[derive(Message)]
struct Entry {
    /// An index into [`BUCKETS`].
    #[prost(uint32, tag = "1")]
    bucket: u32,
    #[prost(bytes = "vec", tag = "2")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    value: Vec<u8>,
}

/// Bytes that replace those of the finished file.
#[derive(Message)]
struct Patch {
    #[prost(uint32, tag = "1")]
    page: u32,
    #[prost(uint32, tag = "2")]
    offset: u32,
    #[prost(bytes = "vec", tag = "3")]
    bytes: Vec<u8>,
}

fn export(store: &Store) -> Vec<u8> {
    let mut source = store.snapshot().unwrap().in_etcd_format(None);
    let pieces = std::iter::from_fn(|| source.next_piece().unwrap());
    pieces.flatten().collect()
}

fn seeds() -> Vec<Vec<u8>> {
    let store = empty_store();
    apply(&store, commands());
    let mut reader = Reader::open(Cursor::new(export(&store))).unwrap();
    let mut entries = Vec::new();
    for (bucket, name) in (0..).zip(BUCKETS) {
        let read = reader.for_each(name.as_bytes(), |key, value| {
            let (key, value) = (key.to_vec(), value.to_vec());
            entries.push(Entry { bucket, key, value });
            Ok::<(), quorate_bolt::Error>(())
        });
        assert!(read.unwrap());
    }
    let mut input = Input {
        entries,
        patches: Vec::new(),
    };
    // Patches of the first element of each page, with the bytes that are there.
    let file = assemble(&input);
    for (page, bytes) in (0..).zip(file.chunks(PAGE)) {
        input.patches.push(Patch {
            page,
            offset: 8,
            bytes: bytes[8..48].to_vec(),
        });
    }
    let patched = input.encode_to_vec();
    input.patches.clear();
    vec![input.encode_to_vec(), patched]
}

fn assemble(input: &Input) -> Vec<u8> {
    let mut writer = Writer::default();
    for (index, name) in (0..).zip(BUCKETS) {
        let entries = input.entries.iter().filter(|entry| entry.bucket == index);
        let entries: BTreeMap<_, _> = entries.map(|entry| (&entry.key, &entry.value)).collect();
        let mut bucket = Bucket::default();
        for (key, value) in entries {
            writer.put(&mut bucket, key, value);
        }
        writer.close(name.as_bytes(), bucket);
    }
    let (header, pages) = writer.finish();
    let mut file = [header, pages].concat();
    for patch in &input.patches {
        let at = (patch.page as usize * PAGE + patch.offset as usize) % file.len();
        for (old, new) in file[at..].iter_mut().zip(&patch.bytes) {
            *old = *new;
        }
    }
    file
}

fn run(input: &[u8]) -> bool {
    let Ok(input) = Input::decode(input) else {
        return false;
    };
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("snapshot");
    fs::write(&path, assemble(&input)).unwrap();
    let Ok(summary) = inspect_snapshot(&path, HashCheck::Skip, &mut |_| {}) else {
        return false;
    };

    // A file that passes the check gives a working store, and that a snapshot with the same content.
    let (restored, bump) = (directory.path().join("store"), RevisionBump::default());
    restore_snapshot(&path, &restored, bump, HashCheck::Skip, &mut |_| {}).unwrap();
    let store = Store::open(&restored, StoreOptions::default()).unwrap();
    assert_eq!(store.revision(), summary.revision);
    fs::write(&path, export(&store)).unwrap();
    let again = inspect_snapshot(&path, HashCheck::Require, &mut |_| {}).unwrap();
    assert_eq!(
        (again.revision, again.keys, again.leases),
        (summary.revision, summary.keys, summary.leases)
    );
    read_everything(&store);
    let op = Some(Op::Put(put("a", 0)));
    apply(&store, vec![Command { op }]);
    true
}
