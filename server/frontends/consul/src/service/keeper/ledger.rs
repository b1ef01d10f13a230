//! An edge node's record of its host's registrations and heartbeats. It has no I/O, and is given the time.
//!
//! The registrations are the members' last listing, with the clients' later writes applied to it. Each has its client's ID.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::time::Instant;

use super::Relayed;
use crate::service::directory::Directory;
use crate::service::edit::Edit;
use crate::service::kept::{Host, Listing, Receipt, Report};
use crate::service::{Name, Registration};
use crate::status::{CheckState, States};

/// Maximum number of writes that no listing has confirmed. Each has up to 64 KiB.
const MAX_WRITES: usize = 1_024;

/// A check's ID and its service. Two users can have one ID on a host.
pub(super) type CheckKey = (Name, ServiceKey);

#[derive(Default)]
pub(super) struct Ledger {
    /// `None` before the first listing.
    pub(super) host: Option<Host>,
    pub(super) directory: Directory,
    listed: Vec<Listed>,
    writes: VecDeque<Write>,
    /// The number of writes and heartbeats so far.
    count: u64,
    beats: HashMap<CheckKey, Beat>,
}

struct Listed {
    receipt: Receipt,
    registration: Arc<Registration>,
    states: BTreeMap<String, CheckState>,
    /// Whether the members have dropped it while the edge node was away.
    is_missing: bool,
}

struct Write {
    number: u64,
    id: Name,
    edit: Edit,
    request: Arc<Relayed>,
    /// The `count` at which a member accepted it.
    delivered_at: Option<u64>,
}

struct Beat {
    number: u64,
    state: CheckState,
    ends_at: Instant,
    /// What the members know.
    sent: Sent,
}

#[derive(Clone, Copy, PartialEq)]
enum Sent {
    Nothing,
    Heartbeat,
    Expiry,
}

impl Ledger {
    /// Applies a client's write. `first` has the states that its new checks begin with.
    pub(super) fn write(
        &mut self,
        (id, edit, first): (Name, Edit, States),
        request: &Arc<Relayed>,
        now: Instant,
    ) -> Result<(), Error> {
        let last = self.writes.iter().rfind(|write| write.id == id);
        let is_repeat = last.is_some_and(|last| {
            last.delivered_at.is_none() && last.request.is_repeated_by(request)
        });
        if !is_repeat && self.writes.len() >= MAX_WRITES {
            let delivered = self
                .writes
                .iter()
                .position(|write| write.delivered_at.is_some());
            let why = format!(
                "this edge node already holds {MAX_WRITES} changes for the members; try again later"
            );
            self.writes
                .remove(delivered.ok_or_else(|| Error::new(ErrorCode::Unavailable, why))?);
        }
        let old = self.directory.by_id.get(&id).cloned();
        apply(&mut self.directory, &id, &edit)?;
        if let Some(new) = self.directory.by_id.get(&id).cloned() {
            let old = old.filter(|old| old.service == new.service);
            for (check, state) in first.0 {
                let is_new = !old.as_ref().is_some_and(|old| old.record.has_check(&check));
                self.start_check(&new, &check, (state, is_new), now);
            }
        }
        if !is_repeat {
            self.count += 1;
            self.writes.push_back(Write {
                number: self.count,
                id,
                edit,
                request: Arc::clone(request),
                delivered_at: request.is_delivered.then_some(self.count),
            });
        }
        Ok(())
    }

    /// Starts a TTL as the members do at a registration. A check that has a state keeps it.
    fn start_check(
        &mut self,
        registration: &Registration,
        check: &str,
        (first, is_new): (CheckState, bool),
        now: Instant,
    ) {
        let key = key_of(registration, check);
        let (state, sent) = match self.beats.get(&key) {
            Some(beat) if !is_new && beat.ends_at > now => (beat.state.clone(), beat.sent),
            // Only the members know its state.
            None if !is_new => return,
            _ => (first, Sent::Heartbeat),
        };
        self.beat(registration, check, state, now);
        self.beats.entry(key).and_modify(|beat| beat.sent = sent);
    }

    /// Records a heartbeat, and returns its number and its report. `None` unless the check has a TTL.
    pub(super) fn beat(
        &mut self,
        registration: &Registration,
        check: &str,
        state: CheckState,
        now: Instant,
    ) -> Option<(u64, Report)> {
        let ends_at = now + registration.ttl_of(check)?;
        self.count += 1;
        let beat = Beat {
            number: self.count,
            state,
            ends_at,
            sent: Sent::Nothing,
        };
        let key = key_of(registration, check);
        let report = beat.report(&key, now);
        self.beats.insert(key, beat);
        Some((self.count, report))
    }

    /// The heartbeats and expiries that the members lack, each with its number.
    pub(super) fn unsent_reports(&self, now: Instant) -> Vec<(u64, Report)> {
        let unsent = self
            .beats
            .iter()
            .filter(|(_, beat)| match beat.ends_at > now {
                true => beat.sent == Sent::Nothing,
                false => beat.sent != Sent::Expiry,
            });
        Vec::from_iter(unsent.map(|(key, beat)| (beat.number, beat.report(key, now))))
    }

    /// A member has taken a report, or has no use for it. A later heartbeat is sent again, because it may have come first.
    pub(super) fn reported(&mut self, number: u64, report: &Report) {
        let Ok(service) = ServiceKey::new(&report.namespace, &report.service) else {
            return;
        };
        if let Some(beat) = self
            .beats
            .get_mut(&(Name::new(&report.namespace, &report.check), service))
        {
            beat.sent = match beat.number == number {
                true if report.left.is_zero() => Sent::Expiry,
                true => Sent::Heartbeat,
                false => Sent::Nothing,
            };
        }
    }

    /// The states of a registration's checks: by the heartbeats here, or else as last listed.
    pub(super) fn states(&self, registration: &Registration, now: Instant) -> States {
        let listed = self
            .listed
            .iter()
            .find(|listed| is_same(&listed.registration, registration));
        let mut states = listed
            .map(|listed| listed.states.clone())
            .unwrap_or_default();
        for check in registration.record.checks() {
            if let Some(beat) = self.beats.get(&key_of(registration, &check.id)) {
                let state = if beat.ends_at > now {
                    beat.state.clone()
                } else {
                    CheckState::expired()
                };
                states.insert(check.id.clone(), state);
            }
        }
        States(states)
    }

    /// The writes that no member has accepted, oldest first, each with its number and its registration's ID.
    pub(super) fn unsent_writes(&self) -> Vec<(u64, Name, Arc<Relayed>)> {
        let unsent = self
            .writes
            .iter()
            .filter(|write| write.delivered_at.is_none());
        Vec::from_iter(
            unsent.map(|write| (write.number, write.id.clone(), Arc::clone(&write.request))),
        )
    }

    /// A member has accepted or rejected a write. The next listing shows which.
    pub(super) fn delivered(&mut self, number: u64) {
        self.count += 1;
        if let Some(write) = self.writes.iter_mut().find(|write| write.number == number) {
            write.delivered_at = Some(self.count);
        }
    }

    /// The receipts to restore, each with its registration's ID.
    pub(super) fn missing(&self) -> Vec<(Name, Receipt)> {
        let missing = self.listed.iter().filter(|listed| listed.is_missing);
        Vec::from_iter(missing.map(|listed| (listed.registration.name(), listed.receipt.clone())))
    }

    /// A member has restored a registration, or never will. The next listing shows which.
    pub(super) fn restored(&mut self, id: &Name) {
        let same_id = self
            .listed
            .iter_mut()
            .filter(|listed| listed.registration.name() == *id);
        same_id.for_each(|listed| listed.is_missing = false);
    }

    /// Drops a registration that a member has removed on purpose, ahead of the next listing.
    pub(super) fn forget(&mut self, removed: &Registration) {
        self.listed
            .retain(|listed| !is_same(&listed.registration, removed));
        self.rebuild();
    }

    /// Whether no write and no receipt waits for a member.
    pub(super) fn is_sent(&self) -> bool {
        self.writes.iter().all(|write| write.delivered_at.is_some())
            && !self.listed.iter().any(|listed| listed.is_missing)
    }

    pub(super) fn has_unconfirmed_writes(&self) -> bool {
        self.writes.iter().any(|write| write.delivered_at.is_some())
    }

    /// A listing that is requested now has every write up to this count.
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Takes a listing that was requested at the count `since`. What it lacks was removed on purpose, unless the edge
    /// node `was_away`.
    pub(super) fn take(&mut self, listing: Listing, (since, was_away): (u64, bool), now: Instant) {
        let mut listed =
            Vec::from_iter(listing.kept.into_iter().filter_map(|(receipt, states)| {
                let read = receipt.registration()?;
                let id = read.client_name().id;
                Some(Listed {
                    registration: Arc::new(read.renamed(&id)),
                    receipt,
                    states,
                    is_missing: false,
                })
            }));
        for found in &listed {
            for check in found.registration.record.checks() {
                let beat = self.beats.get_mut(&key_of(&found.registration, &check.id));
                match (beat, found.states.get(&check.id)) {
                    // The members lose the states when all replicas restart.
                    (Some(beat), None) if beat.sent == Sent::Heartbeat => beat.sent = Sent::Nothing,
                    // The members rely on an earlier run of this edge node to end the TTL, so that starts again.
                    (None, Some(state)) if was_away && state.timed_by.is_some() => {
                        self.beat(&found.registration, &check.id, state.clone(), now);
                    }
                    _ => {}
                }
            }
        }
        if !listing.is_current {
            return;
        }
        let present = HashSet::<_>::from_iter(listed.iter().map(|found| found.registration.name()));
        let is_wanted = |id: &Name| !present.contains(id) && self.directory.by_id.contains_key(id);
        for old in std::mem::take(&mut self.listed) {
            if (was_away || old.is_missing) && is_wanted(&old.registration.name()) {
                listed.push(Listed {
                    is_missing: true,
                    ..old
                });
            }
        }
        self.writes.retain_mut(|write| {
            // No listing has given it a receipt.
            if was_away && is_wanted(&write.id) {
                write.delivered_at = None;
            }
            write.delivered_at.is_none_or(|count| count > since)
        });
        (self.host, self.listed) = (Some(listing.host), listed);
        self.rebuild();
    }

    fn rebuild(&mut self) {
        let mut directory = Directory::default();
        // The members tell two users' registrations with one ID apart.
        for listed in self
            .listed
            .iter()
            .filter(|listed| !listed.registration.record.shares_id)
        {
            directory.insert(Arc::clone(&listed.registration));
        }
        for write in &self.writes {
            // The listing may have this write already.
            drop(apply(&mut directory, &write.id, &write.edit));
        }
        self.beats.retain(|(check, service), _| {
            let mut owners = directory.by_check.of(check);
            owners.any(|owner| owner.service == *service && owner.ttl_of(&check.id).is_some())
        });
        self.directory = directory;
    }
}

impl Beat {
    fn report(&self, (check, service): &CheckKey, now: Instant) -> Report {
        Report {
            namespace: check.namespace.clone(),
            check: check.id.clone(),
            service: service.name().to_owned(),
            state: self.state.clone(),
            left: self.ends_at.saturating_duration_since(now),
        }
    }
}

fn apply(directory: &mut Directory, id: &Name, edit: &Edit) -> Result<(), Error> {
    match edit.apply(directory, id, directory.changed_at_ms(id))? {
        Some(new) => directory.insert(new),
        None => directory.remove(id),
    }
    Ok(())
}

pub(super) fn key_of(registration: &Registration, check: &str) -> CheckKey {
    let service = registration.service.clone();
    (Name::new(service.namespace(), check), service)
}

fn is_same(one: &Registration, other: &Registration) -> bool {
    one.instance.id == other.instance.id && one.service == other.service
}
