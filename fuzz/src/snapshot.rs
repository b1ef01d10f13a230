//! Snapshots: checked and restored as a file, or received from another member.
//!
//! Each part of the input is a section of the snapshot. The harness adds the framing, the counts and both hashes.

use std::fs;

use prost::Message;
use prost::encoding::{decode_varint, encode_varint};
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::log::Command;
use quorate_proto::log::command::Op;
use quorate_proto::snapshot::part::Part as Kind;
use quorate_proto::snapshot::{End, Part};
use quorate_store::snapshot::{HashCheck, RevisionBump, inspect_snapshot, restore_snapshot};
use quorate_store::{AppliedMark, ApplyBatch, CommandWithTime, Store, StoreOptions};
use sha2::{Digest, Sha256};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use crate::Target;
use crate::input::Input;
use crate::log::{commands, empty_store, put};

pub(crate) static TARGET: Target = Target {
    name: "snapshot",
    seeds,
    run,
    is_protobuf: true,
};

const MAGIC: &[u8] = b"quorsnap";

fn seeds() -> Vec<Vec<u8>> {
    let store = empty_store();
    let mut sources = vec![store.snapshot()];
    apply(&store, commands());
    sources.extend([store.snapshot(), store.snapshot_for_member()]);
    let seeds = sources.into_iter().map(|source| {
        let mut source = source.unwrap();
        let pieces = std::iter::from_fn(|| source.next_piece().unwrap());
        let file: Vec<u8> = pieces.flatten().collect();
        let mut rest = &file[MAGIC.len()..file.len() - 32];
        let mut parts = Vec::new();
        while let Ok(length @ 1..) = decode_varint(&mut rest) {
            parts.push(rest.split_off(..length as usize).unwrap().to_vec());
        }
        assert_eq!(assemble(&parts).0, file, "the harness's format is outdated");
        Input::seed(parts)
    });
    seeds.collect()
}

/// Returns the file, and whether it is for a member.
fn assemble(parts: &[Vec<u8>]) -> (Vec<u8>, bool) {
    let mut file = MAGIC.to_vec();
    let (mut end, mut history, mut is_for_member) = (End::default(), Xxh3::new(), false);
    let mut is_xxh3 = false;
    for part in parts {
        let mut part = part.clone();
        match Part::decode(&part[..]).map(|part| part.part) {
            Ok(Some(Kind::Head(head))) => {
                is_for_member |= head.place.is_some();
                is_xxh3 |= head.place.is_some_and(|place| place.has_xxh3_checksum);
            }
            Ok(Some(Kind::Leases(leases))) => end.leases += leases.leases.len() as u64,
            Ok(Some(Kind::Rows(rows))) => {
                for row in rows.rows {
                    end.rows += 1;
                    history.update(&row.main.to_be_bytes());
                    history.update(&u64::from(row.sub).to_be_bytes());
                    history.update(&(row.record.len() as u64).to_le_bytes());
                    history.update(&row.record);
                }
            }
            Ok(Some(Kind::End(_))) => {
                end.hash = history.digest();
                let kind = Some(Kind::End(end));
                part = Part { part: kind }.encode_to_vec();
            }
            Ok(None) => {}
            // Without a length of ours, so that the parser reads arbitrary lengths too.
            Err(_) => {
                file.extend(part);
                continue;
            }
        }
        encode_varint(part.len() as u64, &mut file);
        file.extend(part);
    }
    file.resize(file.len().next_multiple_of(512), 0);
    let checksum = match is_xxh3 {
        true => [xxh3_128(&file).to_be_bytes(), [0; 16]].concat(),
        false => Sha256::digest(&file).to_vec(),
    };
    file.extend(checksum);
    (file, is_for_member)
}

fn run(input: &[u8]) -> bool {
    let Ok(input) = Input::decode(input) else {
        return false;
    };
    let (mut file, is_for_member) = assemble(&input.parts);
    let is_damaged = input.damage(&mut file);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("snapshot");
    fs::write(&path, &file).unwrap();
    let Ok(summary) = inspect_snapshot(&path, HashCheck::Require, &mut |_| {}) else {
        return false;
    };
    assert!(!is_damaged, "a flipped bit was not detected");

    // A snapshot that passes the check gives a working store.
    let store = if is_for_member {
        let store = empty_store();
        let mut incoming = store.receive().unwrap();
        for piece in file.chunks(7) {
            incoming.write(piece).unwrap();
        }
        let mark = store.install(incoming.finish().unwrap()).unwrap();
        let _ = quorate_raft::members_in(&mark);
        store
    } else {
        let restored = directory.path().join("store");
        restore_snapshot(
            &path,
            &restored,
            RevisionBump::default(),
            HashCheck::Require,
            &mut |_| {},
        )
        .unwrap();
        Store::open(&restored, StoreOptions::default()).unwrap()
    };
    assert_eq!(store.revision(), summary.revision);
    read_everything(&store);
    let op = Some(Op::Put(put("a", 0)));
    apply(&store, vec![Command { op }]);
    true
}

pub(crate) fn apply(store: &Store, commands: Vec<Command>) {
    let index = store.applied().index.saturating_add(1);
    let commands = commands.into_iter().map(|command| CommandWithTime {
        command,
        proposed_at_ms: 1,
        entry: index,
        is_awaited: true,
    });
    let batch = ApplyBatch {
        commands: commands.collect(),
        mark: AppliedMark {
            index,
            raft_state: Vec::new(),
        },
    };
    store.apply(batch).unwrap();
}

/// Reads the keys and the leases as a new leader does.
pub(crate) fn read_everything(store: &Store) {
    let everything = RangeRequest {
        key: vec![0],
        range_end: vec![0],
        ..RangeRequest::default()
    };
    store.range(&everything).unwrap();
    store.hash_state().unwrap();
    let leases = store.leases();
    leases.become_primary();
    for id in leases.ids() {
        assert!(leases.remaining(id).is_some());
    }
    leases.renew(&leases.ids()).unwrap();
}
