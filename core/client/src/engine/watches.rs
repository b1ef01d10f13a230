//! All watches of a client on one stream: what to ask for, what to deliver, what to ask again.
//!
//! Each watch knows the next revision it wants. It is asked for with that revision whenever the
//! stream is new, so a reconnect leaves no gap; what is older is dropped, so it leaves no duplicate.
//! Ids on the stream are chosen here and never used twice, so a late message of a cancelled watch
//! belongs to nobody. A watch whose reader is slow is parked: cancelled on the server, and asked for
//! again from where it was when the reader has caught up, so it holds up nobody else.
//!
//! Progress responses move an idle watch forward, so that it does not ask for compacted history after a reconnect.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::watch_create_request::FilterType;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchResponse};
use quorate_proto::mvccpb::Event;
use quorate_types::{Error, ErrorCode};

use crate::error::{code_of_text, explained};

/// How long the server may take to confirm a watch before the stream is suspect.
const PATIENCE: Duration = Duration::from_secs(5);
/// The new logins after which an ambiguous denial is final. Tokens expire at whole seconds, so the first can be too old.
const MAX_LOGINS: u8 = 2;

/// A watch of this client; never reused.
pub(crate) type WatchKey = u64;

/// What is watched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WatchSpec {
    pub(crate) key: Vec<u8>,
    pub(crate) range_end: Vec<u8>,
    pub(crate) previous: bool,
    /// The server leaves out the puts.
    pub(crate) deletions_only: bool,
    /// It continues a read of a lock or an observer, and so counts as established from the start.
    pub(crate) continues_read: bool,
}

impl WatchSpec {
    /// All changes of a range that the caller has just read.
    pub(crate) fn after_read(key: Vec<u8>, range_end: Vec<u8>) -> Self {
        Self {
            key,
            range_end,
            continues_read: true,
            ..Self::default()
        }
    }
}

/// What the driver has to do.
#[derive(Debug, PartialEq)]
pub(crate) enum Command {
    /// Ask for a watch on the stream.
    Create(WatchCreateRequest),
    /// Cancel the watch with this id on the stream.
    Cancel(i64),
    /// The server watches from this revision on.
    Started(WatchKey, i64),
    /// Events for the reader: all of each revision they touch, up to and including `revision`.
    Deliver {
        watch: WatchKey,
        revision: i64,
        events: Vec<Event>,
    },
    /// The watch ends with this error; it is no longer in the set.
    End(WatchKey, End),
    /// The stream cannot be trusted: use another.
    Reconnect,
    /// The server rejects the stream's token, which etcd checks for each new watch.
    Rejected(Error),
}

/// Why a watch ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct End {
    pub(crate) error: Error,
    /// What the history was compacted to, if that is the reason.
    pub(crate) compacted: Option<i64>,
}

/// All watches of a client.
#[derive(Debug, Default)]
pub(crate) struct WatchSet {
    watches: HashMap<WatchKey, Watch>,
    /// Ids on the stream.
    active: HashMap<i64, WatchKey>,
    /// Asked for and not confirmed, oldest first.
    unconfirmed: VecDeque<(i64, Instant)>,
    last_id: i64,
    connected: bool,
}

#[derive(Debug, Default)]
struct Watch {
    spec: WatchSpec,
    /// The first revision not delivered; 0 until the server has said what "now" is.
    next_revision: i64,
    /// Its id on the stream, if it was asked for.
    id: Option<i64>,
    parked: bool,
    /// Whether any server has confirmed it.
    established: bool,
    /// The logins for ambiguous denials since a server last confirmed it.
    logins: u8,
    /// Events of a revision that is not complete yet.
    incomplete: Vec<Event>,
    /// The revision of the stream's last progress response, or 0 if the watch has had a response of its own since.
    /// `None` while the watch is not confirmed.
    progress: Option<i64>,
}

impl WatchSet {
    pub(crate) fn is_empty(&self) -> bool {
        self.watches.is_empty()
    }

    /// Whether a stream is needed.
    pub(crate) fn wants_stream(&self) -> bool {
        self.watches.values().any(|watch| !watch.parked)
    }

    /// A new watch, from `revision` on, or from now on if that is 0.
    pub(crate) fn add(
        &mut self,
        watch: WatchKey,
        spec: WatchSpec,
        revision: i64,
        now: Instant,
    ) -> Option<Command> {
        let state = Watch {
            established: spec.continues_read,
            spec,
            next_revision: revision,
            ..Watch::default()
        };
        self.watches.insert(watch, state);
        self.create(watch, now)
    }

    /// The reader is gone.
    pub(crate) fn remove(&mut self, watch: WatchKey) -> Option<Command> {
        let removed = self.watches.remove(&watch)?;
        self.forget(removed.id?)
    }

    /// The reader is slow: nothing is delivered until [`WatchSet::resume`].
    pub(crate) fn park(&mut self, watch: WatchKey) -> Option<Command> {
        let parked = self.watches.get_mut(&watch)?;
        parked.parked = true;
        parked.incomplete.clear();
        let id = parked.id.take()?;
        self.forget(id)
    }

    /// The reader has caught up.
    pub(crate) fn resume(&mut self, watch: WatchKey, now: Instant) -> Option<Command> {
        let resumed = self.watches.get_mut(&watch)?;
        if !std::mem::take(&mut resumed.parked) {
            return None;
        }
        self.create(watch, now)
    }

    /// Starts a watch that has delivered nothing again, from an earlier revision.
    pub(crate) fn rewind(&mut self, watch: WatchKey, revision: i64, now: Instant) -> Vec<Command> {
        let Some(state) = self.watches.get_mut(&watch) else {
            return Vec::new();
        };
        state.next_revision = revision;
        let cancel = state.id.take().and_then(|id| self.forget(id));
        cancel.into_iter().chain(self.create(watch, now)).collect()
    }

    /// The watches that are waiting for a specific revision, which only means something in their cluster.
    pub(crate) fn positioned(&self) -> Vec<WatchKey> {
        let positioned = self
            .watches
            .iter()
            .filter(|(_, watch)| watch.next_revision > 0);
        positioned.map(|(&key, _)| key).collect()
    }

    /// There is a fresh stream: asks for everything.
    pub(crate) fn connected(&mut self, now: Instant) -> Vec<Command> {
        self.disconnected();
        self.connected = true;
        let mut watches: Vec<_> = self.watches.keys().copied().collect();
        watches.sort_unstable();
        watches
            .into_iter()
            .filter_map(|watch| self.create(watch, now))
            .collect()
    }

    /// The stream is gone.
    pub(crate) fn disconnected(&mut self) {
        self.connected = false;
        self.active.clear();
        self.unconfirmed.clear();
        for watch in self.watches.values_mut() {
            watch.id = None;
            watch.incomplete.clear();
        }
    }

    /// No stream will ever be had: ends every watch.
    pub(crate) fn end_all(&mut self, error: &Error) -> Vec<Command> {
        self.end(error, |_| true)
    }

    /// Ends the watches that no server has confirmed yet. The others wait for the next stream.
    pub(crate) fn end_new(&mut self, error: &Error) -> Vec<Command> {
        self.end(error, |watch| !watch.established)
    }

    fn end(&mut self, error: &Error, ends: impl Fn(&Watch) -> bool) -> Vec<Command> {
        self.disconnected();
        self.watches
            .extract_if(|_, watch| ends(watch))
            .map(|(watch, _)| {
                let end = End {
                    error: error.clone(),
                    compacted: None,
                };
                Command::End(watch, end)
            })
            .collect()
    }

    /// When [`WatchSet::poll`] has something to do, if nothing else happens.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.unconfirmed.front().map(|&(_, asked)| asked + PATIENCE)
    }

    /// Looks whether the server has left a question unanswered for too long.
    pub(crate) fn poll(&mut self, now: Instant) -> Option<Command> {
        if self.next_wakeup()? > now {
            return None;
        }
        self.unconfirmed.clear();
        Some(Command::Reconnect)
    }

    /// Whether a denial calls for a new login; if so, counts that login.
    ///
    /// etcd up to 3.5.5 also denies a new watch whose token is outdated. Those releases put the watch's id in the denial;
    /// later ones and Quorate put -1.
    pub(crate) fn retry_denial(&mut self, denial: &WatchResponse) -> bool {
        let denied = self.active.get(&denial.watch_id);
        let retry =
            denial.created && denied.is_some_and(|watch| self.watches[watch].logins < MAX_LOGINS);
        if retry {
            // The login serves every watch, so that many denied watches cost no more logins than one.
            for watch in self.watches.values_mut().filter(|watch| !watch.parked) {
                watch.logins = watch.logins.saturating_add(1);
            }
        }
        retry
    }

    /// The server said something.
    pub(crate) fn received(&mut self, response: WatchResponse) -> Vec<Command> {
        let mut id = response.watch_id;
        let revision = response.header.as_ref().map_or(0, |h| h.revision);
        if id == -1 && !response.created && !response.canceled {
            self.progressed(revision);
            return Vec::new();
        }
        if id == -1 {
            // A refused watch, if it was asked for; etcd answers in the order of the questions.
            match self.unconfirmed.front() {
                Some(&(oldest, _)) if response.created && response.canceled => id = oldest,
                _ => return Vec::new(),
            }
        }
        if response.created || response.canceled {
            self.stop_awaiting(id);
        }
        let Some(&watch) = self.active.get(&id) else {
            return Vec::new();
        };
        if response.canceled {
            return vec![self.cancelled(watch, id, &response)];
        }
        let state = self
            .watches
            .get_mut(&watch)
            .expect("every active id belongs to a watch of the set");
        state.progress = Some(0);
        state.established = true;
        state.logins = 0;
        let mut commands = Vec::new();
        if response.created {
            if state.next_revision == 0 {
                state.next_revision = revision + 1;
            }
            commands.push(Command::Started(watch, state.next_revision));
        }
        if !response.events.is_empty() {
            commands.extend(state.deliver(watch, response.events, response.fragment));
        } else if !response.created && state.incomplete.is_empty() && state.next_revision > 0 {
            // Progress: everything up to this revision has been sent.
            state.next_revision = state.next_revision.max(revision + 1);
        }
        commands
    }

    /// Takes the response to a progress request. Older etcd releases send it ahead of events that it covers, so a
    /// watch accepts it only with the next one, and only if it has had no events in between.
    fn progressed(&mut self, revision: i64) {
        for watch in self.watches.values_mut() {
            if let Some(previous) = &mut watch.progress
                && watch.id.is_some()
                && watch.incomplete.is_empty()
            {
                let complete = std::mem::replace(previous, revision);
                watch.next_revision = watch.next_revision.max(complete + 1);
            }
        }
    }

    fn cancelled(&mut self, watch: WatchKey, id: i64, response: &WatchResponse) -> Command {
        let reason = &response.cancel_reason;
        let compacted = (response.compact_revision > 0).then_some(response.compact_revision);
        let code = match compacted {
            Some(_) => ErrorCode::OutOfRange,
            None => code_of_text(reason).unwrap_or(ErrorCode::Unavailable),
        };
        if code == ErrorCode::Unavailable {
            // No fault of the watch: another server, or the same one later, can go on with it.
            return Command::Reconnect;
        }
        if code == ErrorCode::Unauthenticated {
            return Command::Rejected(Error::new(code, format!("watch: {}", explained(reason))));
        }
        self.active.remove(&id);
        let next = self.watches.remove(&watch).map_or(0, |w| w.next_revision);
        let message = match compacted {
            Some(compacted) => {
                format!(
                    "watch: revision {next} has been compacted (compaction revision: {compacted})"
                )
            }
            None => format!("watch: {reason}"),
        };
        let end = End {
            error: Error::new(code, message),
            compacted,
        };
        Command::End(watch, end)
    }

    fn create(&mut self, watch: WatchKey, now: Instant) -> Option<Command> {
        let state = self.watches.get_mut(&watch)?;
        if !self.connected || state.parked {
            return None;
        }
        self.last_id += 1;
        state.id = Some(self.last_id);
        state.progress = None;
        self.active.insert(self.last_id, watch);
        self.unconfirmed.push_back((self.last_id, now));
        Some(Command::Create(WatchCreateRequest {
            key: state.spec.key.clone(),
            range_end: state.spec.range_end.clone(),
            start_revision: state.next_revision,
            // So that an idle watch does not ask for compacted history after a reconnect.
            progress_notify: true,
            prev_kv: state.spec.previous,
            watch_id: self.last_id,
            fragment: true,
            filters: Vec::from_iter(
                state
                    .spec
                    .deletions_only
                    .then_some(FilterType::Noput.into()),
            ),
        }))
    }

    fn forget(&mut self, id: i64) -> Option<Command> {
        self.stop_awaiting(id);
        self.active.remove(&id).map(|_| Command::Cancel(id))
    }

    /// The ids ascend. A scan for each confirmation would make a burst of watches quadratic.
    fn stop_awaiting(&mut self, id: i64) {
        if let Ok(at) = self.unconfirmed.binary_search_by_key(&id, |entry| entry.0) {
            self.unconfirmed.remove(at);
        }
    }
}

impl Watch {
    /// Takes events in; gives out those whose revisions are complete.
    fn deliver(&mut self, watch: WatchKey, events: Vec<Event>, more: bool) -> Option<Command> {
        let revision_of = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let mut ready = std::mem::take(&mut self.incomplete);
        let next = self.next_revision;
        ready.extend(events.into_iter().filter(|e| revision_of(e) >= next));
        let last = revision_of(ready.last()?);
        if more {
            // The rest of the last revision is still to come.
            let complete = ready.partition_point(|event| revision_of(event) < last);
            self.incomplete = ready.split_off(complete);
        }
        let revision = revision_of(ready.last()?);
        self.next_revision = revision + 1;
        Some(Command::Deliver {
            watch,
            revision,
            events: ready,
        })
    }
}

#[cfg(test)]
#[path = "watches_tests.rs"]
mod tests;
