//! A standby that a mirror feeds in any way reads like the model of its source, and takes no other writes.

use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use prost::Message as _;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{RangeRequest, TxnRequest, WatchCreateRequest, WatchRequest};
use quorate_proto::log::{Amendment, Command, Document};
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::mvccpb::{Event, KeyValue};
use quorate_proto::v1::{
    MirrorBatch, MirrorReport, MirrorWriteRequest, MirroredDocument, MirroredLease,
    MirroredRevisions, StandbyChange,
};

use super::*;
use crate::kinds::{CLUSTER_VERSION, KINDS};
use crate::snapshot::SnapshotSource;
use crate::testing::model::Model;
use crate::testing::{Fixture, delete, grant, put, random, range};
use crate::watch::{WatchLimits, WatchStream};

const MIRROR: u64 = 7;

fn change(standby: &Fixture, change: Change) -> Result<(), EtcdError> {
    let change = Some(change);
    standby
        .propose(Op::Standby(StandbyChange { change }))
        .map(drop)
}

fn attach(standby: &Fixture, mirror: u64, source_cluster_id: u64) -> Result<(), EtcdError> {
    let request = MirrorAttachRequest {
        mirror,
        source_cluster_id,
        ..MirrorAttachRequest::default()
    };
    change(standby, Change::Attach(request))
}

fn promote(standby: &Fixture, bump: i64, at_revision: i64, force: bool) -> Result<(), EtcdError> {
    let promotion = Promotion {
        bump,
        at_revision,
        force,
    };
    change(standby, Change::Promote(promotion))
}

fn attached() -> Fixture {
    let standby = Fixture::new();
    attach(&standby, MIRROR, 1).unwrap();
    standby
}

fn parts(batch: &MirrorBatch, size: usize) -> Vec<Change> {
    let data = batch.encode_to_vec();
    let count = data.len().div_ceil(size);
    let part = |(part, data): (u32, &[u8])| {
        Change::Write(MirrorWriteRequest {
            mirror: MIRROR,
            data: data.to_vec(),
            batch: 1,
            part,
            more: part as usize + 1 < count,
        })
    };
    (0..).zip(data.chunks(size)).map(part).collect()
}

fn write(standby: &Fixture, batch: &MirrorBatch) -> Result<(), EtcdError> {
    change(standby, parts(batch, 1 << 20).remove(0))
}

fn revisions(after: i64, events: Vec<Event>, copy_of: i64) -> MirrorBatch {
    MirrorBatch {
        revisions: Some(MirroredRevisions {
            after,
            events,
            copy_of,
        }),
        ..MirrorBatch::default()
    }
}

fn event(kind: EventType, kv: KeyValue) -> Event {
    Event {
        r#type: kind.into(),
        kv: Some(kv),
        prev_kv: None,
    }
}

fn version(key: &'static str, create_revision: i64, mod_revision: i64, version: i64) -> Event {
    let kv = KeyValue {
        key: key.into(),
        create_revision,
        mod_revision,
        version,
        ..KeyValue::default()
    };
    event(EventType::Put, kv)
}

fn everything_at(revision: i64) -> RangeRequest {
    RangeRequest {
        revision,
        ..range("\0", "\0")
    }
}

fn watch(standby: &Fixture, start_revision: i64) -> WatchStream {
    let stream = standby.store.watch_stream(WatchLimits::default());
    let request_union = Some(RequestUnion::CreateRequest(WatchCreateRequest {
        key: vec![0],
        range_end: vec![0],
        start_revision,
        prev_kv: true,
        ..WatchCreateRequest::default()
    }));
    stream.request(WatchRequest { request_union }).unwrap();
    stream
}

/// The events that are ready, or the compacted revision.
fn received(stream: &WatchStream) -> Result<Vec<Event>, i64> {
    let mut events = Vec::new();
    while let Some(response) = stream.try_next() {
        if response.canceled {
            return Err(response.compact_revision);
        }
        events.extend(response.events);
    }
    Ok(events)
}

fn installed(mut source: SnapshotSource) -> Fixture {
    let to = Fixture::new();
    let mut incoming = to.store.receive().unwrap();
    while let Some(piece) = source.next_piece().unwrap() {
        incoming.write(&piece).unwrap();
    }
    to.store.install(incoming.finish().unwrap()).unwrap();
    to
}

fn history(source: &Model, after: i64) -> Vec<Event> {
    let all = (after + 1..=source.revision()).flat_map(|revision| source.events(revision));
    all.cloned().collect()
}

/// The next page of a copy: the keys of the next `count` revisions, and at the end the deletions.
fn page(source: &Model, standby: &Fixture, count: usize) -> MirrorBatch {
    let (after, copy_of) = (standby.store.revision(), source.revision());
    let wanted = source.range(&everything_at(0)).unwrap().kvs;
    let mut changed: Vec<_> = wanted
        .iter()
        .filter(|kv| kv.mod_revision > after)
        .cloned()
        .collect();
    changed.sort_by_key(|kv| kv.mod_revision);
    let groups: Vec<_> = changed
        .chunk_by(|a, b| a.mod_revision == b.mod_revision)
        .collect();
    let puts = groups
        .iter()
        .take(count)
        .flat_map(|group| group.iter().cloned());
    let mut events: Vec<_> = puts.map(|kv| event(EventType::Put, kv)).collect();
    if groups.len() <= count {
        let present = standby.store.range_of_copy(&everything_at(0)).unwrap().kvs;
        let gone = present
            .into_iter()
            .filter(|old| wanted.iter().all(|kv| kv.key != old.key));
        let deleted = gone.map(|old| KeyValue {
            key: old.key,
            mod_revision: copy_of,
            ..KeyValue::default()
        });
        events.extend(deleted.map(|kv| event(EventType::Delete, kv)));
    }
    revisions(after, events, copy_of)
}

fn sweep(source: &Model, standby: &Fixture) -> MirrorBatch {
    let lease = |(&id, &(ttl_seconds, _))| MirroredLease { id, ttl_seconds };
    let ids = standby.store.leases().ids().into_iter();
    MirrorBatch {
        leases: source.leases.iter().map(lease).collect(),
        ended_leases: ids.filter(|id| !source.leases.contains_key(id)).collect(),
        report: Some(MirrorReport::default()),
        ..MirrorBatch::default()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(18), ..ProptestConfig::default() })]

    /// In each round the source changes. Then the mirror writes its history or one page of a copy, in parts, and the
    /// standby may restart or be rebuilt from a snapshot before the last part.
    #[test]
    fn a_standby_reads_like_its_source(
        rounds in prop::collection::vec(
            (prop::collection::vec(random::op(), 0..8), 0_usize..6, 16_usize..400, 0_u8..8),
            1..10,
        ),
    ) {
        let (mut source, mut standby) = (Model::new(), attached());
        // The standby's history is complete after this revision.
        let mut copied = 1;
        for (ops, page_size, part_size, accident) in rounds {
            for op in ops {
                let is_valid = standby.store.validate(&Command { op: Some(op.clone()) }).is_ok();
                if is_valid && !matches!(op, Op::Compact(_)) {
                    let _ = source.apply(op);
                }
            }
            let before = standby.store.revision();
            let is_copying = standby.store.standby().1.copying_revision != 0;
            let is_copy = is_copying || (page_size < 2 && source.revision() > before);
            let batch = match is_copy {
                true => page(&source, &standby, page_size + 1),
                false => revisions(before, history(&source, before), 0),
            };
            let mut parts = parts(&batch, part_size);
            let last = parts.pop().unwrap();
            for part in parts {
                change(&standby, part).unwrap();
            }
            standby = match accident {
                0 => standby.reopened(),
                1 => installed(standby.store.snapshot_for_member().unwrap()),
                _ => standby,
            };
            prop_assert_eq!(standby.store.revision(), before);
            let live = watch(&standby, 0);
            change(&standby, last).unwrap();
            if accident == 2 {
                standby.finish_compaction();
            }
            prop_assert_eq!(standby.propose(put("a", "")), Err(EtcdError::Standby));
            if is_copy {
                copied = source.revision();
                prop_assert_eq!(received(&live), Err(copied + 1));
            } else {
                prop_assert_eq!(received(&live), Ok(history(&source, before)));
            }
            if standby.store.revision() < source.revision() {
                prop_assert_eq!(standby.range(&everything_at(0)), Err(EtcdError::CopyIncomplete));
                continue;
            }
            for revision in 1..=source.revision() {
                let request = everything_at(revision);
                let expected = if revision < copied { Err(EtcdError::Compacted) } else { source.range(&request) };
                prop_assert_eq!(standby.range(&request), expected);
            }
            prop_assert_eq!(received(&watch(&standby, copied + 1)), Ok(history(&source, copied)));
            write(&standby, &sweep(&source, &standby)).unwrap();
            let leases = standby.store.leases();
            prop_assert_eq!(leases.ids(), source.leases.keys().copied().collect::<Vec<_>>());
            for (&id, &(ttl, _)) in &source.leases {
                let lease = leases.remaining(id).unwrap();
                prop_assert_eq!(lease.granted, ttl);
                prop_assert_eq!(lease.keys, source.keys_of(id));
            }
            let rebuilt = installed(standby.store.snapshot_for_member().unwrap());
            prop_assert_eq!(rebuilt.store.hash_state(), standby.store.hash_state());
        }
    }
}

#[test]
fn a_batch_that_does_not_continue_the_history_has_no_effect() {
    use EtcdError::{InvalidStandbyChange as Invalid, MirrorDiverged as Diverged, StandbyMoved};
    let standby = attached();
    write(&standby, &revisions(1, vec![version("a", 2, 2, 1)], 0)).unwrap();
    let hash = standby.store.hash_state();
    let deleted = |event: Event| Event {
        r#type: EventType::Delete.into(),
        ..event
    };
    for (after, second, copy_of, error) in [
        (1, version("c", 4, 4, 1), 0, StandbyMoved),
        (2, version("a", 2, 4, 3), 0, Diverged),
        (2, version("a", 4, 4, 1), 0, Diverged),
        (2, version("c", 3, 4, 2), 0, Diverged),
        (2, deleted(version("c", 0, 4, 0)), 0, Diverged),
        (2, version("c", 4, 4, 1), 2, Diverged),
        (2, version("c", 4, 4, 1), 3, Invalid),
        (2, version("c", 2, 2, 1), 0, Invalid),
        (2, version("", 4, 4, 1), 0, Invalid),
        (2, version("c", 5, 4, 1), 9, Invalid),
        (2, version("c", i64::MAX, i64::MAX, 1), 0, Invalid),
        (2, Event::default(), 0, Invalid),
    ] {
        let batch = MirrorBatch {
            leases: vec![MirroredLease {
                id: 1,
                ttl_seconds: 5,
            }],
            ..revisions(after, vec![version("b", 3, 3, 1), second], copy_of)
        };
        assert_eq!(write(&standby, &batch), Err(error), "{batch:?}");
        assert_eq!(standby.store.hash_state(), hash);
    }
    let second_part = parts(&revisions(2, vec![version("b", 3, 3, 1)], 0), 4).remove(1);
    assert_eq!(change(&standby, second_part), Err(StandbyMoved));
}

#[test]
fn only_the_newest_mirror_of_one_source_writes_and_none_after_a_promotion() {
    let used = Fixture::new();
    used.put("a", "");
    assert_eq!(attach(&used, MIRROR, 1), Err(EtcdError::NotStandby));
    change(&used, Change::Demote(true)).unwrap();
    for op in [
        put("a", ""),
        delete("a", ""),
        grant(1, 5),
        Op::Txn(TxnRequest::default()),
    ] {
        assert_eq!(used.propose(op), Err(EtcdError::Standby));
    }
    attach(&used, MIRROR, 1).unwrap();

    let (standby, batch) = (attached(), revisions(1, vec![version("a", 2, 2, 1)], 0));
    assert_eq!(attach(&standby, 8, 2), Err(EtcdError::OtherSource));
    attach(&standby, 8, 1).unwrap();
    assert_eq!(write(&standby, &batch), Err(EtcdError::MirrorReplaced));
    attach(&standby, MIRROR, 1).unwrap();
    assert_eq!(promote(&standby, 0, 2, false), Err(EtcdError::StandbyMoved));
    promote(&standby, 0, 1, false).unwrap();
    let standby = standby.reopened();
    assert_eq!(write(&standby, &batch), Err(EtcdError::NotStandby));
    assert_eq!(attach(&standby, MIRROR, 1), Err(EtcdError::NotStandby));
    assert_eq!(standby.put("a", ""), 2);
}

#[test]
fn a_failover_passes_every_known_revision_and_cancels_watches() {
    let standby = attached();
    write(&standby, &revisions(1, vec![version("a", 2, 2, 1)], 50)).unwrap();
    assert_eq!(
        standby.store.snapshot().err(),
        Some(EtcdError::CopyIncomplete)
    );
    assert_eq!(
        promote(&standby, 100, 0, false),
        Err(EtcdError::CopyIncomplete)
    );
    assert_eq!(
        promote(&standby, i64::MAX, 0, true),
        Err(EtcdError::InvalidStandbyChange)
    );
    // A client of the lost primary waits for a revision that the standby never had.
    let ahead = watch(&standby, 70);
    promote(&standby, 100, 0, true).unwrap();
    assert_eq!(received(&ahead), Err(150));
    drop(ahead);
    assert_eq!(standby.put("b", ""), 151);
    assert_eq!(standby.reopened().get("a").unwrap().mod_revision, 2);
}

#[test]
fn leases_stand_still_on_a_standby_and_start_afresh_at_its_promotion() {
    let primary = Fixture::new();
    primary.store.leases().become_primary();
    primary.grant(1, 10).unwrap();
    change(&primary, Change::Demote(true)).unwrap();
    let member = installed(primary.store.snapshot_for_member().unwrap());
    let backup = installed(primary.store.snapshot().unwrap()).reopened();
    member.store.leases().become_primary();
    backup.store.leases().become_primary();
    for standby in [primary, member, backup] {
        let leases = standby.store.leases();
        standby.clock.advance(Duration::from_secs(1000));
        assert_eq!(leases.take_expired(9), [0; 0]);
        assert_eq!(leases.time_left(1).unwrap().remaining, 10);
        assert_eq!(leases.renew(&[1]), Err(EtcdError::Standby));
        promote(&standby, 1, 0, false).unwrap();
        standby.clock.advance(Duration::from_secs(10));
        assert_eq!(leases.take_expired(9), [0; 0]);
        standby.clock.advance(Duration::from_secs(3));
        assert_eq!(leases.take_expired(9), [1]);
    }
}

#[test]
fn a_mirror_writes_only_the_mirrored_kinds_and_only_from_cluster_version_5() {
    let standby = attached();
    let catalog = || standby.store.catalog().borrow().clone();
    let mirror = |name: &str, content| {
        let name = name.to_owned();
        let batch = MirrorBatch {
            documents: vec![MirroredDocument { name, content }],
            ..MirrorBatch::default()
        };
        write(&standby, &batch).is_ok()
    };
    for version in [4u32, 5, 6] {
        let put = vec![Document {
            name: CLUSTER_VERSION.to_owned(),
            content: version.encode_to_vec(),
        }];
        let amendment = Amendment {
            version: catalog().version(),
            put,
            delete: Vec::new(),
        };
        standby.propose(Op::Amend(amendment)).unwrap();
        for kind in KINDS {
            let is_accepted = mirror(kind.prefix, Some(b"copy".to_vec()));
            let is_known = kind.is_mirrored() && kind.since <= version;
            assert_eq!(is_accepted, version == 4 || is_known, "{kind:?}");
            let is_stored = catalog().get(kind.prefix) == Some(b"copy");
            assert_eq!(is_stored, version > 4 && is_known, "{kind:?}");
        }
    }
    assert!(mirror("gateway/", None) && catalog().get("gateway/").is_none());
}
