//! The documents: what `openapi.json` describes, made of what gRPC clients get.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use quorate_proto::{convert, v1};
use quorate_types::InstanceStatus;
use serde::Serialize;

use super::error::Told;
use super::index;

#[derive(Debug, Serialize)]
pub(super) struct Instance {
    pub(super) id: String,
    address: String,
    weight: u32,
    zone: String,
    version: String,
    metadata: BTreeMap<String, String>,
    status: &'static str,
    ttl_ms: u32,
    revision: u64,
}

#[derive(Debug, Serialize)]
pub(super) struct Removal {
    pub(super) id: String,
    pub(super) reason: &'static str,
    pub(super) revision: u64,
    pub(super) removed_at_ms: u64,
}

/// Everything known of a service.
#[derive(Debug, Serialize)]
pub(super) struct Service {
    #[serde(flatten)]
    key: Key,
    index: String,
    complete: bool,
    source: &'static str,
    age_ms: u32,
    pub(super) instances: Vec<Instance>,
    pub(super) removed: Vec<Removal>,
}

/// What is pushed, one at a time.
#[derive(Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Event<'a> {
    /// Everything: replaces what one has.
    Snapshot(Service),
    /// What is new or changed, and what is gone.
    Change {
        #[serde(flatten)]
        key: Key,
        index: String,
        instances: Vec<Instance>,
        removed: Vec<Removal>,
    },
    /// The last one, and why.
    End(Told<'a>),
}

#[derive(Debug, Serialize)]
pub(super) struct Key {
    namespace: String,
    name: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Summary {
    #[serde(flatten)]
    pub(super) key: Key,
    instances: u32,
    up: u32,
    subscribers: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    out_of_service: Option<NonZeroU32>,
}

impl From<v1::Instance> for Instance {
    fn from(wire: v1::Instance) -> Self {
        Self {
            status: convert::status(wire.status).map_or("unknown", InstanceStatus::name),
            id: wire.id,
            address: wire.address,
            weight: wire.weight,
            zone: wire.zone,
            version: wire.version,
            metadata: wire.metadata,
            ttl_ms: wire.ttl_ms,
            revision: wire.revision,
        }
    }
}

impl From<v1::Removal> for Removal {
    fn from(wire: v1::Removal) -> Self {
        Self {
            reason: convert::removal_reason(wire.reason).map_or("unknown", |reason| reason.name()),
            id: wire.id,
            revision: wire.revision,
            removed_at_ms: wire.removed_at_ms,
        }
    }
}

impl From<v1::ServiceKey> for Key {
    fn from(wire: v1::ServiceKey) -> Self {
        Self {
            namespace: wire.namespace,
            name: wire.name,
        }
    }
}

impl From<v1::ServiceSummary> for Summary {
    fn from(wire: v1::ServiceSummary) -> Self {
        Self {
            key: wire.service.unwrap_or_default().into(),
            instances: wire.instances,
            up: wire.up,
            subscribers: wire.subscribers,
            out_of_service: NonZeroU32::new(wire.out_of_service),
        }
    }
}

impl From<v1::ServiceSnapshot> for Service {
    fn from(wire: v1::ServiceSnapshot) -> Self {
        Self {
            source: match wire.source() {
                v1::ViewSource::Mirror => "mirror",
                v1::ViewSource::Replica | v1::ViewSource::Unspecified => "replica",
            },
            age_ms: wire.age_ms,
            key: wire.service.unwrap_or_default().into(),
            index: index::write(&wire.version.unwrap_or_default()),
            complete: wire.complete,
            instances: all(wire.instances),
            removed: all(wire.removed),
        }
    }
}

impl From<v1::WatchServiceResponse> for Event<'_> {
    fn from(wire: v1::WatchServiceResponse) -> Self {
        use v1::watch_service_response::Body;
        match wire.body {
            Some(Body::Delta(delta)) => Self::Change {
                key: delta.service.unwrap_or_default().into(),
                index: index::write(&delta.version.unwrap_or_default()),
                instances: all(delta.upserted),
                removed: all(delta.removed),
            },
            Some(Body::Snapshot(snapshot)) => Self::Snapshot(snapshot.into()),
            None => Self::Snapshot(v1::ServiceSnapshot::default().into()),
        }
    }
}

impl Event<'_> {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Snapshot(_) => "snapshot",
            Self::Change { .. } => "change",
            Self::End(_) => "end",
        }
    }

    /// Where its reader stands then.
    pub(super) fn index(&self) -> Option<&str> {
        match self {
            Self::Snapshot(service) => Some(&service.index),
            Self::Change { index, .. } => Some(index),
            Self::End(_) => None,
        }
    }
}

fn all<T, U: From<T>>(wire: Vec<T>) -> Vec<U> {
    wire.into_iter().map(U::from).collect()
}
