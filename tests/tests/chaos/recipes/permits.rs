//! Holders of a semaphore and of a read-write lock, and the check that they never overlap more than allowed.
//!
//! Each holder announces its grant with a fenced write. It counts as a holder from that revision until its key is
//! deleted, so the check needs only the store's history, and no clock.

use std::collections::{HashMap, HashSet};

use anyhow::{Context, Result, ensure};
use quorate_proto::mvccpb::Event;
use quorate_proto::mvccpb::event::EventType;

use super::worker::Worker;
use super::{TTL, assert_violation, events};

const LIMIT: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Permit,
    Read,
    Write,
}

impl Kind {
    fn operation(self) -> &'static str {
        match self {
            Self::Permit => "permit",
            Self::Read => "read",
            Self::Write => "write",
        }
    }

    /// The key to which a holder writes the name of its own key.
    fn announcement(self) -> &'static str {
        match self {
            Self::Permit => "recipes/granted/permit",
            Self::Read => "recipes/granted/read",
            Self::Write => "recipes/granted/write",
        }
    }
}

pub(super) async fn hold(mut worker: Worker, kinds: &[Kind]) {
    while worker.pause(100).await {
        let kind = kinds[worker.random.usize(..kinds.len())];
        let request = match kind {
            Kind::Permit => worker.client.semaphore("recipes/semaphore", LIMIT),
            Kind::Read => worker.client.lock("recipes/lock").shared(),
            Kind::Write => worker.client.lock("recipes/lock"),
        };
        let Some(guard) = worker.acquire(request.ttl(TTL).acquire()).await else {
            continue;
        };
        worker.maybe_lose(&guard).await;
        let announced = guard.put(kind.announcement(), guard.key()).await;
        worker.count(kind.operation(), announced);
        // Long enough for a second holder's announcement to fall within this one's time.
        worker.pause(200).await;
        // Otherwise it is dropped.
        if !worker.one_in(5) {
            worker.tolerate(guard.unlock().await);
        }
    }
}

pub(super) fn check(events: &[Event]) -> Result<()> {
    let mut existing = HashSet::<&[u8]>::new();
    let mut holders = HashMap::<&[u8], Kind>::new();
    for event in events {
        let kv = event.kv.as_ref().context("an event without a key")?;
        if event.r#type() == EventType::Delete {
            existing.remove(&kv.key[..]);
            holders.remove(&kv.key[..]);
            continue;
        }
        existing.insert(&kv.key);
        let kinds = [Kind::Permit, Kind::Read, Kind::Write];
        let Some(kind) = kinds
            .into_iter()
            .find(|kind| kv.key == kind.announcement().as_bytes())
        else {
            continue;
        };
        let revision = kv.mod_revision;
        ensure!(
            existing.contains(&kv.value[..]),
            "a fenced write succeeded after its loss, at revision {revision}"
        );
        holders.insert(&kv.value, kind);
        let [permits, readers, writers] =
            kinds.map(|kind| holders.values().filter(|held| **held == kind).count());
        ensure!(
            permits <= LIMIT as usize,
            "{permits} permits of {LIMIT} are held at revision {revision}"
        );
        ensure!(
            writers == 0 || readers + writers == 1,
            "{writers} writers and {readers} readers hold the lock at revision {revision}"
        );
    }
    Ok(())
}

/// Checks a history in which these holders are granted one after the other. `None` deletes the first one's key.
fn check_grants(grants: &[Option<Kind>]) -> Result<()> {
    let keys = ["0", "1", "2", "3"];
    let mut changes = keys.map(|key| (key, Some(""))).to_vec();
    changes.extend(grants.iter().zip(keys).map(|(grant, key)| match grant {
        Some(kind) => (kind.announcement(), Some(key)),
        None => (keys[0], None),
    }));
    check(&events(&changes.chunks(1).collect::<Vec<_>>()))
}

#[test]
fn holders_within_the_limits_pass() -> Result<()> {
    let [permit, read, write] = [Kind::Permit, Kind::Read, Kind::Write].map(Some);
    check_grants(&[permit, permit, None, permit])?;
    check_grants(&[write, None, read, read])
}

#[test]
fn a_permit_too_many_is_found() {
    assert_violation(check_grants(&[Some(Kind::Permit); 3]), "3 permits");
}

#[test]
fn a_writer_beside_another_holder_is_found() {
    let [read, write] = [Kind::Read, Kind::Write].map(Some);
    assert_violation(check_grants(&[read, write]), "1 writers and 1 readers");
    assert_violation(check_grants(&[write, read]), "1 writers and 1 readers");
    assert_violation(check_grants(&[write, write]), "2 writers");
}

#[test]
fn a_fenced_write_after_the_loss_is_found() {
    let late = (Kind::Write.announcement(), Some("0"));
    let history = events(&[&[("0", Some(""))], &[("0", None)], &[late]]);
    assert_violation(check(&history), "after its loss");
}
