//! Services and their instances.

use std::collections::BTreeMap;

use napi::bindgen_prelude::{ToNapiValue, Unknown};
use napi::{Env, sys};
use napi_derive::napi;
use quorate::{ListView, ServiceUpdate};
use quorate_bridge::views::is_lazy;

use super::views::{self, Access};
use super::{milliseconds, number};
use crate::delivery::{IntoJs, give};
use crate::errors::{Result, of_node};

/// One address that serves a service.
#[napi(object, object_from_js = false)]
pub struct Instance {
    /// Unique within its service.
    pub id: String,
    /// `host:port`
    pub address: String,
    /// Relative share of the calls, 0 to 65535.
    pub weight: u32,
    /// Where it runs.
    pub zone: String,
    /// The program's version.
    pub version: String,
    /// Labels.
    pub metadata: BTreeMap<String, String>,
    /// Whether it wants calls.
    #[napi(ts_type = "InstanceStatus")]
    pub status: &'static str,
    /// Milliseconds it stays without a sign of life.
    pub ttl_ms: f64,
    /// Grows with every change of the record; set by the server.
    pub revision: f64,
}

impl From<&quorate::Instance> for Instance {
    fn from(instance: &quorate::Instance) -> Self {
        Self {
            id: instance.id.clone(),
            address: instance.address.clone(),
            weight: u32::from(instance.weight),
            zone: instance.zone.clone(),
            version: instance.version.clone(),
            metadata: instance.metadata.clone(),
            status: instance.status.name(),
            ttl_ms: milliseconds(instance.ttl.as_duration()),
            revision: number(instance.revision),
        }
    }
}

pub(super) fn instances<'a>(
    some: impl IntoIterator<Item = &'a std::sync::Arc<quorate::Instance>>,
) -> Vec<Instance> {
    some.into_iter().map(|one| Instance::from(&**one)).collect()
}

/// How much to trust a view.
#[napi(object, object_from_js = false)]
pub struct Freshness {
    /// `live`: as the server has it. `stale`: no server answers. `snapshot`: from disk. `static`:
    /// from the program's own configuration.
    #[napi(ts_type = "CacheState")]
    pub state: &'static str,
    /// The epoch in which the revision counts; 0 if no server vouches for this content.
    pub epoch: f64,
    /// The service's revision.
    pub revision: f64,
    /// Milliseconds since a server last confirmed it.
    pub age_ms: f64,
    /// False while the server has started too recently to know everybody.
    pub complete: bool,
}

impl From<quorate::Freshness> for Freshness {
    fn from(freshness: quorate::Freshness) -> Self {
        Self {
            state: freshness.state.name(),
            epoch: number(freshness.epoch),
            revision: number(freshness.revision),
            age_ms: milliseconds(freshness.age),
            complete: freshness.complete,
        }
    }
}

/// The instances of a service, as this client knows them.
#[napi(object, object_from_js = false)]
pub struct ServiceView<'env> {
    /// The service's namespace.
    pub namespace: String,
    /// The service's name.
    pub service: String,
    /// All of them, by id, also those that are not up.
    #[napi(ts_type = "Array<Instance>")]
    pub instances: Unknown<'env>,
    /// How much to trust it.
    pub freshness: Freshness,
}

impl<'env> ServiceView<'env> {
    pub(crate) fn new(env: &'env Env, view: &ListView, access: Access) -> Result<Self> {
        Ok(Self {
            namespace: view.service.namespace().to_owned(),
            service: view.service.name().to_owned(),
            instances: views::all(env, view, access)?,
            freshness: view.freshness.into(),
        })
    }
}

impl IntoJs for (quorate::ServiceView, Access) {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        give(env, ServiceView::new(env, &self.0.into(), self.1)?)
    }
}

/// An instance that went.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct Removed {
    /// As it was last seen.
    pub instance: Instance,
    /// Why it went; `null` if no server said.
    #[napi(ts_type = "RemovalReason")]
    pub reason: Option<&'static str>,
}

/// A change of a service. `snapshot` comes first and `resync` after a gap: there `added` holds
/// everything. `state` tells that only the freshness changed.
#[napi(object, object_from_js = false, use_nullable = true)]
pub struct ServiceEvent<'env> {
    /// What happened.
    #[napi(ts_type = "'snapshot' | 'changed' | 'resync' | 'state'")]
    pub kind: &'static str,
    /// The view after it.
    pub view: ServiceView<'env>,
    /// New instances.
    #[napi(ts_type = "Array<Instance>")]
    pub added: Unknown<'env>,
    /// Changed instances, as they are now.
    pub updated: Vec<Instance>,
    /// Instances that went.
    pub removed: Vec<Removed>,
}

impl IntoJs for ServiceUpdate {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let access = if is_lazy(&self) {
            Access::Lazy
        } else {
            Access::Own
        };
        let removed = self.removed.iter().map(|removed| Removed {
            instance: Instance::from(&*removed.instance),
            reason: removed.reason.map(|reason| reason.name()),
        });
        let event = ServiceEvent {
            kind: self.kind.name(),
            view: ServiceView::new(env, &self.view, access)?,
            added: match self.kind.is_whole() {
                true => views::all(env, &self.view, Access::Own)?,
                false => instances(&self.added).into_unknown(env).map_err(of_node)?,
            },
            updated: instances(&self.updated),
            removed: removed.collect(),
        };
        give(env, event)
    }
}

/// A service, as a list of services shows it.
#[napi(object, object_from_js = false)]
pub struct ServiceSummary {
    /// The service's namespace.
    pub namespace: String,
    /// The service's name.
    pub service: String,
    /// Its instances.
    pub instances: u32,
    /// Of these, those that are up.
    pub up: u32,
    /// How many clients follow it.
    pub subscribers: u32,
    /// The instances that an operator's override hides from consumers.
    pub out_of_service: u32,
}

impl IntoJs for Vec<quorate::ServiceSummary> {
    fn into_js(self, env: &Env) -> Result<sys::napi_value> {
        let all = self.into_iter().map(|summary| ServiceSummary {
            namespace: summary.service.namespace().to_owned(),
            service: summary.service.name().to_owned(),
            instances: summary.instances,
            up: summary.up,
            subscribers: summary.subscribers,
            out_of_service: summary.out_of_service,
        });
        give(env, all.collect::<Vec<_>>())
    }
}
