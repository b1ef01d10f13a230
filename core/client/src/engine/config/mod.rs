//! Decides which values of a live configuration are in force, how fresh they are, and what goes to the disk cache.
//!
//! The [`Mirror`] tracks the servers. Its newest state is offered to the validator as a candidate. Revisions that arrive
//! meanwhile are coalesced; if their result is rejected, the skipped ones are offered too, newest first. The values in
//! force are therefore the last good ones, however slow the validator is. A program that rejects a document at its start is
//! offered the earlier versions, and then the disk cache.

mod mirror;
mod snapshot;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_types::{Error, ErrorCode};

use self::mirror::Mirror;
pub(crate) use self::mirror::check_size;
pub use self::mirror::{MAX_BYTES, MAX_KEYS};
pub(crate) use self::snapshot::Values;
pub use self::snapshot::{ConfigSnapshot, ConfigValue, without_byte_order_mark};
use crate::engine::view::CacheState;
use crate::error::Operation;
use crate::kv::KeyValue;
use crate::watch::KeyEvent;

/// The time between two checks of a small configuration against the servers.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Unchanged values are written again after this long, so that the next process knows their age.
const REWRITE_INTERVAL: Duration = Duration::from_secs(300);

/// Where the values in force come from, and how old they may be.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigFreshness {
    /// `Live` while the values track the cluster's. `Stale` without contact, or while the newest values are rejected.
    /// `Snapshot` if they come from the disk cache.
    pub state: CacheState,
    /// The time since the values were last confirmed as current.
    pub age: Duration,
    /// Why the client cannot read the prefix now.
    pub error: Option<Error>,
}

/// Why the cluster's newest values are not in force.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rejection {
    /// The revision of the rejected values.
    pub revision: i64,
    /// The key whose value is not JSON, if that is the reason.
    pub key: Option<String>,
    /// The reason, such as the validator's error.
    pub message: String,
}

/// A snapshot and its origin.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) snapshot: ConfigSnapshot,
    pub(crate) cluster: u64,
    /// The snapshot is at least as new as the cluster's values were at this time.
    pub(crate) confirmed_at: SystemTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// The mirror, after this number of changes.
    Mirror(u64),
    /// A revision that coalescing had skipped, or a document's earlier version.
    Skipped,
    Disk,
}

/// A pending change to the cache file.
#[derive(Debug)]
pub(crate) enum CacheUpdate {
    Write(Record),
    Remove,
}

/// The search for the newest acceptable state among those since the previous round.
#[derive(Debug)]
struct Round {
    history: Mirror,
    cluster: u64,
    /// Holds for all its states.
    confirmed_at: SystemTime,
    /// The rejection of the round's newest state, if it was rejected.
    rejection: Option<Rejection>,
}

/// The mirror's position, for a check against the servers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(crate) revision: i64,
    pub(crate) keys: usize,
}

#[derive(Debug)]
pub(crate) struct ConfigState {
    prefix: String,
    json: bool,
    request_timeout: Duration,
    mirror: Mirror,
    cluster: u64,
    /// The revision of the latest read of a prefix; 0 for a document.
    read_revision: i64,
    /// How often the mirror has changed; 0 before the first read.
    changes: u64,
    /// `changes` when the latest round began.
    offered: u64,
    /// When the mirror was last confirmed.
    confirmed_at: SystemTime,
    /// A confirmation that holds for all states since the latest round began.
    skipped_confirmed_at: SystemTime,
    error: Option<Error>,
    round: Option<Round>,
    candidate: Option<(Record, Source)>,
    accepted: Option<(Record, Source)>,
    rejection: Option<Rejection>,
    /// A document's earlier version that has yet to be offered, and whether the servers may have a further one.
    earlier: Option<Record>,
    pub(crate) may_have_earlier: bool,
    /// The disk cache, until something is accepted.
    cached: Option<Record>,
    may_use_cache: bool,
    /// Whether it is from the default cache directory, and so gives way to a cluster that lacks the data.
    pub(crate) is_cache_reserve: bool,
    /// The result of opening, unless a candidate is accepted.
    open_error: Option<Error>,
    cache_update: Option<CacheUpdate>,
    /// `confirmed_at` of the latest write.
    written_at: Option<SystemTime>,
}

impl ConfigState {
    pub(crate) fn new(prefix: String, json: bool, request_timeout: Duration) -> Self {
        Self {
            prefix,
            json,
            request_timeout,
            mirror: Mirror::new(json),
            cluster: 0,
            read_revision: 0,
            changes: 0,
            offered: 0,
            confirmed_at: SystemTime::UNIX_EPOCH,
            skipped_confirmed_at: SystemTime::UNIX_EPOCH,
            error: None,
            round: None,
            candidate: None,
            accepted: None,
            rejection: None,
            earlier: None,
            may_have_earlier: false,
            cached: None,
            may_use_cache: false,
            is_cache_reserve: false,
            open_error: None,
            cache_update: None,
            written_at: None,
        }
    }

    pub(crate) fn set_cached(&mut self, cached: Option<Record>) {
        self.cached = cached;
    }

    /// Opening need not wait for the servers any longer.
    pub(crate) fn allow_cache(&mut self) {
        self.may_use_cache = true;
    }

    /// Opening fails with `error`, unless the cache has acceptable values.
    pub(crate) fn fail_open(&mut self, error: Error) {
        self.may_use_cache = true;
        self.open_error.get_or_insert(error);
    }

    /// Takes a linearizable read of the whole prefix, which began at `sent`.
    pub(crate) fn read(&mut self, cluster: u64, revision: i64, kvs: &[KeyValue], sent: SystemTime) {
        let differs = self.mirror.replace(&self.prefix, revision, kvs);
        self.read_revision = revision;
        self.replaced(cluster, differs, sent);
    }

    /// Takes a version of a document.
    pub(crate) fn read_document(
        &mut self,
        cluster: u64,
        version: i64,
        values: Vec<ConfigValue>,
        at: SystemTime,
    ) {
        let differs = version != self.mirror.revision();
        let differs = self.mirror.replace_with(version, by_key(values)) || differs;
        self.replaced(cluster, differs, at);
    }

    /// Whether opening waits for an earlier version of the document, because all others are rejected.
    pub(crate) fn needs_earlier(&self) -> bool {
        self.is_going_back() && self.earlier.is_none() && self.candidate.is_none()
    }

    fn is_going_back(&self) -> bool {
        self.may_have_earlier && self.accepted.is_none() && self.rejection.is_some()
    }

    /// Takes an earlier version of a document.
    pub(crate) fn read_earlier(&mut self, version: i64, values: Vec<ConfigValue>) {
        let mut mirror = Mirror::new(self.json);
        mirror.replace_with(version, by_key(values));
        self.earlier = Some(Record {
            snapshot: mirror.snapshot(),
            cluster: self.cluster,
            confirmed_at: self.confirmed_at,
        });
    }

    /// A server has confirmed a document's version.
    pub(crate) fn resume(&mut self, at: SystemTime) {
        self.replaced(self.cluster, false, at);
    }

    /// Whether the mirror's newest state is in force, or why not; `None` until that is decided.
    pub(crate) fn verdict(&self) -> Option<Result<(), &Rejection>> {
        let is_decided = self.changes > 0 && self.offered == self.changes && self.round.is_none();
        is_decided.then(|| self.rejection.as_ref().map_or(Ok(()), Err))
    }

    fn replaced(&mut self, cluster: u64, differs: bool, sent: SystemTime) {
        if differs || self.changes == 0 || cluster != self.cluster {
            self.changes += 1;
            self.skipped_confirmed_at = sent;
        }
        self.cluster = cluster;
        (self.cached).take_if(|cached| self.is_cache_reserve && cached.cluster != cluster);
        let in_force = self.accepted.as_ref().map(|(_, source)| *source);
        if self.error.take().is_some() && in_force == Some(Source::Mirror(self.changes)) {
            // Repairs a cache file that was damaged during the outage.
            self.written_at = None;
        }
        self.confirm(sent);
    }

    /// Takes the events of one or more whole revisions.
    pub(crate) fn apply(&mut self, events: &[KeyEvent]) -> Result<(), Error> {
        for revision in events.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
            self.mirror.apply(&self.prefix, revision)?;
            if self.changes == self.offered {
                self.skipped_confirmed_at = self.confirmed_at;
            }
            self.changes += 1;
        }
        Ok(())
    }

    /// The mirror has everything that was committed before `at`.
    pub(crate) fn confirm(&mut self, at: SystemTime) {
        self.confirmed_at = at;
        for (record, source) in self.accepted.iter_mut().chain(&mut self.candidate) {
            if *source == Source::Mirror(self.changes) {
                record.confirmed_at = at;
            }
        }
        let is_recent = |written_at: SystemTime| {
            let confirmed_at = self.accepted.as_ref().map_or(at, |a| a.0.confirmed_at);
            (confirmed_at.duration_since(written_at)).is_ok_and(|age| age < REWRITE_INTERVAL)
        };
        if !self.written_at.is_some_and(is_recent) {
            self.write_cache();
        }
    }

    /// The mirror no longer tracks the servers, until the next [read](Self::read).
    pub(crate) fn interrupt(&mut self, error: Error) {
        let was_withdrawn = self.is_withdrawn();
        self.error = Some(error);
        if self.is_withdrawn() && !was_withdrawn {
            self.cached.take_if(|_| self.is_cache_reserve);
            self.cache_update = Some(CacheUpdate::Remove);
            self.written_at = None;
        }
    }

    pub(crate) fn position(&self) -> Position {
        Position {
            revision: self.mirror.revision(),
            keys: self.mirror.keys(),
        }
    }

    /// A check makes a server scan the prefix, so a large one is checked less often.
    pub(crate) fn check_interval(&self) -> Duration {
        let steps = 1 + self.mirror.keys() / 1000 + (self.mirror.bytes() >> 20);
        let interval = CHECK_INTERVAL.saturating_mul(u32::try_from(steps).unwrap_or(u32::MAX));
        interval.min(MAX_CHECK_INTERVAL)
    }

    /// The snapshot that awaits [`accept`](Self::accept) or [`reject`](Self::reject), if there is one. Fails if nothing
    /// has been accepted and there is nothing left to try.
    pub(crate) fn candidate(&mut self) -> Result<Option<ConfigSnapshot>, Error> {
        while self.candidate.is_none() {
            let Some((record, source)) = self.next_record() else {
                return self.open_failure().map_or(Ok(None), Err);
            };
            let objection = self.objection(&record);
            self.candidate = Some((record, source));
            if let Some((key, message)) = objection {
                self.reject(key, message);
            }
        }
        Ok(self.candidate.as_ref().map(|c| c.0.snapshot.clone()))
    }

    /// Puts the candidate in force, and returns it.
    pub(crate) fn accept(&mut self) -> Option<ConfigSnapshot> {
        let (record, source) = self.candidate.take()?;
        let snapshot = record.snapshot.clone();
        if let Some(round) = self.round.take() {
            self.rejection = round.rejection;
        }
        self.accepted = Some((record, source));
        self.cached = None;
        self.write_cache();
        Some(snapshot)
    }

    pub(crate) fn reject(&mut self, key: Option<String>, message: String) {
        if let Some((record, _)) = self.candidate.take()
            && let Some(round) = &mut self.round
        {
            round.rejection.get_or_insert(Rejection {
                revision: record.snapshot.revision(),
                key,
                message,
            });
        }
    }

    pub(crate) fn is_json(&self) -> bool {
        self.json
    }

    pub(crate) fn rejection(&self) -> Option<&Rejection> {
        self.rejection.as_ref()
    }

    pub(crate) fn error(&self) -> Option<&Error> {
        self.error.as_ref()
    }

    pub(crate) fn freshness(&self, now: SystemTime) -> ConfigFreshness {
        let (confirmed_at, source) = match &self.accepted {
            Some((record, source)) => (record.confirmed_at, *source),
            None => (now, Source::Skipped),
        };
        let age = now.duration_since(confirmed_at).unwrap_or_default();
        // Missed checks count even without an error: the process was paused, or its validator hangs.
        let is_checked = age <= 2 * self.check_interval() + self.request_timeout;
        let state = match source {
            Source::Disk => CacheState::Snapshot,
            Source::Mirror(_) if is_checked && self.error.is_none() && self.rejection.is_none() => {
                CacheState::Live
            }
            Source::Mirror(_) | Source::Skipped => CacheState::Stale,
        };
        ConfigFreshness {
            state,
            age,
            error: self.error.clone(),
        }
    }

    pub(crate) fn has_cache_update(&self) -> bool {
        self.cache_update.is_some()
    }

    pub(crate) fn take_cache_update(&mut self) -> Option<CacheUpdate> {
        self.cache_update.take()
    }

    fn next_record(&mut self) -> Option<(Record, Source)> {
        if let Some(round) = &mut self.round
            && round.history.undo()
        {
            let record = Record {
                snapshot: round.history.snapshot(),
                cluster: round.cluster,
                confirmed_at: round.confirmed_at,
            };
            return Some((record, Source::Skipped));
        }
        if let Some(round) = self.round.take() {
            self.rejection = round.rejection;
        }
        if self.offered < self.changes {
            self.offered = self.changes;
            self.round = Some(Round {
                history: self.mirror.fork(),
                cluster: self.cluster,
                confirmed_at: self.skipped_confirmed_at,
                rejection: None,
            });
            let record = Record {
                snapshot: self.mirror.snapshot(),
                cluster: self.cluster,
                confirmed_at: self.confirmed_at,
            };
            return Some((record, Source::Mirror(self.changes)));
        }
        if self.is_going_back() {
            return Some((self.earlier.take()?, Source::Skipped));
        }
        let is_wanted = self.may_use_cache || self.rejection.is_some();
        Some((self.cached.take_if(|_| is_wanted)?, Source::Disk))
    }

    /// The key and the reason, if the core itself rejects a record.
    fn objection(&self, record: &Record) -> Option<(Option<String>, String)> {
        let last_good = (self.accepted.as_ref().map(|a| &a.0))
            .or(self.cached.as_ref().filter(|_| !self.is_cache_reserve));
        let is_wiped = last_good.is_some_and(|good| {
            let is_replaced = good.cluster != record.cluster
                || good.snapshot.revision() > record.snapshot.revision();
            is_replaced && record.snapshot.is_empty() && !good.snapshot.is_empty()
        });
        // Deletions that the watch has seen since the read are deliberate.
        if is_wiped && record.snapshot.revision() <= self.read_revision {
            let message = "the cluster was restored or replaced, and has no key under the prefix";
            return Some((None, message.to_owned()));
        }
        let mut values = record.snapshot.iter().filter(|_| self.json);
        values.find_map(|value| {
            let (key, error) = (value.key(), value.decoded().as_ref().err()?);
            let message = format!("the value of {key:?} is not JSON: {error}");
            Some((Some(key.to_owned()), message))
        })
    }

    fn open_failure(&self) -> Option<Error> {
        if self.accepted.is_some() || self.is_going_back() {
            return None;
        }
        let Some(rejection) = &self.rejection else {
            return self.open_error.clone();
        };
        let message = format!(
            "{}: the values at revision {} are rejected, and no good ones are cached: {}",
            Operation::on("config", self.prefix.as_bytes()),
            rejection.revision,
            rejection.message
        );
        Some(Error::new(ErrorCode::FailedPrecondition, message))
    }

    /// Whether the servers' response forbids a cache file.
    fn is_withdrawn(&self) -> bool {
        match self.error.as_ref().map(Error::code) {
            Some(ErrorCode::NotFound) => self.is_cache_reserve,
            code => code == Some(ErrorCode::PermissionDenied),
        }
    }

    fn write_cache(&mut self) {
        if let Some((record, source)) = &self.accepted
            && *source != Source::Disk
            && !self.is_withdrawn()
        {
            self.written_at = Some(record.confirmed_at);
            // Secrets stay off the disk, and a program would take a value that is left out for one that is not set.
            self.cache_update = Some(match record.snapshot.iter().any(ConfigValue::is_secret) {
                true => CacheUpdate::Remove,
                false => CacheUpdate::Write(record.clone()),
            });
        }
    }
}

fn by_key(values: Vec<ConfigValue>) -> impl Iterator<Item = (Arc<[u8]>, ConfigValue)> {
    (values.into_iter()).map(|value| (value.key().as_bytes().into(), value))
}
