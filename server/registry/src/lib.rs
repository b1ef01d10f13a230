//! The available plane: live instances, their health, and push. All in memory, divided among nodes.
//!
//! No I/O, no timers, no runtime: the server brings requests in, calls [`Registry::sweep`] as
//! often as it asks, and carries out what [`Session::next`], [`ServiceWatch::next`] and
//! [`Replicator::next_request`] give. Time comes from a [`Clock`]. From the inside out:
//! - `record`: an instance, packed; `view`: what a subscriber is sent;
//! - `revisions`: what orders the versions of a record on all nodes;
//! - `owner`: who keeps an instance alive; `fact`: what nodes tell each other of it, and what counts;
//! - `service`: the instances of a service, and what changed since any moment;
//! - `slots`, `directory`: all services, divided among 1,024 locks, and their names in order;
//! - `subscription`: who wants to know, and how they are woken; a push is never queued;
//! - `push`: what they are sent, encoded once for all; `pace`: how often;
//! - `plane`: the state all share, and the changes to it;
//! - `session`: a client process across its connections; `watch`: one service without a session;
//! - `explain`: why an instance is there, or is not; `listing`: which services there are;
//! - `inventory`, `inspection`: a service's instances and events, for operators; `preview`: what their change would do;
//! - `capacity`: which instances can take calls;
//! - `warm_up`: how long absence means nothing after a start;
//! - `minority`: no evictions on the smaller side of a partition;
//! - `sweep`, `lease_clock`: what time does, and what it must not do while this server stalls;
//! - `preservation`: how much silence takes at a time; `overrides`: what operators have decided;
//! - `policies`: the effective traffic policies; `audience`: who receives each, and who has confirmed it;
//!   `gaps`: the fields that a kind of client cannot obey;
//! - `persistent`: the writes that a persistent instance rejects, and its failed probes;
//! - `placement`: which nodes keep which slot; `replication`: one registry on many nodes;
//! - `regions`: the copies of other regions' instances, and failover to them;
//! - `polling`: cheap checks for readers without a subscription;
//! - `limit`: a limit with its flag; `holders`: who has how much of the limits;
//! - `users`: the instances that go with their user;
//! - `kept`: the instances that count toward quotas;
//! - `registry`: the front of it all.
//!
//! ```
//! use std::sync::Arc;
//! use quorate_proto::v1;
//! use quorate_registry::{Registry, RegistryOptions, SystemClock};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), quorate_types::Error> {
//! let registry = Registry::new(RegistryOptions::new(1, 1, 1), Arc::new(SystemClock::new()));
//! let service = Some(v1::ServiceKey { name: "web".into(), ..Default::default() });
//! let instance = Some(v1::Instance { address: "10.0.0.1:80".into(), ..Default::default() });
//! registry.register(v1::RegisterRequest { service: service.clone(), instance, majority: false }).await?;
//! let snapshot = registry.discover(&v1::DiscoverRequest { service, selector: String::new() }).await?.snapshot;
//! assert_eq!(snapshot.unwrap().instances[0].address, "10.0.0.1:80");
//! # Ok(()) }
//! ```

mod audience;
mod capacity;
mod clock;
mod directory;
mod explain;
mod fact;
mod gaps;
mod holders;
mod inspection;
mod inventory;
mod kept;
mod lease_clock;
mod limit;
mod listing;
mod metrics;
mod minority;
mod options;
mod overrides;
mod owner;
mod pace;
mod persistent;
mod placement;
mod plane;
mod policies;
mod polling;
mod preservation;
mod preview;
mod push;
mod record;
mod regions;
mod registry;
mod replication;
mod revisions;
mod service;
mod session;
mod slots;
mod subscription;
mod sweep;
#[cfg(test)]
mod tests;
mod updates;
mod users;
mod view;
mod warm_up;
mod watch;

pub use audience::{MAX_LAGGARDS, Subscribers};
pub use clock::{Clock, SystemClock};
pub use gaps::PolicyGaps;
pub use holders::{Charge, Holder, Pool, Requester};
pub use inventory::{InstanceDetails, InstancePage, InstanceQuery, InstanceState};
pub use kept::{InstanceQuotas, KeptInstances};
pub use limit::Limit;
pub use metrics::Metrics;
pub use options::{EvictionBudget, Limits, NodeOptions, RegistryOptions};
pub use persistent::{Definitions, ProbeLog};
pub use placement::{DEFAULT_CAPACITY, MAX_CAPACITY, Planner, change_slots};
pub use policies::ServicePolicy;
pub use regions::{Export, Import, SourceId};
pub use registry::Registry;
pub use replication::{EdgeRights, Replicator, Screening, screen, screen_for_edge};
pub use session::{Consumer, Feed, FeedEvent, Reporter, Rights, Session, SessionEnd, TrafficSink};
pub use users::{STOPPED_AFTER, Users};
pub use watch::ServiceWatch;
