//! Keeps the backup's session in step with the primary's, and decides when to fail over to it.
//!
//! The primary decides while it is connected: its response ends a call, and only its evictions count. The backup's
//! acknowledgement ends a call once the primary is down, or is late by the failover delay.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use quorate_types::{Error, ErrorCode, ServiceKey};

use super::is_live;
use super::merge::Merge;
use super::waiting::Waiting;
use crate::engine::promotion::Site;
use crate::engine::session::connection::Phase;
use crate::engine::session::deadlines::Deadlines;
use crate::engine::session::registrations::{Name, Notice, Registrations};
use crate::engine::session::{Output, Session, Settings, Ticket};
use crate::engine::view::View;

/// The primary is down when it has had no session for this long. A move to another of its servers takes less.
const FAILOVER_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Primary {
    Reachable,
    /// An attempt has failed. That is enough for a service of which the primary has sent nothing yet.
    Failing,
    Down,
}

#[derive(Debug)]
pub(super) struct Backup {
    pub(super) session: Session,
    /// Whether the last stream was rejected, for the primary and the backup cluster.
    pub(super) rejects: [bool; 2],
    pub(super) waiting: Waiting,
    /// The services that do not come from the primary alone.
    pub(super) merges: BTreeMap<ServiceKey, Merge>,
    /// When a merge ends at the latest.
    returns: Deadlines<ServiceKey>,
    /// New services, and until when they may wait for the backup's first view.
    first_views: Deadlines<ServiceKey>,
    primary: Primary,
    /// Since when the primary has had no session.
    absent_since: Option<Instant>,
    delay: Duration,
    closed_sessions: usize,
}

impl Backup {
    pub(super) fn new(settings: Settings, random: fastrand::Rng) -> Self {
        let delay = FAILOVER_DELAY.min(settings.request_timeout / 4);
        let mut session = Session::new(settings, random);
        session.registrations = Registrations::journaled(true);
        Self {
            session,
            rejects: [false; 2],
            waiting: Waiting::default(),
            merges: BTreeMap::new(),
            returns: Deadlines::default(),
            first_views: Deadlines::default(),
            primary: Primary::Reachable,
            absent_since: None,
            delay,
            closed_sessions: 0,
        }
    }

    pub(super) fn primary_is_down(&self) -> bool {
        self.primary == Primary::Down
    }

    pub(super) fn next_timer(&self) -> Option<Instant> {
        let failover = self.absent_since.filter(|_| !self.primary_is_down());
        let timers = [
            self.session.next_timer(),
            failover.map(|since| since + self.delay),
            self.waiting.served.next(),
            self.waiting.held.next(),
            self.returns.next(),
            self.first_views.next(),
        ];
        timers.into_iter().flatten().min()
    }

    pub(super) fn follow(&mut self, now: Instant, service: &ServiceKey) {
        self.session.follow(service, Vec::new(), false);
        self.first_views.set(service.clone(), now + 2 * self.delay);
    }

    /// Whether an empty view is withheld, because the primary's view is still incomplete and the backup's view may be
    /// on its way.
    pub(super) fn withholds(&self, service: &ServiceKey, primary: &View) -> bool {
        primary.is_filling() && primary.instances().is_empty() && self.first_views.contains(service)
    }

    /// A caller has just changed `name` in the primary's session.
    pub(super) fn await_change(
        &mut self,
        now: Instant,
        primary: &mut Session,
        name: &Name,
        ticket: Ticket,
    ) {
        self.copy(primary);
        let version = self.session.registrations.version(name);
        let deadline = now + self.session.settings.request_timeout;
        self.waiting.insert(ticket, name, version, deadline);
        self.serve(now, primary, name);
    }

    /// Acts on everything that has happened in either session, and returns the outputs of both.
    pub(super) fn reconcile(&mut self, now: Instant, primary: &mut Session) -> Vec<(Site, Output)> {
        let mut changed = BTreeSet::new();
        let mut outputs = Vec::new();
        if self.judge_primary(now, primary) {
            changed.extend(primary.subscriptions.services().cloned());
        }
        self.copy(primary);
        self.take_own_outputs(now, primary, &mut changed, &mut outputs);
        self.end_waits(now, primary, &mut outputs);
        primary.settle();
        for output in primary.take_outputs() {
            let output = match output {
                Output::Notice(Notice::Answer(ticket, result)) => {
                    match self.result(primary, ticket, result) {
                        Some(result) => Output::Notice(Notice::Answer(ticket, result)),
                        None => continue,
                    }
                }
                Output::Changed(service) => {
                    changed.insert(service);
                    continue;
                }
                output => output,
            };
            self.pass_on(Site::Primary, output, &mut outputs);
        }
        changed.extend(std::iter::from_fn(|| self.returns.pop_due(now)));
        while let Some(service) = self.first_views.pop_due(now) {
            if is_filling(primary, &service) {
                changed.insert(service);
            }
        }
        for service in changed {
            self.merge(now, primary, &service);
            outputs.push((Site::Primary, Output::Changed(service)));
        }
        outputs
    }

    /// Returns whether the primary's state has changed.
    fn judge_primary(&mut self, now: Instant, primary: &mut Session) -> bool {
        // A cluster that rejects the client is reachable, and its decision stands.
        let is_absent = !self.rejects[Site::Primary as usize]
            && !matches!(primary.phase, Phase::Idle | Phase::Live(_) | Phase::Closed);
        self.absent_since = is_absent.then(|| self.absent_since.unwrap_or(now));
        let state = match self.absent_since {
            Some(since) if since + self.delay <= now => Primary::Down,
            Some(_) if primary.last_failure().is_some() => Primary::Failing,
            _ => Primary::Reachable,
        };
        let before = std::mem::replace(&mut self.primary, state);
        if state == Primary::Down && before != Primary::Down {
            tracing::warn!(
                cause = primary.last_failure(),
                "the primary cluster is unreachable; trying the backup cluster"
            );
            // Puts back what was evicted from the backup alone.
            primary.registrations.touch_all();
        } else if before == Primary::Down && is_live(primary) {
            tracing::info!("the primary cluster is back; each service returns once it has filled");
        }
        state != before
    }

    fn copy(&mut self, primary: &mut Session) {
        let names = primary.registrations.take_journal();
        if names.is_empty() || matches!(primary.phase, Phase::Closed) {
            return;
        }
        for name in &names {
            let copies = &mut self.session.registrations;
            copies.copy(&primary.registrations, name);
        }
        self.session.need_server();
    }

    fn take_own_outputs(
        &mut self,
        now: Instant,
        primary: &mut Session,
        changed: &mut BTreeSet<ServiceKey>,
        outputs: &mut Vec<(Site, Output)>,
    ) {
        let mut evicted = HashMap::new();
        self.session.settle();
        for output in self.session.take_outputs() {
            match output {
                Output::Notice(Notice::Evicted(owner, reason)) if self.primary_is_down() => {
                    evicted.insert(owner, reason);
                }
                Output::Notice(_) => {}
                Output::Changed(service) => {
                    if self.primary != Primary::Reachable
                        || self.merges.contains_key(&service)
                        || is_filling(primary, &service)
                    {
                        changed.insert(service);
                    }
                }
                output => self.pass_on(Site::Backup, output, outputs),
            }
        }
        for name in self.session.registrations.take_journal() {
            let owner = primary.registrations.owner(&name);
            if let Some(owner) = owner.filter(|owner| evicted.contains_key(owner)) {
                // Otherwise the instance would come back with the primary.
                primary.deregister(now, &name, owner, None);
            }
            self.serve(now, primary, &name);
        }
        let notices = evicted
            .into_iter()
            .map(|(owner, reason)| (Site::Backup, Output::Notice(Notice::Evicted(owner, reason))));
        outputs.extend(notices);
    }

    fn pass_on(&mut self, site: Site, output: Output, outputs: &mut Vec<(Site, Output)>) {
        match output {
            Output::Opened => self.rejects[site as usize] = false,
            Output::Closed => {
                self.closed_sessions += 1;
                if self.closed_sessions < 2 {
                    return;
                }
            }
            _ => {}
        }
        outputs.push((site, output));
    }

    /// Notes which of the callers of `name` the backup has acknowledged.
    fn serve(&mut self, now: Instant, primary: &Session, name: &Name) {
        let copies = &self.session.registrations;
        let is_gone = copies.version(name) == 0 && primary.registrations.owner(name).is_none();
        for ticket in self.waiting.of(name) {
            if let Some(caller) = self.waiting.get(ticket)
                && caller.revision.is_none()
            {
                let revision = copies.acknowledged_revision(name, caller.version);
                caller.revision = revision.or(is_gone.then_some(0));
                if caller.revision.is_some() {
                    let due = if caller.is_held {
                        now
                    } else {
                        now + self.delay
                    };
                    self.waiting.served.set(ticket, due);
                }
            }
        }
    }

    fn end_waits(
        &mut self,
        now: Instant,
        primary: &mut Session,
        outputs: &mut Vec<(Site, Output)>,
    ) {
        let mut respond = |ticket, result| {
            outputs.push((Site::Backup, Output::Notice(Notice::Answer(ticket, result))));
        };
        let until = if self.primary_is_down() {
            now + self.delay
        } else {
            now
        };
        while let Some(ticket) = self.waiting.served.pop_due(until) {
            if let Some(caller) = self.waiting.remove(ticket) {
                let revision = caller.revision.unwrap_or(0);
                if caller.is_held {
                    respond(ticket, Ok(revision));
                } else {
                    primary.registrations.succeed(ticket, revision);
                }
            }
        }
        while let Some(ticket) = self.waiting.held.pop_due(now) {
            self.waiting.remove(ticket);
            respond(ticket, Err(self.session.timed_out()));
        }
    }

    /// A caller's result, given that of the primary's session. `None` if the caller waits for the backup.
    fn result(
        &mut self,
        primary: &Session,
        ticket: Ticket,
        result: Result<u64, Error>,
    ) -> Option<Result<u64, Error>> {
        // Without a server, success means that the primary never had the instance.
        if result.is_ok()
            && !is_live(primary)
            && let Some(caller) = self.waiting.get(ticket)
            && caller.revision.is_none()
        {
            caller.is_held = true;
            let deadline = caller.deadline;
            self.waiting.held.set(ticket, deadline);
            return None;
        }
        self.waiting.remove(ticket);
        Some(result.map_err(|error| match self.session.last_failure() {
            Some(why) if error.code() == ErrorCode::Unavailable => {
                Error::new(error.code(), format!("{}; backup {why}", error.message()))
            }
            _ => error,
        }))
    }

    /// Starts, updates or ends the merge of a service.
    fn merge(&mut self, now: Instant, primary: &Session, service: &ServiceKey) {
        let ours = self.session.subscriptions.get(service);
        let Some((primary, backup)) = primary.subscriptions.get(service).zip(ours) else {
            return;
        };
        let needs_backup = match self.primary {
            _ if primary.in_contact => primary.view.is_filling(),
            Primary::Reachable => false,
            Primary::Failing => !primary.view.is_from_server(),
            Primary::Down => true,
        };
        if needs_backup && backup.in_contact && !self.merges.contains_key(service) {
            self.merges.insert(service.clone(), Merge::new(primary));
        }
        let Some(merge) = self.merges.get_mut(service) else {
            return;
        };
        match merge.update(now, primary, backup) {
            Some(end) if end <= now => {
                self.merges.remove(service);
                self.returns.clear(service);
            }
            Some(end) => self.returns.set(service.clone(), end),
            None => self.returns.clear(service),
        }
    }
}

fn is_filling(session: &Session, service: &ServiceKey) -> bool {
    let subscription = session.subscriptions.get(service);
    subscription.is_some_and(|subscription| subscription.view.is_filling())
}
