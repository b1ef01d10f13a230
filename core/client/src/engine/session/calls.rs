//! What callers want of the session.

use std::time::{Duration, Instant};

use quorate_proto::v1;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};

use super::connection::Phase;
use super::registrations::{InstanceUpdate, Name, Owner};
use super::{Closing, Session, Ticket};

impl Session {
    /// Registers an instance, which must have an id; the answer comes for `ticket`.
    pub(crate) fn register(
        &mut self,
        now: Instant,
        service: &ServiceKey,
        instance: Instance,
        owner: Owner,
        ticket: Ticket,
    ) {
        self.await_answer(now, ticket);
        self.registrations
            .register(service, instance, owner, ticket);
        self.need_server();
        self.settle();
    }

    /// Changes a registration.
    pub(crate) fn update(
        &mut self,
        now: Instant,
        name: &Name,
        owner: Owner,
        update: InstanceUpdate,
        ticket: Ticket,
    ) {
        self.await_answer(now, ticket);
        self.registrations.update(name, owner, update, ticket);
        self.settle();
    }

    /// Ends a registration.
    pub(crate) fn deregister(
        &mut self,
        now: Instant,
        name: &Name,
        owner: Owner,
        ticket: Option<Ticket>,
    ) {
        if let Some(ticket) = ticket {
            self.await_answer(now, ticket);
        }
        self.registrations.deregister(name, owner, ticket);
        self.settle();
    }

    /// A caller stopped waiting.
    pub(crate) fn abandon(&mut self, ticket: Ticket) {
        self.callers_due.clear(&ticket);
        self.registrations.abandon(ticket);
        self.settle();
    }

    /// Follows a service from now on. `loads`: [`loaded`](Self::loaded) will be called.
    pub(crate) fn follow(&mut self, service: &ServiceKey, configured: Vec<Instance>, loads: bool) {
        if matches!(self.phase, Phase::Closed) {
            return;
        }
        self.subscriptions.follow(service, configured, loads);
        self.need_server();
        self.settle();
    }

    /// Follows a service no longer.
    pub(crate) fn leave(&mut self, service: &ServiceKey) {
        self.subscriptions.leave(service);
        self.settle();
    }

    /// What the disk had of a service. May come late, after one that said it had nothing.
    pub(crate) fn loaded(
        &mut self,
        service: &ServiceKey,
        mut found: Option<(u64, v1::ServiceSnapshot)>,
    ) {
        if let Some((_, snapshot)) = &mut found {
            // A file under its former name may have been written under another selector.
            let (selector, _) = self.settings.selector(service);
            snapshot.instances.retain(|one| {
                selector.admits(one.zone.as_bytes(), one.version.as_bytes(), |key, value| {
                    one.metadata.get(key).is_some_and(|found| found == value)
                })
            });
        }
        self.subscriptions.loaded(service, found, self.cluster);
        self.settle();
    }

    /// Like [`loaded`](Self::loaded), for a view that only stands in for servers that have all failed or are late.
    pub(crate) fn reserve(
        &mut self,
        now: Instant,
        service: &ServiceKey,
        found: (u64, v1::ServiceSnapshot),
    ) {
        // Enough to pass over a silent server, and still within the first `discover`.
        let due = now + self.settings.request_timeout.mul_f64(0.8);
        self.subscriptions.reserve(due, service, found);
    }

    /// Every server has failed.
    pub(crate) fn use_reserves(&mut self) {
        self.subscriptions.use_all_reserves(self.cluster);
        self.settle();
    }

    /// Ends the session cleanly, if a server can be reached within `patience`.
    pub(crate) fn close(&mut self, now: Instant, patience: Duration) {
        if self.closing.is_some() || matches!(self.phase, Phase::Closed) {
            return;
        }
        self.closing = Some(Closing {
            deadline: now + patience,
            said: false,
        });
        self.retry_rejected();
        if !matches!(self.phase, Phase::Live(_)) && !self.registrations.any_sent() {
            self.finish();
        }
        self.settle();
    }

    /// The error of a caller whose time is up.
    pub(super) fn timed_out(&self) -> Error {
        let seconds = self.settings.request_timeout.as_secs_f32();
        match (&self.phase, &self.last_failure) {
            (Phase::Live(_), _) => Error::new(
                ErrorCode::Timeout,
                format!("the server did not respond within {seconds} s"),
            ),
            (_, Some(why)) => Error::new(
                ErrorCode::Unavailable,
                format!("no server responded within {seconds} s: {why}"),
            ),
            (_, None) => Error::new(
                ErrorCode::Unavailable,
                format!("no server responded within {seconds} s"),
            ),
        }
    }
}
