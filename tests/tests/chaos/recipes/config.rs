//! A writer of configuration transactions, readers, and the check that each snapshot is the content of one revision.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use quorate::kv::{Op, Txn};
use quorate_proto::mvccpb::Event;
use quorate_proto::mvccpb::event::EventType;

use super::worker::Worker;
use super::{assert_violation, events};

const PREFIX: &str = "recipes/config/";
const NOT_JSON: &str = "{";

/// The values by relative key.
type Values = BTreeMap<String, String>;

pub(super) struct Snapshot {
    revision: i64,
    values: Values,
}

/// Each transaction changes or deletes all keys. Some have a value that readers must reject.
pub(super) async fn write(mut worker: Worker) {
    while worker.pause(100).await {
        let number = worker.random.u32(..).to_string();
        let operations = ["a", "b", "c", "d"].map(|key| match worker.random.u8(..20) {
            0 => Op::put(format!("{PREFIX}{key}"), NOT_JSON),
            1..5 => Op::delete(format!("{PREFIX}{key}")),
            _ => Op::put(format!("{PREFIX}{key}"), number.clone()),
        });
        worker.tolerate(worker.client.txn(Txn::new().then(operations)).await);
    }
}

pub(super) async fn read(mut worker: Worker, replica: usize) {
    while worker.pause(100).await {
        let request = worker.client.config(PREFIX).json();
        let Some(config) = worker.acquire(request.open()).await else {
            continue;
        };
        let mut changes = config.changes();
        while let Some(snapshot) = tokio::select! {
            snapshot = changes.next() => snapshot,
            _ = worker.stop.changed() => return,
        } {
            let values = snapshot
                .iter()
                .map(|value| (value.key().to_owned(), text(value.bytes())));
            let (revision, values) = (snapshot.revision(), values.collect());
            worker.history.lock().snapshots[replica].push(Snapshot { revision, values });
            worker.count("snapshot", Ok(()));
        }
    }
}

/// Checks the snapshots that one reader got.
pub(super) fn check(snapshots: &[Snapshot], events: &[Event]) -> Result<()> {
    let changes = events
        .iter()
        .filter_map(|event| Some((event.r#type(), event.kv.as_ref()?)));
    let mut changes = changes.peekable();
    let (mut stored, mut previous) = (Values::new(), 0);
    for Snapshot { revision, values } in snapshots {
        ensure!(
            *revision >= previous,
            "a configuration went back from revision {previous} to {revision}"
        );
        previous = *revision;
        while let Some((kind, kv)) = changes.next_if(|(_, kv)| kv.mod_revision <= *revision) {
            match (kind, kv.key.strip_prefix(PREFIX.as_bytes())) {
                (_, None) => None,
                (EventType::Put, Some(key)) => stored.insert(text(key), text(&kv.value)),
                (EventType::Delete, Some(key)) => stored.remove(&text(key)),
            };
        }
        ensure!(
            *values == stored,
            "a snapshot of revision {revision} has {values:?}, but the store had {stored:?}"
        );
        ensure!(
            values.values().all(|value| value != NOT_JSON),
            "invalid JSON was accepted at revision {revision}"
        );
    }
    Ok(())
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Checks snapshots against three transactions, of which the last is invalid.
fn check_example(snapshots: &[(i64, &[(&str, &str)])]) -> Result<()> {
    let (a, b) = (&*format!("{PREFIX}a"), &*format!("{PREFIX}b"));
    let history = events(&[
        &[(a, Some("1")), (b, Some("1")), ("other", Some("1"))],
        &[(a, Some("2")), (b, None)],
        &[(a, Some(NOT_JSON))],
    ]);
    let snapshots = snapshots.iter().map(|(revision, values)| Snapshot {
        revision: *revision,
        values: values
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect(),
    });
    check(&snapshots.collect::<Vec<_>>(), &history)
}

#[test]
fn whole_transactions_pass() -> Result<()> {
    check_example(&[(1, &[("a", "1"), ("b", "1")]), (2, &[("a", "2")])])
}

#[test]
fn half_a_transaction_is_found() {
    assert_violation(check_example(&[(1, &[("a", "1")])]), "the store had");
    assert_violation(
        check_example(&[(2, &[("a", "2"), ("b", "1")])]),
        "the store had",
    );
}

#[test]
fn an_older_snapshot_after_a_newer_one_is_found() {
    let checked = check_example(&[(2, &[("a", "2")]), (1, &[("a", "1"), ("b", "1")])]);
    assert_violation(checked, "went back");
}

#[test]
fn an_accepted_invalid_value_is_found() {
    assert_violation(check_example(&[(3, &[("a", NOT_JSON)])]), "invalid JSON");
}
