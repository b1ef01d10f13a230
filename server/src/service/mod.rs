//! Every operation that a client can request, written once for all APIs.
//!
//! An operation is a method of [`Service`] or [`RegistryService`] that takes a [`Caller`]. It gets the member or the
//! registry from `admission` or `registry_admission`, where requests are checked.
//!
//! - `kv`, `range_stream`, `watch`, `lease`, `lock`, `election`, `cluster`, `maintenance`, `auth`: etcd's operations;
//! - `v2`: those of etcd's v2 API; `consul`: those of Consul's API; `identify`: the callers of both;
//! - `registry`, `session`: registration and discovery; `admin`: operators' changes to the registry;
//! - `complete`: reads that fail while the view is incomplete; `spellings`: services by name in any letter case;
//! - `inventory`: services and instances with their health; `overrides`: those in force, and dry runs of changes;
//! - `browse`: keys, locks, users and roles for operators;
//! - `policies`: traffic policies;
//! - `access`: rights on services; `audit`, `audit_log`: the record of who changed what; `standby`: mirrors and promotion;
//! - `traffic`, `top`: queries of traffic statistics; the busiest and the failing services;
//! - `diagnosis`: the cluster's state and findings; `recent`: shares a costly result among requests;
//! - `rollouts`, `alerts`: canary rollouts; the list of alerts, and a test of their delivery;
//! - `xds`: the control plane of Envoy and proxyless gRPC;
//! - `wait_queue`, `key_events`: the queue behind locks and elections.

mod access;
mod admin;
mod admission;
mod alerts;
mod audit;
mod audit_log;
mod auth;
pub(crate) mod browse;
mod caller;
mod certificates;
mod cluster;
mod complete;
pub(crate) mod consul;
mod diagnosis;
mod election;
mod gateways;
mod identify;
mod inventory;
mod key_events;
mod kv;
mod lease;
mod lock;
mod maintenance;
mod overrides;
mod policies;
mod range_stream;
mod recent;
mod registry;
mod registry_admission;
mod rollouts;
mod session;
mod spellings;
mod standby;
mod top;
mod traffic;
mod v2;
mod wait_queue;
mod watch;
pub(crate) mod xds;

use futures::Stream;
use futures::stream::BoxStream;
pub(crate) use quorate_registry::{InstanceDetails, InstanceQuery, InstanceState};
use tonic::Status;

pub(crate) use self::admission::Service;
pub(crate) use self::audit_log::{AuditFilter, AuditPage};
pub(crate) use self::caller::Caller;
pub(crate) use self::complete::ServiceVersion;
pub(crate) use self::inventory::{
    InstanceListing, ListedService, ServiceCounts, ServiceFilter, ServiceHealth, ServiceTotals,
};
pub(crate) use self::overrides::RegistryChange;
pub(crate) use self::policies::MAX_POLICY_FILE_BYTES;
pub(crate) use self::registry::ServiceWatch;
pub(crate) use self::registry_admission::{RegistryService, User};
pub(crate) use self::spellings::Spellings;
pub(crate) use self::top::Top;
pub(crate) use self::v2::{V2Cluster, V2Failure, V2Position, V2Service};
pub(crate) use self::xds::{ClientFilter, Password, XdsClient, XdsClients};

/// The decoded requests of a stream, from any protocol.
pub(crate) trait Requests<T>:
    Stream<Item = Result<T, Status>> + Unpin + Send + 'static
{
}

impl<T, S: Stream<Item = Result<T, Status>> + Unpin + Send + 'static> Requests<T> for S {}

/// The responses of a stream. An error ends it: an API must not poll further.
pub(crate) type Responses<T> = BoxStream<'static, Result<T, Status>>;
