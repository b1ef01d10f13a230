//! A session's part in traffic policies: its identity, the policies that it receives, and its confirmations.

use crate::holders::{Charge, Holder};
use std::net::IpAddr;
use std::sync::Arc;

use quorate_proto::{convert, v1};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::held::Held;
use super::{Rights, Session};
use crate::audience::Roles;

/// The characters that are kept of a client's reason to reject a policy.
const MAX_ERROR: usize = 256;

impl Session {
    /// Notes the client's address, by which an operator finds a client that lags. Only the first call counts.
    pub fn set_source(&self, source: IpAddr) {
        self.connection.source.get_or_init(|| source);
    }

    pub(super) fn roles(&self, held: &Held, key: &ServiceKey) -> Roles {
        Roles {
            calls: self.subscriptions.lock().contains_key(key),
            provides: held.registers(key) || self.watched.lock().contains_key(key),
            relays: false,
        }
    }

    /// Starts or stops sending a service's policy, after the session's roles for it may have changed.
    pub(super) fn update_roles(&self, held: &Held, key: &Arc<ServiceKey>) {
        self.set_roles(key, self.roles(held, key));
    }

    /// Adds the caller role ahead of a subscription, so that the policy is sent before the subscription's snapshot.
    pub(super) fn expect_calls(&self, held: &Held, key: &Arc<ServiceKey>) {
        let roles = Roles {
            calls: true,
            ..self.roles(held, key)
        };
        self.set_roles(key, roles);
    }

    /// The caller holds the session's lock, under which a connection that has ended is taken out of its audiences.
    fn set_roles(&self, key: &Arc<ServiceKey>, roles: Roles) {
        let audiences = &self.plane.audiences;
        if roles == Roles::default() || self.mailbox.ended().is_some() {
            audiences.leave(key, &self.connection);
        } else {
            audiences.join(key, &self.connection, roles, &self.plane.policies);
        }
    }

    /// Stops sending the policies of the services whose last registration has gone.
    pub(super) fn update_vacated(&self, held: &mut Held) {
        // The list now belongs to the connection that has replaced this one.
        if self.mailbox.ended().is_none() {
            for key in held.take_vacated() {
                self.update_roles(held, &key);
            }
        }
    }

    /// Sends the policies of a resumed session's registrations.
    pub(super) fn resume_roles(&self) {
        let mut held = self.lock_held();
        self.update_vacated(&mut held);
        for key in held.services() {
            self.update_roles(&held, key);
        }
    }

    /// Leaves the audiences that the connection is in as a provider.
    pub(super) fn stop_providing(&self) {
        let held = self.lock_held();
        let watched = std::mem::take(&mut *self.watched.lock());
        for key in held.services().chain(held.vacated()).chain(watched.keys()) {
            self.plane.audiences.leave(key, &self.connection);
        }
    }

    pub(super) fn identify(&self, identity: &v1::SessionIdentity) -> Result<v1::SessionAck, Error> {
        *self.connection.caller.lock() = caller_of(identity)?;
        Ok(v1::SessionAck::default())
    }

    pub(super) fn watch_policy(
        &self,
        held: &Held,
        watch: &v1::SessionWatchPolicy,
    ) -> Result<v1::SessionAck, Error> {
        let key = Arc::new(convert::service_key(watch.service.as_ref())?);
        self.require(|rights| check_watch(rights, &key))?;
        if !self.watched.lock().contains_key(&key) {
            let charge = self.admit_subscription(Holder::of(self.requester(), key.namespace()))?;
            self.watched.lock().insert(key.clone(), charge);
        }
        self.update_roles(held, &key);
        Ok(v1::SessionAck::default())
    }

    pub(super) fn confirm_policy(
        &self,
        confirm: &v1::SessionConfirmPolicy,
    ) -> Result<v1::SessionAck, Error> {
        let key = convert::service_key(confirm.service.as_ref())?;
        let error: String = confirm.error.chars().take(MAX_ERROR).collect();
        let error = (!error.is_empty()).then(|| error.into());
        let version = (confirm.revision, confirm.changed_at_ms);
        let audiences = &self.plane.audiences;
        audiences.confirm(&key, &self.connection, version, error);
        Ok(v1::SessionAck::default())
    }

    /// Subscriptions and watched policies share their limits.
    pub(super) fn admit_subscription(&self, holder: Holder) -> Result<Charge, Error> {
        let limit = self.plane.options.limits.subscriptions_per_session;
        let subscriptions = self.subscriptions.lock().len();
        if subscriptions + self.watched.lock().len() >= limit {
            return Err(Error::new(
                ErrorCode::ResourceExhausted,
                format!("subscription limit reached ({limit} per session)"),
            ));
        }
        self.plane.pools.subscriptions.take(holder, 1).ok_or_else(|| {
            let limit = self.plane.options.limits.subscriptions;
            let why = format!("subscription limit reached ({limit} per server); end some, or use another member");
            Error::new(ErrorCode::ResourceExhausted, why)
        })
    }
}

pub(super) fn caller_of(identity: &v1::SessionIdentity) -> Result<Option<ServiceKey>, Error> {
    let caller = identity.caller.as_ref();
    caller
        .map(|key| convert::service_key(Some(key)))
        .transpose()
}

/// A provider needs its policy even if it may not discover its own service.
pub(super) fn check_watch(rights: &dyn Rights, service: &ServiceKey) -> Result<(), Error> {
    let registers = rights.check_register(service);
    registers.or_else(|_| rights.check_discover(service))
}
