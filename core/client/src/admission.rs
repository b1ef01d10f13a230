//! The provider's side of a traffic policy: decides whether to serve a call, and shows the policy in force.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_policy::{Call, Permit};
use quorate_types::{Error, ErrorCode, ServiceKey};

use crate::driver::session::provider::Provider;
use crate::engine::policies::Revision;
use crate::{Builder, Client};

impl Builder {
    /// Makes picks and [`admit`](Client::admit) behave as if no service had a policy: the way out of a bad policy while
    /// the servers cannot replace it. `QUORATE_IGNORE_POLICIES=true` does the same, whatever this option says.
    pub fn ignore_policies(mut self, ignore: bool) -> Self {
        self.options.ignore_policies = ignore;
        self
    }

    /// Makes [`admit`](Client::admit) accept every call while no server is reachable and the disk cache lacks the
    /// service's policy. By default it fails then. `QUORATE_ADMIT_WITHOUT_POLICY=true` also turns this on.
    pub fn admit_without_policy(mut self, admit: bool) -> Self {
        self.options.admit_without_policy = admit;
        self
    }
}

impl Client {
    /// Applies the caller lists and limits of a service's policy to an incoming call, from memory. Keep the admission
    /// while the call is served.
    ///
    /// The first use of a service starts receiving its policy, and waits for it, at most the request timeout. If no
    /// server is reachable, the cached policy decides.
    ///
    /// # Errors
    /// [`ErrorCode::PermissionDenied`] from the caller lists; [`ErrorCode::ResourceExhausted`] from a limit, with a
    /// [retry-after](Refusal::retry_after); those of [`policy_known`](Self::policy_known).
    pub async fn admit(&self, service: &str, call: &Call<'_>) -> Result<Admission, Refusal> {
        loop {
            if let Some(decision) = self.try_admit(service, call) {
                return decision;
            }
            self.policy_known(service).await?;
        }
    }

    /// Admits or rejects a call like [`admit`](Self::admit), but never waits. On `None`, await
    /// [`policy_known`](Self::policy_known) and try again.
    #[must_use]
    pub fn try_admit(&self, service: &str, call: &Call<'_>) -> Option<Result<Admission, Refusal>> {
        let shared = &self.inner.session.shared;
        let decision = self.with_provider(service, |provider| {
            if provider.start_admitting() {
                shared.request_demand();
            }
            if let Err(error) = provider.readiness()? {
                return Some(Err(error.into()));
            }
            Some(match provider.admitter.admit(call, shared.clock.moment()) {
                Ok(permit) => Ok(Admission { permit }),
                Err(refusal) => Err(Refusal {
                    retry_after: refusal.retry_after(),
                    refused: refusal.refused(),
                    error: refusal.into(),
                }),
            })
        });
        decision.unwrap_or_else(|error| Some(Err(error.into())))
    }

    /// Waits until [`try_admit`](Self::try_admit) can decide for a service, at most the request timeout.
    ///
    /// # Errors
    /// [`ErrorCode::Unavailable`] if neither a server nor the disk cache has a usable policy, but see
    /// [`Builder::admit_without_policy`];
    /// [`ErrorCode::InvalidArgument`]; [`ErrorCode::Closed`].
    pub async fn policy_known(&self, service: &str) -> Result<(), Error> {
        let provider = self.with_provider(service, Arc::clone)?;
        let timeout = self.inner.options.request_timeout;
        let ready = tokio::time::timeout(timeout, provider.ready()).await;
        ready.unwrap_or_else(|_| {
            let message = format!(
                "no response for the policy of service {} within {timeout:?}",
                provider.key
            );
            Err(Error::new(ErrorCode::Unavailable, message))
        })
    }

    /// The policy in force for a service, from memory; `None` if it has none, or if that is not known yet. The client
    /// receives the service's policy from now on.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`]; [`ErrorCode::Closed`].
    pub fn policy(&self, service: &str) -> Result<Option<ServicePolicy>, Error> {
        let revision = self.with_provider(service, |provider| provider.revision())??;
        Ok(revision.map(|revision| ServicePolicy { revision }))
    }

    pub(crate) fn with_provider<T>(
        &self,
        service: &str,
        act: impl FnOnce(&Arc<Provider>) -> T,
    ) -> Result<T, Error> {
        let shared = &self.inner.session.shared;
        if let Some(provider) = shared.providers.load().get(service) {
            return Ok(act(provider));
        }
        let key = ServiceKey::new(&self.inner.options.namespace, service)?;
        Ok(act(&shared.provide(key)?))
    }
}

/// A call that may be served. It counts against the policy's concurrency limits until it is released or dropped.
#[must_use = "dropping an admission releases it; keep it while the call is served"]
pub struct Admission {
    permit: Permit,
}

impl Admission {
    /// For the middleware: whether the end of the call must release it.
    #[doc(hidden)]
    #[must_use]
    pub fn holds_slot(&self) -> bool {
        self.permit.holds_slot()
    }

    /// Whether the caller lists would have denied the call, but for `mode: audit`.
    #[must_use]
    pub fn audited(&self) -> bool {
        self.permit.audited()
    }

    /// Ends the call, as dropping the admission does.
    pub fn release(self) {}
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admission")
            .field("audited", &self.audited())
            .finish()
    }
}

/// Why a call was not admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{error}")]
pub struct Refusal {
    error: Error,
    retry_after: Option<Duration>,
    refused: Option<&'static str>,
}

impl Refusal {
    /// The code and the message.
    #[must_use]
    pub fn error(&self) -> &Error {
        &self.error
    }

    /// The error's code.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        self.error.code()
    }

    /// How long the caller should wait, if a limit has refused the call.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }

    /// `denied` or `limited` if the rejection concerns only this caller or key. Send it in the response header
    /// [`REFUSED_HEADER`](crate::REFUSED_HEADER), so that the caller does not take the instance for overloaded.
    #[must_use]
    pub fn refused(&self) -> Option<&'static str> {
        self.refused
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self {
            error,
            retry_after: None,
            refused: None,
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        refusal.error
    }
}

/// A service's effective policy, as the client has it. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ServicePolicy {
    revision: Arc<Revision>,
}

impl ServicePolicy {
    /// The revision that `quorate policy apply` has printed, or that a rollout has made since.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision.wire.revision
    }

    /// The document, with the namespace's defaults merged in.
    #[must_use]
    pub fn json(&self) -> &str {
        // A policy that is not UTF-8 is never in force.
        std::str::from_utf8(&self.revision.wire.document).unwrap_or_default()
    }
}
