//! Keeps an address listed between a web server's worker and its successor, while their parent holds the port.
//!
//! The worker leaves a placeholder: an instance without a session, which expires after one TTL. An address has at most
//! one, so any worker can remove it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_proto::v1;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_types::worker::{PLACEHOLDER, WorkerId};
use quorate_types::{Error, InstanceStatus};

use super::Registered;
use crate::client::Client;
use crate::driver::call::{Repeat, timed};
use crate::driver::connection::Connection;
use crate::error::Operation;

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
        let attempt = |connection: Arc<Connection>, time| {
            let request = timed(request.clone(), time);
            async move {
                RegistryClient::new(connection.channel())
                    .register(request)
                    .await
            }
        };
        self.call(attempt).await.map(drop)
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
        let attempt = |connection: Arc<Connection>, time| {
            let request = timed(request.clone(), time);
            async move {
                RegistryClient::new(connection.channel())
                    .deregister(request)
                    .await
            }
        };
        let _ = tokio::time::timeout(REMOVAL_TIMEOUT, self.call(attempt)).await;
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

    async fn call<T, A>(
        &self,
        attempt: impl Fn(Arc<Connection>, Duration) -> A + Copy,
    ) -> Result<T, Error>
    where
        A: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
    {
        let client = Client {
            inner: Arc::clone(&self.client),
        };
        let operation = Operation::plain("hand over").without_quorum();
        let call = client
            .call_either(|calls| async move { calls.call(operation, Repeat::Safe, attempt).await });
        Box::pin(call).await
    }
}
