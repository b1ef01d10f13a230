//! Instances, views of services, and their events.

use std::collections::HashMap;
use std::sync::Arc;

use quorate::{Error, Instance, Removed, ServiceEvent, ServiceHandle, ServiceSummary, ServiceView};
use quorate_types::Ttl;

use crate::RUNTIMES;
use crate::arguments::{self, count, duration, nanos};
use crate::client::RawClient;
use crate::error::Result;
use crate::operation::operation;
use crate::stream::RawStream;
use crate::target::{Listed, Target};
use crate::value::{Value, list};

#[uniffi::export]
impl RawClient {
    fn discover(&self, service: String, timeout: Option<i64>) -> Result<i64> {
        let timeout = arguments::timeout(timeout)?;
        self.run(|client| async move {
            match timeout {
                Some(timeout) => client.discover_within(&service, timeout).await,
                None => client.discover(&service).await,
            }
        })
    }

    fn list_services(&self, namespace: Option<String>) -> Result<i64> {
        self.run(|client| async move {
            let services = list(client.list_services(namespace.as_deref()).await?);
            Ok(Value::Services { services })
        })
    }

    fn watch_service(&self, service: String) -> Result<Arc<RawStream>> {
        let _inside = RUNTIMES.handle()?.enter();
        let watch = self.client.watch_service(&service)?;
        Ok(RawStream::new(watch.try_with_views()))
    }

    fn service(&self, service: String) -> Result<RawService> {
        let _inside = RUNTIMES.handle()?.enter();
        let handle = self.client.service(&service)?;
        let listed = Listed::new(Target::Service(handle.clone()));
        Ok(RawService { handle, listed })
    }
}

/// A service that the client subscribes to.
#[derive(uniffi::Object)]
pub(crate) struct RawService {
    handle: ServiceHandle,
    listed: Listed,
}

#[uniffi::export]
impl RawService {
    /// Identifies the service in JNI calls, until Java collects this object.
    fn number(&self) -> i64 {
        self.listed.number()
    }

    fn name(&self) -> String {
        self.handle.key().name().to_owned()
    }

    fn view(&self) -> Option<RawView> {
        self.handle.view().map(RawView::from)
    }

    fn may_retry(&self) -> bool {
        self.handle.may_retry()
    }

    /// The service that this name means as a URL host, from memory; `None` if it must be searched.
    fn match_host(&self) -> Result<Option<String>> {
        Ok(self.handle.match_host()?)
    }

    fn find_host(&self, timeout: Option<i64>) -> Result<i64> {
        let (handle, timeout) = (self.handle.clone(), arguments::timeout(timeout)?);
        operation(async move { handle.find_host(timeout).await })
    }
}

/// A discovered instance, a static one, or one to register.
#[derive(uniffi::Record)]
pub(crate) struct RawInstance {
    pub(crate) address: String,
    pub(crate) id: String,
    pub(crate) weight: i32,
    pub(crate) zone: String,
    pub(crate) version: String,
    pub(crate) metadata: HashMap<String, String>,
    pub(crate) status: String,
    pub(crate) ttl: i64,
    revision: i64,
}

impl RawInstance {
    pub(crate) fn into_static(self) -> Result<Instance, Error> {
        let mut instance = Instance::new(self.address);
        instance.id = self.id;
        instance.weight = count("weight", self.weight)?;
        instance.zone = self.zone;
        instance.version = self.version;
        instance.metadata = self.metadata.into_iter().collect();
        instance.status = self.status.parse()?;
        instance.ttl = Ttl::from_duration(duration("ttl", self.ttl)?)?;
        instance.revision = self.revision.cast_unsigned();
        Ok(instance)
    }
}

impl From<&Arc<Instance>> for RawInstance {
    fn from(instance: &Arc<Instance>) -> Self {
        Self {
            address: instance.address.clone(),
            id: instance.id.clone(),
            weight: instance.weight.into(),
            zone: instance.zone.clone(),
            version: instance.version.clone(),
            metadata: instance.metadata.clone().into_iter().collect(),
            status: instance.status.name().to_owned(),
            ttl: nanos(instance.ttl.as_duration()),
            revision: instance.revision.cast_signed(),
        }
    }
}

#[derive(uniffi::Record)]
pub(crate) struct RawView {
    namespace: String,
    service: String,
    instances: Vec<RawInstance>,
    state: String,
    epoch: i64,
    revision: i64,
    age: i64,
    complete: bool,
}

impl From<ServiceView> for RawView {
    fn from(view: ServiceView) -> Self {
        Self {
            namespace: view.service.namespace().to_owned(),
            service: view.service.name().to_owned(),
            instances: list(view.instances.iter()),
            state: view.freshness.state.name().to_owned(),
            epoch: view.freshness.epoch.cast_signed(),
            revision: view.freshness.revision.cast_signed(),
            age: nanos(view.freshness.age),
            complete: view.freshness.complete,
        }
    }
}

impl From<ServiceView> for Value {
    fn from(view: ServiceView) -> Self {
        Self::View { view: view.into() }
    }
}

#[derive(uniffi::Record)]
pub(crate) struct RawRemoved {
    instance: RawInstance,
    reason: Option<String>,
}

impl From<&Removed> for RawRemoved {
    fn from(removed: &Removed) -> Self {
        Self {
            instance: (&removed.instance).into(),
            reason: removed.reason.map(|reason| reason.name().to_owned()),
        }
    }
}

impl From<(ServiceEvent, ServiceView)> for Value {
    fn from((event, view): (ServiceEvent, ServiceView)) -> Self {
        let (kind, added, updated, removed): (_, &[_], &[_], &[_]) = match &event {
            ServiceEvent::Changed {
                added,
                updated,
                removed,
                ..
            } => ("changed", added, updated, removed),
            ServiceEvent::Resync { .. } => ("resync", &view.instances, &[], &[]),
            ServiceEvent::State { .. } => ("state", &[], &[], &[]),
            _ => ("snapshot", &view.instances, &[], &[]),
        };
        Self::ServiceEvent {
            kind: kind.to_owned(),
            added: list(added),
            updated: list(updated),
            removed: list(removed),
            view: view.into(),
        }
    }
}

#[derive(uniffi::Record)]
pub(crate) struct RawSummary {
    namespace: String,
    service: String,
    instances: i64,
    up: i64,
    subscribers: i64,
    out_of_service: i64,
}

impl From<ServiceSummary> for RawSummary {
    fn from(summary: ServiceSummary) -> Self {
        Self {
            namespace: summary.service.namespace().to_owned(),
            service: summary.service.name().to_owned(),
            instances: summary.instances.into(),
            up: summary.up.into(),
            subscribers: summary.subscribers.into(),
            out_of_service: summary.out_of_service.into(),
        }
    }
}
