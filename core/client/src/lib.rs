//! The Quorate client: discovery, balancing, locks, elections, key-value.
//!
//! One [`Client`] serves a whole program: it is cheap to clone, safe to share, keeps one connection
//! per server it uses, and fails over between servers by itself.
//!
//! ```no_run
//! # async fn example() -> Result<(), quorate::Error> {
//! let client = quorate::Client::builder().endpoints(["127.0.0.1:2379"]).build()?;
//! client.connected().await?;
//! client.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! Its parts, from the outside in:
//! - [`Client`] and [`Builder`]: what a program holds, and its options;
//! - [`Client::admit`]: a provider's caller lists and limits;
//! - [`config`]: live configuration, cached on disk;
//! - [`kv`]: records, ranges, transactions;
//! - [`lease`]: times to live, renewed in the background;
//! - [`watch`]: changes of keys as a stream;
//! - `adapters`: all of this inside tower, tonic and reqwest, each a cargo feature;
//! - [`lock`] and [`election`]: locks, semaphores and leaders, with fencing tokens;
//! - [`barrier`] and [`once`]: starting together, and one run for each scheduled time;
//! - [`schedule`]: jobs that run at their times, on one of many replicas;
//! - [`partitions`]: work that is divided among the live workers;
//! - [`queue`]: work queues with acknowledgements;
//! - `engine`: servers, leases, watches, tickets in a queue: state machines that take events and
//!   the time and answer with commands. No I/O, no clock, no tokio, so every failure is a unit test;
//! - `driver`: carries out the commands with tokio and tonic.
//!
//! Every future of this crate is `Send` and safe to drop at any point.

mod acquiring;
#[cfg(any(feature = "reqwest", feature = "tonic", feature = "tower"))]
pub mod adapters;
mod admission;
mod backup;
pub mod barrier;
mod builder;
mod client;
pub mod config;
mod discovery;
mod driver;
pub mod election;
mod engine;
mod error;
// For the bindings. Not a stable API.
#[doc(hidden)]
pub mod exchange;
mod fence;
mod health;
mod holding;
mod identity;
pub mod kv;
pub mod lease;
pub mod lock;
mod metrics;
mod notice;
pub mod once;
pub mod partitions;
pub mod queue;
mod registration;
// For the bindings. Not a stable API.
#[doc(hidden)]
pub mod runner;
pub mod schedule;
mod security;
mod status;
#[cfg(not(any(feature = "reqwest", feature = "tonic", feature = "tower")))]
#[path = "no_trace.rs"]
mod trace;
mod traffic;
mod waiting;
pub mod watch;

/// Authenticated gRPC channels for the `quorate` command line. Not a stable API.
#[doc(hidden)]
pub mod raw {
    pub use crate::driver::channel::Channel;
    pub use crate::driver::dialer::Dialer;
    pub use crate::error::denial;
}

#[cfg(any(feature = "reqwest", feature = "tonic", feature = "tower"))]
use adapters::trace;
pub use admission::{Admission, Refusal, ServicePolicy};
pub use builder::Builder;
pub use client::Client;
#[doc(hidden)]
pub use client::WeakClient;
pub use discovery::{
    Freshness, HASH_LABEL, Pick, PickOptions, Removed, ServiceEvent, ServiceHandle, ServiceSummary,
    ServiceView, ServiceWatch,
};
#[doc(hidden)]
pub use discovery::{ListView, ServiceUpdate, UpdateKind};
pub use driver::reachability::ConnectionState;
pub use engine::session::registrations::InstanceUpdate;
pub use engine::view::CacheState;
pub use error::{Error, ErrorCode};
pub use health::Check;
#[doc(hidden)]
pub use holding::Closing;
pub use identity::caller_of_certificate_der;
pub use metrics::{BackupMetrics, Metrics, ServiceCounts};
#[doc(hidden)]
pub use notice::print_notice;
pub use quorate_balance::{
    Algorithm, BalancerConfig, BreakerConfig, MAX_REPICKS, Outcome, OutlierConfig,
    RetryBudgetConfig, Setting, SettingError, SlowStartConfig, UnknownAlgorithm, Why,
};
pub use quorate_policy::router::{CallRules, Fallback, RouteFacts};
pub use quorate_policy::{
    CALLER_HEADER, Call, Headers, Labels, REFUSED_HEADER, RetryOn, baggage, caller_of_certificate,
};
pub use quorate_types::{Instance, InstanceStatus, RemovalReason, Selector, ServiceKey};
pub use registration::{Registered, Registration};
pub use status::{ServerInfo, ServerStatus};
