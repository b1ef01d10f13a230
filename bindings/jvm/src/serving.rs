//! A server's registration and its drain.

use std::sync::Arc;

use quorate::Client;
use quorate_bridge::serving::{Port, Serving, Traffic};

use crate::arguments::duration;
use crate::client::RawClient;
use crate::discovery::RawInstance;
use crate::error::Result;
use crate::operation::operation;
use crate::registration::registration;

/// A JVM has no parent that keeps its port.
const PORT: Port = Port::Closes;

#[derive(uniffi::Object)]
pub(crate) struct RawServing {
    client: Client,
    serving: Arc<Serving>,
}

#[uniffi::export]
impl RawServing {
    #[uniffi::constructor]
    fn new(client: &RawClient) -> Self {
        Self {
            client: client.client.clone(),
            serving: Arc::default(),
        }
    }

    /// Registers through any outage. The result is empty if the server has begun to leave.
    fn register(&self, service: String, instance: RawInstance) -> Result<i64> {
        let registration = registration(service, instance)?;
        let (serving, client) = (Arc::clone(&self.serving), self.client.clone());
        operation(async move { serving.register(client, registration).await })
    }

    fn leave(&self) -> Result<i64> {
        let serving = Arc::clone(&self.serving);
        operation(async move {
            serving.leave(PORT).await;
            Ok(())
        })
    }

    /// One step of the drain, `idle` after the last call. The result is whether the port may close.
    fn drain(&self, idle: i64) -> Result<i64> {
        let traffic = Traffic {
            idle: duration("idle", idle)?,
            // The server's own shutdown follows, and waits for the requests in flight.
            is_busy: false,
        };
        let serving = Arc::clone(&self.serving);
        operation(async move { Ok(serving.drain(PORT, traffic).await) })
    }
}
