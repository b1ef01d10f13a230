//! The Raft log in the write-ahead log's records: entries, votes, positions, and the commands in the entries.
//!
//! The entry point is that of `--force-new-cluster`, which replays the log and applies it without starting a node.

use std::sync::Arc;

use prost::Message;
use quorate_disk::crash_disk::CrashDisk;
use quorate_proto::etcdserverpb::compare::TargetUnion;
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{
    AlarmRequest, CompactionRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest,
    RequestOp, TxnRequest,
};
use quorate_proto::log::command::Op;
use quorate_proto::log::log_entry::Payload;
use quorate_proto::log::{self as wire, Command, CommandBatch, LogEntry, LogId};
use quorate_raft::{Identity, Member, NodeConfig, rebuild_alone};
use quorate_store::{Store, StoreOptions};
use quorate_wal::{Batch, Wal};

use crate::Target;

pub(crate) static TARGET: Target = Target {
    name: "log",
    seeds,
    run,
    is_protobuf: true,
};

const OWNER: Identity = Identity {
    cluster_id: 1,
    member_id: 2,
};

// The record kinds of `server/storage/raft/src/log.rs`.
const IDENTITY: u32 = 1;
const ENTRY: u32 = 2;
const VOTE: u32 = 3;
const TRUNCATION: u32 = 4;
const COMMITTED: u32 = 5;
const PURGED: u32 = 6;

#[derive(Message)]
struct Log {
    #[prost(message, repeated, tag = "1")]
    records: Vec<Record>,
}

#[derive(Clone, Message)]
struct Record {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(bytes = "vec", tag = "2")]
    payload: Vec<u8>,
}

fn record(kind: u32, payload: &impl Message) -> Record {
    let payload = payload.encode_to_vec();
    Record { kind, payload }
}

pub(crate) fn put(key: &str, lease: i64) -> PutRequest {
    PutRequest {
        key: key.into(),
        value: b"value".to_vec(),
        lease,
        ..PutRequest::default()
    }
}

/// Commands of each kind that succeed in this order on an empty store.
pub(crate) fn commands() -> Vec<Command> {
    let delete = DeleteRangeRequest {
        key: b"b".to_vec(),
        range_end: b"c".to_vec(),
        prev_kv: true,
    };
    let range = RangeRequest {
        key: b"a".to_vec(),
        range_end: vec![0],
        limit: 2,
        ..RangeRequest::default()
    };
    let operation = |request| RequestOp {
        request: Some(request),
    };
    let txn = TxnRequest {
        compare: vec![Compare {
            key: b"a".to_vec(),
            target_union: Some(TargetUnion::Version(1)),
            ..Compare::default()
        }],
        success: vec![
            operation(Request::RequestPut(put("a", 6))),
            operation(Request::RequestRange(range)),
        ],
        failure: vec![operation(Request::RequestDeleteRange(delete.clone()))],
    };
    let grant = |id| {
        Op::LeaseGrant(wire::LeaseGrant {
            id,
            ttl_seconds: 600,
        })
    };
    let ops = [
        grant(5),
        grant(6),
        Op::Put(put("a", 0)),
        Op::Put(put("b", 6)),
        Op::Put(put("c", 5)),
        Op::Txn(txn.clone()),
        Op::Bounded(wire::BoundedWrite {
            max_response_bytes: 1000,
            write: Some(wire::bounded_write::Write::Txn(txn)),
        }),
        Op::Compact(CompactionRequest {
            revision: 3,
            physical: false,
        }),
        Op::DeleteRange(delete),
        Op::LeaseCheckpoint(wire::LeaseCheckpoint {
            leases: vec![wire::LeaseRemaining {
                id: 6,
                remaining_seconds: 30,
            }],
        }),
        Op::LeaseRevoke(wire::LeaseRevoke { id: 5 }),
        Op::Amend(wire::Amendment {
            put: vec![wire::Document {
                name: "name".to_owned(),
                content: b"content".to_vec(),
            }],
            ..wire::Amendment::default()
        }),
        Op::Alarm(AlarmRequest {
            action: 1,
            member_id: OWNER.member_id,
            alarm: 1,
        }),
        Op::Auth(wire::AuthChange {
            change: Some(wire::auth_change::Change::AddRole("role".to_owned())),
        }),
        Op::Attributed(Box::new(wire::Attributed {
            user: "user".to_owned(),
            command: Some(Box::new(Command {
                op: Some(Op::DeleteRange(DeleteRangeRequest {
                    key: b"b".to_vec(),
                    ..DeleteRangeRequest::default()
                })),
            })),
            ..wire::Attributed::default()
        })),
    ];
    ops.map(|op| Command { op: Some(op) }).into()
}

fn seeds() -> Vec<Vec<u8>> {
    let id = |index| LogId {
        term: 1,
        leader: OWNER.member_id,
        index,
    };
    let entry = |index, payload| {
        let id = Some(id(index));
        record(ENTRY, &LogEntry { id, payload })
    };
    let batch = CommandBatch {
        commands: commands(),
        proposed_at_ms: 1_700_000_000_000,
    };
    let batch = Some(Payload::Batch(batch.encode_to_vec().into()));
    let membership = Some(Payload::Membership(wire::Membership {
        voters: vec![wire::VoterSet {
            ids: vec![OWNER.member_id],
        }],
        members: vec![wire::Member {
            id: OWNER.member_id,
            name: "one".to_owned(),
            peer_urls: vec!["http://one:2380".to_owned()],
            ..wire::Member::default()
        }],
    }));
    let identity = wire::LogIdentity {
        cluster_id: OWNER.cluster_id,
        member_id: OWNER.member_id,
    };
    let vote = wire::Vote {
        term: 1,
        candidate: OWNER.member_id,
        committed: true,
    };
    let logs = [
        vec![entry(0, batch.clone())],
        vec![
            entry(0, membership),
            record(VOTE, &vote),
            entry(1, None),
            entry(2, None),
            record(TRUNCATION, &wire::Truncation { after: Some(id(1)) }),
            entry(2, batch),
            record(COMMITTED, &id(2)),
        ],
        vec![entry(7, None), entry(8, None), record(PURGED, &id(7))],
    ];
    let seed = |mut records: Vec<Record>| {
        records.insert(0, record(IDENTITY, &identity));
        Log { records }.encode_to_vec()
    };
    logs.map(seed).into()
}

pub(crate) fn empty_store() -> Store {
    Store::open_on(Arc::new(CrashDisk::new()), StoreOptions::default()).unwrap()
}

fn run(input: &[u8]) -> bool {
    let Ok(log) = Log::decode(input) else {
        return false;
    };
    let directory = tempfile::tempdir().unwrap();
    let mut config = NodeConfig::new(3, 4, Member::default(), directory.path().join("wal"));
    config.wal.segment_bytes = 16 << 10;
    // Entries are then read from both the cache and the disk.
    config.limits.log.cache_bytes = 256;
    let (wal, _) = Wal::open(&config.wal_dir, config.wal.clone(), |_| Ok(())).unwrap();
    for record in log.records {
        let batch = Batch::one(record.kind as u8, &record.payload);
        wal.append_relaxed(batch).unwrap();
    }
    drop(wal);
    let store = empty_store();
    let accepted = rebuild_alone(&config, OWNER, &store).is_ok();
    if accepted {
        crate::snapshot::read_everything(&store);
    }
    accepted
}
