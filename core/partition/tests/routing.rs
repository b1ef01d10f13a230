//! The stored format of a worker's statement. The hashes are those of the reference implementation, xxHash 0.8.

use std::time::Duration;

use quorate_partition::routing::{Owners, hash, index, max_bytes, statement};
use quorate_partition::{MAX_COUNT, Share};

fn share(owned: &[&str], awaited: &[&str], token: i64) -> Share {
    let mut share = Share::default();
    share.assign(owned.iter().chain(awaited).map(|name| name.to_string()));
    for name in owned {
        share.claimed(name, Some(token), Duration::ZERO);
    }
    share
}

fn candidates(stated: &[(char, &str)], key: &str) -> String {
    let owners = Owners::new(stated.iter().copied()).unwrap();
    owners.candidates(hash(key.as_bytes())).collect()
}

#[test]
fn hashes_and_statements_never_change() {
    assert_eq!(hash(b"user-42"), 0x50fe_4b21_cf7b_09cd);
    let of = |key: &str| index(hash(key.as_bytes()), 10);
    assert_eq!(["", "user-42", "zürich", "b"].map(of), [8, 1, 9, 5]);
    assert_eq!(
        statement(Some(10), &share(&["1", "9"], &["5"], 7)),
        "10;7;AgI;IA"
    );
    assert_eq!(
        statement(None, &share(&["a", "b"], &["c"], 7)),
        "0;7;H06WHrYyP4TYRBwL;G/i5Rpoh"
    );
}

#[test]
fn the_newest_owner_comes_first_and_then_the_worker_that_waits() {
    let (stalled, next, waiting) = (
        ('s', "10;7;AgI;IA"),
        ('n', "10;12;Ag;;a later field"),
        ('w', "10;0;;AAI"),
    );
    let stated = [next, stalled, waiting, ('x', "damaged")];
    assert_eq!(
        ["user-42", "zürich", "b", ""].map(|key| candidates(&stated, key)),
        ["n", "sw", "s", ""]
    );
    let named = [('a', "0;7;H06WHrYyP4TYRBwL;G/i5Rpoh")];
    assert_eq!(
        ["a", "b", "c", "d"].map(|key| candidates(&named, key)),
        ["a", "a", "a", ""]
    );
}

#[test]
fn the_largest_shares_fit_their_room() {
    let names = Vec::from_iter((0..MAX_COUNT).map(|index| index.to_string()));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    let share = share(&names[1..], &names[..1], i64::MAX);
    for count in [Some(1), Some(9), Some(MAX_COUNT), None] {
        assert!(statement(count, &share).len() <= max_bytes(count));
    }
    let last = self::share(&["16383"], &["16382"], i64::MAX);
    assert!(statement(Some(MAX_COUNT), &last).len() <= max_bytes(Some(MAX_COUNT)));
}
