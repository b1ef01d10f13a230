use std::time::Duration;

use super::LeaseClock;

const fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn primary() -> LeaseClock {
    let mut clock = LeaseClock::new(seconds(300));
    clock.become_primary(seconds(0), seconds(0), std::iter::empty());
    clock
}

#[test]
fn a_lease_runs_out_at_its_ttl_and_is_named_in_order() {
    let mut clock = primary();
    clock.granted(1, seconds(20), seconds(0));
    clock.granted(2, seconds(10), seconds(0));
    assert_eq!(clock.until_next_deadline(seconds(4)), Some(seconds(6)));
    assert!(clock.take_expired(seconds(9), 10).is_empty());
    assert_eq!(clock.remaining(2, seconds(9)), Some(seconds(1)));
    assert_eq!(clock.take_expired(seconds(30), 10), [2, 1]);
    assert_eq!(clock.remaining(2, seconds(30)), None);
}

#[test]
fn a_renewal_gives_the_full_ttl_again() {
    let mut clock = primary();
    clock.granted(1, seconds(10), seconds(0));
    assert_eq!(clock.renew(1, seconds(9)), Some(seconds(10)));
    assert!(clock.take_expired(seconds(18), 10).is_empty());
    assert_eq!(clock.take_expired(seconds(19), 10), [1]);
    assert_eq!(clock.renew(9, seconds(1)), None);
}

#[test]
fn an_expired_lease_is_not_renewed_even_before_the_sweep() {
    let mut clock = primary();
    clock.granted(1, seconds(10), seconds(0));
    assert_eq!(clock.renew(1, seconds(10)), None);
    assert_eq!(clock.take_expired(seconds(10), 10), [1]);
    assert_eq!(clock.renew(1, seconds(11)), None);
}

#[test]
fn an_expired_lease_is_named_again_until_it_is_gone() {
    let mut clock = primary();
    clock.granted(1, seconds(10), seconds(0));
    assert_eq!(clock.take_expired(seconds(10), 10), [1]);
    assert!(clock.take_expired(seconds(11), 10).is_empty());
    assert_eq!(clock.take_expired(seconds(13), 10), [1]);
    clock.revoked(1);
    assert!(clock.take_expired(seconds(100), 10).is_empty());
    assert_eq!(clock.until_next_deadline(seconds(100)), None);
}

#[test]
fn expiry_is_bounded_per_call() {
    let mut clock = primary();
    for id in 0..10 {
        clock.granted(id, seconds(5), seconds(0));
    }
    assert_eq!(clock.take_expired(seconds(6), 4).len(), 4);
    assert_eq!(clock.take_expired(seconds(6), 100).len(), 6);
}

#[test]
fn a_new_leader_extends_every_lease_and_honours_checkpoints() {
    let mut clock = LeaseClock::new(seconds(300));
    clock.granted(7, seconds(5), seconds(0));
    assert_eq!(
        clock.until_next_deadline(seconds(0)),
        None,
        "not the leader"
    );
    let leases = [
        (1, seconds(10), None),
        (2, seconds(1000), Some(seconds(40))),
    ];
    clock.become_primary(seconds(100), seconds(2), leases.into_iter());
    assert_eq!(clock.remaining(1, seconds(100)), Some(seconds(12)));
    assert_eq!(clock.remaining(2, seconds(100)), Some(seconds(42)));
    clock.step_down();
    assert_eq!(clock.remaining(1, seconds(100)), None);
    assert!(clock.take_expired(seconds(10_000), 10).is_empty());
}

#[test]
fn a_stall_is_credited_to_every_lease() {
    let mut clock = primary();
    clock.granted(1, seconds(10), seconds(0));
    // Frozen from 5 to 35.
    clock.credit(seconds(30));
    assert!(clock.take_expired(seconds(35), 10).is_empty());
    assert_eq!(clock.remaining(1, seconds(35)), Some(seconds(5)));
    clock.granted(2, seconds(10), seconds(35));
    assert_eq!(clock.take_expired(seconds(40), 10), [1]);
    assert_eq!(clock.take_expired(seconds(44), 1), [1]);
    assert_eq!(clock.take_expired(seconds(45), 10), [2]);
}

#[test]
fn long_leases_are_checkpointed_at_intervals_and_short_ones_never() {
    let mut clock = primary();
    clock.granted(1, seconds(1000), seconds(0));
    clock.granted(2, seconds(60), seconds(0));
    assert_eq!(clock.take_checkpoints(seconds(299), 10), []);
    assert_eq!(
        clock.take_checkpoints(seconds(300), 10),
        [(1, seconds(700))]
    );
    assert_eq!(clock.take_checkpoints(seconds(301), 10), []);
    clock.checkpointed(1, seconds(700), true, seconds(301));
    // A renewal corrects the log at once.
    assert_eq!(clock.renew(1, seconds(400)), Some(seconds(1000)));
    assert_eq!(
        clock.take_checkpoints(seconds(400), 10),
        [(1, seconds(1000))]
    );
    clock.checkpointed(1, seconds(1000), true, seconds(400));
    assert_eq!(clock.renew(1, seconds(401)), Some(seconds(1000)));
    assert!(!clock.says_less(1));
    assert_eq!(clock.take_checkpoints(seconds(402), 10), []);
    assert_eq!(
        clock.take_checkpoints(seconds(700), 10),
        [(1, seconds(701))]
    );
    clock.revoked(1);
    assert_eq!(clock.take_checkpoints(seconds(5000), 10), []);
}

#[test]
fn a_renewal_counts_once_the_log_no_longer_says_less() {
    let mut clock = primary();
    clock.granted(1, seconds(1000), seconds(0));
    assert_eq!(clock.renew(1, seconds(200)), Some(seconds(1000)));
    assert!(!clock.says_less(1), "nothing was written yet");
    assert!(!clock.checkpoint_is_due(seconds(299)));
    assert!(clock.checkpoint_is_due(seconds(300)));
    let early = clock.take_checkpoints(seconds(300), 10);
    assert_eq!(early, [(1, seconds(900))]);
    // Renewed while that is on its way into the log.
    assert_eq!(clock.renew(1, seconds(301)), Some(seconds(1000)));
    assert!(clock.says_less(1));
    clock.checkpointed(1, seconds(900), true, seconds(302));
    assert!(clock.says_less(1));
    // It may not have arrived: it is due again.
    let corrected = [(1, seconds(1000))];
    assert_eq!(clock.take_checkpoints(seconds(303), 10), corrected);
    clock.checkpointed(1, seconds(1000), false, seconds(304));
    assert!(clock.says_less(1));
    assert_eq!(clock.take_checkpoints(seconds(304), 10), corrected);
    clock.checkpointed(1, seconds(1000), true, seconds(305));
    assert!(!clock.says_less(1));
    assert!(!clock.checkpoint_is_due(seconds(305)));
}

#[test]
fn a_lease_granted_again_starts_anew() {
    let mut clock = primary();
    clock.granted(1, seconds(400), seconds(0));
    clock.revoked(1);
    clock.granted(1, seconds(5), seconds(1));
    assert_eq!(clock.until_next_deadline(seconds(1)), Some(seconds(5)));
    assert_eq!(clock.take_checkpoints(seconds(1000), 10), []);
}

#[test]
fn a_lease_ends_by_its_last_renewal_whether_that_made_it_longer_or_shorter() {
    let at = Duration::from_secs;
    let mut clock = LeaseClock::new(at(300));
    clock.become_primary(at(0), at(5), (1..=3).map(|id| (id, at(10), None)));
    for (id, now) in [(1, 1), (2, 9), (3, 9)] {
        clock.renew(id, at(now)).unwrap();
    }
    clock.revoked(3);
    for now in 10..20 {
        let expired = clock.take_expired(at(now), 10);
        let expected: &[i64] = match now {
            11 => &[1],
            19 => &[2],
            _ => &[],
        };
        assert_eq!(expired, expected, "at {now}");
        expired.into_iter().for_each(|id| clock.revoked(id));
    }
    assert_eq!(clock.until_next_deadline(at(20)), None);
}
