//! Recognizes the write-ahead log that `etcdutl snapshot restore` writes, and reads the new cluster from it.
//!
//! That log holds the IDs, one entry of term 1 for each member, and a snapshot record at the last of them. A log with
//! anything more may hold writes that the database lacks.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use prost::Message;
use quorate_raft::Member;
use serde::Deserialize;

/// Holds the entries of thousands of members.
const MAX_BYTES: u64 = 1 << 20;

// The types of records.
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;
/// The type of an entry that changes the membership.
const CONF_CHANGE: i32 = 1;

/// The cluster that a restore has prepared, and which of its members the directory belongs to.
pub struct Restored {
    pub cluster_id: u64,
    pub member_id: u64,
    pub members: BTreeMap<u64, Member>,
}

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint32, tag = "2")]
    crc: u32,
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
}

#[derive(Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    member_id: u64,
    #[prost(uint64, tag = "2")]
    cluster_id: u64,
}

#[derive(Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(bytes = "vec", tag = "4")]
    data: Vec<u8>,
}

#[derive(Message)]
struct ConfChange {
    /// An [`AddedMember`] as JSON.
    #[prost(bytes = "vec", tag = "4")]
    context: Vec<u8>,
}

#[derive(Message)]
struct Snapshot {
    #[prost(uint64, tag = "1")]
    index: u64,
}

#[derive(Deserialize)]
struct AddedMember {
    id: u64,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Vec<String>,
}

/// Reads the log in `directory`; `None` if it is not that of a fresh restore.
///
/// # Errors
/// `NotFound` if there is no log.
pub(super) fn read(directory: &Path) -> io::Result<Option<Restored>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "wal") {
            segments.push(path);
        }
    }
    let segment = match &segments[..] {
        [] => return Err(io::ErrorKind::NotFound.into()),
        [segment] => segment,
        _ => return Ok(None),
    };
    let mut start = Vec::new();
    File::open(segment)?
        .take(MAX_BYTES)
        .read_to_end(&mut start)?;
    Ok(parse(&start))
}

fn parse(mut log: &[u8]) -> Option<Restored> {
    let (mut ids, mut members) = (Metadata::default(), BTreeMap::new());
    let (mut crc, mut snapshot) = (0, 0);
    // The file is preallocated with zeros.
    while log.iter().any(|byte| *byte != 0) {
        // The top byte of the length holds the number of padding bytes.
        let frame = u64::from_le_bytes(log.split_off(..8)?.try_into().ok()?);
        let length = usize::try_from(frame << 8 >> 8).ok()?;
        let record = Record::decode(log.split_off(..length)?).ok()?;
        log.split_off(..(frame >> 56 & 7) as usize)?;
        crc = crc32c::crc32c_append(crc, &record.data);
        if record.crc != crc {
            return None;
        }
        match record.kind {
            METADATA => ids = Metadata::decode(&record.data[..]).ok()?,
            ENTRY => {
                let entry = Entry::decode(&record.data[..]).ok();
                let entry = entry.filter(|entry| (entry.kind, entry.term) == (CONF_CHANGE, 1))?;
                let change = ConfChange::decode(&entry.data[..]).ok()?;
                let added: AddedMember = serde_json::from_slice(&change.context).ok()?;
                let member = Member {
                    name: added.name,
                    peer_urls: added.peer_urls,
                    ..Member::default()
                };
                members.insert(added.id, member);
            }
            SNAPSHOT => snapshot = Snapshot::decode(&record.data[..]).ok()?.index,
            STATE | CRC => {}
            _ => return None,
        }
    }
    let has_ids = ids.cluster_id != 0 && !members.contains_key(&0);
    let is_fresh = members.contains_key(&ids.member_id) && snapshot == members.len() as u64;
    (has_ids && is_fresh).then_some(Restored {
        cluster_id: ids.cluster_id,
        member_id: ids.member_id,
        members,
    })
}
