//! Rejects the requests of a sender that asks for too much, before they have any effect. Heartbeats and lease renewals
//! are exempt.

use std::sync::atomic::{AtomicBool, Ordering};

use quorate_server_base::service_error::too_many_requests;
use quorate_server_node::auth::Identity;
use quorate_server_node::quotas::Quotas;
use quorate_types::Error;

use super::Caller;

/// Whether a request has passed. It may be admitted several times, but is rejected only at the first.
#[derive(Debug, Default)]
pub struct Passed(AtomicBool);

impl Clone for Passed {
    fn clone(&self) -> Self {
        Self(AtomicBool::new(self.0.load(Ordering::Relaxed)))
    }
}

impl Caller {
    /// Exempts this request from load shedding and from quotas on requests. Call it before any admission.
    pub fn exempt(&self) {
        self.passed.0.store(true, Ordering::Relaxed);
    }
}

/// Applies load shedding and request quotas; cheap to clone.
#[derive(Clone, Default)]
pub(super) struct Throttle(pub(super) Quotas);

impl Throttle {
    /// `namespace` is the one that a request to the registry names.
    ///
    /// # Errors
    /// `ResourceExhausted`, with a [retry hint](Error::with_retry_hint).
    pub(super) fn admit(
        &self,
        caller: &Caller,
        identity: &Identity,
        namespace: Option<&str>,
    ) -> Result<(), Error> {
        if caller.passed.0.load(Ordering::Relaxed) {
            return Ok(());
        }
        if quorate_scheduler::is_overloaded() {
            let error = too_many_requests();
            return Err(Error::new(error.code(), error.message()).with_retry_hint());
        }
        let namespace = namespace.or(caller.namespace.as_deref());
        let admitted = self.0.admit_request(identity.name(), namespace);
        admitted.map_err(Error::with_retry_hint)?;
        caller.exempt();
        Ok(())
    }
}
