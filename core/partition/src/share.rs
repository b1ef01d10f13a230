//! One worker's side of a group, for the time of one lease: the owner keys that it must claim and release.
//!
//! | State | Event | Next state |
//! |---|---|---|
//! | none | assigned | `Due` |
//! | `Due` | claimed; found another owner | `Working`; `Blocked` |
//! | `Blocked` | the owner key is deleted | `Due` |
//! | `Due`, `Blocked` | no longer assigned | none |
//! | `Working` | no longer assigned; the owner key is deleted | the same: the work is asked to stop; it is lost |
//! | `Working` | the work has ended | `Ended` |
//! | `Ended` | released | `Due` after a pause, or none if it is no longer assigned |
//!
//! Times are on any monotonic clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most claims and releases in one transaction. Nested transactions share the server's limit of 128 operations.
const BATCH: usize = 64;
/// The pause before work that has returned unasked starts again.
const AFTER_RETURN: Duration = Duration::from_secs(1);
/// The pause after a failure doubles from the first to the second.
const FIRST_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// Work that has run for this long has recovered from its earlier failures.
pub const RECOVERY: Duration = MAX_BACKOFF.saturating_mul(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Due { at: Duration },
    Blocked,
    Working { token: i64, since: Duration },
    Ended { token: i64, again: Duration },
}

#[derive(Clone, Debug)]
struct Entry {
    state: State,
    /// The pause after its latest failure in a row, or zero.
    backoff: Duration,
}

/// How the work on a partition has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// After a request to stop, or a loss.
    Asked,
    /// Without either.
    Returned,
    /// With an error.
    Failed,
}

/// The writes of one transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Partitions to release, with their tokens.
    pub releases: Vec<(String, i64)>,
    /// Partitions to claim.
    pub claims: Vec<String>,
}

impl Batch {
    /// Whether there is nothing to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.releases.is_empty() && self.claims.is_empty()
    }
}

/// The partitions that one worker owns or waits for.
#[derive(Clone, Debug, Default)]
pub struct Share {
    assigned: BTreeSet<String>,
    entries: BTreeMap<String, Entry>,
}

const DUE: State = State::Due { at: Duration::ZERO };
const NEW: Entry = Entry {
    state: DUE,
    backoff: Duration::ZERO,
};

impl Share {
    /// Replaces the plan. Returns the partitions whose work must be asked to stop.
    pub fn assign(&mut self, partitions: impl IntoIterator<Item = String>) -> Vec<String> {
        self.assigned = partitions.into_iter().collect();
        self.entries.retain(|name, entry| {
            self.assigned.contains(name)
                || matches!(entry.state, State::Working { .. } | State::Ended { .. })
        });
        for name in &self.assigned {
            self.entries.entry(name.clone()).or_insert(NEW);
        }
        let working = self.working().map(|(name, _)| name);
        let surplus = working.filter(|name| !self.assigned.contains(*name));
        surplus.map(str::to_owned).collect()
    }

    /// Whether the plan has this partition.
    #[must_use]
    pub fn is_assigned(&self, name: &str) -> bool {
        self.assigned.contains(name)
    }

    /// The next writes. Releases come first, because another worker waits for them.
    #[must_use]
    pub fn batch(&self, now: Duration) -> Batch {
        let ended = |(name, entry): (&String, &Entry)| match entry.state {
            State::Ended { token, .. } => Some((name.clone(), token)),
            _ => None,
        };
        let releases = Vec::from_iter(self.entries.iter().filter_map(ended).take(BATCH));
        let due = self.due().filter(|&(_, at)| at <= now);
        let claims = due.map(|(name, _)| name.to_owned());
        let claims = claims.take(BATCH - releases.len()).collect();
        Batch { releases, claims }
    }

    /// The time of the next claim.
    #[must_use]
    pub fn wakeup(&self) -> Option<Duration> {
        self.due().map(|(_, at)| at).min()
    }

    /// A claim has won this token, or has found another owner.
    pub fn claimed(&mut self, name: &str, token: Option<i64>, now: Duration) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.state =
                token.map_or(State::Blocked, |token| State::Working { token, since: now });
        }
    }

    /// A claim has found its name removed. The plan will drop it, unless it is added again.
    pub fn unlisted(&mut self, name: &str, now: Duration) {
        if let Some(entry) = self.entries.get_mut(name) {
            let at = now + FIRST_BACKOFF;
            entry.state = State::Due { at };
        }
    }

    /// The work on a partition has ended.
    pub fn ended(&mut self, name: &str, ending: Ending, now: Duration) {
        let Some(entry) = self.entries.get_mut(name) else {
            return;
        };
        let State::Working { token, since } = entry.state else {
            return;
        };
        if ending != Ending::Failed || now.saturating_sub(since) > RECOVERY {
            entry.backoff = Duration::ZERO;
        }
        let pause = match ending {
            Ending::Asked => Duration::ZERO,
            Ending::Returned => AFTER_RETURN,
            Ending::Failed => {
                entry.backoff = (2 * entry.backoff).clamp(FIRST_BACKOFF, MAX_BACKOFF);
                entry.backoff
            }
        };
        let again = now + pause;
        entry.state = State::Ended { token, again };
    }

    /// A release is confirmed.
    pub fn released(&mut self, name: &str) {
        if !self.assigned.contains(name) {
            self.entries.remove(name);
        } else if let Some(entry) = self.entries.get_mut(name)
            && let State::Ended { again, .. } = entry.state
        {
            entry.state = State::Due { at: again };
        }
    }

    /// An owner key was deleted at `revision`. Returns whether this worker has thereby lost the partition.
    pub fn freed(&mut self, name: &str, revision: i64) -> bool {
        match self.entries.get_mut(name).map(|entry| &mut entry.state) {
            Some(State::Working { token, .. }) => return *token < revision,
            Some(state @ State::Blocked) => *state = DUE,
            _ => {}
        }
        false
    }

    /// Catches up after a request with an unknown outcome, or missed deletions. `own` has the token of every owner key
    /// on this worker's lease. Returns the lost partitions.
    pub fn reconcile(&mut self, mut own: BTreeMap<String, i64>) -> Vec<String> {
        let mut lost = Vec::new();
        for (name, entry) in &mut self.entries {
            match entry.state {
                State::Working { token, .. } if own.remove(name) != Some(token) => {
                    lost.push(name.clone());
                }
                State::Ended { .. } => drop(own.remove(name)),
                State::Blocked => entry.state = DUE,
                State::Working { .. } | State::Due { .. } => {}
            }
        }
        for (name, token) in own {
            let again = Duration::ZERO;
            self.entries.entry(name).or_insert(NEW).state = State::Ended { token, again };
        }
        lost
    }

    /// The partitions whose work may be running, with their tokens.
    pub fn working(&self) -> impl Iterator<Item = (&str, i64)> {
        (self.entries.iter()).filter_map(|(name, entry)| match entry.state {
            State::Working { token, .. } => Some((name.as_str(), token)),
            _ => None,
        })
    }

    /// The assigned partitions whose work has yet to start.
    pub fn awaited(&self) -> impl Iterator<Item = &str> {
        let is_working = |name: &str| matches!(self.entries[name].state, State::Working { .. });
        (self.assigned.iter().map(String::as_str)).filter(move |name| !is_working(name))
    }

    fn due(&self) -> impl Iterator<Item = (&str, Duration)> {
        (self.entries.iter()).filter_map(|(name, entry)| match entry.state {
            State::Due { at } => Some((name.as_str(), at)),
            _ => None,
        })
    }
}
