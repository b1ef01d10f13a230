//! Checks the rights of a session's user, and applies changes of those rights to the session.

use crate::holders::{Anonymous, Requester};
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use quorate_types::{Error, ErrorCode, RemovalReason, ServiceKey};

use super::governance::check_watch;
use super::{Session, SessionEnd, SessionState};
use crate::plane::Plane;

/// The rights of one connection's user. Every method reads the newest rules, and none may block.
/// Only the same user can resume a session.
pub trait Rights: Requester + Debug + Send + 'static {
    /// Changes whenever a result of the methods below may have changed.
    fn revision(&self) -> u64;

    /// Whether other nodes may know of newer rules.
    fn may_be_outdated(&self) -> bool;

    /// Whether the connection's credentials are still valid.
    fn check_credentials(&self) -> Result<(), Error>;

    /// Whether the connection may subscribe to a service.
    fn check_discover(&self, service: &ServiceKey) -> Result<(), Error>;

    /// Whether the connection may register or update instances of a service.
    fn check_register(&self, service: &ServiceKey) -> Result<(), Error>;

    /// Whether instances that are registered may stay. They may outlive the credentials, so that a client can log in
    /// again without its consumers noticing.
    fn check_registered(&self, service: &ServiceKey) -> Result<(), Error>;
}

impl Plane {
    /// Removes the registrations that a session may no longer have, and has its connection check its subscriptions.
    pub(crate) fn enforce_rights(&self, state: &Arc<SessionState>) {
        let mut held = state.held.lock();
        let Some(rights) = held.rights.clone() else {
            return;
        };
        let mut denial = None;
        let forbidden = held.matching(|service| {
            let checked = rights.check_registered(service);
            checked.map_err(|error| denial = Some(error)).is_err()
        });
        for (key, record) in forbidden {
            self.remove_own(state, &key, record.id(), RemovalReason::Operator);
            held.remove(&key, record.id());
        }
        if denial.is_some() {
            // Registering again is how the client learns which services it has lost.
            state.register_again_on_resuming();
        }
        let end = rights.check_credentials().err().or(denial);
        match (&held.mailbox, end) {
            (Some(mailbox), Some(error)) => mailbox.end(SessionEnd::Refused(error)),
            (Some(mailbox), None) => mailbox.wake(),
            (None, _) => {}
        }
    }
}

pub(super) fn requester(rights: Option<&dyn Rights>) -> &dyn Requester {
    match rights {
        Some(rights) => rights,
        None => &Anonymous,
    }
}

impl Session {
    pub(super) fn requester(&self) -> &dyn Requester {
        requester(self.rights.as_deref())
    }

    /// Rejects a command that the user has no right to.
    pub(super) fn require(
        &self,
        check: impl FnOnce(&dyn Rights) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.rights.as_deref().map_or(Ok(()), check)
    }

    /// A client gives up an instance whose resumption is denied, so only a node that is up to date may deny that.
    pub(super) fn require_register(
        &self,
        service: &ServiceKey,
        resumes: bool,
    ) -> Result<(), Error> {
        self.require(|rights| match rights.check_register(service) {
            Err(error) if resumes && rights.may_be_outdated() => Err(Error::new(
                ErrorCode::Unavailable,
                format!("{error}, as far as this server knows; it has no leader"),
            )),
            checked => checked,
        })
    }

    /// Ends the connection if its credentials, or its right to a subscription, were lost since the last call.
    pub(super) fn recheck_rights(&self) {
        let Some(rights) = &self.rights else { return };
        let revision = rights.revision();
        if self.checked_revision.load(Ordering::Relaxed) == revision {
            return;
        }
        self.checked_revision.store(revision, Ordering::Relaxed);
        // A subscription that was checked against older rules is added under this lock.
        let mut held = self.lock_held();
        self.update_vacated(&mut held);
        let checked = rights.check_credentials().and_then(|()| {
            let subscriptions = self.subscriptions.lock();
            let mut services = subscriptions.keys();
            services.try_for_each(|service| rights.check_discover(service))?;
            let watched = self.watched.lock();
            let mut services = watched.keys();
            services.try_for_each(|service| check_watch(&**rights, service))
        });
        if let Err(error) = checked {
            self.mailbox.end(SessionEnd::Refused(error));
        }
    }
}
