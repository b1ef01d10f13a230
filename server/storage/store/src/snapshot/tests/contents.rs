//! The data that every kind of snapshot preserves: the holders of leases, and a catalog of any size.

use quorate_proto::log::command::Op;
use quorate_proto::log::{
    Amendment, Attributed, Command, Document, LeaseCheckpoint, LeaseRemaining,
};

use super::super::*;
use super::etcd::export;
use super::received::{pieces, receive};
use super::saved::{all, save, sealed};
use crate::store::Store;
use crate::testing::*;

/// Checks a member that has received a snapshot, and a store restored from each format.
fn check_copies(from: &Store, check: impl Fn(&Store)) {
    let member = Fixture::new();
    let received = receive(&member.store, &pieces(from)).unwrap();
    member.store.install(received).unwrap();
    check(&member.store);
    drop(member);
    check(&save(&all(from, |_| {})).restore().0);
    check(&save(&export(from, || {})).restore().0);
}

fn grant_by(user: &str, id: i64) -> Op {
    let op = Some(grant(id, 100));
    Op::Attributed(Box::new(Attributed {
        user: user.to_owned(),
        command: Some(Box::new(Command { op })),
        ..Attributed::default()
    }))
}

#[test]
fn leases_keep_their_holders_and_no_hash_depends_on_them() {
    let [named, anonymous] = [["a", "a", "b", "b"], [""; 4]].map(|users| {
        let fixture = Fixture::new();
        for (id, user) in (1..).zip(users) {
            fixture.apply(grant_by(user, id)).unwrap();
        }
        fixture.store.checkpoint().unwrap();
        let leases = vec![LeaseRemaining {
            id: 1,
            remaining_seconds: 50,
        }];
        let checkpoint = Op::LeaseCheckpoint(LeaseCheckpoint { leases });
        fixture.apply(checkpoint).unwrap();
        fixture.revoke(4).unwrap();
        fixture.grant(4, 100).unwrap();
        fixture
    });
    assert_eq!(named.store.hash_state(), anonymous.store.hash_state());
    let check = |store: &Store| {
        let held = ["a", "b", ""].map(|user| store.leases().usage(user, false).held);
        assert_eq!((held, store.leases().count()), ([2, 1, 0], 4));
    };
    check(&named.store);
    check_copies(&named.store, check);
    let named = named.reopened();
    check(&named.store);
    let copy = named.store.defragment().unwrap();
    named.store.finish_defragmentation(copy).unwrap();
    check(&named.reopened().store);
}

#[test]
fn a_catalog_that_exceeds_a_part_is_copied_whole() {
    let from = Fixture::new();
    let document = |number: u8| Document {
        name: format!("gateway/{number}"),
        content: vec![number; LARGEST_PART / 64 - 9_000],
    };
    let amendment = Amendment {
        put: (0..=64).map(document).collect(),
        ..Amendment::default()
    };
    from.apply(Op::Amend(amendment)).unwrap();
    let catalog = from.store.catalog().borrow().clone();
    assert!(catalog.usage("gateway/").1 > LARGEST_PART);
    check_copies(&from.store, |copy| {
        assert!(copy.catalog().borrow().under("").eq(catalog.under("")));
    });
}

#[test]
fn a_stored_head_of_several_parts_is_read_only_if_it_is_complete() {
    let first = b"\x10\x0a\x0e\x08\x05\x10\x01\x42\x06\x0a\x01a\x12\x011\x48\x01";
    let second = b"\x0a\x0a\x08\x42\x06\x0a\x01b\x12\x012";
    let end = b"\x0c\x22\x0a\x18\xc2\xa9\xce\xc6\xd3\x80\xa0\x83\x2d";
    let saved = sealed(&[&first[..], second, end].concat());
    let catalog = saved.restore().0.catalog().borrow().clone();
    assert!(catalog.under("").eq([("a", &b"1"[..]), ("b", b"2")]));
    let error = sealed(&[&first[..], end].concat()).inspect().unwrap_err();
    assert!(
        error.to_string().contains("header is incomplete"),
        "{error}"
    );
}
