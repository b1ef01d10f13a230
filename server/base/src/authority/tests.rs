//! Names, tokens and the timing of renewals.

use std::collections::HashMap;
use std::fs;

use proptest::prelude::*;
use quorate_types::ServiceKey;

use super::certificate::{Fields, new_key};
use super::files::Files;
use super::records::Revocations;
use super::*;

fn token(addresses: Vec<String>) -> JoinToken {
    JoinToken {
        id: "0123456789ab".to_owned(),
        secret: vec![7; JoinToken::SECRET_BYTES].into(),
        pin: vec![9; 32],
        cluster_id: 5,
        role: "voter".to_owned(),
        addresses,
    }
}

proptest! {
    #[test]
    fn a_token_is_read_back_unless_any_character_is_changed(
        addresses in prop::collection::vec("[a-z.]{1,20}:[0-9]{1,5}", 1..4),
        at in any::<prop::sample::Index>(),
        other in "[a-zA-Z0-9_-]",
    ) {
        let text = token(addresses.clone()).encode();
        prop_assert_eq!(JoinToken::parse(&text).unwrap().addresses, addresses);
        let (mut changed, at) = (text.clone(), at.index(text.len()));
        changed.replace_range(at..=at, &other);
        prop_assert!(JoinToken::resembles(&changed));
        prop_assert_eq!(JoinToken::parse(&changed).is_ok(), changed == text);
    }

    #[test]
    fn no_text_makes_the_token_parser_panic(text in "(quorate-join-[a-f]{0,3}-)?\\PC{0,120}") {
        prop_assert!(JoinToken::parse(&text).is_err());
    }
}

#[test]
fn different_services_never_share_a_name() {
    let (authority, key) = (Authority::generate(now()).unwrap(), new_key().unwrap());
    let long = "a".repeat(255);
    let names = [
        "a", "A", "a.b", "a/b", "a..2fb", "a.", "a..", "a-", "a/../b", "b", "_", &long,
    ];
    let mut seen = HashMap::new();
    for (namespace, name) in names
        .iter()
        .flat_map(|one| names.map(|other| (*one, other)))
    {
        let user = User {
            name: name.to_owned(),
            created: 1,
        };
        let holder = Holder::Service(ServiceKey::new(namespace, name).unwrap(), user);
        let fields = Fields::of(&authority.issue(&holder, &key, DAY, now()).unwrap()).unwrap();
        assert_eq!(fields.uri.matches('/').count(), 6, "{}", fields.uri);
        let [host] = &fields.hosts[..] else {
            panic!("{fields:?}");
        };
        assert!(is_host_name(host) && host.ends_with(".service.quorate.internal"));
        for text in [host.to_lowercase(), fields.uri] {
            assert_eq!(seen.insert(text, (namespace, name)), None);
        }
    }
}

#[test]
fn a_certificate_is_renewed_only_when_it_is_due() {
    let directory = tempfile::tempdir().unwrap();
    let (files, start) = (Files::in_directory(directory.path()), now());
    let authority = Authority::generate(start).unwrap();
    let is_renewed = |day: u32, lifetime: u32, host: &str| {
        let before = fs::read(&files.member).ok();
        let member = (&Holder::Member(vec![host.to_owned()]), DAY * lifetime);
        let renewed = files.renew(
            &authority,
            member,
            &Revocations::default(),
            start + DAY * day,
        );
        renewed.unwrap();
        fs::read(&files.member).ok() != before
    };
    assert!(is_renewed(0, 90, "[0:0::1]"));
    assert!(!is_renewed(59, 90, "::1"));
    assert!(is_renewed(61, 90, "::1"));
    assert!(is_renewed(61, 90, "other"), "its names have changed");
    assert!(is_renewed(61, 30, "other"), "its lifetime was shortened");
    assert!(is_renewed(2, 30, "other"), "the clock was set back");
}
