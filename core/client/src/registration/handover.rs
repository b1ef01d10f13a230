//! Keeps an address listed between a web server's worker and its successor, while their parent holds the port.
//!
//! The worker leaves a placeholder: an instance without a session, which expires after one TTL. An address has at most
//! one, so any worker can remove it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_proto::v1;
use quorate_types::worker::{PLACEHOLDER, WorkerId};
use quorate_types::{Error, InstanceStatus};

use super::Registered;
use crate::backup::Registry;
use crate::client::Client;

/// A placeholder expires by itself, so its removal must not hold up a worker for long.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(2);

impl Registered {
    /// For the web integrations: keeps a worker's address listed for one TTL, or until another worker there registers
    /// or deregisters. Does nothing unless the instance is up and has the id `ADDRESS#PID`.
    ///
    /// # Errors
    /// As [`Client::register`].
    #[doc(hidden)]
    pub async fn hand_over(&self) -> Result<(), Error> {
        let instance = self.client.session.instance(&self.standing);
        let instance = instance.filter(|one| one.status == InstanceStatus::Up);
        let (Some(id), Some(instance)) = (self.placeholder_id(), instance) else {
            return Ok(());
        };
        self.has_handed_over.store(true, Ordering::Relaxed);
        let request = v1::RegisterRequest {
            service: Some(self.service().into()),
            instance: Some(v1::Instance {
                id,
                ..(&instance).into()
            }),
            majority: false,
        };
        let send =
            |mut registry: Registry, request| async move { registry.register(request).await };
        let inner = Arc::clone(&self.client);
        let client = Client { inner };
        client.ask_registry("hand over", request, send).await?;
        Ok(())
    }

    /// Removes the placeholder that another worker has left, if there is one.
    pub(super) async fn remove_placeholder(&self) {
        let is_own = self.has_handed_over.load(Ordering::Relaxed);
        let Some(id) = self.placeholder_id().filter(|_| !is_own) else {
            return;
        };
        let request = v1::DeregisterRequest {
            service: Some(self.service().into()),
            id,
            signature: None,
        };
        let send =
            |mut registry: Registry, request| async move { registry.deregister(request).await };
        let inner = Arc::clone(&self.client);
        let client = Client { inner };
        let removal = client.ask_registry("hand over", request, send);
        let _ = tokio::time::timeout(REMOVAL_TIMEOUT, removal).await;
    }

    fn placeholder_id(&self) -> Option<String> {
        let name = self.standing.name();
        let address = match name == self.name {
            true => &self.address,
            // Only an id that begins with the address moves with it.
            false => name.1.split('#').next()?,
        };
        let worker = WorkerId::of(&name.1, address, "")?;
        (!worker.is_placeholder()).then(|| format!("{address}#{PLACEHOLDER}"))
    }
}
