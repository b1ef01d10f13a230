//! Which policy is in force, and when `admit` stops waiting.

use super::*;
use crate::engine::promotion::Site::{Backup, Primary};

const TIMEOUT: Duration = Duration::from_secs(4);
const VALID: &str = r#"{"callers": {"deny": ["crawler"]}}"#;
const INVALID: &str = r#"{"callers": 7}"#;

fn shop() -> ServiceKey {
    ServiceKey::new("", "shop").unwrap()
}

fn wire(revision: u64, document: &'static str) -> v1::ServicePolicy {
    v1::ServicePolicy {
        service: Some((&shop()).into()),
        revision,
        changed_at_ms: revision * 1000,
        document: document.into(),
    }
}

fn revision(policies: &Policies) -> Option<u64> {
    let in_force = policies.in_force(&shop())?;
    in_force.policy.as_ref().map(|_| in_force.wire.revision)
}

fn watching(now: Instant) -> Policies {
    let mut policies = Policies::new(TIMEOUT);
    policies.watch(now, &shop());
    policies
}

#[test]
fn a_lagging_or_empty_member_changes_nothing_but_a_deletion_does() {
    let mut policies = Policies::new(TIMEOUT);
    policies.received(&shop(), Primary, 7, wire(5, VALID));
    let confirmation = policies.received(&shop(), Primary, 7, wire(4, VALID));
    assert_eq!(confirmation.unwrap().revision, 5);
    let confirmation = policies.received(&shop(), Primary, 7, wire(0, ""));
    assert_eq!(confirmation.unwrap().revision, 5);
    policies.received(&shop(), Primary, 8, wire(0, ""));
    assert_eq!(revision(&policies), Some(5));
    policies.received(&shop(), Primary, 7, wire(6, ""));
    policies.received(&shop(), Primary, 7, wire(5, VALID));
    assert_eq!(revision(&policies), None);
}

#[test]
fn a_cluster_with_another_id_is_obeyed_even_if_the_disk_is_read_later() {
    let mut policies = Policies::new(TIMEOUT);
    policies.received(&shop(), Primary, 7, wire(5, VALID));
    policies.received(&shop(), Primary, 8, wire(2, VALID));
    policies.loaded(&shop(), Some((7, wire(5, VALID))), false);
    assert_eq!(revision(&policies), Some(2));
    assert_eq!(policies.take_unsaved(), [(shop(), 8, wire(2, VALID))]);
}

#[test]
fn of_two_clusters_the_later_policy_is_in_force() {
    let mut policies = Policies::new(TIMEOUT);
    policies.received(&shop(), Primary, 7, wire(5, VALID));
    policies.received(&shop(), Backup, 8, wire(4, VALID));
    assert_eq!(revision(&policies), Some(5));
    policies.received(&shop(), Backup, 8, wire(6, VALID));
    policies.received(&shop(), Primary, 7, wire(5, VALID));
    assert_eq!(revision(&policies), Some(6));
}

#[test]
fn an_unreadable_policy_leaves_the_last_good_one_and_opens_nothing() {
    let mut policies = watching(Instant::now());
    policies.received(&shop(), Primary, 7, wire(1, INVALID));
    assert!(matches!(
        policies.readiness(&shop()),
        Readiness::Withheld(_)
    ));
    policies.received(&shop(), Primary, 7, wire(2, VALID));
    let confirmation = policies
        .received(&shop(), Primary, 7, wire(3, INVALID))
        .unwrap();
    assert!(confirmation.error.contains("callers"), "{confirmation:?}");
    assert_eq!((confirmation.revision, revision(&policies)), (2, Some(2)));
    assert_eq!(policies.readiness(&shop()), Readiness::Ready);
}

#[test]
fn a_policy_is_unknown_only_when_no_server_is_reachable_in_time() {
    let start = Instant::now();
    let mut policies = watching(start);
    policies.advance(start, Contact::Failed);
    assert_eq!(policies.readiness(&shop()), Readiness::Pending);
    policies.advance(start + TIMEOUT, Contact::Live);
    assert_eq!(policies.readiness(&shop()), Readiness::Pending);
    policies.take_changed();
    policies.advance(start + 2 * TIMEOUT, Contact::Failed);
    assert_eq!(policies.readiness(&shop()), Readiness::Unknown);
    assert!(policies.take_changed().contains(&shop()));

    let denial = Error::new(ErrorCode::PermissionDenied, "no");
    policies.refused(&shop(), denial.clone());
    assert_eq!(policies.readiness(&shop()), Readiness::Withheld(denial));
}

#[test]
fn a_cached_policy_decides_once_a_server_has_been_tried() {
    let start = Instant::now();
    let mut policies = watching(start);
    policies.loaded(&shop(), Some((7, wire(5, VALID))), false);
    assert_eq!(policies.readiness(&shop()), Readiness::Pending);
    policies.advance(start, Contact::Failed);
    policies.advance(start, Contact::Live);
    assert_eq!(policies.readiness(&shop()), Readiness::Ready);
    assert_eq!(policies.take_unsaved(), []);
}

#[test]
fn with_a_silent_server_a_cached_policy_decides_within_a_second() {
    for (cached, readiness) in [
        (Some((7, wire(5, VALID))), Readiness::Ready),
        (None, Readiness::Pending),
    ] {
        let start = Instant::now();
        let mut policies = watching(start);
        policies.loaded(&shop(), cached, false);
        let due = policies.next_timer().unwrap();
        assert!(due - start < Duration::from_secs(1));
        policies.advance(due, Contact::Connecting);
        assert_eq!(policies.readiness(&shop()), readiness);
    }
}

#[test]
fn an_empty_member_does_not_open_a_deny_list_that_is_still_being_read() {
    let mut policies = watching(Instant::now());
    assert!(policies.start_loading(&shop()));
    policies.received(&shop(), Primary, 7, wire(0, ""));
    assert_eq!(policies.readiness(&shop()), Readiness::Pending);
    assert_eq!(policies.take_unsaved(), []);
    policies.loaded(&shop(), Some((7, wire(5, VALID))), false);
    assert_eq!(policies.readiness(&shop()), Readiness::Ready);
    assert_eq!(revision(&policies), Some(5));
}

#[test]
fn the_lack_of_a_policy_is_saved_only_for_admit() {
    let mut policies = Policies::new(TIMEOUT);
    policies.loaded(&shop(), None, false);
    policies.received(&shop(), Primary, 7, wire(0, ""));
    assert_eq!(policies.take_unsaved(), []);
    policies.watch(Instant::now(), &shop());
    assert_eq!(policies.take_unsaved(), [(shop(), 0, wire(0, ""))]);
}
