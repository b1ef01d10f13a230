//! The rules of retention, on a log with entries of 1 MiB and a usual tail of 64.

use tokio::time::{Duration, advance};

use super::receivers::{Extent, MAX_ENTRIES, MIN_SPARE_BYTES, Receivers};

const STALLED_AFTER: Duration = Duration::from_secs(60);
const MEMBER: u64 = 7;

fn keep_from(receivers: &Receivers, durable: u64, matched: Option<u64>) -> u64 {
    let (first, tail) = (1, durable - 64);
    let log = Extent {
        first,
        tail,
        durable,
    };
    receivers.keep_from(log, &[(MEMBER, matched)].into(), |from| {
        (durable - from) << 20
    })
}

#[tokio::test(start_paused = true)]
async fn the_log_waits_through_a_snapshot_and_its_replay_and_no_longer() {
    let receivers = Receivers::new(STALLED_AFTER);
    let sending = receivers.send(MEMBER, 100, 50);
    for round in 1..=20 {
        sending.sent(2);
        advance(STALLED_AFTER / 2).await;
        assert_eq!(keep_from(&receivers, round * 1000, Some(3)), 101);
    }
    let report = receivers.catch_ups(20_001).remove(0);
    assert_eq!(
        (report.snapshot_sent_bytes, report.entries_behind),
        (40, 19_900)
    );
    sending.arrived();
    drop(sending);
    for matched in (100..20_000).step_by(1000) {
        advance(STALLED_AFTER / 2).await;
        assert_eq!(keep_from(&receivers, 21_064, Some(matched)), matched + 1);
    }
    assert_eq!(keep_from(&receivers, 21_064, Some(21_064)), 21_000);
    assert!(receivers.catch_ups(21_065).is_empty());
    assert_eq!(keep_from(&receivers, 22_064, Some(21_064)), 22_000);
}

#[test]
fn an_absent_member_gets_half_of_the_store_within_the_spare_space() {
    for (store, spare) in [
        (2000 << 20, None),
        (32 << 30, Some((32 << 30) + (1000 << 20))),
    ] {
        for matched in [Some(0), None] {
            let receivers = Receivers::new(STALLED_AFTER);
            receivers.set_room(store, spare);
            assert_eq!(keep_from(&receivers, 1001, matched), 1);
            assert_eq!(keep_from(&receivers, 1064, matched), 1000);
            // It needs a snapshot now, so the log does not grow again.
            assert_eq!(keep_from(&receivers, 1164, matched), 1100);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_loses_its_log() {
    for cause in ["failure", "stall", "disk", "index"] {
        let receivers = Receivers::new(STALLED_AFTER);
        let sending = receivers.send(MEMBER, 100, 50);
        let mut durable = 1000;
        assert_eq!(keep_from(&receivers, durable, None), 101);
        assert!(!receivers.is_cut(101));
        match cause {
            "failure" => drop(sending),
            "stall" => advance(STALLED_AFTER).await,
            "disk" => receivers.set_room(32 << 30, Some(MIN_SPARE_BYTES - 1)),
            _ => durable += MAX_ENTRIES,
        }
        assert_eq!(
            keep_from(&receivers, durable, None),
            durable - 64,
            "{cause}"
        );
        assert!(receivers.is_cut(101));
    }
}
