//! The configuration's state machine, against a model of the store's history.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::watch::EventKind;

const TIMEOUT: Duration = Duration::from_secs(5);
type Content = BTreeMap<String, String>;

fn at(seconds: u64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
}

fn kv(key: impl AsRef<[u8]>, value: &str, mod_revision: i64) -> KeyValue {
    KeyValue {
        key: [b"app/", key.as_ref()].concat().into(),
        value: value.to_owned().into(),
        create_revision: 1,
        mod_revision,
        version: 1,
        lease: 0,
    }
}

fn event(key: &str, value: Option<&str>, revision: i64) -> KeyEvent {
    KeyEvent {
        kind: value.map_or(EventKind::Delete, |_| EventKind::Put),
        kv: kv(key, value.unwrap_or_default(), revision),
        previous: None,
    }
}

fn content(snapshot: &ConfigSnapshot) -> Content {
    let pair = |value: &ConfigValue| (value.key().into(), value.text().unwrap().into());
    snapshot.iter().map(pair).collect()
}

/// Accepts all that is offered, and returns the last of it.
fn settle(state: &mut ConfigState) -> Option<ConfigSnapshot> {
    std::iter::from_fn(|| state.candidate().unwrap().and_then(|_| state.accept())).last()
}

/// With JSON, in cluster 1, confirmed at time 100.
fn opened() -> ConfigState {
    let mut state = ConfigState::new("app/".into(), true, TIMEOUT);
    state.read(1, 10, &[kv("a", "1", 9)], at(100));
    settle(&mut state).unwrap();
    state
}

fn cache_of_opened() -> Option<Record> {
    match opened().take_cache_update() {
        Some(CacheUpdate::Write(record)) => Some(record),
        other => panic!("{other:?}"),
    }
}

fn freshness(state: &ConfigState, now: u64) -> (CacheState, u64) {
    let freshness = state.freshness(at(now));
    (freshness.state, freshness.age.as_secs())
}

#[test]
fn values_are_live_only_while_checks_confirm_them() {
    let mut state = opened();
    assert_eq!(freshness(&state, 104), (CacheState::Live, 4));
    assert_eq!(freshness(&state, 120), (CacheState::Stale, 20));
    state.confirm(at(120));
    assert_eq!(freshness(&state, 121), (CacheState::Live, 1));
    state.interrupt(Error::new(ErrorCode::Unavailable, "down"));
    assert_eq!(freshness(&state, 121), (CacheState::Stale, 1));
    state.read(1, 50, &[kv("a", "1", 9)], at(130));
    assert!(settle(&mut state).is_none(), "nothing has changed");
    assert_eq!(freshness(&state, 130), (CacheState::Live, 0));

    // The validator hangs.
    state.apply(&[event("a", Some("2"), 51)]).unwrap();
    state.candidate().unwrap().unwrap();
    state.confirm(at(160));
    assert_eq!(freshness(&state, 160), (CacheState::Stale, 30));
}

#[test]
fn rejected_values_age_the_last_good_ones_and_never_reach_the_disk() {
    let mut state = opened();
    state.take_cache_update();
    state.apply(&[event("b", Some("{"), 11)]).unwrap();
    assert!(settle(&mut state).is_none());
    state.confirm(at(1000));
    assert_eq!(state.rejection().unwrap().key.as_deref(), Some("b"));
    assert_eq!(freshness(&state, 1000), (CacheState::Stale, 900));
    assert!(!state.has_cache_update());
}

#[test]
fn the_cache_is_used_only_when_the_servers_have_nothing_good() {
    let start = |cached| {
        let mut state = ConfigState::new("app/".into(), true, TIMEOUT);
        state.set_cached(cached);
        state
    };
    let mut state = start(cache_of_opened());
    assert!(settle(&mut state).is_none());
    state.read(1, 20, &[kv("a", "{", 20)], at(200));
    assert_eq!(settle(&mut state).unwrap().revision(), 10);
    assert_eq!(freshness(&state, 200), (CacheState::Snapshot, 100));
    assert!(!state.has_cache_update());

    let mut state = start(None);
    state.read(1, 20, &[kv("a", "{", 20)], at(200));
    let error = state.candidate().unwrap_err();
    assert_eq!(error.code(), ErrorCode::FailedPrecondition);

    let mut state = start(cache_of_opened());
    state.fail_open(Error::new(ErrorCode::Unavailable, "down"));
    state.candidate().unwrap().unwrap();
    state.reject(None, "a newer validator".into());
    assert_eq!(
        state.candidate().unwrap_err().code(),
        ErrorCode::Unavailable
    );
}

#[test]
fn the_cache_file_is_refreshed_rarely_and_is_absent_while_access_is_denied() {
    let mut state = opened();
    state.take_cache_update();
    state.confirm(at(399));
    assert!(!state.has_cache_update());
    state.confirm(at(400));
    assert!(state.take_cache_update().is_some());

    state.apply(&[event("a", Some("2"), 11)]).unwrap();
    state.interrupt(Error::new(ErrorCode::PermissionDenied, "denied"));
    settle(&mut state).unwrap();
    let update = state.take_cache_update();
    assert!(matches!(update, Some(CacheUpdate::Remove)));
    state.read(1, 11, &[kv("a", "2", 11)], at(401));
    let update = state.take_cache_update();
    assert!(matches!(update, Some(CacheUpdate::Write(_))));
}

#[test]
fn the_cache_file_is_written_again_after_an_outage() {
    let mut state = opened();
    state.take_cache_update();
    state.interrupt(Error::new(ErrorCode::Unavailable, "down"));
    state.read(1, 10, &[kv("a", "1", 9)], at(101));
    let update = state.take_cache_update();
    assert!(matches!(update, Some(CacheUpdate::Write(_))));
}

#[test]
fn only_the_json_option_removes_a_byte_order_mark() {
    let marked = "\u{feff}7";
    for (json, text) in [(true, "7"), (false, marked)] {
        let mut state = ConfigState::new("app/".into(), json, TIMEOUT);
        state.read(1, 10, &[kv("read", marked, 9)], at(100));
        state.apply(&[event("watched", Some(marked), 11)]).unwrap();
        let snapshot = settle(&mut state).unwrap();
        for key in ["read", "watched"] {
            let value = snapshot.get(key).unwrap();
            assert_eq!(value.text(), Some(text));
            assert_eq!(value.json().unwrap().as_u64(), Some(7));
        }
    }
}

#[test]
fn a_cluster_that_has_lost_its_data_does_not_empty_the_configuration() {
    for (cluster, revision) in [(2, 500), (1, 1)] {
        let mut state = opened();
        state.read(cluster, revision, &[], at(200));
        assert!(settle(&mut state).is_none());
        assert!(state.rejection().is_some());
        let put = event("b", Some("1"), revision + 1);
        state.apply(&[put, event("b", None, revision + 2)]).unwrap();
        assert!(settle(&mut state).unwrap().is_empty());
    }
    let mut state = opened();
    state.read(1, 11, &[], at(200));
    assert!(settle(&mut state).unwrap().is_empty(), "a plain deletion");
}

#[test]
fn a_revision_that_is_too_large_is_not_applied_in_part() {
    let mut state = opened();
    let mut events = vec![event("a", Some("2"), 11)];
    events.extend((0..MAX_KEYS).map(|n| event(&n.to_string(), Some("1"), 12)));
    let error = state.apply(&events).unwrap_err();
    assert_eq!(error.code(), ErrorCode::ResourceExhausted);
    let snapshot = settle(&mut state).unwrap();
    assert_eq!((snapshot.revision(), snapshot.len()), (11, 1));
    let large = "1".repeat(MAX_BYTES);
    assert!(state.apply(&[event("a", Some(&large), 12)]).is_err());
}

#[test]
fn keys_that_are_not_utf8_are_counted_but_not_shown() {
    let mut state = opened();
    state.read(1, 11, &[kv("a", "1", 9), kv(b"\xff", "{", 11)], at(200));
    assert_eq!(settle(&mut state).unwrap().len(), 1);
    assert_eq!(state.position().keys, 2);
}

#[derive(Clone, Debug)]
enum Step {
    /// Keys and their new values. The validator rejects the value 0.
    Commit(BTreeMap<u8, Option<u8>>),
    Deliver,
    /// The watch ends, and the prefix is read again.
    Read,
    Pull,
    Decide,
}

fn step() -> impl Strategy<Value = Step> {
    let writes = prop::collection::btree_map(0..3u8, prop::option::of(0..4u8), 1..4);
    prop_oneof![
        6 => writes.prop_map(Step::Commit),
        4 => Just(Step::Deliver),
        1 => Just(Step::Read),
        2 => Just(Step::Pull),
        2 => Just(Step::Decide),
    ]
}

proptest! {
    #[test]
    fn the_last_good_whole_revision_ends_up_in_force(steps in prop::collection::vec(step(), 0..60)) {
        let is_good = |content: &Content| !content.values().any(|value| value == "0");
        let mut state = ConfigState::new("app/".into(), false, TIMEOUT);
        state.read(1, 1, &[], at(1));
        let mut in_force = settle(&mut state).unwrap();
        // By revision.
        let mut history = vec![Content::new(); 2];
        let mut store = BTreeMap::new();
        let (mut undelivered, mut candidate) = (Vec::new(), None);
        // Revisions that the client has seen, and that no later read has superseded.
        let mut seen = Vec::new();
        let drain = std::iter::repeat_n([Step::Pull, Step::Decide], 70).flatten();
        for step in steps.into_iter().chain([Step::Deliver]).chain(drain) {
            let next = i64::try_from(history.len()).unwrap();
            match step {
                Step::Commit(writes) => {
                    let mut content = history.last().unwrap().clone();
                    for (key, value) in writes {
                        let (key, value) = (key.to_string(), value.map(|value| value.to_string()));
                        let event = event(&key, value.as_deref(), next);
                        match value {
                            Some(value) => (content.insert(key.clone(), value), store.insert(key, event.kv.clone())),
                            None => (content.remove(&key), store.remove(&key)),
                        };
                        undelivered.push(event);
                    }
                    history.push(content);
                }
                Step::Deliver => {
                    state.apply(&undelivered).unwrap();
                    seen.extend(undelivered.drain(..).map(|event| event.kv.mod_revision));
                }
                Step::Read => {
                    state.read(1, next - 1, &Vec::from_iter(store.values().cloned()), at(1));
                    undelivered.clear();
                    seen = vec![next - 1];
                }
                Step::Pull => candidate = state.candidate().unwrap(),
                Step::Decide => match candidate.take() {
                    Some(snapshot) if is_good(&content(&snapshot)) => {
                        prop_assert_eq!(&content(&snapshot), &history[snapshot.revision() as usize]);
                        prop_assert!(snapshot.revision() >= in_force.revision());
                        in_force = state.accept().unwrap();
                    }
                    Some(_) => state.reject(None, "zero".into()),
                    None => {}
                },
            }
        }
        let mut seen = seen.iter().map(|&revision| &history[revision as usize]);
        if let Some(last_good) = seen.rfind(|content| is_good(content)) {
            prop_assert_eq!(&content(&in_force), last_good);
        }
        prop_assert_eq!(state.rejection().is_none(), is_good(history.last().unwrap()));
    }
}
