//! Cases that no API request can show: catalog updates in flight, and the index of a prefix in a deep tree.

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_proto::log::command::Op;
use quorate_proto::log::{Amendment, ConsulSession, ConsulWrite};

use super::*;
use crate::testing::{Fixture, put};
use crate::{Reply, VisibleKeys};

fn write(fixture: &Fixture, change: Change) {
    let change = Some(change);
    fixture
        .propose(Op::Consul(Box::new(ConsulWrite { change })))
        .unwrap();
}

#[test]
fn sessions_do_not_conflict_with_amendments_but_amendments_still_do() {
    let fixture = Fixture::new();
    let version = || fixture.store.catalog().borrow().version();
    let amend = |version| {
        let amendment = Amendment {
            version,
            ..Amendment::default()
        };
        fixture.apply(Op::Amend(amendment)) == Ok(Reply::Amended(true))
    };
    let create_and_end = || {
        let id = new_session_id(7);
        let session = ConsulSession {
            id: Some(id),
            ..ConsulSession::default()
        };
        write(&fixture, Change::CreateSession(session));
        fixture.revoke(id.lease).unwrap();
    };
    let first = version();
    create_and_end();
    assert!(version() > first && amend(first));
    let second = version();
    create_and_end();
    assert!(!amend(first) && !amend(second - 1) && !amend(version() + 1));
    assert!(amend(second));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn a_tracked_prefix_has_its_last_change_and_another_at_least_that(
        steps in prop::collection::vec(("[a-c][0-9][0-9]", 0..20u8), 60),
    ) {
        let mut fixture = Fixture::new();
        let keys = ["a", "b", "c"].into_iter().flat_map(|prefix| (0..=100).map(move |n| format!("{prefix}{n:02}")));
        fixture.batch(keys.map(|key| put(&key, "")).collect());
        let index = |fixture: &Fixture, prefix: &str| {
            let all = VisibleKeys::new(vec![(vec![0], vec![0])]);
            fixture.store.read_consul(prefix, Scope::Names, &all).unwrap().changed
        };
        let mut last = BTreeMap::from([("a", 102), ("b", 203), ("c", 304)]);
        for prefix in ["a", "b"] {
            write(&fixture, Change::TrackPrefix(prefix.to_owned()));
        }
        for (key, action) in steps {
            let before = fixture.store.revision();
            match action {
                0 => fixture = fixture.reopened(),
                1..4 if fixture.compact(before).is_ok() => fixture.finish_compaction(),
                4..8 => assert!(fixture.put(&key, "") > before),
                _ => drop(fixture.delete(&key, "")),
            }
            if fixture.store.revision() > before {
                *last.get_mut(&key[..1]).unwrap() = before + 1;
            }
            prop_assert_eq!([index(&fixture, "a"), index(&fixture, "b")], [last["a"], last["b"]]);
            prop_assert_eq!(index(&fixture, "c"), last["c"].max(fixture.store.compacted_revision()));
        }
    }
}
