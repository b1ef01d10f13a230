//! Fills the shared limits: the largest holder bears the cost, and another user and root still succeed.

use prost::Message;
use quorate_auth::Change;
use quorate_proto::log::{Amendment, Document, UserPassword, UserRole};
use quorate_proto::v1::{PolicyChangeOptions, PolicyRevision, Rollout, RolloutEvent, Signature};
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::catalog::{document, unchanged};
use crate::holder::Owner;
use crate::{Catalog, gateways, policies, rollouts};

/// A catalog with authentication and these documents.
fn secured(put: impl IntoIterator<Item = Document>) -> Catalog {
    let (mut catalog, root) = (Catalog::default(), || "root".to_owned());
    let user = UserPassword {
        user: root(),
        ..UserPassword::default()
    };
    let role = UserRole {
        user: root(),
        role: root(),
    };
    for change in [
        Change::AddUser(user),
        Change::AddRole(root()),
        Change::GrantRole(role),
        Change::Enable(vec![1]),
    ] {
        catalog.change_auth(change).unwrap();
    }
    let put = put.into_iter().collect();
    assert!(catalog.amend(Amendment {
        put,
        ..unchanged(&catalog)
    }));
    catalog
}

fn signed(user: &str) -> Option<Signature> {
    let user = user.to_owned();
    Some(Signature {
        user,
        ..Signature::default()
    })
}

/// How many additions succeed, up to `most`, for `noisy`, then `quiet`, then root. Each gets a user and a new name.
fn admitted(
    catalog: &mut Catalog,
    most: usize,
    add: impl Fn(&Catalog, &str, &str) -> Result<Amendment, Error>,
) -> [usize; 3] {
    ["noisy", "quiet", "root"].map(|user| {
        let is_added = |number: &usize| match add(catalog, user, &format!("{user}-{number}")) {
            Ok(amendment) => catalog.amend(amendment),
            Err(error) => {
                assert_eq!(error.code(), ErrorCode::ResourceExhausted);
                false
            }
        };
        (0..most).take_while(is_added).count()
    })
}

fn add_gateway(
    catalog: &Catalog,
    user: &str,
    name: &str,
    bytes: usize,
) -> Result<Amendment, Error> {
    let mut amendment = unchanged(catalog);
    let content = "x".repeat(bytes);
    amendment
        .put
        .push(document(format!("gateway/n {name}"), &content));
    gateways::charge(catalog, &mut amendment, user).map(|()| amendment)
}

#[test]
fn gateways_are_shared_by_number_and_by_size() {
    let small = |catalog: &Catalog, user: &str, name: &str| add_gateway(catalog, user, name, 1);
    let mut catalog = secured([]);
    assert_eq!(admitted(&mut catalog, 2_000, small), [1_000, 125, 250]);
    assert!(small(&catalog, "noisy", "noisy-0").is_ok(), "a replacement");
    assert_eq!(
        Owner::of(catalog.get("gateway/n quiet-0").unwrap()).user,
        "quiet"
    );

    let large = |catalog: &Catalog, user: &str, name: &str| {
        add_gateway(catalog, user, name, (1 << 20) - 100)
    };
    assert_eq!(admitted(&mut secured([]), 100, large), [16, 2, 4]);
}

fn rollout(user: &str, events: usize, bytes: usize) -> Rollout {
    let event = |number| RolloutEvent {
        at_ms: number as u64,
        reason: "x".repeat(bytes),
        ..RolloutEvent::default()
    };
    Rollout {
        started: signed(user),
        events: (1..=events).map(event).collect(),
        ..Rollout::default()
    }
}

fn service(name: &str) -> ServiceKey {
    ServiceKey::new("n", name).unwrap()
}

#[test]
fn rollouts_are_shared_by_number() {
    let stored = |number| document(format!("rollout/n s{number}"), &rollout("noisy", 1, 1));
    let mut catalog = secured((0..9_999).map(stored));
    let start = |catalog: &Catalog, user: &str, name: &str| {
        rollouts::put(catalog, &service(name), &rollout(user, 1, 1))
    };
    assert_eq!(admitted(&mut catalog, 3, start), [1, 3, 3]);
    let advanced = rollouts::put(&catalog, &service("s0"), &rollout("noisy", 2, 1));
    assert!(catalog.amend(advanced.unwrap()));
    assert_eq!(
        rollouts::stored(&catalog, &service("s0")),
        Some(rollout("noisy", 2, 1))
    );
}

#[test]
fn rollouts_are_shared_by_size_and_one_that_exists_goes_on_with_fewer_events() {
    let of = |user: &str, events| rollout(user, events, (1 << 20) - 100);
    let start = |catalog: &Catalog, user: &str, name: &str| {
        rollouts::put(catalog, &service(name), &of(user, 2))
    };
    let mut catalog = secured([]);
    assert_eq!(admitted(&mut catalog, 50, start), [32, 4, 8]);
    let (service, next) = (service("noisy-0"), of("noisy", 3));
    assert!(catalog.amend(rollouts::put(&catalog, &service, &next).unwrap()));
    assert!(rollouts::stored(&catalog, &service).unwrap().events == next.events[1..]);
}

/// The revisions that each user has in the history.
fn revisions(catalog: &Catalog) -> [usize; 3] {
    let author = |(_, content)| {
        PolicyRevision::decode(content)
            .unwrap()
            .signature
            .unwrap()
            .user
    };
    let authors = Vec::from_iter(catalog.under("policy-history/").map(author));
    ["noisy", "quiet", "root"].map(|user| authors.iter().filter(|author| *author == user).count())
}

#[test]
fn a_full_history_of_policies_loses_the_oldest_revisions_of_its_largest_author() {
    for (count, bytes) in [(20_000, 1), (32, (1 << 20) - 20)] {
        // The other two have the oldest.
        let earlier = |number: usize| {
            let record = PolicyRevision {
                text: "x".repeat(bytes),
                signature: signed(["quiet", "root", "noisy"][number.min(2)]),
                ..PolicyRevision::default()
            };
            document(format!("policy-history/{number:020} n s{number}"), &record)
        };
        let clock = PolicyRevision {
            revision: 100_000,
            ..PolicyRevision::default()
        };
        let clock = document("policy-clock".to_owned(), &clock);
        let mut catalog = secured((0..count).map(earlier).chain([clock]));
        assert_eq!(revisions(&catalog), [count - 2, 1, 1]);
        for (user, seconds) in [("quiet", 1), ("quiet", 2), ("root", 1), ("root", 2)] {
            let text = format!(
                "# {}\nservice: {user}\ncall: {{timeout: {seconds}s}}\n",
                "x".repeat(999)
            );
            let source = policies::file::read(&text, "n", |_| None).unwrap().pop();
            let edit = policies::Edit {
                scope: quorate_policy::Scope::Service(service(user)),
                source,
                action: "apply".to_owned(),
                is_authored: true,
                splits: Default::default(),
            };
            let options = PolicyChangeOptions {
                signature: signed(user),
                ..PolicyChangeOptions::default()
            };
            let plan = policies::plan(&catalog, &[edit], &options).unwrap();
            assert!(catalog.amend(plan.amendment.unwrap()));
        }
        let lost = if bytes == 1 { 2 } else { 1 };
        assert_eq!(revisions(&catalog), [count - 2 - lost, 2, 2]);
        assert!(catalog.get(&earlier(2).name).is_none());
        assert!(catalog.get(&earlier(2 + lost).name).is_some());
    }
}
