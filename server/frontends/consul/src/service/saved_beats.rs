//! The last state of each TTL check that this member has taken, on its disk. The registry has the states only in memory,
//! so after a restart of all members a check would be critical until its next heartbeat.
//!
//! The file is a [`File`] in JSON. It is only a cache: one that cannot be read is ignored.

use std::collections::HashMap;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_server_base::authority::files;
use quorate_server_base::clock::now_ms;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::commit::MEMBERS_TIMEOUT;
use super::{ConsulService, Name, Registration};
use crate::status::CheckState;

const FILE_NAME: &str = "states.json";
const FORMAT: u32 = 1;
/// How often heartbeats that change no status are saved.
const INTERVAL: Duration = Duration::from_secs(5);
/// The pause after a write, for each check in the file.
const PAUSE_PER_CHECK: Duration = Duration::from_millis(2);
/// A check with a shorter TTL needs no file: its client repeats the heartbeat while the registry warms up.
const MIN_TTL: Duration = Duration::from_secs(10);
/// How long a start waits for the other members, whose states would be newer.
const MEMBERS_PATIENCE: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct File {
    format: u32,
    checks: Vec<Saved>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Saved {
    namespace: String,
    instance: String,
    check: String,
    /// The registration's host, because another one can take over the instance's ID.
    host: String,
    state: CheckState,
    /// The end of the TTL, in Unix ms.
    ends_at_ms: u64,
}

#[derive(Default)]
pub(super) struct SavedBeats {
    directory: PathBuf,
    /// By instance and check ID.
    all: Mutex<HashMap<(Name, String), Saved>>,
    is_changed: AtomicBool,
    status_changed: Notify,
    /// Orders the writes. True if the last one has failed.
    has_failed: tokio::sync::Mutex<bool>,
}

impl Saved {
    fn key(&self) -> (Name, String) {
        (
            Name::new(&self.namespace, &self.instance),
            self.check.clone(),
        )
    }

    fn left(&self) -> Duration {
        Duration::from_millis(self.ends_at_ms.saturating_sub(now_ms()))
    }
}

impl SavedBeats {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            ..Self::default()
        }
    }

    /// Reads the file, and returns whether it has a check.
    pub(super) fn load(&self) -> bool {
        let bytes = std::fs::read(self.directory.join(FILE_NAME)).unwrap_or_default();
        let file = serde_json::from_slice::<File>(&bytes).ok();
        let checks = file
            .filter(|file| file.format == FORMAT)
            .into_iter()
            .flat_map(|file| file.checks);
        let mut all = self.all.lock();
        all.extend(checks.map(|saved| (saved.key(), saved)));
        !all.is_empty()
    }

    /// Records a check's state, which lasts for so much time `left`.
    pub(super) fn note(
        &self,
        registration: &Registration,
        check: &str,
        state: &CheckState,
        left: Duration,
    ) {
        if registration.ttl_of(check).is_none_or(|ttl| ttl < MIN_TTL) {
            return;
        }
        let saved = Saved {
            namespace: registration.service.namespace().to_owned(),
            instance: registration.instance.id.clone(),
            check: check.to_owned(),
            host: registration.host().to_owned(),
            state: CheckState::new(state.status, &state.output),
            ends_at_ms: now_ms().saturating_add(left.as_millis() as u64),
        };
        let old = self.all.lock().insert(saved.key(), saved);
        self.is_changed.store(true, Ordering::Relaxed);
        if old.is_none_or(|old| old.state.status != state.status) {
            self.status_changed.notify_one();
        }
    }

    /// Writes the file, if a check has changed.
    pub(super) async fn save(&self) {
        let mut has_failed = self.has_failed.lock().await;
        if !self.is_changed.swap(false, Ordering::Relaxed) {
            return;
        }
        let (checks, directory) = (self.snapshot(), self.directory.clone());
        let writing = tokio::task::spawn_blocking(
            move || -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
                std::fs::DirBuilder::new()
                    .recursive(true)
                    .mode(0o700)
                    .create(&directory)?;
                let bytes = serde_json::to_vec(&File {
                    format: FORMAT,
                    checks,
                })?;
                Ok(files::write(&directory.join(FILE_NAME), &bytes, 0o600)?)
            },
        );
        let error = writing.await.ok().and_then(Result::err);
        if let Some(error) = error.as_ref().filter(|_| !*has_failed) {
            tracing::warn!(%error, "cannot save the states of Consul's TTL checks");
        }
        *has_failed = error.is_some();
        self.is_changed.fetch_or(*has_failed, Ordering::Relaxed);
    }

    fn snapshot(&self) -> Vec<Saved> {
        self.all.lock().values().cloned().collect()
    }

    /// Removes a check, unless it has had another heartbeat.
    fn forget(&self, saved: &Saved) {
        let (mut all, key) = (self.all.lock(), saved.key());
        if all
            .get(&key)
            .is_some_and(|now| now.ends_at_ms == saved.ends_at_ms)
        {
            all.remove(&key);
            self.is_changed.store(true, Ordering::Relaxed);
        }
    }
}

impl ConsulService {
    /// Restores the states that the registry lacks after a start, and then saves new ones until it is dropped.
    pub(super) async fn keep_beats(&self) {
        let (beats, started) = (&self.saved_beats, Instant::now());
        let loaded = beats.snapshot();
        while !loaded.is_empty()
            && started.elapsed() < MEMBERS_PATIENCE
            && !(self.server.has_leader() && self.server.reaches_all_members(MEMBERS_TIMEOUT).await)
        {
            sleep(MEMBERS_TIMEOUT / 10).await;
        }
        self.review_beats(loaded, true).await;
        let mut reviewed_at = Instant::now();
        loop {
            drop(timeout(INTERVAL, beats.status_changed.notified()).await);
            beats.save().await;
            let all = beats.snapshot();
            let pause = PAUSE_PER_CHECK * u32::try_from(all.len()).unwrap_or(u32::MAX);
            if reviewed_at.elapsed() >= INTERVAL {
                self.review_beats(all, false).await;
                reviewed_at = Instant::now();
            }
            sleep(pause).await;
        }
    }

    /// Forgets the states that have lapsed, or that a heartbeat at another member has replaced.
    async fn review_beats(&self, all: Vec<Saved>, restores: bool) {
        for saved in all {
            tokio::task::consume_budget().await;
            let found = self.current(&saved.key().0);
            let found = found.filter(|found| found.host() == saved.host && !saved.left().is_zero());
            let Some((ttl, found)) =
                found.and_then(|found| Some((found.ttl_of(&saved.check)?, found)))
            else {
                self.saved_beats.forget(&saved);
                continue;
            };
            match self.live_states(&found).await.0.get(&saved.check) {
                Some(live) if live.status != saved.state.status => self.saved_beats.forget(&saved),
                None if restores => {
                    // The wall clock may have gone back.
                    let left = Some(saved.left().min(ttl));
                    drop(
                        self.beat(&self.server, found, &saved.check, saved.state, left)
                            .await,
                    );
                }
                _ => {}
            }
        }
    }
}
