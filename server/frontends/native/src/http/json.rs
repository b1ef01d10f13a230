//! The registry's JSON documents, made from its gRPC messages.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use quorate_proto::{convert, v1};
use quorate_server_api::http::error::ErrorDocument;
use quorate_types::InstanceStatus;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa::openapi::{Object, Type};

use super::index;

/// One endpoint of a service.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Instance {
    /// Instance ID, unique within the service.
    pub(super) id: String,
    /// Address as `host:port`, with an IPv6 host in brackets.
    #[schema(examples("10.0.0.5:8080"))]
    address: String,
    /// Relative load-balancing weight. 0 means no traffic.
    #[schema(maximum = 65535)]
    weight: u32,
    /// Zone of the instance, such as a rack or availability zone.
    zone: String,
    /// Version of the application.
    version: String,
    /// Free-form labels, usable in selectors.
    metadata: BTreeMap<String, String>,
    #[schema(schema_with = status_schema)]
    status: &'static str,
    /// Time in milliseconds for which the instance stays registered without a heartbeat.
    ttl_ms: u32,
    /// Set by the server. Increases with every change to the instance.
    revision: u64,
}

/// A removed instance.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Removal {
    pub(super) id: String,
    #[schema(schema_with = reason_schema)]
    pub(super) reason: &'static str,
    /// Revision of the instance at its removal.
    pub(super) revision: u64,
    /// Time of the removal, in milliseconds since the Unix epoch.
    pub(super) removed_at_ms: u64,
}

/// The full state of a service.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Service {
    #[serde(flatten)]
    key: Key,
    /// Opaque version of this state. Pass it as `index` in the next request.
    index: String,
    /// False during the warm-up after a server start, or while the server cannot reach a replica. The list may then
    /// omit live instances, so keep the ones you have cached.
    complete: bool,
    #[schema(inline)]
    source: Source,
    /// For a mirror, milliseconds since it was last checked against a replica. Checks run every 3 seconds, and changes
    /// are pushed in between.
    age_ms: u32,
    pub(super) instances: Vec<Instance>,
    /// Recently removed instances.
    pub(super) removed: Vec<Removal>,
}

/// Whether this server is a replica of the service, or mirrors it from a replica.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Source {
    Replica,
    Mirror,
}

/// One message of a service's event stream.
#[derive(Serialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum Event {
    /// The full state of the service, which replaces the client's copy.
    Snapshot(Service),
    /// Instances that were added, updated or removed.
    Change {
        #[serde(flatten)]
        key: Key,
        index: String,
        instances: Vec<Instance>,
        removed: Vec<Removal>,
    },
    /// The final event, with the reason the stream ended.
    End(ErrorDocument),
}

/// The name of a service.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ServiceKey)]
pub(super) struct Key {
    namespace: String,
    name: String,
}

/// A service in a list.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Summary {
    #[serde(flatten)]
    pub(super) key: Key,
    /// Number of registered instances.
    instances: u32,
    /// Number of instances that consumers see with status `up`.
    up: u32,
    /// Number of subscribers at this member.
    subscribers: u32,
    /// Number of instances that an override hides from consumers. Omitted if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = u32)]
    out_of_service: Option<NonZeroU32>,
}

/// The schema of a string that is one of `names`.
fn one_of(description: &str, names: &[&str]) -> Object {
    let schema = Object::builder().schema_type(Type::String);
    let schema = schema.enum_values(Some(names.iter().copied()));
    schema.description(Some(description)).build()
}

pub(super) fn status_schema() -> Object {
    let names = ["up", "starting", "draining", "down"];
    one_of("Only `up` instances receive new requests.", &names)
}

fn reason_schema() -> Object {
    let names = [
        "deregistered",
        "lease_expired",
        "session_lost",
        "unselected",
        "operator",
        "moved",
        "replaced",
    ];
    one_of("Reason for the removal.", &names)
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
                v1::ViewSource::Mirror => Source::Mirror,
                v1::ViewSource::Replica | v1::ViewSource::Unspecified => Source::Replica,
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

impl From<v1::WatchServiceResponse> for Event {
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

impl Event {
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
