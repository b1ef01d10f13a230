//! Quorate inside the HTTP and gRPC libraries that programs use: each request goes to an instance
//! picked for it, how it went is reported, and what failed is tried elsewhere while the retry budget
//! lasts. Each is a cargo feature, off by default.
//!
//! | feature | gives |
//! |---|---|
//! | `tower` | [`tower::Balance`], a service over the instances of a service; [`tower::Discovery`] for those who use tower's own balancer; [`tower::AdmitLayer`] for providers |
//! | `tonic` | [`tonic::channel`], for any generated gRPC client |
//! | `reqwest` | [`reqwest::Caller`], which sends `http://service/path`; [`reqwest::Resolver`] for those who can only change the DNS |
//! | `opentelemetry` | a client span for each attempt of the others, through the program's global tracer and propagator |
//!
//! What is repeated: a request that never left, always; one that failed, if it may be sent twice
//! (see [`Policy`]); at most [`MAX_REPICKS`](crate::MAX_REPICKS) times, each time to an instance it
//! was not at, and only within [`may_retry`](crate::ServiceHandle::may_retry). The answer, or the
//! failure, of the last attempt is what the caller gets. A future that is dropped counts as
//! cancelled, which says nothing about the instance.
//!
//! If the service has a traffic policy, its routes see each request's method, path and headers, and the baggage
//! and labels of its [`CallContext`]. The policy's timeouts, `attempts` and `retry_on` apply: see
//! [`CallRules`](crate::CallRules). Each request carries the client's name in `quorate-caller`.

mod attempts;
mod context;
#[cfg(any(feature = "tower", feature = "tonic"))]
mod endpoints;
#[cfg(any(feature = "tower", feature = "reqwest"))]
mod exchange;
mod failure;
mod outgoing;
#[cfg(any(feature = "tower", feature = "reqwest"))]
mod policy;
mod race;
#[cfg(any(feature = "tower", feature = "reqwest"))]
mod redirect;
#[cfg(feature = "reqwest")]
pub mod reqwest;
#[cfg_attr(not(feature = "opentelemetry"), path = "no_span.rs")]
mod span;
#[cfg(feature = "tonic")]
pub mod tonic;
#[cfg(feature = "tower")]
pub mod tower;
pub(crate) mod trace;

pub use context::CallContext;
pub use outgoing::RequestHead;
#[cfg(any(feature = "tower", feature = "reqwest"))]
pub use policy::{HttpPolicy, Policy};
