use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    AlarmRequest, AlarmType, PutRequest, WatchCreateRequest, WatchRequest,
};
use quorate_proto::log::command::Op;
use quorate_proto::log::{LeaseCheckpoint, LeaseRemaining};

use super::super::*;
use crate::error::StoreFault;
use crate::store::{Store, StoreOptions};
use crate::testing::*;
use crate::watch::{WatchLimits, WatchStream};

pub(super) fn pieces(store: &Store) -> Vec<Vec<u8>> {
    let mut source = store.snapshot_for_member().unwrap();
    std::iter::from_fn(|| source.next_piece().unwrap()).collect()
}

pub(super) fn receive(store: &Store, pieces: &[Vec<u8>]) -> Result<Received, StoreFault> {
    let mut incoming = store.receive()?;
    for piece in pieces {
        incoming.write(piece)?;
    }
    incoming.finish()
}

fn files(fixture: &Fixture) -> usize {
    std::fs::read_dir(fixture.directory.path()).unwrap().count()
}

/// A history with everything in it, of more than one piece.
fn full() -> Fixture {
    let fixture = Fixture::new();
    fixture.put("a", "old");
    fixture.grant(7, 100).unwrap();
    let leased = PutRequest {
        key: b"leased".to_vec(),
        lease: 7,
        ..PutRequest::default()
    };
    fixture.put_with(leased).unwrap();
    for number in 0..30 {
        fixture.put(&format!("large/{number}"), &"x".repeat(100 << 10));
    }
    fixture.delete("large/3", "");
    fixture.compact(10).unwrap();
    fixture.finish_compaction();
    fixture.put("a", "new");
    fixture
}

#[test]
fn the_received_state_is_the_one_that_was_sent_also_after_a_crash() {
    let from = full();
    let to = Fixture::new();
    to.put("a", "old");
    to.grant(1, 5).unwrap();
    let pieces = pieces(&from.store);
    assert!(pieces.len() > 4, "{} pieces", pieces.len());
    let received = receive(&to.store, &pieces).unwrap();
    assert_eq!(received.mark(), &from.store.applied());
    assert_eq!(to.store.revision(), 2, "not before it is installed");
    to.store.install(received).unwrap();
    let same = |to: &Store| {
        assert_eq!(to.stored_bytes(), from.store.stored_bytes());
        assert_eq!(to.hash_kv(0).unwrap(), from.store.hash_kv(0).unwrap());
        assert_eq!(to.applied(), from.store.applied());
        assert_eq!(to.durable_applied(), from.store.applied());
        assert_eq!(to.received_up_to(), from.store.applied().index);
        assert_eq!(to.leases().ids(), [7]);
        assert_eq!(to.leases().remaining(7).unwrap().keys, ["leased"]);
    };
    same(&to.store);
    assert_eq!(files(&to), 1);
    same(&to.crashed().store);
    // It goes on as any other.
    let written = to.put("b", "1");
    assert_eq!(written, from.put("b", "1"));
    to.store.checkpoint().unwrap();
    let to = to.reopened();
    assert_eq!(to.store.hash_kv(0).unwrap(), from.store.hash_kv(0).unwrap());
}

#[test]
fn the_time_left_of_leases_and_the_alarms_go_with_it() {
    let from = full();
    let checkpoint = LeaseCheckpoint {
        leases: vec![LeaseRemaining {
            id: 7,
            remaining_seconds: 30,
        }],
    };
    from.propose(Op::LeaseCheckpoint(checkpoint)).unwrap();
    let alarm = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: 1,
        alarm: AlarmType::Corrupt.into(),
    };
    from.propose(Op::Alarm(alarm)).unwrap();
    let to = Fixture::new();
    let received = receive(&to.store, &pieces(&from.store)).unwrap();
    to.store.install(received).unwrap();
    assert_eq!(to.store.leases().remaining(7).unwrap().remaining, 30);
    assert_eq!(to.store.alarms(), from.store.alarms());
    assert_eq!(to.store.hash_state(), from.store.hash_state());
    let to = to.reopened();
    assert_eq!(to.store.hash_state(), from.store.hash_state());
}

#[test]
fn what_is_damaged_or_cut_off_changes_nothing() {
    let from = full();
    let to = Fixture::new();
    to.put("a", "own");
    let whole = pieces(&from.store);
    for piece in 0..whole.len() {
        let mut damaged = whole.clone();
        let middle = damaged[piece].len() / 2;
        damaged[piece][middle] ^= 1;
        let refused = receive(&to.store, &damaged).unwrap_err();
        assert!(
            refused.to_string().contains("failed verification"),
            "{refused}"
        );
        let mut short = whole.clone();
        short.remove(piece);
        assert!(receive(&to.store, &short).is_err());
    }
    assert!(receive(&to.store, &[]).is_err());
    drop(receive(&to.store, &whole).unwrap());
    assert_eq!(files(&to), 1);
    assert_eq!(to.get("a").unwrap().value, "own");
}

#[test]
fn a_crash_while_receiving_leaves_the_old_state_and_no_file() {
    let from = full();
    let to = Fixture::new();
    to.put("a", "own");
    to.store.checkpoint().unwrap();
    let mut incoming = to.store.receive().unwrap();
    for piece in pieces(&from.store).iter().take(2) {
        incoming.write(piece).unwrap();
    }
    assert_eq!(files(&to), 2);
    let crashed = to.crashed();
    assert_eq!(files(&crashed), 1);
    assert_eq!(crashed.get("a").unwrap().value, "own");
    assert_eq!(crashed.store.received_up_to(), 0);
}

fn watch(store: &Store, key: &str, start_revision: i64) -> WatchStream {
    let stream = store.watch_stream(WatchLimits::default());
    let create = WatchCreateRequest {
        key: key.into(),
        start_revision,
        ..WatchCreateRequest::default()
    };
    let request_union = Some(RequestUnion::CreateRequest(create));
    stream.request(WatchRequest { request_union }).unwrap();
    stream
}

#[tokio::test]
async fn watchers_get_what_the_snapshot_brought_once_and_in_order() {
    let from = Fixture::new();
    let to = Fixture::new();
    for store in [&from, &to] {
        store.put("k", "1");
    }
    let stream = watch(&to.store, "k", 0);
    assert!(stream.next().await.created);
    // Delivered, and not read yet.
    from.put("k", "2");
    to.put("k", "2");
    for value in ["3", "4"] {
        from.put("k", value);
    }
    to.store
        .install(receive(&to.store, &pieces(&from.store)).unwrap())
        .unwrap();
    to.put("k", "5");
    let mut seen = Vec::new();
    while seen.len() < 4 {
        for event in stream.next().await.events {
            seen.push(event.kv.unwrap().mod_revision);
        }
    }
    assert_eq!(seen, [3, 4, 5, 6]);
}

#[tokio::test]
async fn watchers_of_what_is_compacted_in_the_snapshot_are_told() {
    let from = full();
    let to = Fixture::new();
    let stream = watch(&to.store, "a", 0);
    assert!(stream.next().await.created);
    to.store
        .install(receive(&to.store, &pieces(&from.store)).unwrap())
        .unwrap();
    let told = stream.next().await;
    assert!(told.canceled && told.compact_revision == 10, "{told:?}");
}

#[test]
fn who_reads_the_old_state_reads_on() {
    let from = Fixture::new();
    for _ in 0..99 {
        from.put("a", "new");
    }
    let to = full();
    to.store.checkpoint().unwrap();
    let directory = to.directory;
    drop(to.store);
    // Without a cache, so that it has to read from the file.
    let options = StoreOptions {
        cache_bytes: 0,
        ..StoreOptions::default()
    };
    let to = Store::open(directory.path(), options).unwrap();
    let old = to.shared.view();
    to.install(receive(&to, &pieces(&from.store)).unwrap())
        .unwrap();
    let rows = old
        .layers
        .scan(std::ops::Bound::Unbounded, old.standing.revision)
        .unwrap();
    let read = rows.map(|row| row.unwrap().1.len()).sum::<usize>();
    assert!(read > 29 * (100 << 10), "{read}");
    drop(old);
    assert_eq!(to.hash_kv(0).unwrap(), from.store.hash_kv(0).unwrap());
    assert!(to.fault().is_none());
}

#[test]
fn a_save_ends_where_another_state_takes_the_place() {
    let from = full();
    let to = Fixture::new();
    for number in 0..10 {
        to.put(&format!("large/{number}"), &"x".repeat(100 << 10));
    }
    let mut save = to.store.snapshot().unwrap();
    assert!(save.next_piece().unwrap().is_some());
    to.store
        .install(receive(&to.store, &pieces(&from.store)).unwrap())
        .unwrap();
    let refused = save.next_piece().unwrap_err();
    assert_eq!(refused, crate::EtcdError::TakenOver);
    assert_eq!(save.next_piece().unwrap(), None);
    assert!(to.store.fault().is_none());
    // The next one is of the new state.
    let mut save = to.store.snapshot().unwrap();
    assert_eq!(save.revision(), from.store.revision());
    while save.next_piece().unwrap().is_some() {}
}

#[test]
fn members_use_xxh3_and_files_sha256() {
    use sha2::{Digest as _, Sha256};

    let has_sha256 = |bytes: &[u8]| {
        let (content, checksum) = bytes.split_at(bytes.len() - CHECKSUM);
        Sha256::digest(content)[..] == *checksum
    };
    let (from, to) = (Fixture::new(), Fixture::new());
    from.put("a", "b");
    let mut backup = from.store.snapshot_for_replay().unwrap().0;
    assert!(has_sha256(&backup.next_piece().unwrap().unwrap()));
    let sent = pieces(&from.store);
    assert!(!has_sha256(&sent[0]));
    receive(&to.store, &sent).unwrap();
    // Only the checksum covers the writer's name and the padding.
    let name = sent[0].windows(8).position(|text| text == b"quorate ");
    for at in [name.unwrap(), sent[0].len() - CHECKSUM - 1] {
        let mut damaged = sent.clone();
        damaged[0][at] ^= 1;
        assert!(receive(&to.store, &damaged).is_err());
    }
}
