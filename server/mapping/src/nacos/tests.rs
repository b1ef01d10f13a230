//! Tests of instances, their updates, and the settings of services.

use quorate_proto::v1::{AddressUpdate, probe};
use quorate_types::Instance;
use serde_json::{Value, json};

use super::host::{self, BEAT_INTERVAL, BEAT_TIMEOUT, Host, Kind, Shown};
use super::settings::Settings;
use super::update::{Change, Edit};

fn registered(mut fields: Value) -> Instance {
    (fields["ip"], fields["port"]) = ("h".into(), 1.into());
    serde_json::from_value::<Host>(fields)
        .unwrap()
        .into_instance(Kind::Beats)
        .unwrap()
}

#[test]
fn a_weight_comes_back_exactly_unless_an_override_or_a_policy_sets_another() {
    for weight in [0.0, 0.001, 0.004, 1.234, 655.35, 1_000.0, 9_000.0, 1e6] {
        let one = registered(json!({"weight": weight}));
        assert_eq!(one.weight > 0, weight > 0.0);
        let shown = Shown::new("", one.clone(), None);
        assert_eq!((shown.weight, shown.metadata.len()), (weight, 0));
        assert_eq!(Shown::new("", one.clone(), Some(50.0)).weight, 0.5);
        assert_eq!(
            Shown::new("", Instance { weight: 700, ..one }, None).weight,
            7.0
        );
    }
}

#[test]
fn full_metadata_is_accepted_with_any_weight_and_status() {
    let metadata = Value::from_iter((0..64).map(|key| (key.to_string(), "")));
    let one = registered(json!({"weight": 9_000, "enabled": false, "metadata": metadata}));
    assert_eq!(one.metadata.len(), 64);
}

#[test]
fn a_lease_outlasts_the_interval_of_its_beats() {
    for (interval, timeout, ttl) in [
        (1_000, 3_000, 3_000),
        (4_000, 4_000, 6_000),
        (100, 200, 1_000),
        (u64::MAX, u64::MAX, 3_600_000),
    ] {
        let one = registered(json!({"metadata": {BEAT_INTERVAL: interval, BEAT_TIMEOUT: timeout}}));
        assert_eq!(one.ttl.as_millis(), ttl);
    }
}

#[test]
fn the_holders_of_an_address_are_one_instance_in_each_cluster() {
    let all = [
        ("h:1", ""),
        ("h:1#7", ""),
        ("h:1#a", "a"),
        ("h:1#8", "a"),
        ("h:1#9", "b"),
    ];
    let all = all.map(|(id, zone)| Instance {
        id: id.into(),
        zone: zone.into(),
        ..Instance::new("h:1")
    });
    let zones = host::endpoints(all.into()).into_iter().map(|one| one.zone);
    assert_eq!(Vec::from_iter(zones), ["", "a", "b"]);
}

#[test]
fn a_partial_update_keeps_what_a_whole_one_resets() {
    let version = |edit| Change {
        metadata: Some((edit, [("version".into(), "2".into())].into())),
        ..Change::default()
    };
    let mut update = AddressUpdate::default();
    let mut after = |change: Change| {
        change.apply(&mut update).unwrap();
        (update.enabled, update.weight, update.version.is_some())
    };
    assert_eq!(after(version(Edit::Add)), (Some(true), Some(100), true));
    let out = Change {
        enabled: Some(false),
        weight: Some(3.0),
        metadata: None,
    };
    assert_eq!(after(out), (Some(false), Some(300), true));
    assert_eq!(
        after(version(Edit::Remove)),
        (Some(false), Some(300), false)
    );
    assert_eq!(
        after(version(Edit::Replace).or_defaults()),
        (Some(true), Some(100), true)
    );
}

#[test]
fn stored_settings_are_read() {
    let stored = r#"{"protect_threshold":0.5,"metadata":{"a":"b"},"ephemeral":true,"clusters":{"eu":{"checker":{"type":"HTTP","path":"up","headers":""},"check_port":81,"uses_instance_port":true,"metadata":{"c":"d"}}}}"#;
    let settings = Settings::read(stored).unwrap();
    assert_eq!(settings.json().unwrap(), stored);
    assert_eq!(
        settings.cluster("eu").probe().unwrap().unwrap().kind,
        Some(probe::Kind::HttpPath("/up".into()))
    );
    assert_eq!(
        [(1, 2), (2, 3), (0, 0)].map(|(healthy, all)| settings.protects(healthy, all)),
        [true, false, false]
    );
}
