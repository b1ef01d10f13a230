//! Run once against the model: any order of requests, lost responses, expired leases and late replicas.

use std::collections::BTreeSet;

use super::super::model_store::ModelStore;
use super::super::protocol::Simulated;
use super::*;

const KEPT: u32 = 2;
const REPLICAS: usize = 4;

fn at(time: Duration) -> Result<Occurrence, Error> {
    Occurrence::new("app/job", SystemTime::UNIX_EPOCH + time)
}

struct Replica {
    occurrence: Occurrence,
    lease: i64,
    acquisition: Simulated<Acquisition>,
    token: Option<i64>,
}

impl Replica {
    fn new(time: u64, lease: i64) -> Self {
        let occurrence = at(Duration::from_millis(time)).unwrap();
        Self {
            acquisition: Simulated::new(Acquisition::new(
                occurrence.clone(),
                lease,
                KEPT,
                RunRecord::default(),
            )),
            occurrence,
            lease,
            token: None,
        }
    }

    /// Takes one step, and returns whether it was the last.
    fn advance(&mut self, store: &mut ModelStore, done: &mut BTreeSet<i64>, loses: bool) -> bool {
        let time = self.occurrence.time;
        if let Some(token) = self.token {
            let result = store
                .txn(
                    self.occurrence
                        .complete(token, self.lease, RunRecord::default()),
                )
                .unwrap();
            assert!(!result.succeeded || done.insert(time), "{time} ran twice");
            assert!(!is_completed(&result, token) || done.contains(&time));
            return !loses;
        }
        match self.acquisition.advance(store, loses) {
            Ok(None) => return false,
            Ok(Some(Some(token))) => self.token = Some(token),
            Ok(Some(None)) => assert!(done.contains(&time), "{time} was skipped"),
            Err(error) if error.code() == ErrorCode::OutOfRange => {
                assert!(done.range(time + 1..).count() >= KEPT as usize);
            }
            Err(error) => assert_eq!(error.code(), ErrorCode::NotFound),
        }
        self.token.is_none()
    }
}

#[test]
fn no_time_is_completed_twice_or_skipped_and_the_records_stay_bounded() {
    for seed in 0..150 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut store, mut done) = (ModelStore::default(), BTreeSet::new());
        let mut replicas: Vec<_> = (1..=REPLICAS).map(|n| Replica::new(0, n as i64)).collect();
        let mut slow = 0;
        for step in 10..400 {
            let index = rng.usize(..REPLICAS);
            let replica = &mut replicas[index];
            match rng.u8(..30) {
                0 => store.revoke(replica.lease),
                1 => slow = index,
                _ if index == slow => {}
                roll if replica.advance(&mut store, &mut done, roll < 6) => {
                    store.revoke(replica.lease);
                    *replica = Replica::new(step / 20 + rng.u64(..4), step as i64);
                }
                _ => {}
            }
            assert!(store.keys.len() <= KEPT as usize + REPLICAS + 1);
        }
        assert!(done.len() > KEPT as usize, "seed {seed} is stuck");
    }
}

#[test]
fn a_waiter_takes_over_and_only_its_completion_counts_even_if_it_is_repeated() {
    let mut store = ModelStore::default();
    let (mut old, mut new) = (Replica::new(7, 1), Replica::new(7, 2));
    let old_token = old
        .acquisition
        .settle(&mut store)
        .unwrap()
        .flatten()
        .unwrap();
    assert_eq!(new.acquisition.settle(&mut store), Ok(None));
    store.revoke(1);
    let new_token = new
        .acquisition
        .settle(&mut store)
        .unwrap()
        .flatten()
        .unwrap();
    assert!(new_token > old_token);
    let (stale, current) = ((old_token, old.lease), (new_token, new.lease));
    for (token, lease) in [stale, current, current, stale] {
        let result = store
            .txn(new.occurrence.complete(token, lease, RunRecord::default()))
            .unwrap();
        assert_eq!(is_completed(&result, token), token == new_token);
    }
}

#[test]
fn a_run_from_before_a_restore_cannot_complete_a_new_run_with_the_same_token() {
    let (mut store, mut restored) = (ModelStore::default(), ModelStore::default());
    let (mut old, mut new) = (Replica::new(7, 1), Replica::new(7, 2));
    let token = old.acquisition.settle(&mut store).unwrap().flatten();
    assert_eq!(new.acquisition.settle(&mut restored), Ok(Some(token)));
    let token = token.unwrap();
    for (replica, is_current) in [(old, false), (new, true)] {
        let result = restored.txn(replica.occurrence.complete(
            token,
            replica.lease,
            RunRecord::default(),
        ));
        assert_eq!(is_completed(&result.unwrap(), token), is_current);
    }
}

#[test]
fn times_are_rounded_to_milliseconds_and_must_be_plausible() {
    for nanos in [1_999_999_900, 2_000_000_100] {
        let key = at(Duration::from_nanos(nanos)).unwrap().done();
        assert_eq!(key, "app/__quorate/once/job/done/000000000002000");
    }
    let milliseconds_as_seconds = at(Duration::from_secs(1_800_000_000_000));
    let before_1970 = Occurrence::new("job", SystemTime::UNIX_EPOCH - Duration::from_secs(1));
    for result in [milliseconds_as_seconds, before_1970] {
        assert_eq!(result.unwrap_err().code(), ErrorCode::InvalidArgument);
    }
}
