//! The rules of Consul's mapping.

use serde_json::json;

use super::*;

#[test]
fn tags_and_meta_come_back_as_they_were_given() {
    let given = Metadata::from([
        ("zone".into(), "a".into()),
        ("version".into(), "v".repeat(512)),
    ]);
    let one = instance("::1", 80, vec!["b,c".into(), "a".into()], given.clone());
    one.validate().unwrap();
    assert_eq!(
        (&*one.address, &*one.zone, &*one.version),
        ("[::1]:80", "a", "")
    );
    assert_eq!(tags(&one.metadata), ["b,c", "a"]);
    let listed = meta(&one.metadata, &one.zone, &one.version);
    assert!(listed.eq(given.iter().map(|(key, value)| (&**key, &**value))));
}

#[test]
fn the_worst_check_selects_the_status_and_the_weight() {
    let mut one = Instance::new("a:1");
    for (worst, is_in_maintenance, expected) in [
        (CheckStatus::Passing, false, (InstanceStatus::Up, 65_500)),
        (CheckStatus::Warning, false, (InstanceStatus::Up, 200)),
        (CheckStatus::Critical, false, (InstanceStatus::Down, 65_500)),
        (
            CheckStatus::Critical,
            true,
            (InstanceStatus::Draining, 65_500),
        ),
    ] {
        set_health(&mut one, worst, is_in_maintenance, [65_535, 2].map(weight));
        assert_eq!((one.status, one.weight), expected);
    }
    assert_eq!(
        [[100, 65_500], [100, 5]].map(|all| weight_unit(all.into_iter())),
        [100, 1]
    );
}

#[test]
fn letter_case_is_ignored_in_escaped_names_too() {
    let of = |given| folded(&name::escape(given));
    assert_eq!(of("Éclair Shop"), of("éclair shop"));
    assert_ne!(of("a b"), of("a_b"));
}

#[test]
fn consuls_limits_apply_to_keys_and_node_ids() {
    assert_eq!(storable_key("a.b-c", "").as_deref(), Some("a_b-c"));
    assert_eq!(
        [
            storable_key("consul-a", ""),
            storable_key("a", &"v".repeat(513))
        ],
        [None, None]
    );
    assert!(
        node_id("E0155642-135d-4739-9853-a1ee6c9f945b")
            .unwrap()
            .starts_with('e')
    );
    assert!(node_id("e0155642").is_err());
}

#[test]
fn every_field_of_a_definition_changes_its_hash() {
    let changes = [
        json!({}),
        json!({"ID": "a"}),
        json!({"Address": "a"}),
        json!({"Port": 1}),
        json!({"Tags": ["a", "b"]}),
        json!({"Tags": ["b", "a"]}),
        json!({"Meta": {"a": "b"}}),
        json!({"Weights": {"Warning": 1}}),
        json!({"TaggedAddresses": {"a": {"Port": 1}}}),
        json!({"EnableTagOverride": true}),
    ];
    let hashes = std::collections::BTreeSet::from_iter(changes.iter().map(hash::content_hash));
    assert_eq!(hashes.len(), changes.len());
}
