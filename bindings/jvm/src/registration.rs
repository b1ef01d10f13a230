//! Registered instances and their health checks.

use std::collections::HashMap;
use std::sync::Arc;

use antidote::Mutex;
use futures::{FutureExt, StreamExt};
use quorate::{Check, Error, InstanceUpdate, Registered, Registration};
use quorate_bridge::Optional;
use quorate_bridge::registration::DEREGISTERED;
use quorate_bridge::serving::{Listed, hold};

use crate::arguments::{self, count, duration, nanos};
use crate::client::RawClient;
use crate::discovery::RawInstance;
use crate::error::Result;
use crate::operation::operation;
use crate::stream::RawStream;
use crate::value::Value;

pub(crate) fn registration(service: String, instance: RawInstance) -> Result<Registration, Error> {
    // Java's default id is the address, which the core may still complete.
    let id = (instance.id != instance.address).then_some(instance.id);
    let registration = Registration::new(service, instance.address)
        .with(id, Registration::id)
        .weight(count("weight", instance.weight)?)
        .zone(instance.zone)
        .version(instance.version)
        .status(instance.status.parse()?)
        .ttl(duration("ttl", instance.ttl)?);
    let metadata = instance.metadata.into_iter();
    Ok(metadata.fold(registration, |all, (key, value)| all.metadata(key, value)))
}

#[uniffi::export]
impl RawClient {
    fn register(&self, service: String, instance: RawInstance) -> Result<i64> {
        let registration = registration(service, instance)?;
        self.run(|client| async move { client.register(registration).await })
    }
}

/// A registered instance. It is deregistered when Java collects this object.
#[derive(uniffi::Object)]
pub(crate) struct RawRegistration(Listed);

impl From<Registered> for Value {
    fn from(registered: Registered) -> Self {
        Arc::new(hold(registered)).into()
    }
}

/// Empty once the instance is deregistered.
impl From<Listed> for Value {
    fn from(listed: Listed) -> Self {
        let described = listed.ask(|registered| Self::Registration {
            id: registered.id().to_owned(),
            namespace: registered.service().namespace().to_owned(),
            service: registered.service().name().to_owned(),
            address: registered.address().to_owned(),
            registration: Arc::new(RawRegistration(Arc::clone(&listed))),
        });
        described.ok().flatten().into()
    }
}

#[uniffi::export]
impl RawRegistration {
    fn revision(&self) -> i64 {
        let revision = self.0.ask(Registered::revision).ok().flatten();
        revision.unwrap_or(0).cast_signed()
    }

    /// Whether the instance is neither deregistered nor evicted, and its client is open.
    fn is_active(&self) -> bool {
        self.0.ask(Registered::is_active) == Ok(Some(true))
    }

    fn evicted(&self) -> Option<String> {
        let reason = self.0.ask(Registered::evicted).ok()???;
        Some(reason.name().to_owned())
    }

    /// Waits until the instance is evicted. The result is `false` after the timeout or a
    /// deregistration.
    fn wait_evicted(&self, timeout: Option<i64>) -> Result<i64> {
        operation(self.0.wait_lost(arguments::timeout(timeout)?)?.map(Ok))
    }

    fn update(
        &self,
        status: Option<String>,
        weight: Option<i32>,
        metadata: Option<HashMap<String, String>>,
    ) -> Result<i64> {
        let update = InstanceUpdate {
            status: status.map(|status| status.parse()).transpose()?,
            weight: weight.map(|weight| count("weight", weight)).transpose()?,
            metadata: metadata.map(|metadata| metadata.into_iter().collect()),
        };
        operation(self.0.update(update, DEREGISTERED.to_owned())?)
    }

    /// One item each time that the instance's health is to be checked.
    fn checks(&self, interval: i64) -> Result<Arc<RawStream>> {
        let checks = self.0.checks(duration("interval", interval)?)?;
        Ok(RawStream::new(checks.map(Ok)))
    }

    fn deregister(&self) -> Result<i64> {
        operation(self.0.give_up(Registered::deregister)?)
    }
}

/// One health check that waits for its result.
#[derive(uniffi::Object)]
pub(crate) struct RawCheck(Mutex<Option<Check>>);

impl From<Check> for Value {
    fn from(check: Check) -> Self {
        Self::Check {
            patience: nanos(check.patience()),
            check: Arc::new(RawCheck(Mutex::new(Some(check)))),
        }
    }
}

#[uniffi::export]
impl RawCheck {
    fn report(&self, healthy: bool) {
        if let Some(check) = self.0.lock().take() {
            check.report(healthy);
        }
    }
}
