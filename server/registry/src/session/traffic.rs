//! Passes a session's traffic reports to the server's [`TrafficSink`].

use quorate_proto::v1;
use quorate_types::ServiceKey;

use super::Session;

/// Receives what sessions report. It is called on a client's thread with no lock held, and must not block.
pub trait TrafficSink: Send + Sync + 'static {
    /// How often clients are to report.
    fn interval_ms(&self) -> u32;

    /// The outcomes of a client's calls since its last report.
    fn report(&self, from: &Reporter<'_>, report: v1::TrafficReport);

    /// A provider's demand for its fleet limits.
    fn demand(&self, from: &Reporter<'_>, demand: v1::FleetDemand);
}

/// The session that has sent a report.
#[derive(Debug)]
pub struct Reporter<'a>(pub(super) &'a Session);

impl Reporter<'_> {
    /// The session's id on this node.
    #[must_use]
    pub fn session(&self) -> u64 {
        self.0.id()
    }

    /// The id that the client process has chosen, which is the same on every node.
    #[must_use]
    pub fn client_id(&self) -> &str {
        &self.0.state.client_id
    }

    /// The service on whose behalf the client says that it calls.
    #[must_use]
    pub fn caller(&self) -> Option<ServiceKey> {
        self.0.connection.caller.lock().clone()
    }

    /// Whether it subscribes to a service.
    #[must_use]
    pub fn calls(&self, service: &ServiceKey) -> bool {
        self.0.subscriptions.lock().contains_key(service)
    }

    /// Whether it registers a service, or watches its policy.
    #[must_use]
    pub fn provides(&self, service: &ServiceKey) -> bool {
        self.0.roles(&self.0.lock_held(), service).provides
    }

    /// Says which right the client's reports on a service lack, if any. The client and the policy's status show it.
    pub fn set_lack(&self, service: &ServiceKey, is_provider: bool, lack: Option<String>) {
        (self.0.plane.audiences).set_lack(service, &self.0.connection, is_provider, lack);
    }

    /// The session's user; `None` while authentication is off.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.0.rights.as_deref()?.user()
    }

    /// Whether the user has the root role.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.0.requester().is_root()
    }

    /// Whether the user has the right to register a service.
    #[must_use]
    pub fn may_register(&self, service: &ServiceKey) -> bool {
        self.0
            .require(|rights| rights.check_register(service))
            .is_ok()
    }
}
