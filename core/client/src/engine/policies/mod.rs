//! Decides which policy is in force for each service, and whether `admit` knows enough to decide.
//!
//! Each cluster has one candidate per service, and the later of the two is in force. A candidate is replaced by a later
//! policy, or by any policy or deletion of another cluster id. So a lagging or empty member never rolls a policy back,
//! while a cluster that was restored under a new id is obeyed. The disk cache stands for the primary cluster. A
//! *reserve*, which comes from the default cache directory, also gives way to another cluster that has no policy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_policy::Policy;
use quorate_proto::v1;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::promotion::Site;
use super::session::deadlines::Deadlines;
use super::view::SERVER_HEAD_START;

#[cfg(test)]
mod tests;

/// One revision of a service's policy, or of its absence.
#[derive(Debug)]
pub(crate) struct Revision {
    pub(crate) wire: v1::ServicePolicy,
    pub(crate) policy: Option<Arc<Policy>>,
}

impl Revision {
    fn read(service: &ServiceKey, wire: v1::ServicePolicy) -> Result<Self, String> {
        if wire.document.is_empty() {
            return Ok(Self { wire, policy: None });
        }
        let json = std::str::from_utf8(&wire.document).map_err(|error| error.to_string())?;
        let policy = Policy::from_json(json).map_err(|problems| {
            let problems = problems.to_string();
            problems.lines().next().unwrap_or_default().to_owned()
        })?;
        if !policy.skipped.is_empty() {
            tracing::warn!(%service, rules = ?policy.skipped, "skipping policy rules that need a newer SDK");
        }
        let policy = Some(Arc::new(policy));
        Ok(Self { wire, policy })
    }
}

/// Whether `admit` can decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// A server or the disk may still provide the policy.
    Pending,
    /// The policy, or its absence, is known.
    Ready,
    /// No server is reachable, and nothing is cached.
    Unknown,
    /// A server is reachable but gives no usable policy, and none is cached.
    Withheld(Error),
}

/// The state of the session with the primary cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Contact {
    #[default]
    Connecting,
    Live,
    Failed,
}

#[derive(Debug)]
struct Candidate {
    /// The cluster's id; 0 if unknown.
    cluster: u64,
    revision: Arc<Revision>,
}

impl Candidate {
    fn is_of_other(&self, cluster: u64) -> bool {
        self.cluster != 0 && cluster != 0 && self.cluster != cluster
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Cache {
    /// There is no cache directory, or the service is only registered.
    #[default]
    Unused,
    Loading,
    /// Whether there was a file.
    Read(bool),
    /// The cluster and `changed_at_ms` that this client has written.
    Written(u64, u64),
}

/// The policy version that the client last confirmed to a cluster.
#[derive(Clone, Copy, Debug)]
struct Confirmed {
    /// Whether the cluster has a policy for the service, or the record of its deletion.
    has_record: bool,
    /// The revision and its time.
    version: (u64, u64),
}

#[derive(Debug, Default)]
struct Entry {
    /// The candidate policies of the primary and the backup cluster.
    candidates: [Option<Candidate>; 2],
    /// The last confirmation sent to each cluster; `None` until that cluster has responded.
    confirmed: [Option<Confirmed>; 2],
    cache: Cache,
    is_watched: bool,
    /// The id of the primary cluster, once it has sent a policy or the lack of one.
    responder: Option<u64>,
    /// Whether the primary's candidate is a reserve.
    has_reserve: bool,
    /// Whether an attempt to reach the primary has failed.
    has_failed: bool,
    /// Whether `admit` has waited long enough.
    has_timed_out: bool,
    refusal: Option<Error>,
}

impl Entry {
    fn in_force(&self) -> Option<&Arc<Revision>> {
        // In reverse, so that the primary wins a tie.
        let revisions = self.candidates.iter().rev().flatten();
        let revisions = revisions.map(|candidate| &candidate.revision);
        revisions.max_by_key(|revision| revision.wire.changed_at_ms)
    }

    /// Builds and records a confirmation of the policy in force. For a cluster without a record, a deletion is the same
    /// as no policy.
    fn confirm(
        &mut self,
        service: &ServiceKey,
        site: Site,
        has_record: bool,
    ) -> v1::SessionConfirmPolicy {
        let in_force = self
            .in_force()
            .filter(|one| has_record || one.policy.is_some());
        let version = in_force.map_or((0, 0), |one| (one.wire.revision, one.wire.changed_at_ms));
        self.confirmed[site as usize] = Some(Confirmed {
            has_record,
            version,
        });
        v1::SessionConfirmPolicy {
            service: Some(service.into()),
            revision: version.0,
            changed_at_ms: version.1,
            error: String::new(),
        }
    }

    fn readiness(&self) -> Readiness {
        let is_known = self.in_force().is_some();
        let is_settled = self.cache != Cache::Loading
            && (self.responder.is_some()
                || self.refusal.is_some()
                || (is_known && self.has_failed));
        match &self.refusal {
            _ if !is_settled && !self.has_timed_out => Readiness::Pending,
            Some(refusal) if !is_known => Readiness::Withheld(refusal.clone()),
            None if !is_known => Readiness::Unknown,
            _ => Readiness::Ready,
        }
    }

    fn offer(
        &mut self,
        service: &ServiceKey,
        site: Site,
        cluster: u64,
        wire: v1::ServicePolicy,
    ) -> Result<(), String> {
        let held = &mut self.candidates[site as usize];
        match held {
            Some(held)
                if !held.is_of_other(cluster)
                    && wire.changed_at_ms <= held.revision.wire.changed_at_ms =>
            {
                held.cluster = held.cluster.max(cluster);
            }
            _ => {
                let revision = Arc::new(Revision::read(service, wire)?);
                *held = Some(Candidate { cluster, revision });
            }
        }
        Ok(())
    }
}

/// The policy state of all services that the client uses.
#[derive(Debug, Default)]
pub(crate) struct Policies {
    entries: BTreeMap<ServiceKey, Entry>,
    /// How long `admit` waits for an unreachable server.
    timeout: Duration,
    waiting: Deadlines<ServiceKey>,
    /// The shorter waits, after which a cached policy decides.
    head_starts: Deadlines<ServiceKey>,
    contact: Contact,
    changed: BTreeSet<ServiceKey>,
    unsaved: BTreeSet<ServiceKey>,
    /// The number of entries that [`retain`](Self::retain) last left.
    retained: usize,
}

impl Policies {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            ..Self::default()
        }
    }

    /// `admit` needs the service's policy from now on.
    pub(crate) fn watch(&mut self, now: Instant, service: &ServiceKey) {
        let has_failed = self.contact == Contact::Failed;
        let entry = self.touch(service);
        entry.is_watched = true;
        entry.has_failed |= has_failed;
        self.waiting.set(service.clone(), now + self.timeout);
        self.head_starts
            .set(service.clone(), now + SERVER_HEAD_START);
    }

    /// Whether the service's file is still unread. If so, [`loaded`](Self::loaded) must follow.
    pub(crate) fn start_loading(&mut self, service: &ServiceKey) -> bool {
        let entry = self.touch(service);
        let is_unread = matches!(entry.cache, Cache::Unused | Cache::Loading);
        if is_unread {
            entry.cache = Cache::Loading;
        }
        is_unread
    }

    /// The service's file was read: its cluster and its policy.
    pub(crate) fn loaded(
        &mut self,
        service: &ServiceKey,
        found: Option<(u64, v1::ServicePolicy)>,
        is_reserve: bool,
    ) {
        let entry = self.touch(service);
        entry.cache = Cache::Read(found.is_some());
        entry.has_reserve = is_reserve && entry.responder.is_none();
        let primary = entry.candidates[Site::Primary as usize].as_ref();
        if let Some((cluster, wire)) = found
            && !primary.is_some_and(|held| held.is_of_other(cluster))
            && !(is_reserve
                && entry
                    .responder
                    .is_some_and(|responder| responder != cluster))
            && let Err(error) = entry.offer(service, Site::Primary, cluster, wire)
        {
            tracing::warn!(%service, error, "ignoring a cached policy that this SDK cannot read");
        }
    }

    /// Takes a server's policy in. Returns its confirmation, to be sent once the change is in force.
    pub(crate) fn received(
        &mut self,
        service: &ServiceKey,
        site: Site,
        cluster: u64,
        wire: v1::ServicePolicy,
    ) -> Option<v1::SessionConfirmPolicy> {
        let (revision, is_change) = (wire.revision, wire.changed_at_ms > 0);
        let entry = self.touch(service);
        if site == Site::Primary {
            let is_reserve = std::mem::take(&mut entry.has_reserve);
            let held = &mut entry.candidates[site as usize];
            held.take_if(|held| is_reserve && !is_change && held.is_of_other(cluster));
            entry.responder = Some(cluster);
        }
        // A server that has lost its data may have a new id, which must not count against a policy.
        let cluster = if is_change { cluster } else { 0 };
        let error = entry.offer(service, site, cluster, wire).err();
        if !is_change && entry.in_force().is_some_and(|held| held.policy.is_some()) {
            tracing::warn!(%service, "the server knows of no policy for this service; keeping the last one");
        }
        if let Some(error) = &error {
            tracing::warn!(%service, revision, error, "rejecting a policy that this SDK cannot read; keeping the last one");
            let message = format!("this SDK cannot read revision {revision}; upgrade it: {error}");
            entry.refusal = Some(Error::new(ErrorCode::FailedPrecondition, message));
        }
        let confirmation = entry.confirm(service, site, is_change);
        (is_change || confirmation.changed_at_ms > 0).then(|| v1::SessionConfirmPolicy {
            error: error.unwrap_or_default(),
            ..confirmation
        })
    }

    /// New confirmations for a cluster whose last ones the other cluster or the disk has made untrue. Call it before
    /// [`take_changed`](Self::take_changed).
    pub(crate) fn take_corrections(
        &mut self,
        site: Site,
    ) -> Vec<(ServiceKey, v1::SessionConfirmPolicy)> {
        let corrections = self.changed.iter().filter_map(|service| {
            let entry = self.entries.get_mut(service)?;
            let before = entry.confirmed[site as usize]?;
            let now = entry.confirm(service, site, before.has_record);
            ((now.revision, now.changed_at_ms) != before.version).then(|| (service.clone(), now))
        });
        corrections.collect()
    }

    /// The primary cluster refuses to send the policy.
    pub(crate) fn refused(&mut self, service: &ServiceKey, error: Error) {
        let entry = self.touch(service);
        if entry.refusal.as_ref() != Some(&error) {
            tracing::warn!(%service, %error, "the server does not send the policy; retrying");
        }
        entry.refusal = Some(error);
    }

    /// Ends the waits that are over.
    pub(crate) fn advance(&mut self, now: Instant, contact: Contact) {
        if std::mem::replace(&mut self.contact, contact) != contact && contact == Contact::Failed {
            for (service, entry) in &mut self.entries {
                if entry.is_watched && !std::mem::replace(&mut entry.has_failed, true) {
                    self.changed.insert(service.clone());
                }
            }
        }
        while let Some(service) = self.head_starts.pop_due(now) {
            self.touch(&service).has_failed |= contact != Contact::Live;
        }
        while let Some(service) = self.waiting.pop_due(now) {
            let entry = self.touch(&service);
            let is_blind = entry.in_force().is_none() && entry.refusal.is_none();
            if is_blind && contact == Contact::Live {
                self.waiting.set(service, now + self.timeout);
                continue;
            }
            entry.has_timed_out = true;
            if is_blind {
                tracing::warn!(%service, "no server is reachable and no policy is cached");
            }
        }
    }

    pub(crate) fn next_timer(&self) -> Option<Instant> {
        self.waiting
            .next()
            .into_iter()
            .chain(self.head_starts.next())
            .min()
    }

    pub(crate) fn in_force(&self, service: &ServiceKey) -> Option<&Arc<Revision>> {
        self.entries.get(service)?.in_force()
    }

    pub(crate) fn readiness(&self, service: &ServiceKey) -> Readiness {
        let entry = self.entries.get(service);
        entry.map_or(Readiness::Pending, Entry::readiness)
    }

    /// Services whose policy or readiness may have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> BTreeSet<ServiceKey> {
        std::mem::take(&mut self.changed)
    }

    /// The policies to write to the disk, each with its cluster. That a service never had one is written only for
    /// `admit`, which needs it in an outage. The first response is written even if the file has it, to renew its name and age.
    pub(crate) fn take_unsaved(&mut self) -> Vec<(ServiceKey, u64, v1::ServicePolicy)> {
        let services = std::mem::take(&mut self.unsaved).into_iter();
        let unsaved = services.filter_map(|service| {
            let entry = self.entries.get_mut(&service)?;
            let has_file = match entry.cache {
                Cache::Unused | Cache::Loading => return None,
                Cache::Read(has_file) => has_file,
                Cache::Written(..) => true,
            };
            let wire = entry.in_force()?.wire.clone();
            let primary = entry.candidates[Site::Primary as usize].as_ref();
            let cluster = primary.map_or(0, |candidate| candidate.cluster);
            let written = Cache::Written(cluster, wire.changed_at_ms);
            let matters = wire.changed_at_ms > 0 || entry.is_watched || has_file;
            let has_any_response = entry.confirmed.iter().any(Option::is_some);
            (matters && has_any_response && entry.cache != written).then(|| {
                entry.cache = written;
                (service, cluster, wire)
            })
        });
        unsaved.collect()
    }

    /// Whether enough entries were added to make [`retain`](Self::retain) worth its time.
    pub(crate) fn has_grown(&self) -> bool {
        self.entries.len() > 2 * self.retained + 64
    }

    /// Forgets the services that are neither watched nor `in_use`.
    pub(crate) fn retain(&mut self, in_use: impl Fn(&ServiceKey) -> bool) {
        self.entries
            .retain(|service, entry| entry.is_watched || in_use(service));
        self.unsaved
            .retain(|service| self.entries.contains_key(service));
        self.retained = self.entries.len();
    }

    fn touch(&mut self, service: &ServiceKey) -> &mut Entry {
        self.changed.insert(service.clone());
        self.unsaved.insert(service.clone());
        self.entries.entry(service.clone()).or_default()
    }
}
