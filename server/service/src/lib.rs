//! Every operation that a client can request, written once for all front ends.
//!
//! An operation is a method of [`Service`] or [`RegistryService`] that takes a [`Caller`]. It gets the member or the
//! registry from `admission` or `registry_admission`, where requests are checked. Neither leaves this crate, and no
//! front end depends on the crates that define them.
//!
//! - `kv`, `range_stream`, `watch`, `lease`, `lock`, `election`, `cluster`, `maintenance`, `auth`: etcd's operations;
//! - `v2`: those of etcd's v2 API; `identify`: the callers of protocols without a login;
//! - `consul`: Consul's keys, sessions and transactions;
//! - `registry`, `session`: registration and discovery; `admin`: operators' changes to the registry;
//! - `connection_session`, `list_clients`: for protocols whose clients have a connection, or only get lists;
//! - `complete`: reads that fail while the view is incomplete; `spellings`: services by name in any letter case;
//! - `inventory`: services and instances with their health; `overrides`: those in force, and dry runs of changes;
//! - `browse`: keys, locks, users and roles for operators;
//! - `configs`: configuration documents; `policies`: traffic policies; `quotas`: those of users and namespaces;
//! - `access`: rights on services; `audit`, `audit_log`: the record of who changed what; `standby`: mirrors and promotion;
//! - `traffic`, `top`: queries of traffic statistics; the busiest and the failing services;
//! - `diagnosis`: the cluster's state and findings; `edges`: its edge nodes; `links`: its links to other regions;
//! - `problems`: those of all services and jobs; `recent`: shares a costly result among requests;
//! - `rollouts`, `alerts`: canary rollouts; the list of alerts, and a test of their delivery;
//! - `permitted`: the checked access to the registry from which a front end builds operations of its own;
//! - `site`: a member or an edge node; `throttle`: load shedding; `probe_target`: which host a client may have probed;
//! - `wait_queue`, `key_events`: the queue behind locks and elections.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

mod access;
mod admin;
mod admission;
mod alerts;
mod audit;
mod audit_log;
mod auth;
pub mod browse;
mod caller;
mod certificates;
mod cluster;
mod complete;
mod configs;
mod connection_session;
pub mod consul;

mod diagnosis;
mod edges;
mod election;

mod holders;
mod identify;
mod inventory;
mod key_events;
mod kv;
mod lease;
mod links;
pub mod list_clients;
mod lock;
mod maintenance;
mod overrides;
mod permitted;
mod policies;
mod probe_target;
mod problems;
mod queues;
mod quotas;
mod range_stream;
mod recent;
mod registry;
mod registry_admission;
mod rollouts;
mod session;
mod site;
mod spellings;
pub mod sso;
mod standby;
mod throttle;
mod top;
mod traffic;
mod v2;
mod wait_queue;
mod watch;

use futures::Stream;
use futures::stream::BoxStream;
pub use quorate_registry::{
    Charge, Consumer, Feed, FeedEvent, Holder, InstanceDetails, InstanceQuery, InstanceState,
    PolicyGaps, Pool, ServicePolicy, ServiceWatch as RegistryWatch,
};
use quorate_server_base::service_error::ServiceError;
pub use quorate_server_node::agent::{UNSEEN_GRACE, is_same_host, may_run_checks_of};

pub use self::admission::Service;
pub use self::audit_log::{AuditFilter, AuditPage};
pub use self::caller::{Caller, read_only_edge};
pub use self::complete::ServiceVersion;
pub use self::configs::{ChosenConfig, ConfigWatch, NamespaceAction};
pub use self::connection_session::ConnectionSession;
pub use self::edges::{EdgeNodeFilter, EdgeNodePage, list_edges};
pub use self::inventory::{
    DocumentEvent, InstanceListing, ListedService, ServiceCounts, ServiceFilter, ServiceHealth,
    ServiceTotals, ServiceVerdict,
};
pub use self::overrides::RegistryChange;
pub use self::permitted::{Permitted, Replacement, Trusted};
pub use self::policies::MAX_POLICY_FILE_BYTES;
pub use self::registry::ServiceWatch;
pub use self::registry_admission::{ALL_NAMESPACES, RegistryService, User};
pub use self::spellings::Spellings;
pub use self::throttle::Passed;
pub use self::top::Top;
pub use self::v2::{V2Cluster, V2Failure, V2Position, V2Service};

/// The decoded requests of a stream, from any protocol.
pub trait Requests<T>: Stream<Item = Result<T, ServiceError>> + Unpin + Send + 'static {}

impl<T, S: Stream<Item = Result<T, ServiceError>> + Unpin + Send + 'static> Requests<T> for S {}

/// The responses of a stream. An error ends it: an API must not poll further.
pub(crate) type Responses<T> = BoxStream<'static, Result<T, ServiceError>>;
